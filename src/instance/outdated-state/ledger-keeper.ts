/**
 * Maintains the ledger, the metadata that a server stores on its data volume to detect rollbacks.
 * Rejects assignments and blocks actions that conflict with the ledger.
 *
 * The ledger includes progress marks, which are values of a counter that the primary increments
 * while it writes WAL. If a standby has a mark that the primary has no record of, the primary's
 * volume was rolled back.
 */
import { type Log } from '../../adapters/log';
import { errorMessage } from '../../core/base/errors';
import { type Lsn } from '../../core/postgres/lsn';
import {
  type Assignment,
  type HeartbeatResponse,
  type PostgresReport,
  type Report,
} from '../../core/model/protocol';
import {
  appendProgressMarker,
  laterOverrideNotice,
  isProgressMarkerMissing,
} from '../../core/availability/outdated-state/ledger';
import {
  type OverrideNotice,
  type ProgressMarker,
  type VolumeLedger,
} from '../../core/model/types/outdated-state';
import { checkRecordFreshness, latestTerm } from '../../core/availability/outdated-state/lineage';
import { type InstanceAction } from '../next-action/action';
import {
  mergeConfirmedLsns,
  readConfirmedLsns,
} from '../../core/availability/replication/confirmed';

export interface LedgerStorage {
  readonly initial: VolumeLedger | null;
  /** Writes the ledger and resolves once it has been flushed to disk. */
  readonly write: (ledger: VolumeLedger) => Promise<void>;
}

export interface LedgerKeeperPorts {
  readonly storage: LedgerStorage | undefined;
  readonly bootId: string;
  readonly log: Pick<Log, 'warn'>;
  /** Called when `blockedActions` has changed. */
  readonly onChange: () => void;
}

type ActionKinds = readonly InstanceAction['kind'][];

/**
 * The minimum interval between progress marks. If the primary's volume is rolled back by less than
 * this interval, the rollback may go undetected.
 */
const MARK_INTERVAL_MS = 5000;
const RETRY_MS = 5000;
/**
 * How long a restarted standby waits to receive the primary's progress marks before starting
 * anyway.
 */
const FIRST_RESPONSE_MS = 2000;
const NONE: ActionKinds = [];
const PRIMARY_START: ActionKinds = ['start-primary'];
/**
 * Actions that can overwrite local data. These include streaming, because the WAL receiver
 * overwrites the standby's current segment.
 */
const OVERWRITING: ActionKinds = ['start-standby', 'follow', 'rewind', 'reclone', 'settle'];
const TASKS_WITH_DATA: readonly string[] = ['primary', 'standby', 'restored'];

/**
 * Whether the server has data and will keep using it. The ledger is updated only in that case. Data
 * that the user has discarded keeps its old term history (`lineage`), so that it is never mistaken
 * for the data that the user chose to keep.
 */
const continuesWithData = ({ task, isDataDiscarded }: Assignment, hasData: boolean): boolean =>
  hasData && TASKS_WITH_DATA.includes(task.kind) && isDataDiscarded !== true;

export class LedgerKeeper {
  readonly #ports: LedgerKeeperPorts;
  #ledger: VolumeLedger | null;
  #stored: VolumeLedger | null;
  #overrideNotice: OverrideNotice | undefined;
  #writing: Promise<void> | null = null;
  #retryAtMs = -Infinity;
  #marked: { readonly term: number; readonly lsn: Lsn; readonly atMs: number } | null = null;
  #rolledBackInTerm: number | null = null;
  #blocked = NONE;
  #startTimer: NodeJS.Timeout | undefined;

  constructor(ports: LedgerKeeperPorts) {
    this.#ports = ports;
    this.#stored = ports.storage?.initial ?? null;
    this.#ledger = this.#stored;
    this.#overrideNotice = this.#stored?.overrideNotice;
    if (this.#ledger?.witnessed === undefined) return;
    this.#blocked = OVERWRITING;
    this.#startTimer = setTimeout(() => this.#block(NONE), FIRST_RESPONSE_MS);
  }

  get blockedActions(): ActionKinds {
    return this.#blocked;
  }

  /**
   * Returns the ledger fields of the server's report. The server's own progress marks are included
   * only once they are on disk, because losing a reported mark in a crash would look like a
   * rollback.
   */
  report(): Pick<Report, 'ledger' | 'rolledBackInTerm' | 'primaryOverrideNotice'> {
    const written = this.#stored?.written ?? [];
    return {
      ...(this.#ledger === null ? {} : { ledger: { ...this.#ledger, written } }),
      ...(this.#rolledBackInTerm === null ? {} : { rolledBackInTerm: this.#rolledBackInTerm }),
      ...(this.#overrideNotice === undefined
        ? {}
        : { primaryOverrideNotice: this.#overrideNotice }),
    };
  }

  /** Stores the notice, because this server may restart before an operator can hear of it. */
  recordOverrideNotice(notice: OverrideNotice): void {
    this.#overrideNotice = laterOverrideNotice(this.#overrideNotice, notice);
    if (this.#ledger === null) return;
    this.#ledger = { ...this.#ledger, overrideNotice: this.#overrideNotice };
    this.#store(this.#ledger);
  }

  /** Returns why the assignment must be ignored, or null if it is consistent with the ledger. */
  check({ assignment: { lineage, task, term }, marks }: HeartbeatResponse): string | null {
    if (lineage === undefined) return null;
    const own = this.#ledger;
    if (own !== null && checkRecordFreshness(lineage, own.lineage) !== 'current') {
      return `the cluster state is older than this volume, which has seen revision ${own.lineage.revision} in term ${latestTerm(own.lineage).term}`;
    }
    if (task.kind !== 'primary') return null;
    if (
      marks?.witnessed?.some((mark) => isProgressMarkerMissing(own?.written ?? [], mark)) === true
    ) {
      this.#rolledBackInTerm = term;
    }
    return this.#rolledBackInTerm === term ? 'this data volume was rolled back' : null;
  }

  /**
   * Updates the ledger from an accepted heartbeat response. The ledger is written in the
   * background, so that the assignment is not delayed.
   */
  accept(response: HeartbeatResponse, postgres: PostgresReport, hasData: boolean): void {
    const { lineage, term } = response.assignment;
    this.#expireOverrideNotice(response.assignment);
    if (lineage === undefined || !continuesWithData(response.assignment, hasData)) {
      this.#block(NONE);
      return;
    }
    const { written: relayed } = response.marks ?? {};
    const before = this.#witnessedIn(lineage);
    const isSuspect =
      before !== undefined && relayed !== undefined && isProgressMarkerMissing(relayed, before);
    const latest = relayed?.at(-1);
    const witnessed = !isSuspect && latest?.term === term ? latest : before;
    const written = this.#countProgress(response, postgres);
    const confirmed =
      written === this.#ledger?.written
        ? this.#ledger.confirmed
        : this.#confirmedIn(term, postgres);
    this.#ledger = {
      lineage,
      written,
      ...(witnessed === undefined ? {} : { witnessed }),
      ...(confirmed === undefined ? {} : { confirmed }),
      ...(this.#overrideNotice === undefined ? {} : { overrideNotice: this.#overrideNotice }),
    };
    this.#store(this.#ledger);
    this.#block(isSuspect ? OVERWRITING : this.#actionsAwaitingMarks(response));
  }

  /**
   * Waits for any pending write and clears the in-memory ledger. Callers must await this before
   * deleting the volume's data.
   */
  async forget(): Promise<void> {
    while (this.#writing !== null) await this.#writing;
    this.#ledger = null;
    this.#stored = null;
  }

  /**
   * Returns the actions to block until the operator has collected the standbys' progress marks. A
   * server that has already run as primary in this term, under this instance manager, is not
   * blocked, because it must be able to restart even if the operator stops responding.
   */
  #actionsAwaitingMarks({ assignment, marks }: HeartbeatResponse): ActionKinds {
    return marks?.isIncomplete === true && this.#marked?.term !== assignment.term
      ? PRIMARY_START
      : NONE;
  }

  /** The data that a user keeps after a rollback may reuse the term of the discarded data. */
  #expireOverrideNotice({ term, isDataDiscarded }: Assignment): void {
    if (this.#overrideNotice === undefined) return;
    if (this.#overrideNotice.term < term || isDataDiscarded === true) {
      this.#overrideNotice = undefined;
    }
  }

  #witnessedIn(lineage: VolumeLedger['lineage']): ProgressMarker | undefined {
    if (this.#ledger === null) return undefined;
    const [own, current] = [latestTerm(this.#ledger.lineage), latestTerm(lineage)];
    return own.id === current.id && own.term === current.term ? this.#ledger.witnessed : undefined;
  }

  #confirmedIn(term: number, postgres: PostgresReport): VolumeLedger['confirmed'] {
    const before = this.#ledger?.confirmed;
    if (postgres.state !== 'primary' || postgres.standbys.length === 0) return before;
    const earlier = before?.term === term ? before.lsns : {};
    return { term, lsns: mergeConfirmedLsns(earlier, readConfirmedLsns(postgres), postgres) };
  }

  #countProgress(
    { assignment: { task, term } }: HeartbeatResponse,
    postgres: PostgresReport,
  ): readonly ProgressMarker[] {
    const written = this.#ledger?.written ?? [];
    if (task.kind !== 'primary' || postgres.state !== 'primary') return written;
    const [last, atMs] = [this.#marked, performance.now()];
    const isDue =
      last?.term !== term || (last.lsn !== postgres.lsn && atMs - last.atMs >= MARK_INTERVAL_MS);
    if (!isDue) return written;
    this.#marked = { term, lsn: postgres.lsn, atMs };
    return appendProgressMarker(written, { term, bootId: this.#ports.bootId });
  }

  /**
   * Writes the ledger in the background, one write at a time. A failed write is retried after a
   * later heartbeat response.
   */
  #store(ledger: VolumeLedger): void {
    const { storage, log } = this.#ports;
    if (storage === undefined || this.#writing !== null) return;
    if (performance.now() < this.#retryAtMs) return;
    if (JSON.stringify(ledger) === JSON.stringify(this.#stored)) return;
    this.#writing = storage
      .write(ledger)
      .then(() => void (this.#stored = ledger))
      .catch((error: unknown) => {
        this.#retryAtMs = performance.now() + RETRY_MS;
        log.warn('Could not record the current term on the data volume; retrying', {
          error: errorMessage(error),
        });
      })
      .finally(() => {
        this.#writing = null;
        if (this.#ledger !== null && this.#ledger !== ledger) this.#store(this.#ledger);
      });
  }

  #block(actions: ActionKinds): void {
    clearTimeout(this.#startTimer);
    this.#startTimer = undefined;
    if (actions === this.#blocked) return;
    this.#blocked = actions;
    this.#ports.onChange();
  }
}
