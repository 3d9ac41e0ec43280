/** Copies an import's source during initialization, and carries out import orders on the primary. */
import { setTimeout as sleep } from 'node:timers/promises';
import { type Log } from '../../adapters/log';
import { dropPublication } from '../../adapters/postgres/import/replication';
import { SessionFactory, type SqlSession } from '../../adapters/postgres/import/session';
import { waitForStandbys } from '../../adapters/postgres/import/standbys';
import { type NewDataDirectoryOptions } from '../../adapters/postgres/new-data-directory';
import { errorMessage, OperatingError } from '../../core/base/errors';
import {
  type ImportOrder,
  type ImportReport,
  type ImportSpec,
} from '../../core/model/types/import';
import { userParameters, type ServerEnvironment } from '../../core/databases/settings';
import { closeForImport } from '../../core/migration/import/settings';
import { describeOutdatedCopy } from '../../core/migration/import/status';
import { type Assignment, type InstanceSettings } from '../../core/model/protocol';
import { truncate } from '../../core/base/truncate';
import { type InstanceEnvironment } from '../environment';
import { type AssignmentUpdate, type InstanceComponent } from '../instance-component';
import { type LocalPostgres } from '../postgres/local-postgres';
import { dataDirectory } from '../volume/volume';
import { type SupervisedWorker } from '../workers/supervised-worker';
import { type WorkerSupervisor } from '../workers/supervisor';
import { type WorkerRunContext } from '../workers/worker';
import { copySource } from './copy-source';
import {
  assertCanCommit,
  closeAndDrain,
  measureLateCopy,
  prepareCutover,
  DIFFERENCE_HINT,
  type SourceContext,
} from './cutover';
import {
  cancelFollowing,
  checkFollowing,
  dropSlots,
  hasImportObjects,
  openControlSession,
  removeSubscriptions,
  type ImportProgress,
  type TargetContext,
} from './following';
import { forceCutover } from './forced-cutover';
import { LeftoverImportGuard } from './leftover-guard';
import { IMPORT_MANIFEST, readImportManifest } from '../../adapters/stored/import-manifest';
import { SchemaMonitor } from './schema-monitor';
import {
  openSourceAccess,
  readSourceAddress,
  releaseSubscriptions,
  removeSourceCredentials,
} from './source-access';
import { isSourceClosed, reopenSource } from '../../adapters/postgres/import/fence';

export interface ImporterOptions {
  readonly environment: InstanceEnvironment;
  readonly machine: ServerEnvironment;
  readonly postgres: Pick<LocalPostgres, 'report' | 'subscriptionErrors'>;
  readonly supervisor: WorkerSupervisor;
  readonly log: Log;
  readonly onChange: () => void;
}

type CutoverOrder = Extract<ImportOrder, { kind: 'cutover' }>;

const CHECK_INTERVAL_MS = 3000;
const ORDER_POLL_MS = 20;
/** A failed copy is not repeated at once, because it is a heavy load on a production server. */
const MIN_COPY_RETRY_MS = 30_000;
const COPY_RETRY_FACTOR = 4;
const COMPLETE: ImportProgress = { state: 'complete', message: '' };
const STARTING: ImportProgress = { state: 'working', message: 'connecting to the source' };
/** A check of the source that is older than this no longer shows that the copy is current. */
const MAX_CHECK_AGE_MS = 20_000;

/** While it waits for the operator, a drained cutover checks this often that the source is closed. */
const CLOSED_CHECK_INTERVAL_MS = 200;
const MAX_CLOSED_CHECK_AGE_MS = 2000;
const WAITING_FOR_STANDBYS = 'waiting for the synchronous standbys to catch up';
const CONFIRMING = 'waiting for the standbys to confirm a commit';
const REOPENED = 'the source accepts connections again, so the cluster was not opened';

const isSameOrder = (one: ImportOrder | null | undefined, other: ImportOrder | null): boolean =>
  JSON.stringify(one ?? null) === JSON.stringify(other);

/** Returns false if the condition is not met in time. */
async function waitUntil(
  isMet: () => boolean,
  timeoutMs: number,
  signal: AbortSignal,
): Promise<boolean> {
  const deadlineMs = performance.now() + timeoutMs;
  while (!isMet() && performance.now() < deadlineMs) {
    await sleep(ORDER_POLL_MS, undefined, { signal });
  }
  return isMet();
}

export class Importer implements InstanceComponent {
  readonly #options: ImporterOptions;
  readonly #worker: SupervisedWorker;
  readonly #leftover: LeftoverImportGuard;
  readonly #schema = new SchemaMonitor();
  #order: ImportOrder | null = null;
  #report: ImportReport | null = null;
  #reportedAtMs = 0;
  #findings: Pick<ImportReport, 'notes' | 'outdatedColumns'> = { notes: [] };
  #failedCopy: { readonly key: string; readonly error: Error; readonly untilMs: number } | null =
    null;
  /** A cutover is attempted only once, because the operator may already know its result. */
  #attemptedCutover: string | null = null;
  /** The last failed cutover after which the source was seen to accept connections. */
  #reopenedAfter: string | undefined;
  #responses = 0;
  #isSynchronous = false;
  /** The result of checking the source after it was drained; null until there is one. */
  #finalCheck: 'closed' | 'reopened' | null = null;
  /** Whether the data shows the cutover, so that no later primary can revert it. */
  #isCutOver = false;

  constructor(options: ImporterOptions) {
    this.#options = options;
    const directory = dataDirectory(options.environment.dataVolume);
    this.#leftover = new LeftoverImportGuard(directory, options.machine);
    this.#worker = options.supervisor.start({
      name: 'import',
      intervalMs: CHECK_INTERVAL_MS,
      maxBackoffMs: CHECK_INTERVAL_MS,
      isEnabled: () => this.#order !== null || this.#leftover.isDue,
      run: async (run) => await this.#run(run),
    });
  }

  report(): { readonly import?: ImportReport } {
    const report = this.#report;
    if (report === null) return {};
    const ageMs = performance.now() - this.#reportedAtMs;
    if (report.state === 'drained' && ageMs > MAX_CLOSED_CHECK_AGE_MS) {
      return { import: { ...report, state: 'working', message: 'the source is not responding' } };
    }
    if (report.state !== 'following' || ageMs <= MAX_CHECK_AGE_MS) return { import: report };
    const { lagBytes: _, ...rest } = report;
    return { import: { ...rest, state: 'failed', message: 'the source is not responding' } };
  }

  /** The order to open the cluster may be old, so it takes effect only after a check of the source. */
  restrict(assignment: Assignment): Assignment {
    return assignment.import?.kind === 'finish' && !this.#isCutOver
      ? { ...assignment, settings: closeForImport(assignment.settings) }
      : this.#leftover.restrict(assignment);
  }

  follow(update: AssignmentUpdate): void {
    const { assignment, postgres } = update;
    this.#responses += 1;
    this.#isSynchronous = assignment.isImportSynchronous === true;
    const isPrimary = assignment.task.kind === 'primary' && postgres.state === 'primary';
    const order = isPrimary ? (assignment.import ?? null) : null;
    if (this.#leftover.follow(update)) this.#worker.wake();
    // A slow status query must not interrupt a long verification.
    if (
      isSameOrder(this.#order, order) ||
      (assignment.task.kind === 'primary' && postgres.state === 'unknown')
    ) {
      return;
    }
    if (order !== null && order.kind !== 'finish') this.#finalCheck = null;
    this.#order = order;
    this.#report = null;
    this.#worker.wake();
  }

  /** Fills the staging directory of the first primary. */
  async copy(
    spec: ImportSpec,
    settings: InstanceSettings,
    options: NewDataDirectoryOptions,
  ): Promise<void> {
    const { environment, machine, log } = this.#options;
    const target = {
      majorVersion: machine.majorVersion,
      allowsSuperusers: settings.roles?.some(({ name }) => name === 'postgres') === true,
      allowsMd5Passwords: settings.allowsMd5Passwords === true,
      parameters: userParameters(settings),
    };
    const key = JSON.stringify([spec, target]);
    const failed = this.#failedCopy;
    if (failed?.key === key && performance.now() < failed.untilMs) throw failed.error;
    const copy = { startedAtMs: NaN };
    const onChecked = (notes: readonly string[]): void => {
      copy.startedAtMs = performance.now();
      log.info('Checked the import source', { notes });
      this.#findings = { notes };
      this.#publish(null, { state: 'working', message: 'copying' });
    };
    try {
      const access = await openSourceAccess(environment);
      await copySource({
        ...options,
        cluster: environment.cluster,
        spec,
        access,
        target,
        log,
        onChecked,
      });
    } catch (error) {
      if (options.signal.aborted || Number.isNaN(copy.startedAtMs)) throw error;
      const nowMs = performance.now();
      const waitMs = Math.max(MIN_COPY_RETRY_MS, (nowMs - copy.startedAtMs) * COPY_RETRY_FACTOR);
      const retryAt = new Date(Date.now() + waitMs).toISOString().replace(/\.\d+/, '');
      const message = `the import will be retried after ${retryAt}, or as soon as bootstrap.import changes: ${errorMessage(error)}`;
      const explained = new OperatingError('transient', 'ImportCopyFailed', message, error);
      this.#failedCopy = { key, error: explained, untilMs: nowMs + waitMs };
      throw explained;
    } finally {
      await removeSourceCredentials(environment);
    }
  }

  #publish(order: ImportOrder | null, progress: ImportProgress): void {
    if (!isSameOrder(order, this.#order)) return;
    const message = truncate(progress.message);
    this.#report = {
      ...this.#findings,
      ...(order === null ? {} : { order }),
      ...progress,
      message,
    };
    this.#reportedAtMs = performance.now();
    this.#options.onChange();
  }

  async #run({ signal, progress }: WorkerRunContext): Promise<void> {
    const order = this.#order;
    await this.#leftover.run(signal);
    if (order === null) return;
    if (order.kind === 'cutover' && order.id === this.#attemptedCutover) {
      const isReported = this.#report?.state === 'failed';
      if (!isReported) {
        this.#publish(order, { state: 'failed', message: 'PostgreSQL was restarted' });
      }
      return;
    }
    const superseded = new AbortController();
    const timer = setInterval(() => {
      const current = this.#order;
      // Verifying a large table reports no progress. A committed cutover continues with the cleanup.
      if (order.kind === 'cutover') progress();
      const isCommitted = order.kind === 'cutover' && current?.kind === 'finish';
      const isStopped = this.#options.postgres.report.state === 'stopped';
      if (isStopped || (!isSameOrder(order, current) && !isCommitted)) superseded.abort();
    }, ORDER_POLL_MS);
    try {
      await SessionFactory.use(
        AbortSignal.any([signal, superseded.signal]),
        async (sessions) => await this.#carryOut(order, sessions, superseded.signal),
      );
    } catch (error) {
      this.#publish(order, this.#describeFailure(order, error));
      if (!superseded.signal.aborted) throw error;
    } finally {
      clearInterval(timer);
    }
  }

  #describeFailure(order: ImportOrder, error: unknown): ImportProgress {
    const cause = errorMessage(error);
    if (error instanceof OperatingError && error.code === 'ImportDiffers') {
      return { state: 'failed', message: `${cause}. ${DIFFERENCE_HINT}`, isDifferent: true };
    }
    const abandoned = order.kind === 'follow' ? order.reopensAfter : undefined;
    const message =
      abandoned === undefined || abandoned === this.#reopenedAfter
        ? cause
        : `${cause}. The failed cutover may have left the source closed; it will be reopened once it is reachable`;
    return { state: 'failed', message };
  }

  async #carryOut(
    order: ImportOrder,
    sessions: SessionFactory,
    signal: AbortSignal,
  ): Promise<void> {
    const { environment, machine } = this.#options;
    if (order.kind === 'cutover') this.#attemptedCutover = order.id;
    const directory = dataDirectory(environment.dataVolume);
    const manifest = await readImportManifest(directory);
    const { followed, sourceChange, notes, outdatedColumns } = manifest;
    this.#findings = { notes, ...(outdatedColumns && { outdatedColumns }) };
    if (sourceChange !== null && order.kind !== 'cancel') {
      if (order.kind !== 'finish') {
        await this.#holdOutdatedCopy(order, sourceChange, signal);
        return;
      }
      // A rolled-back state record must not close the cluster again.
      await IMPORT_MANIFEST.write(directory, { ...manifest, sourceChange: null });
    }
    const local = followed === null ? null : { sessions, machine, followed };
    if (local === null) {
      this.#isCutOver = true;
      this.#publish(order, COMPLETE);
      return;
    }
    // Only a cutover removes the subscriptions. Any other order comes from a rolled-back record.
    const isCutOver = !(await hasImportObjects(local));
    this.#isCutOver = isCutOver;
    if (isCutOver && order.kind !== 'finish') {
      this.#publish(order, { ...COMPLETE, isCutOver });
      return;
    }
    if (isCutOver) this.#finalCheck = 'closed';
    if (this.#report === null) this.#publish(order, STARTING);
    if (order.kind === 'finish') {
      if (!(await this.#mayOpen(async () => await this.#openControlSession(local), local))) return;
      await this.#open(local);
    }
    await this.#useSource(order, local, signal);
  }

  async #holdOutdatedCopy(order: ImportOrder, change: string, signal: AbortSignal): Promise<void> {
    if (order.kind === 'cutover' && order.isForced === true) {
      await this.#awaitOpening(
        order,
        { missing: [`The copy may lack changes, because ${change}.`] },
        signal,
      );
    } else {
      const message = describeOutdatedCopy(this.#options.environment.cluster, change);
      this.#publish(order, { state: 'failed', message });
    }
  }

  async #open(local: TargetContext): Promise<void> {
    await removeSubscriptions(local);
    this.#isCutOver = true;
    this.#publishFinish({ state: 'working', message: 'cleaning up the source' });
  }

  #publishFinish(progress: ImportProgress): void {
    if (this.#order?.kind === 'finish') this.#publish(this.#order, progress);
  }

  async #openControlSession(local: TargetContext): Promise<SqlSession> {
    const address = await readSourceAddress(this.#options.environment);
    return await openControlSession({ ...local, address, getRecentError: this.#getRecentError });
  }

  /**
   * Checks the source for the last time, and reports the result. A source that cannot be reached
   * counts as closed, because it may have been shut down.
   */
  async #mayOpen(
    connect: () => Promise<SqlSession>,
    { followed }: TargetContext,
  ): Promise<boolean> {
    if (this.#finalCheck === null) {
      const isClosed = await connect()
        .then(async (control) => await isSourceClosed(control, followed.databases))
        .catch((error: unknown) => {
          // An aborted check proves nothing.
          if (this.#order?.kind !== 'finish' || this.#options.postgres.report.state === 'stopped') {
            throw error;
          }
          this.#options.log.warn('Could not check that the import source is still closed', {
            error: errorMessage(error),
          });
          return true;
        });
      this.#finalCheck = isClosed ? 'closed' : 'reopened';
    }
    const isClosed = this.#finalCheck === 'closed';
    this.#publishFinish(
      isClosed
        ? { state: 'working', message: 'removing the subscriptions' }
        : { state: 'failed', message: REOPENED, isSourceOpen: true },
    );
    return isClosed;
  }

  async #useSource(order: ImportOrder, local: TargetContext, signal: AbortSignal): Promise<void> {
    const { environment } = this.#options;
    const { sessions, machine } = local;
    const address = await readSourceAddress(environment);
    const isReleased = await releaseSubscriptions(environment, machine);
    const context = { ...local, address, getRecentError: this.#getRecentError };
    if (order.kind === 'cutover') {
      await (order.isForced === true
        ? this.#force(order, context, signal)
        : this.#cutOver(order, context, signal));
    } else if (order.kind === 'follow') {
      const progress = await this.#checkFollowing(context, order.reopensAfter);
      const isWaiting = !isReleased && progress.state === 'working';
      this.#publish(order, isWaiting ? { ...progress, message: WAITING_FOR_STANDBYS } : progress);
    } else {
      if (order.kind === 'cancel') await cancelFollowing(context);
      else if (order.isForced !== true) await dropSlots(await openControlSession(context), context);
      // A new primary does not repeat a completed cleanup, so it would keep the subscriptions.
      await waitForStandbys(await sessions.openTarget(machine, 'template1'));
      await removeSourceCredentials(environment);
      this.#publish(order, COMPLETE);
    }
  }

  /** A new primary's apply workers start before the password file has been written. */
  readonly #getRecentError = (name: string): string | null => {
    const error = this.#options.postgres.subscriptionErrors.getRecentError(name, performance.now());
    return error?.includes('no password supplied') === true ? null : error;
  };

  async #checkFollowing(
    context: SourceContext,
    abandonedCutover: string | undefined,
  ): Promise<ImportProgress> {
    const progress = await checkFollowing(context, abandonedCutover, this.#isSynchronous);
    if (progress.isSourceOpen === true) this.#reopenedAfter = abandonedCutover;
    if (progress.state !== 'following' || progress.isSourceOpen !== true) return progress;
    const message = await this.#schema.findProblem(context);
    return message === null ? progress : { ...progress, state: 'failed', message };
  }

  /**
   * Once `drained` has been reported, the source may be reopened only under a `follow` order, which
   * shows that the operator did not commit the cutover.
   */
  async #cutOver(order: CutoverOrder, context: SourceContext, signal: AbortSignal): Promise<void> {
    const { log } = this.#options;
    const onProgress = (message: string): void =>
      this.#publish(order, { state: 'working', message });
    // Synchronous subscriptions would otherwise block the comparison while a standby is missing.
    onProgress(CONFIRMING);
    const admin = await context.sessions.openTarget(context.machine, 'template1');
    await assertCanCommit(admin, order.timeoutMs);
    admin.close();
    const databases = await prepareCutover(context, onProgress);
    const lateMs = await measureLateCopy(databases, order.timeoutMs);
    const again = databases.flatMap(({ differing }) => differing.map(({ name }) => name));
    if (again.length > 0) log.warn('Copying the tables whose rows differ again', { tables: again });
    onProgress(CONFIRMING);
    if (databases[0] !== undefined) await assertCanCommit(databases[0].target, order.timeoutMs);
    const control = await openControlSession(context);
    const responses = this.#responses;
    onProgress(
      `closing the source for about ${Math.ceil(lateMs / 1000)} s and applying its last changes`,
    );
    await this.#awaitResponseAfter(responses, order, signal);
    const drainedLsn = await closeAndDrain(control, databases, order).catch(
      async (error: unknown) => {
        for (const session of [control, ...databases.map(({ source }) => source)]) session.close();
        // Do not keep the applications waiting for the operator, which may be unavailable.
        if (!signal.aborted) await this.#tryToReopen(context);
        throw error;
      },
    );
    log.info('Closed the import source and applied all of its changes');
    while (this.#order?.kind !== 'finish') {
      if (!(await isSourceClosed(control, databases))) {
        this.#finalCheck = 'reopened';
        throw new OperatingError('refused', 'CutoverRefused', REOPENED);
      }
      this.#publish(order, { state: 'drained', message: 'opening the cluster', drainedLsn });
      await waitUntil(() => this.#order?.kind === 'finish', CLOSED_CHECK_INTERVAL_MS, signal);
    }
    if (!(await this.#mayOpen(async () => await Promise.resolve(control), context))) return;
    await this.#open(context);
    await dropSlots(control, context);
    // Only the sessions that were opened before the fence can still reach the publications.
    for (const { source, name } of databases) await dropPublication(source, name);
  }

  async #force(order: CutoverOrder, context: SourceContext, signal: AbortSignal): Promise<void> {
    this.#publish(order, {
      state: 'working',
      message: 'advancing the sequences without the source',
    });
    const result = await forceCutover(context);
    this.#options.log.warn('Opening the import without its source', { missing: result.missing });
    await this.#awaitOpening(order, result, signal);
  }

  async #awaitOpening(
    order: CutoverOrder,
    result: Pick<ImportReport, 'missing' | 'drainedLsn'>,
    signal: AbortSignal,
  ): Promise<void> {
    while (this.#order?.kind !== 'finish') {
      this.#publish(order, { state: 'drained', message: 'opening the cluster', ...result });
      await waitUntil(() => this.#order?.kind === 'finish', CLOSED_CHECK_INTERVAL_MS, signal);
    }
  }

  /** The comparison can take hours. Without an operator, neither side would then accept clients. */
  async #awaitResponseAfter(
    responses: number,
    { timeoutMs }: CutoverOrder,
    signal: AbortSignal,
  ): Promise<void> {
    if (!(await waitUntil(() => this.#responses > responses, timeoutMs, signal))) {
      const message = `no operator responded within ${timeoutMs / 1000} s, so the source was not closed`;
      throw new OperatingError('transient', 'CutoverRefused', message);
    }
    // The response may have withdrawn the order.
    await sleep(2 * ORDER_POLL_MS, undefined, { signal });
  }

  async #tryToReopen(context: SourceContext): Promise<void> {
    try {
      await reopenSource(await openControlSession(context), context.followed.databases);
    } catch (error) {
      this.#options.log.warn('Could not reopen the import source; retrying', {
        error: errorMessage(error),
      });
    }
  }
}
