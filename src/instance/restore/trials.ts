/**
 * Runs the assigned restore drill or preview on a temporary copy, at a lower priority than the
 * server. One that is interrupted by a restart starts over.
 */
import { type WalEnd } from '../../core/archive/behind';
import { messageOf, OperatingError } from '../../core/errors';
import { type InstanceSettings, type Report } from '../../core/protocol';
import { damageReport } from '../../core/remote/damage';
import { type Part } from '../../core/remote/parts';
import { findDrillShortfall } from '../../core/restore/drill-position';
import { type RecoveryProblem } from '../../core/restore/recovery';
import {
  TEST_TARGET,
  NO_TIME,
  outcomeText,
  type TrialOrder,
  type TrialOutcome,
  type TrialWork,
} from '../../core/restore/trial';
import { type Archive } from '../archive/archive';
import { type Backups } from '../backup/backups';
import { type BackupCatalogue, type Lease } from '../backup/catalogue';
import { findRoomTrouble } from '../backup/disk-space';
import { requirePosition, untilCaughtUp } from './catch-up';
import { scratchFolder, withCopy, type Copy, type CopyPlace } from './copy';
import { runDrill } from './restore-test';
import { planRestore, type RestorePlan } from './plan';
import { type Present } from './present';
import { runPreview } from './preview';
import { withRemoteSource, type RemoteSourceOptions } from './remote-source';
import { clearScratch } from './scratch';
import { type RecoveryOrder } from './throwaway';
import { lookingIntoWal } from './wal-records';

export interface TrialRestoresOptions extends CopyPlace {
  readonly archive: Pick<Archive, 'contents' | 'bring' | 'recoverySource' | 'database' | 'damaged'>;
  readonly backups: Pick<Backups, 'catalogue' | 'suspect'>;
  readonly remote: Omit<RemoteSourceOptions, 'room' | 'archive' | 'log'>;
  /** The port on which a preview server listens. */
  readonly previewPort: number;
}

interface UnderWay {
  readonly order: TrialOrder;
  readonly settings: InstanceSettings;
  readonly abort: AbortController;
  /** Damaged off-site objects by name. */
  readonly damaged: Map<string, Part>;
}

/** The backups and WAL to restore from, either local or downloaded from the off-site store. */
interface Source {
  readonly archive: Pick<Archive, 'contents' | 'bring' | 'recoverySource' | 'damaged'>;
  readonly catalogue: BackupCatalogue;
}

interface Attempt {
  readonly plan: RestorePlan;
  /** Id of the backup. */
  readonly backup: string;
  readonly copy: Copy;
}

/** Interval between disk space checks, so that a growing copy cannot starve WAL archiving. */
const ROOM_EVERY_MS = 2000;
/** The text that psql prints for the boolean value true. */
const TRUE = 't';

export class TrialRestores {
  readonly #options: TrialRestoresOptions;
  #underWay: UnderWay | null = null;
  #present: Present | null = null;
  #work: TrialWork | null = null;
  /** Serializes the restores, because they share one scratch folder. */
  #last: Promise<void>;

  constructor(options: TrialRestoresOptions) {
    this.#options = options;
    // Delete the leftovers of an earlier process in the background, without delaying startup.
    this.#last = clearScratch(scratchFolder(options.volume)).catch((error: unknown) => {
      options.log.warn('Could not remove a leftover temporary database copy', {
        error: messageOf(error),
      });
    });
  }

  /** Previews and drills include everything that was committed before they started. */
  include(present: Present): void {
    this.#present = present;
  }

  report(): Pick<Report, 'rehearsal'> {
    return { rehearsal: this.#work };
  }

  obey(order: TrialOrder | null, settings: InstanceSettings): void {
    if (order?.id === this.#underWay?.order.id) return;
    this.giveWay('the request was cancelled');
    if (order === null || this.#work?.id === order.id) return;
    const underWay = {
      order,
      settings,
      abort: new AbortController(),
      damaged: new Map<string, Part>(),
    };
    this.#underWay = underWay;
    this.#say(order, { state: 'running', words: 'starting' });
    this.#last = this.#last.then(async () => await this.#carryOut(underWay));
  }

  giveWay(because: string): void {
    if (this.#underWay === null) return;
    const { order, abort } = this.#underWay;
    this.#say(order, { state: 'given up', words: because });
    this.#underWay = null;
    abort.abort();
  }

  /** Aborts the current restore and waits for its cleanup. */
  async close(): Promise<void> {
    this.giveWay('the instance manager is shutting down');
    await this.#last;
  }

  async #carryOut(underWay: UnderWay): Promise<void> {
    const { log } = this.#options;
    const { order, abort } = underWay;
    const { id, kind } = order;
    log.info('Restore drill or preview started', { id, kind });
    const outcome = await this.#outcomeOf(underWay).catch((error: unknown): TrialOutcome => {
      const problem = problemOf(abort.signal.aborted ? abort.signal.reason : error);
      return { backup: null, restoredTo: null, durations: NO_TIME, problem };
    });
    const words = outcome.problem?.message ?? `completed ${outcomeText(outcome)}`;
    log.info('Restore drill or preview finished', { id, kind, words });
    const damage = underWay.damaged.size === 0 ? {} : { damage: damageReport(underWay.damaged) };
    this.#say(order, { state: 'ended', words, outcome: { ...outcome, ...damage } });
    if (this.#underWay === underWay) this.#underWay = null;
  }

  async #outcomeOf(underWay: UnderWay): Promise<TrialOutcome> {
    const { archive, backups, volume, remote, log } = this.#options;
    const { order, settings, abort } = underWay;
    const watch = setInterval(() => void this.#watchRoom(abort), ROOM_EVERY_MS);
    try {
      const primary = await this.#primaryPosition(underWay);
      if (order.isRemote !== true) {
        const catalogue = await backups.catalogue();
        return await this.#tryEach(underWay, { archive, catalogue }, primary);
      }
      return await withRemoteSource(
        order,
        { ...remote, room: volume, archive, log },
        {
          spec: settings.archive.remote,
          damaged: underWay.damaged,
          primary,
          signal: abort.signal,
          onProgress: this.#telling(order),
        },
        async (source) =>
          await this.#tryEach(underWay, { archive: source, catalogue: source.catalogue }, primary),
      );
    } finally {
      clearInterval(watch);
    }
  }

  /** The position that a drill must reach; null for a preview. */
  async #primaryPosition({ order, abort }: UnderWay): Promise<WalEnd | null> {
    if (order.kind !== 'drill') return null;
    const present = this.#present;
    if (present === null)
      throw new Error('could not start the restore drill: the server is still starting');
    return await untilCaughtUp(async () => await present.position(), abort.signal);
  }

  async #plan(
    { order, abort }: UnderWay,
    source: Source,
    primary: WalEnd | null,
  ): Promise<RestorePlan> {
    if (primary !== null) {
      this.#telling(order)(`waiting for WAL up to ${primary.lsn} to be archived`);
      return await untilCaughtUp(async () => {
        const plan = await planRestore(order, source);
        const end = { timeline: plan.target.timeline, lsn: plan.reachableLsn };
        requirePosition(end, primary, plan.wal.histories);
        return plan;
      }, abort.signal);
    }
    const { volume, binDirectory } = this.#options;
    const completeUntilMs = (await this.#present?.archive()) ?? null;
    return await lookingIntoWal(
      { archive: source.archive, scratch: scratchFolder(volume), binDirectory },
      async (records) => await planRestore(order, { ...source, records, completeUntilMs }),
    );
  }

  /** Falls back to an older backup if the target may precede the newer one. */
  async #tryEach(
    underWay: UnderWay,
    source: Source,
    primary: WalEnd | null,
  ): Promise<TrialOutcome> {
    const { archive, catalogue } = source;
    const { order, abort } = underWay;
    const plan = await this.#plan(underWay, source, primary);
    const shouldVerify = order.kind === 'drill';
    const place = { ...this.#options, archive };
    let outcome: TrialOutcome | null = null;
    for (const backup of plan.backups) {
      abort.signal.throwIfAborted();
      const lease = await catalogue.leaseChain(backup);
      outcome = null;
      try {
        outcome = await withCopy(place, { plan, lease, shouldVerify }, async (copy) =>
          primary !== null
            ? await this.#drill(underWay, { plan, backup, copy }, primary)
            : await this.#preview(underWay, { plan, backup, copy }),
        );
      } finally {
        lease.release();
        if (outcome?.problem !== null) this.#suspect(underWay, lease);
      }
      if (outcome.problem?.reason !== 'TargetNotReached') return outcome;
    }
    if (outcome !== null) return outcome;
    throw new Error('the restore plan contains no backup');
  }

  /** Damage can surface at any stage, so every failure leads to a check of the local copies. */
  #suspect({ order, abort }: UnderWay, { chain }: Lease): void {
    if (order.isRemote === true || abort.signal.aborted) return;
    for (const { backup } of chain) this.#options.backups.suspect(backup.id);
  }

  async #watchRoom(abort: AbortController): Promise<void> {
    const trouble = await findRoomTrouble(
      this.#options.volume,
      'could not restore a temporary database copy',
    );
    if (trouble !== null) abort.abort(trouble);
  }

  async #drill(
    { order, settings, abort }: UnderWay,
    { plan, backup, copy }: Attempt,
    primary: WalEnd,
  ): Promise<TrialOutcome> {
    const { signal } = abort;
    const { timeline } = plan.target;
    const query = { name: 'the validation query in the cluster file', database: settings.database };
    const { restoredTo, durations, problem } = await runDrill(
      {
        ...this.#recoveryOf(order, { plan, copy }),
        target: { ...TEST_TARGET, timeline },
        backup,
        queries:
          order.query === null
            ? []
            : [{ ...query, role: settings.owner, query: order.query, expect: TRUE }],
      },
      {
        ...copy.options,
        materialise: async () => await copy.materialise(signal, this.#telling(order)),
      },
      signal,
    );
    const end = { timeline, lsn: restoredTo?.lsn ?? '0/0' };
    const shortfall = findDrillShortfall(end, primary, plan.wal.histories);
    return { backup, restoredTo, durations, problem: problem ?? shortfall };
  }

  async #preview(
    { order, settings, abort }: UnderWay,
    { plan, backup, copy }: Attempt,
  ): Promise<TrialOutcome> {
    const preview = {
      copy,
      backup,
      recovery: this.#recoveryOf(order, { plan, copy }),
      access: { port: this.#options.previewPort, hba: settings.hba },
      say: this.#telling(order),
      onReady: (message: string, outcome: TrialOutcome) => {
        const words = plan.caveat === null ? message : `${message}; ${plan.caveat}`;
        this.#say(order, { state: 'ready', words, outcome });
      },
    };
    return await runPreview(preview, abort.signal);
  }

  #recoveryOf(order: TrialOrder, { plan, copy }: Omit<Attempt, 'backup'>): RecoveryOrder {
    const say = this.#telling(order);
    const { target, walEndsAtLsn, openEndLsn, isBehindAll } = plan;
    const { restoreCommand, inspectArchive } = copy;
    const onProgress: RecoveryOrder['onProgress'] = ({ lsn }) => say(`replayed WAL up to ${lsn}`);
    return {
      target,
      walEndsAtLsn,
      openEndLsn,
      isBehindAll,
      restoreCommand,
      inspectArchive,
      onProgress,
    };
  }

  #telling(order: TrialOrder): (words: string) => void {
    return (words) => this.#say(order, { state: 'running', words });
  }

  /** Updates the reported status. Late updates from an earlier order are ignored. */
  #say({ id }: TrialOrder, said: Pick<TrialWork, 'state' | 'words'> & Partial<TrialWork>): void {
    if (this.#underWay?.order.id === id) this.#work = { id, outcome: null, ...said };
  }
}

function problemOf(error: unknown): RecoveryProblem {
  const reason = error instanceof OperatingError ? error.code : 'RestoreFailed';
  return { reason, message: messageOf(error) };
}
