/**
 * Keeps the archive volume of this server as the rules want it. Every server judges by what is on its own
 * volume, since each alone must be able to restore the cluster. Nothing is thrown away on a verdict
 * that may be wrong: a server that is cut off, or does not follow the newest timeline, may take a way for
 * the present that the others have left.
 */
import { type Log } from '../../adapters/log';
import { type Inventory } from '../../core/archive/inventory';
import { type BackupVerdict } from '../../core/retention/backups';
import { type WalVerdict } from '../../core/retention/wal';
import {
  backupVerdicts,
  hasRules,
  walFloors,
  type KeptArchive,
} from '../../core/retention/pruning';
import { summaryOf, type BackupSummary } from '../../core/backup/task';
import { OperatingError } from '../../core/errors';
import { type Lsn } from '../../core/postgres/lsn';
import { type RetentionSpec } from '../../core/spec/spec';
import { newestLineage, type Histories } from '../../core/replication/timelines';
import { type BackupCatalogue, type Listing } from '../backup/catalogue';
import { type WorkerRun } from '../workers/worker';

/** What the leader has said last, and what PostgreSQL is. */
export interface Guidance {
  readonly rules: RetentionSpec;
  /** On which PostgreSQL accepts writes, or follows the primary; null while it does neither. */
  readonly timeline: number | null;
  /** So far a standby has got; null for a primary. */
  readonly replayedLsn: Lsn | null;
  /** The time by the leader's clock, in milliseconds of Unix; null when it does not say it. */
  readonly leaderMs: number | null;
}

/** The WAL beside the backups. */
export interface WalBeside {
  /** A person works on the archive volume: nothing is written to it or removed from it. */
  readonly isPaused: boolean;
  /** null while it is not known of which database it is. */
  retained(): Promise<WalHere | null>;
  /** What is below these is not brought back from peers. */
  keepFrom(floors: readonly WalVerdict[]): void;
  /** Deletes what is below them; how many files that was. */
  discard(
    here: WalHere,
    floors: readonly WalVerdict[],
    signal: AbortSignal,
    progress?: () => void,
  ): Promise<number>;
}

export interface WalHere {
  readonly systemIdentifier: string;
  readonly segmentBytes: number;
  readonly inventory: Inventory;
  /** With what the peers have. */
  readonly everywhere: Inventory;
  readonly histories: Histories;
}

/** The backups that are judged. */
export type JudgedCatalogue = Pick<
  BackupCatalogue,
  'systemIdentifier' | 'inUse' | 'list' | 'remove'
>;

export interface Judgement {
  /** Whether a backup of a peer is worth the copying: it would not be thrown away here. */
  readonly isWanted: (id: string) => boolean;
  /** Why it stays, or what keeps it from going, by id. */
  readonly words: ReadonlyMap<string, string>;
}

interface Verdicts {
  readonly here: WalHere;
  readonly listing: Listing;
  readonly wanted: readonly BackupVerdict[];
  readonly doomed: readonly BackupVerdict[];
}

export interface RetentionOptions {
  readonly wal: WalBeside;
  readonly signal: AbortSignal;
  readonly log: Pick<Log, 'info' | 'warn'>;
}

/** A leader that has said nothing for longer may have been replaced, and the primary with it. */
const GUIDANCE_MAX_MS = 60_000;

export class Retention {
  readonly #options: RetentionOptions;
  #guidance: (Guidance & { readonly atMs: number }) | null = null;
  #obstacle: string | null = null;

  constructor(options: RetentionOptions) {
    this.#options = options;
  }

  guide(guidance: Guidance): void {
    this.#guidance = { ...guidance, atMs: performance.now() };
  }

  /** Whether the leader has sent the retention policy. */
  get isGuided(): boolean {
    return this.#guidance !== null;
  }

  /** Whether there is a rule by which anything could go. */
  get hasRules(): boolean {
    return this.#guidance !== null && hasRules(this.#guidance.rules);
  }

  /** By the clock that is behind: one that has jumped ahead makes no backup old. */
  get #nowMs(): number {
    const { leaderMs = null, atMs = 0 } = this.#guidance ?? {};
    const nowMs = Date.now();
    return leaderMs === null ? nowMs : Math.min(nowMs, leaderMs + performance.now() - atMs);
  }

  /** Throws away what may go; `offered` are backups of peers that are not here. */
  async apply(
    catalogue: JudgedCatalogue,
    offered: readonly BackupSummary[],
    run: WorkerRun = { signal: this.#options.signal, progress: () => undefined },
  ): Promise<Judgement> {
    const { here, listing, wanted, doomed } = await this.#judge(catalogue, offered);
    const obstacle = this.#note(this.#obstacleTo(here, listing));
    if (obstacle === null) await this.#remove(catalogue, doomed, run);
    await this.#letGoOfWal(catalogue, here, obstacle === null, run);
    return {
      isWanted: (id) => wanted.some((each) => each.id === id),
      words: new Map([...doomed.map(going(obstacle)), ...wanted.map(staying)]),
    };
  }

  /** Includes the id of each offered backup that the policy would retain. Deletes nothing. */
  async wanted(
    catalogue: JudgedCatalogue,
    offered: readonly BackupSummary[],
  ): Promise<ReadonlySet<string>> {
    const retained = this.hasRules ? (await this.#judge(catalogue, offered)).wanted : offered;
    return new Set(retained.map(({ id }) => id));
  }

  async #judge(catalogue: JudgedCatalogue, offered: readonly BackupSummary[]): Promise<Verdicts> {
    const { wal } = this.#options;
    const here = await wal.retained();
    if (here?.systemIdentifier !== catalogue.systemIdentifier || this.#guidance === null) {
      throw new OperatingError('transient', 'NoDatabase', 'what to keep is not known yet');
    }
    const { rules } = this.#guidance;
    const listing = await catalogue.list();
    const archive = { ...here, backups: listing.backups.map((each) => summaryOf(each)) };
    const occasion = { rules, nowMs: this.#nowMs };
    const own = backupVerdicts(archive, catalogue.inUse, occasion);
    // An offered backup may have been copied since, and must not count twice.
    const missing = offered.filter(({ id }) => listing.backups.every((each) => each.id !== id));
    const all = { ...archive, backups: [...archive.backups, ...missing] };
    const wanted = backupVerdicts(all, catalogue.inUse, occasion).filter(isKept);
    // What is about to be copied may build on what nothing here needs.
    const doomed = own.filter((each) => !isKept(each) && !wanted.some(({ id }) => id === each.id));
    return { here, listing, wanted, doomed };
  }

  /** Why nothing may be thrown away now; null: nothing speaks against it. */
  #obstacleTo({ histories }: WalHere, { broken }: Listing): string | null {
    const { timeline = null, atMs = 0 } = this.#guidance ?? {};
    if (this.#options.wal.isPaused) return 'archiving is paused';
    const [unread] = broken;
    if (unread !== undefined) {
      return `backup ${unread.id} cannot be read (${unread.problem}): remove its folder if it is of no use`;
    }
    if (performance.now() - atMs > GUIDANCE_MAX_MS) return 'no leader has answered for a minute';
    if (timeline === null) return 'PostgreSQL neither accepts writes here nor follows the primary';
    const newest = newestLineage(histories).timeline;
    return newest === timeline
      ? null
      : `PostgreSQL is on timeline ${timeline}, but the archive leads to ${newest}`;
  }

  /** Increments before what they build on. */
  async #remove(
    catalogue: JudgedCatalogue,
    doomed: readonly BackupVerdict[],
    { signal, progress }: WorkerRun,
  ): Promise<void> {
    const { log } = this.#options;
    for (const { id, because } of doomed.toSorted((a, b) => (a.id < b.id ? 1 : -1))) {
      // After a stall, the verdicts may be out of date.
      if (signal.aborted) return;
      try {
        await catalogue.remove(id);
        progress();
        log.info('A backup was thrown away', { id, because });
      } catch (error) {
        if (!(error instanceof OperatingError) || error.kind !== 'refused') throw error;
        log.info('A backup is not thrown away yet', { id, because: error.message });
      }
    }
  }

  /** After the backups, so that whatever a crash leaves can be restored. */
  async #letGoOfWal(
    catalogue: JudgedCatalogue,
    here: WalHere,
    mayGo: boolean,
    { signal, progress }: WorkerRun,
  ): Promise<void> {
    const { wal, log } = this.#options;
    const { backups, broken } = await catalogue.list();
    const left: KeptArchive = { ...here, backups: backups.map((each) => summaryOf(each)) };
    const { replayedLsn = null } = this.#guidance ?? {};
    const everywhere = { ...left, inventory: here.everywhere };
    wal.keepFrom(this.hasRules ? walFloors(everywhere, replayedLsn) : []);
    if (!mayGo || !this.hasRules || broken.length > 0) return;
    const floors = walFloors(left, replayedLsn);
    const files = await wal.discard(here, floors, signal, progress);
    if (files === 0) return;
    const because = floors.map((each) => each.because);
    log.info('WAL that no backup needs was thrown away', { files, because });
  }

  /** Said once, while there is a rule. */
  #note(obstacle: string | null): string | null {
    const isNew = obstacle !== null && obstacle !== this.#obstacle && this.hasRules;
    if (isNew) this.#options.log.warn('Nothing of the archive is thrown away', { obstacle });
    this.#obstacle = obstacle;
    return obstacle;
  }
}

const isKept = ({ verdict }: BackupVerdict): boolean => verdict === 'keep';

const staying = ({ id, because }: BackupVerdict): readonly [string, string] => [
  id,
  `kept because ${because}`,
];

const going =
  (obstacle: string | null) =>
  ({ id, because }: BackupVerdict): readonly [string, string] => [
    id,
    obstacle === null ? `goes: ${because}` : `would go (${because}), but ${obstacle}`,
  ];
