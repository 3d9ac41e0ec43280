/**
 * The core of the instance manager: accepts assignments, runs actions and reports the local state.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { createActor, waitFor } from 'xstate';
import { type ControlResponse } from '../adapters/control/client';
import { errorMessage } from '../core/base/errors';
import {
  answerLeaseExtensionRequest,
  updateLeaseExtensionDeadline,
  remainingLeaseExtensionMs,
} from '../core/availability/failover/lease-extension';
import {
  type Assignment,
  type LeaseExtensionResponse,
  type LeaseExtensionRequest,
  type Report,
} from '../core/model/protocol';
import { DEFAULT_SHUTDOWN_TIMEOUTS } from './postgres/stopping';
import { HeartbeatSender } from './lease/heartbeats';
import { type InstanceHealth } from './health-server';
import { lifecycleMachine, type LifecyclePorts } from './lifecycle-machine';
import { LocalState } from './local-state';
import { isActionSuperseded, type InstanceAction } from './next-action/action';
import { type LocalServerState } from './next-action/facts';
import { chooseNextAction } from './next-action/next-action';
import {
  assignmentRejectionReason,
  shouldDeferAssignment,
  replaceUnknownTask,
} from './lease/assignment-validation';
import { type InstanceOptions, type InstanceRuntime } from './ports';
import { LeaseKeeper } from './lease/lease-keeper';
import { LedgerKeeper } from './outdated-state/ledger-keeper';

/**
 * Time reserved for escalating a shutdown before the grace period ends and Docker sends SIGKILL.
 */
const ESCALATION_MS = 5000;
const IMMEDIATE_MS = 3000;
const FAST_MIN_MS = 1000;
/** How long a stopped primary delays its exit so that a new operator leader can learn its LSN. */
const ROLE_CHANGE_WAIT_MS = 5000;
/**
 * A report interval below this threshold means that a role change is waiting for this server.
 * PostgreSQL is then polled more frequently.
 */
const URGENT_REPORT_MS = 200;
const URGENT_POLL_MS = 5;

/**
 * The part of the grace period that a primary may spend on a switchover or on checkpoints before it
 * starts to shut down.
 */
const SHUTDOWN_PREPARATION_SHARE = 0.25;
const SHUTDOWN_PREPARATION_MIN_MS = 15_000;
/**
 * In manual mode, only a drain starts a switchover, and only the operator can detect one. This wait allows
 * for a change of its leader, but leaves half of the 10 s that Docker grants when it is stopped itself.
 */
const DRAIN_WAIT_MS = 5000;
const ROUTINE_FIELDS = new Set([
  ...['lsn', 'sentLsn', 'upstreamLsn', 'promiseLeftMs', 'freeBytes', 'fullInMs', 'workers'],
  // These change with every WAL file.
  ...['last', 'waiting', 'forMs', 'pausedLeftMs', 'window', 'behindMs', 'remote'],
]);
const REPLICATION_FIELDS = new Set(['flushedLsn', 'replayedLsn', 'receivedLsn']);

/**
 * Identifies report fields that change constantly but do not affect role changes. Changes to these
 * fields do not trigger an immediate heartbeat.
 */
const isRoutine = (field: string): boolean => ROUTINE_FIELDS.has(field) || field.endsWith('AgeMs');

/** Actions that abort any running restore drill or preview, which could otherwise delay them. */
const PREEMPTING_ACTIONS: Readonly<Partial<Record<InstanceAction['kind'], string>>> = {
  promote: 'the server is being promoted',
  stop: 'the server is being stopped',
  restart: 'the server is being restarted',
  reclone: 'the server is being recloned',
};

export class Instance {
  readonly #options: InstanceOptions;
  readonly #state: LocalState;
  readonly #runtime: InstanceRuntime;
  readonly #lease: LeaseKeeper;
  readonly #heartbeats: HeartbeatSender;
  readonly #ledger: LedgerKeeper;
  readonly #lifecycle;
  readonly #bootedAtMs = performance.now();
  #promisedUntilMs: number | null = null;
  #handover: NodeJS.Timeout | null = null;
  /** When the container was asked to stop, which starts the grace period. */
  #terminatedAtMs: number | null = null;
  #lastFingerprint = '';
  /**
   * True while an assignment is being applied. Decisions are deferred until every component has
   * received the assignment.
   */
  #isAccepting = false;
  #isReconcileDue = false;
  #onAssignment: () => void = () => undefined;

  constructor(options: InstanceOptions) {
    this.#options = options;
    const { identity, log, control, peers } = options;
    this.#state = new LocalState({
      ...options,
      onChange: () => this.#changed(),
      parts: () => this.#runtime.others,
      promiseLeftMs: () => this.#promiseLeftMs,
      hasSeenReload: () => this.#runtime.postgres.hasSeenReload,
      lacksWal: () => this.#runtime.postgres.lacksWal,
    });
    this.#runtime = options.assemble(this.#state, () => this.#changed());
    const { postgres, watchdog } = this.#runtime;
    this.#lease = new LeaseKeeper({
      identity,
      postgres,
      watchdog,
      peers,
      log,
      isStorageShared: options.isStorageShared ?? false,
      findOverrideNotice: () => this.#state.findOverrideNotice(postgres.report),
      onChange: () => this.#changed(),
      onFence: (reason, message) => this.#state.interrupted(reason, message),
    });
    this.#ledger = new LedgerKeeper({
      storage: options.ledger,
      bootId: identity.bootId,
      log,
      onChange: () => this.#reconcile(),
    });
    this.#heartbeats = new HeartbeatSender({
      identity,
      control,
      log,
      report: () => ({ ...this.#state.report(postgres.externalReport), ...this.#ledger.report() }),
      accept: (answer, sentAtMs) => this.#accept(answer, sentAtMs),
    });
    this.#lifecycle = createActor(lifecycleMachine, { input: this.#createLifecyclePorts() });
  }

  /** Runs until `terminate` has been called and PostgreSQL has stopped. */
  async run(): Promise<void> {
    if (this.#state.values.volume.kind === 'tagged') await this.#inspect();
    this.#lifecycle.start();
    const beating = this.#heartbeats.run();
    await waitFor(this.#lifecycle, ({ status }) => status === 'done', { timeout: Infinity });
    await this.#awaitRoleChange();
    this.#heartbeats.stop();
    await beating;
    // Send a final best-effort report with the stopped state and the end of WAL.
    await this.#heartbeats.sendHeartbeat();
    this.#lease.close();
    this.#options.control.close();
  }

  /**
   * Keeps reporting while a role change depends on this server's shutdown. Draining a node can stop
   * the operator leader together with the primary. Without the report, the next leader would wait
   * for the lease to expire and then fail over.
   */
  async #awaitRoleChange(): Promise<void> {
    const { task, rollCall, term } = this.#state.values.assignment ?? {};
    if (task?.kind !== 'stop' || rollCall === null) return;
    let timer: NodeJS.Timeout | undefined;
    await new Promise<void>((resolve) => {
      timer = setTimeout(resolve, Math.min(ROLE_CHANGE_WAIT_MS, Math.max(this.#graceLeftMs, 0)));
      this.#onAssignment = () => {
        const latest = this.#state.values.assignment;
        if (latest?.term !== term || latest?.rollCall !== rollCall) resolve();
      };
      this.#heartbeats.sendNow();
    });
    clearTimeout(timer);
  }

  /** The rest of the grace period, excluding the time reserved for escalating a shutdown. */
  get #graceLeftMs(): number {
    const elapsedMs = performance.now() - (this.#terminatedAtMs ?? performance.now());
    return this.#options.stopGraceMs - elapsedMs - ESCALATION_MS;
  }

  async #inspect(): Promise<void> {
    const { postgres } = this.#runtime;
    try {
      await postgres.inspect();
    } catch (error) {
      // The lifecycle machine retries the inspection and reports the problem.
      this.#options.log.error("Could not read PostgreSQL's control data and final LSN", {
        error: errorMessage(error),
      });
      return;
    }
    const { report } = postgres;
    const clusterState = report.state === 'stopped' ? report.control?.clusterState : undefined;
    if (clusterState === undefined || clusterState.startsWith('shut down') || !postgres.hasRun) {
      return;
    }
    const message = 'was not shut down cleanly: its container or node stopped unexpectedly';
    this.#state.interrupted('NotShutDown', message);
  }

  /**
   * Begins shutting down. A primary with standbys first requests a switchover, so that a planned node
   * shutdown does not cause a failover. A second call stops PostgreSQL without waiting.
   */
  terminate(): void {
    this.#terminatedAtMs ??= performance.now();
    if (this.#handover !== null || !this.#canSwitchOver) {
      this.#end();
      return;
    }
    this.#options.log.info('Requesting a switchover before shutting down the primary');
    const firstMs = Math.min(DRAIN_WAIT_MS, this.#shutdownPreparationMs);
    this.#handover = setTimeout(() => {
      if (this.#keepsRole) this.#end();
      else this.#handover = setTimeout(() => this.#end(), this.#preparationLeftMs);
    }, firstMs);
    this.#state.set({ isLeaving: true });
  }

  /**
   * Handles the primary's request to extend its lease. The extension is granted and recorded
   * synchronously, so no other event can intervene.
   */
  promise(request: LeaseExtensionRequest): LeaseExtensionResponse {
    const { identity, log } = this.#options;
    const assignment = this.#state.values.assignment;
    const answer = answerLeaseExtensionRequest(request, {
      ...identity,
      term: assignment?.term ?? 0,
      task: assignment?.task.kind ?? null,
      rollCall: assignment?.rollCall ?? null,
    });
    if (!answer.promised) {
      log.warn('Rejected a lease extension request from another server', {
        from: request.from,
        ...answer,
      });
    }
    // A server that has just restarted refuses the extension, but can still become a candidate.
    if (request.overrideNotice !== undefined && request.cluster === identity.cluster) {
      this.#ledger.recordOverrideNotice({ ...request.overrideNotice, term: request.term });
    }
    if (answer.promised) {
      const isFirst = this.#promisedUntilMs === null || this.#promisedUntilMs < performance.now();
      if (isFirst) {
        log.info(
          "Extended the primary's lease; this standby cannot be promoted until the lease expires",
          {
            from: request.from,
          },
        );
      }
      this.#promisedUntilMs = updateLeaseExtensionDeadline(
        this.#promisedUntilMs,
        performance.now(),
        request.forMs,
      );
    }
    return answer;
  }

  health(): InstanceHealth {
    return {
      report: this.#state.snapshot(this.#runtime.postgres.externalReport),
      task: this.#state.values.assignment?.task ?? null,
      contactAgeMs: this.#heartbeats.contactAgeMs,
      heartbeatLoopAgeMs: this.#heartbeats.ageMs,
      leaseLeftMs: this.#lease.leftMs,
    };
  }

  #accept(received: ControlResponse, sentAtMs: number): number {
    const { log, identity } = this.#options;
    const assignment = this.#runtime.others.reduce(
      (allowed, part) => part.restrict?.(allowed) ?? allowed,
      replaceUnknownTask(received.assignment),
    );
    const answer = { ...received, assignment };
    const before = this.#state.values.assignment;
    const because =
      assignmentRejectionReason(assignment, before, identity) ?? this.#ledger.check(answer);
    if (because !== null) {
      log.warn('Ignored an assignment from the operator', { because });
      return assignment.reportEveryMs;
    }
    if (shouldDeferAssignment(assignment, before, answer.leaseMs)) return assignment.reportEveryMs;
    const { task, term, leaderEpoch, reportEveryMs, rollCall } = assignment;
    this.#isAccepting = true;
    try {
      this.#distribute(answer, sentAtMs);
      if (rollCall !== (before?.rollCall ?? null)) void this.#answerRollCall(rollCall);
    } finally {
      this.#isAccepting = false;
    }
    this.#onAssignment();
    if (before !== null && isSameWork(before, assignment)) {
      if (this.#isReconcileDue) this.#reconcile();
      return reportEveryMs;
    }
    log.info('Received a new assignment', { term, leaderEpoch, task });
    if (this.#handover !== null && task.kind !== 'primary' && task.kind !== 'stop') this.#end();
    else if (this.#isAlive) this.#lifecycle.send({ type: 'ASSIGNED' });
    this.#changed();
    return reportEveryMs;
  }

  /** Passes the operator's response to every component. */
  #distribute(answer: ControlResponse, sentAtMs: number): void {
    const { assignment, archivePauseMs, now, offSite, storedOffSite } = answer;
    const { reportEveryMs } = assignment;
    const { postgres, others } = this.#runtime;
    postgres.pollIntervalMs = reportEveryMs < URGENT_REPORT_MS ? URGENT_POLL_MS : reportEveryMs;
    this.#state.assign(assignment, answer.positions, answer.marks?.reached);
    const leaderMs = now === undefined ? null : Date.parse(now);
    const { report } = postgres;
    this.#ledger.accept(answer, report, this.#state.values.volume.kind === 'tagged');
    for (const part of others) {
      part.follow?.({
        assignment,
        archivePauseMs,
        leaderMs,
        offSite,
        storedOffSite,
        postgres: report,
      });
    }
    this.#lease.handleResponse(answer, sentAtMs);
  }

  /**
   * Responds to the operator's request for this server's LSN during a failover (the roll call).
   * Waits until all lease extensions that this server granted to the old primary have expired, then
   * refreshes PostgreSQL's state. No new extensions are granted in the meantime, so none is in
   * effect when this server responds. A standby that must detach from its upstream responds only
   * after detaching.
   */
  async #answerRollCall(rollCall: string | null): Promise<void> {
    const isStillRequested = (): boolean => this.#state.values.assignment?.rollCall === rollCall;
    const isPrimary = this.#state.values.assignment?.task.kind === 'stop';
    if (rollCall !== null && !isPrimary) {
      for (let ms = this.#promiseLeftMs; ms !== null; ms = this.#promiseLeftMs) {
        await sleep(ms);
        if (!isStillRequested()) return;
      }
      const isAboutToDetach = this.#mustDetach && !this.#state.run.values.isDetached;
      if (!isAboutToDetach) await this.#runtime.postgres.refreshStatus();
    }
    if (isStillRequested()) this.#state.set({ rollCall });
  }

  get #promiseLeftMs(): number | null {
    const ttlMs = this.#state.values.assignment?.ttlMs ?? 0;
    return remainingLeaseExtensionMs(
      this.#promisedUntilMs,
      this.#bootedAtMs,
      ttlMs,
      performance.now(),
    );
  }

  /**
   * Whether the standby must detach from its upstream now. It keeps streaming until the lease
   * extension that it granted expires, because the old primary may accept writes until then.
   */
  get #mustDetach(): boolean {
    return this.#state.values.assignment?.leaveUpstream === true && this.#promiseLeftMs === null;
  }

  get #canSwitchOver(): boolean {
    const task = this.#state.values.assignment?.task;
    const isPrimary = task?.kind === 'primary' && this.#runtime.postgres.report.state === 'primary';
    return isPrimary && (task.hasSuccessor === true || (task.contract?.peers.length ?? 0) > 0);
  }

  /** Whether this is a primary without a lease for which no switchover has started. */
  get #keepsRole(): boolean {
    const task = this.#state.values.assignment?.task;
    return task?.kind === 'primary' && task.hasSuccessor === true && task.isAboutToStop !== true;
  }

  get #preparationLeftMs(): number {
    const elapsedMs = performance.now() - (this.#terminatedAtMs ?? performance.now());
    return Math.max(this.#shutdownPreparationMs - elapsedMs, 0);
  }

  get #shutdownPreparationMs(): number {
    const { stopGraceMs } = this.#options;
    const preferredMs = Math.max(
      stopGraceMs * SHUTDOWN_PREPARATION_SHARE,
      SHUTDOWN_PREPARATION_MIN_MS,
    );
    return Math.min(preferredMs, stopGraceMs / 2);
  }

  get #isAlive(): boolean {
    return this.#lifecycle.getSnapshot().status === 'active';
  }

  #end(): void {
    if (this.#handover !== null) clearTimeout(this.#handover);
    if (this.#isAlive) this.#lifecycle.send({ type: 'TERMINATE' });
  }

  /**
   * Re-evaluates the next action, and sends a heartbeat immediately if the change is significant.
   */
  #changed(): void {
    this.#lease.refresh();
    const snapshot = this.#fingerprint(this.#state.snapshot(this.#runtime.postgres.externalReport));
    const isDifferent = snapshot !== this.#lastFingerprint;
    this.#lastFingerprint = snapshot;
    if (isDifferent) this.#heartbeats.sendNow();
    this.#reconcile();
  }

  #reconcile(): void {
    this.#isReconcileDue = this.#isAccepting;
    if (!this.#isAccepting && this.#isAlive) this.#lifecycle.send({ type: 'LOOK' });
  }

  /**
   * Serializes the report fields whose changes trigger a heartbeat. LSNs advance constantly, so
   * they are included only during a role change.
   */
  #fingerprint(snapshot: Omit<Report, 'sequence'>): string {
    const isUrgent = (this.#state.values.assignment?.reportEveryMs ?? Infinity) < URGENT_REPORT_MS;
    return JSON.stringify(snapshot, (name, value: unknown) =>
      isRoutine(name) || (!isUrgent && REPLICATION_FIELDS.has(name)) ? undefined : value,
    );
  }

  #createLifecyclePorts(): LifecyclePorts {
    return {
      decide: (heldBack) =>
        chooseNextAction(this.#facts(), [...heldBack, ...this.#ledger.blockedActions]),
      isSuperseded: (action) => {
        const task = this.#state.values.assignment?.task;
        if (task === undefined) return false;
        if (isActionSuperseded(action, task)) return true;
        // A long checkpoint or cleanup must not delay a more urgent action, such as a promotion or
        // replacing a failed synchronous standby. It is requested again afterwards.
        const isPreparing = action.kind === 'major-upgrade' && action.order.step === 'prepare';
        const isCleanup = action.kind === 'settle' && task.kind === 'primary';
        const isLong =
          action.kind === 'checkpoint' || action.kind === 'restart' || isPreparing || isCleanup;
        return isLong && chooseNextAction(this.#facts(), []).action?.kind !== action.kind;
      },
      perform: async (action, signal) => await this.#perform(action, signal),
      shutDown: async () => await this.#shutDown(),
      reportProblem: (problem) => this.#state.set({ problem }),
      monotonicMs: () => performance.now(),
    };
  }

  #facts(): LocalServerState {
    const { mayStartPrimary } = this.#lease;
    const task = this.#state.values.assignment?.task;
    const isHandedOver = task?.kind === 'primary' && task.isHandedOver === true;
    const isPromised = this.#promisedUntilMs !== null && this.#promiseLeftMs !== null;
    // This server does not persist the lease extensions that it grants to the primary. After a
    // restart, it therefore delays promotion until any such extension is certain to have expired.
    // No delay is needed if the cluster does not use leases.
    const needsLease = this.#lease.leftMs !== null;
    const isFree = needsLease ? this.#promiseLeftMs === null : !isPromised;
    const mayPromote = mayStartPrimary && (isHandedOver || isFree);
    return this.#state.facts(this.#runtime.postgres, {
      mayStartPrimary,
      mayPromote,
      mustDetach: this.#mustDetach,
    });
  }

  async #perform(action: InstanceAction, signal: AbortSignal): Promise<void> {
    const { log } = this.#options;
    const beganAtMs = performance.now();
    const fields = {
      action: action.kind,
      ...('because' in action ? { because: action.because } : {}),
    };
    const durationMs = (): number => Math.round(performance.now() - beganAtMs);
    // Slots are advanced once per WAL segment, which would flood the log of a busy server.
    const level = action.kind === 'advance-slots' ? 'debug' : 'info';
    log.log(level, 'Action started', fields);
    const preemptionReason = PREEMPTING_ACTIONS[action.kind];
    if (preemptionReason !== undefined) this.#preemptBackgroundWork(preemptionReason);
    try {
      if (action.kind === 'discard-data') await this.#ledger.forget();
      await this.#runtime.perform(action, signal);
      log.log(level, 'Action completed', { ...fields, durationMs: durationMs() });
    } catch (error) {
      const isAborted = signal.aborted;
      const message = isAborted ? 'Action aborted' : 'Action failed';
      log.log(isAborted ? 'info' : 'warn', message, {
        ...fields,
        durationMs: durationMs(),
        error: error instanceof Error ? error.message : String(error),
      });
      throw error;
    }
  }

  #preemptBackgroundWork(because: string): void {
    for (const part of this.#runtime.others) part.abortBackgroundWork?.(because);
  }

  async #shutDown(): Promise<void> {
    this.#preemptBackgroundWork('the instance manager is shutting down');
    if (this.#handover === null || this.#keepsRole) await this.#checkpointBeforeShutdown();
    const totalMs = Math.max(this.#graceLeftMs, FAST_MIN_MS);
    await this.#runtime.postgres.stop({
      fast: { ...DEFAULT_SHUTDOWN_TIMEOUTS.fast, totalMs },
      immediateMs: IMMEDIATE_MS,
    });
  }

  /** Shortens the downtime of a primary that cannot hand over its role. */
  async #checkpointBeforeShutdown(): Promise<void> {
    if (this.#runtime.postgres.report.state !== 'primary') return;
    const timeout = new AbortController();
    const timer = setTimeout(() => timeout.abort(), this.#preparationLeftMs);
    try {
      await this.#runtime.perform({ kind: 'checkpoint-before-exit' }, timeout.signal);
    } catch (error) {
      this.#options.log.warn('Could not complete a checkpoint before shutting down', {
        error: errorMessage(error),
      });
    } finally {
      clearTimeout(timer);
    }
  }
}

/**
 * Compares assignments, ignoring the report interval and spec changes that affect only other
 * servers.
 */
function isSameWork(a: Assignment, b: Assignment): boolean {
  const workOf = (assignment: Assignment): string =>
    JSON.stringify({
      ...assignment,
      reportEveryMs: 0,
      generation: 0,
      lineage: null,
      primaryTimeline: 0,
    });
  return workOf(a) === workOf(b);
}
