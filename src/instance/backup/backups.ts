/**
 * Takes the backups that the operator assigns to this server, and reports the backups stored on the
 * server's archive volume. A backup that is interrupted by a restart starts over.
 */
import { createRemainingTimeEstimator } from '../../adapters/remaining-time';
import { withLocalConnection } from '../../adapters/postgres/local-connection';
import { type Log } from '../../adapters/log';
import { selectReportedBackups, summarizeBackup } from '../../core/backups/backup';
import {
  type BackupInstruction,
  type BackupState,
  type BackupSummary,
  type BackupVerification,
  type DumpLoadInstruction,
} from '../../core/model/types/backup';
import { markDependentBackupsCorrupt, markAbandonedChains } from '../../core/backups/damage';
import { type FileListScope, type BackupFileList } from '../../core/backups/file-list';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { type Report } from '../../core/model/protocol';
import { type TaskProgress } from '../../core/model/types/task';
import { type ServerEnvironment } from '../../core/databases/settings';
import { type TimelineHistory } from '../../core/postgres/timelines';
import { workerInterval } from '../workers/interval';
import { type WorkerSupervisor } from '../workers/supervisor';
import { type Worker, type WorkerRunContext } from '../workers/worker';
import { AwaitableWorker } from './awaitable-worker';
import { BackupCatalogue, type BackupListing } from './catalogue';
import { type BackupFileHandle } from './sender';
import { BackupIntegrityChecker } from './integrity';
import { DumpLoader, type DumpLoaderOptions } from './dump-loader';
import { PeerBackups, type PeerBackupClient } from './peer-backups';
import {
  RetentionEnforcer,
  type RetentionContext,
  type WalRetentionPort,
} from '../retention/retention';
import { isBehindPrimary } from '../restore/catch-up';
import { type WalSegmentSwitcher } from '../restore/wal-switcher';
import { explainBackupFailure } from './failures';
import { awaitLatestCommits } from './latest-commits';
import { scrubBackups } from './scrub';
import { takeBackupWithFallback } from './full-fallback';
import { verifyBackup } from './verify';
import { listEarlierBackups } from '../major-upgrade/earlier-archives';
import { setTimeout as sleep } from 'node:timers/promises';
import { TaskRunner, type TaskRun, type TaskStatus } from '../task-runner';

export interface BackupManagerOptions extends Pick<DumpLoaderOptions, 'recall'> {
  readonly cluster: string;
  readonly machine: ServerEnvironment;
  /** Mount point of the archive volume. */
  readonly volume: string;
  readonly dataDirectory: string;
  readonly binDirectory: string;
  readonly peers: PeerBackupClient;
  readonly wal: WalRetentionPort;
  readonly findTimelineHistory: (timeline: number) => TimelineHistory | null;
  readonly supervisor: WorkerSupervisor;
  readonly log: Log;
}

interface OpenCatalogue {
  readonly catalogue: BackupCatalogue;
  readonly peerBackups: PeerBackups;
  readonly integrity: BackupIntegrityChecker;
}

type Status = TaskStatus<TaskProgress<BackupState>>;

type Workers = Readonly<
  Record<
    'catalogue' | 'discovery' | 'retention' | 'copy' | 'verification' | 'repair',
    AwaitableWorker
  > & { scrub: Pick<AwaitableWorker, 'supervised'> }
>;

const INTERVAL_MS = workerInterval(15_000);
/**
 * How long a worker may go without progress before it counts as stalled. The timeout is long
 * because no progress is reported while a large backup is deleted or a large file is synced.
 */
const STALL_AFTER_MS = 5 * 60_000;

export class BackupManager {
  /** Null until the instance manager has started. */
  walSwitcher: WalSegmentSwitcher | null = null;
  readonly #options: BackupManagerOptions;
  #systemIdentifier: string | null = null;
  #opening: {
    readonly systemIdentifier: string;
    readonly opened: Promise<OpenCatalogue>;
  } | null = null;
  readonly #runner: TaskRunner<BackupInstruction, Status>;
  /** The backups on this volume, oldest first. */
  #listed: readonly BackupSummary[] = [];
  #peerNames: readonly string[] = [];
  /**
   * Sequence numbers for concurrent backup listings, so that a stale result cannot overwrite a
   * newer one.
   */
  readonly #listings = { started: 0, published: 0 };
  /** The reason for each backup's retention decision, keyed by backup ID. */
  #retentionNotes: ReadonlyMap<string, string> = new Map();
  #scrubDueAtMs = 0;
  #lastBackupId: string | undefined;
  readonly #retention: RetentionEnforcer;
  readonly #workers: Workers;
  readonly #closed = new AbortController();
  readonly #loads: DumpLoader;

  constructor(options: BackupManagerOptions) {
    this.#options = options;
    const { wal, log } = options;
    this.#runner = new TaskRunner('Backup', log);
    this.#retention = new RetentionEnforcer({
      wal,
      log,
      signal: this.#closed.signal,
      onBackupsDeleted: () => this.#refreshListing(),
      checkNextSuccessor: async (expired, run) =>
        await (await this.#open()).integrity.checkNextSuccessor(expired, run),
    });
    this.#loads = new DumpLoader({
      ...options,
      catalogue: async (id) => (await this.#findEarlierCatalogue(id)) ?? (await this.catalogue()),
      ensureIntact: async (id, signal) => {
        const earlier = await this.#findEarlierCatalogue(id);
        if (earlier === null) return await this.ensureIntact(id, signal);
        const checker = new BackupIntegrityChecker(earlier, log, () => this.#refreshListing());
        if (await checker.check(id, { signal, progress: () => undefined })) return true;
        throw new OperatingError(
          'refused',
          'BackupDamaged',
          `could not load the dump: ${id} does not match its checksums`,
        );
      },
    });
    this.#workers = this.#startWorkers();
  }

  close(): void {
    for (const { supervised } of Object.values(this.#workers)) supervised.stop();
    this.#closed.abort();
    this.#loads.close();
    this.#runner.close();
  }

  setPeers(others: readonly string[]): void {
    this.#peerNames = others;
  }

  /** Looks for a new backup on the peers at once, because it has only one copy until then. */
  noteLastBackup(id: string | undefined): void {
    if (id !== this.#lastBackupId) this.#workers.discovery.supervised.wake();
    this.#lastBackupId = id;
  }

  setRetentionContext(context: RetentionContext): void {
    this.#retention.setContext(context);
  }

  // ── for peers ────────────────────────────────────────────────────────────────────────────

  ids(systemIdentifier: string): readonly string[] {
    if (systemIdentifier !== this.#systemIdentifier) return [];
    return this.#listed
      .filter(
        ({ id, verification, isUnverified }) =>
          verification?.problem == null && isUnverified !== true && id !== this.#runner.running?.id,
      )
      .map(({ id }) => id);
  }

  async files(id: string, scope: FileListScope = 'all'): Promise<BackupFileList> {
    return await (await this.#open()).peerBackups.sender.files(id, scope);
  }

  async openFile(id: string, path: string, offset = 0): Promise<BackupFileHandle | null> {
    return await (await this.#open()).peerBackups.sender.open(id, path, offset);
  }

  // ── for readers of a backup ──────────────────────────────────────────────────────────────

  /**
   * Schedules a background checksum verification after a failure that may have been caused by a
   * damaged backup.
   */
  suspect(id: string): void {
    this.#open()
      .then(({ integrity }) => integrity.suspect(id))
      .then(() => this.#workers.verification.supervised.wake())
      .catch((error: unknown) => {
        this.#options.log.warn('Could not schedule a backup check', {
          id,
          error: errorMessage(error),
        });
      });
  }

  /**
   * Verifies a backup and its ancestors, and waits for any damage to be repaired. Returns false if
   * damage remains. There is no timeout, because the backups must be read in full.
   */
  async ensureIntact(id: string, signal: AbortSignal): Promise<boolean> {
    const { integrity } = await this.#open();
    return await integrity.checkChain(id, signal, () => this.#workers.repair.runOnce(signal));
  }

  async wasIntactAfter(id: string, atMs: number): Promise<boolean> {
    return (await this.catalogue()).wasIntactAfter(id, atMs);
  }

  // ── for the operator ─────────────────────────────────────────────────────────────────────

  /**
   * Selects the database system whose backups are managed. Incomplete backups left by a crash are
   * discarded.
   */
  use(systemIdentifier: string): void {
    if (this.#systemIdentifier === systemIdentifier) return;
    this.#systemIdentifier = systemIdentifier;
    this.reopen();
  }

  /** Reloads the backup catalogue after the archive directory has been replaced. */
  reopen(): void {
    this.#opening = null;
    this.#listed = [];
    for (const { supervised } of Object.values(this.#workers)) supervised.restart();
  }

  report(): Pick<Report, 'backup' | 'backups' | 'load'> {
    return {
      backup: this.#runner.progress,
      backups: selectReportedBackups(markDependentBackupsCorrupt(this.#listed)),
      load: this.#loads.work,
    };
  }

  load(order: DumpLoadInstruction | null): void {
    this.#loads.applyOrder(order);
  }

  followRole(isPrimary: boolean): void {
    this.#loads.followRole(isPrimary);
  }

  /** All backups, including those too old to appear in a report. */
  get listed(): readonly BackupSummary[] {
    return this.#listed;
  }

  /** The backups that only peers had at the last scan. */
  async listOffered(): Promise<readonly BackupSummary[]> {
    return (await this.#open()).peerBackups.offered;
  }

  /** The tar backup that is being written, and the directory of its archives. */
  get growing(): { readonly id: string; readonly data: string } | null {
    const systemIdentifier = this.#systemIdentifier;
    const order = this.#runner.running;
    if (order?.method !== 'base' || order.format !== 'tar' || systemIdentifier === null) {
      return null;
    }
    const catalogue = BackupCatalogue.view({ volume: this.#options.volume, systemIdentifier });
    return { id: order.id, data: catalogue.unfinishedDataOf(order.id) };
  }

  applyOrder(order: BackupInstruction | null): void {
    if (order === null) {
      this.#runner.reset();
      return;
    }
    const { method, parent } = order;
    this.#runner.start(order, { method, parent }, (run) => this.#execute(order, run));
  }

  async awaitLatestCommits(signal: AbortSignal, timeoutMs?: number): Promise<void> {
    const { walSwitcher } = this;
    if (walSwitcher === null) throw new Error('the server is still starting');
    await awaitLatestCommits({ ...this.#options, walSwitcher }, signal, timeoutMs);
  }

  async #execute(order: BackupInstruction, run: TaskRun<Status>): Promise<Status> {
    const { signal } = run;
    try {
      if (order.delayMs !== undefined) await sleep(order.delayMs, undefined, { signal });
      signal.throwIfAborted();
      const words = await this.#take(order, run);
      await this.#refreshListing();
      return { state: 'done', words };
    } catch (error) {
      // If the listing fails too, the catalogue worker reports that error.
      await this.#refreshListing().catch(() => this.#workers.catalogue.supervised.wake());
      return { state: isBehindPrimary(error) ? 'given up' : 'failed', words: errorMessage(error) };
    }
  }

  async #take(
    order: BackupInstruction,
    { signal, onProgress: setProgress }: TaskRun<Status>,
  ): Promise<string> {
    const { cluster, machine, dataDirectory, binDirectory } = this.#options;
    const catalogue = await this.catalogue();
    // After a restart, the backup may only remain to be verified.
    if ((await catalogue.find(order.id)) === null) {
      setProgress('waiting until this server has replayed the latest commits');
      await this.awaitLatestCommits(signal, order.replayTimeoutMs).catch((error: unknown) => {
        throw explainBackupFailure(error, `could not take backup ${order.id} on ${machine.server}`);
      });
      setProgress('starting');
    }
    const source = { cluster, machine, binDirectory, dataDirectory, spec: order.spec ?? null };
    const estimate = createRemainingTimeEstimator();
    const onProgress = (percent: number): void =>
      setProgress(`${percent}% written${estimate(percent, 100)}`);
    const { verification } = await withLocalConnection(machine, (connection) =>
      takeBackupWithFallback(
        { order, source: { ...source, connection }, catalogue, signal, onProgress },
        this.#options.log,
      ),
    );
    if (verification !== null) return describeVerification(verification);
    setProgress(
      order.method === 'dump'
        ? 'verifying the dump by restoring it into a temporary server'
        : 'verifying the backup against its manifest',
    );
    const verifying = { catalogue, binDirectory, machine, signal };
    return describeVerification(await verifyBackup(order.id, verifying));
  }

  /**
   * Runs the catalogue, discovery, retention, repair and copy workers once, in that order.
   * Retention thus frees disk space before backups are copied from peers.
   */
  async runWorkersOnce(): Promise<void> {
    const { catalogue, discovery, retention, repair, copy } = this.#workers;
    for (const worker of [catalogue, discovery, retention, repair, copy]) await worker.runOnce();
  }

  #startWorkers(): Workers {
    const start = (name: string, run: Worker['run'], isEnabled = () => true): AwaitableWorker =>
      new AwaitableWorker(this.#options.supervisor, {
        name,
        intervalMs: INTERVAL_MS,
        stallAfterMs: STALL_AFTER_MS,
        isEnabled: () => this.#systemIdentifier !== null && isEnabled(),
        run,
      });
    return {
      catalogue: start('backup-catalogue', () => this.#checkCatalogue()),
      discovery: start('backup-discovery', (run) => this.#discover(run)),
      retention: start(
        'backup-retention',
        (run) => this.#applyRetention(run),
        () => this.#retention.hasPolicy && !this.#isBackupRunning,
      ),
      copy: start(
        'backup-copy',
        (run) => this.#copy(run),
        () => this.#mayCopy,
      ),
      verification: start(
        'backup-verification',
        async (run) => await (await this.#open()).integrity.run(run),
        () => !this.#options.wal.isPaused,
      ),
      scrub: {
        supervised: this.#options.supervisor.start({
          name: 'backup-scrub',
          intervalMs: INTERVAL_MS,
          isEnabled: () => this.#systemIdentifier !== null && !this.#options.wal.isPaused,
          isDue: () => performance.now() >= this.#scrubDueAtMs,
          run: (run) => this.#scrub(run),
        }),
      },
      repair: start(
        'backup-repair',
        async (run) => await (await this.#open()).peerBackups.repair(this.#peerNames, run),
        () => !this.#options.wal.isPaused,
      ),
    };
  }

  /** Returns the catalogue of a backup from before a major upgrade, or null for any other backup. */
  async #findEarlierCatalogue(id: string): Promise<BackupCatalogue | null> {
    const { volume } = this.#options;
    const earlier = await listEarlierBackups(volume, (await this.catalogue()).systemIdentifier);
    const systemIdentifier = earlier.find((each) => each.id === id)?.systemIdentifier;
    return systemIdentifier === undefined
      ? null
      : BackupCatalogue.view({ volume, systemIdentifier });
  }

  async #checkCatalogue(): Promise<void> {
    const [broken] = (await this.#refreshListing()).broken;
    if (broken === undefined) return;
    const message = `could not read backup ${broken.id}: ${broken.problem}. The retention policy will not be enforced until you repair or remove this backup's directory on the archive volume`;
    throw new OperatingError('refused', 'BackupBroken', message);
  }

  async #scrub(run: WorkerRunContext): Promise<void> {
    const onSuspect = (id: string): void => this.suspect(id);
    const pauseMs = await scrubBackups({ ...(await this.#open()), onSuspect }, run);
    this.#scrubDueAtMs = performance.now() + pauseMs;
  }

  async #discover(run: WorkerRunContext): Promise<void> {
    const { peerBackups } = await this.#open();
    await peerBackups.discover(this.#peerNames, run);
  }

  async #applyRetention(run: WorkerRunContext): Promise<void> {
    const { catalogue, peerBackups } = await this.#open();
    this.#retentionNotes = await this.#retention.apply(catalogue, peerBackups.offered, run);
    await this.#refreshListing();
  }

  async #copy(run: WorkerRunContext): Promise<void> {
    const { catalogue, peerBackups } = await this.#open();
    const { offered } = peerBackups;
    if (offered.length === 0) return;
    const wanted = await this.#retention.listRetainedIds(catalogue, offered);
    await peerBackups.copy((id) => this.#mayCopy && wanted.has(id), run);
  }

  /** False until shortly after the archive has been opened. No backup is copied before then. */
  get hasPolicy(): boolean {
    return this.#retention.hasPolicy;
  }

  get #mayCopy(): boolean {
    return this.#retention.hasPolicy && !this.#isBackupRunning && !this.#options.wal.isPaused;
  }

  /** Whether a backup is being taken or verified. */
  get #isBackupRunning(): boolean {
    return this.#runner.running !== null;
  }

  async #refreshListing(): Promise<BackupListing> {
    const sequence = (this.#listings.started += 1);
    const catalogue = await this.catalogue();
    const listing = await catalogue.list();
    const isCurrent = catalogue.systemIdentifier === this.#systemIdentifier;
    if (!isCurrent || sequence < this.#listings.published) return listing;
    this.#listings.published = sequence;
    const summaries = listing.backups
      .filter(({ id }) => !catalogue.recalledIds.includes(id))
      .toSorted((a, b) => (a.startedAt < b.startedAt ? -1 : 1))
      .map((backup) => summarizeBackup(backup, this.#retentionNotes.get(backup.id) ?? null));
    this.#listed = markAbandonedChains(summaries, this.#options.findTimelineHistory);
    return listing;
  }

  /** Returns the backup catalogue. Throws if `use` has not selected a database system yet. */
  async catalogue(): Promise<BackupCatalogue> {
    return (await this.#open()).catalogue;
  }

  async #open(): Promise<OpenCatalogue> {
    const { volume, peers, log } = this.#options;
    const systemIdentifier = this.#systemIdentifier;
    if (systemIdentifier === null) {
      throw new OperatingError(
        'transient',
        'NoDatabase',
        'this server has not been initialized yet',
      );
    }
    if (this.#opening?.systemIdentifier !== systemIdentifier) {
      // Open the catalogue only once. Opening it deletes incomplete backups, which would break
      // operations in progress.
      const opened = BackupCatalogue.open({ volume, systemIdentifier }).then((catalogue) => ({
        catalogue,
        integrity: new BackupIntegrityChecker(catalogue, log, () => this.#refreshListing()),
        peerBackups: new PeerBackups(catalogue, {
          peers,
          log,
          onDiscovered: () => this.#workers.copy.supervised.wake(),
          onSuspect: (id) => this.suspect(id),
          onCopied: () => this.#refreshListing(),
        }),
      }));
      this.#opening = { systemIdentifier, opened };
      // Do not cache a failure, so that the next call retries. Current callers receive the error
      // from the `await` below.
      opened.catch(() => {
        if (this.#opening?.opened === opened) this.#opening = null;
      });
    }
    return await this.#opening.opened;
  }
}

function describeVerification({ problem, partly }: BackupVerification): string {
  if (problem !== null) throw new OperatingError('refused', 'BackupDamaged', problem);
  return partly === undefined ? 'complete and verified' : `complete; ${partly}`;
}
