/**
 * Runs the control loop for one cluster on the operator leader. All state that the next leader
 * needs is kept in the store.
 */
import { type LoginRotation } from '../../core/postgres/types';
import { isPasswordUnverified } from '../../core/reconcile/transitions/inherited-passwords';
import { withAdoptedDatabase } from '../../core/databases/adopted-database';
import { createActor, type Actor } from 'xstate';
import { decide, type Decision } from '../../core/reconcile/decide';
import { OperatingError, errorMessage, type ErrorKind } from '../../core/base/errors';
import { mergeHistories, type HistoryEntry } from '../../core/reconcile/history';
import { LEADERSHIP_TIMING } from '../../core/availability/failover/leadership';
import {
  trackConditions,
  type Condition,
  type TrackedCondition,
} from '../../core/reporting/conditions/tracking';
import { type OperatorProblems } from '../../core/model/condition-result';
import {
  EMPTY_OPERATOR_PROBLEMS,
  evaluateConditions,
} from '../../core/reporting/conditions/verdicts';
import { type ClusterObservation } from '../../core/model/observation';
import {
  buildClientDetails,
  buildClusterDetail,
  type ClusterDetail,
} from '../../core/reporting/overview';
import { type Clock, type Store, type StoredRecord, type Swarm } from '../../core/model/ports';
import { type HeartbeatResponse, type Report } from '../../core/model/protocol';
import {
  hasReportGracePeriodElapsed,
  type ClusterSnapshot,
  type ClusterView,
} from '../../core/model/situation';
import { listOverlayFaults } from '../../core/reporting/doctor/overlay-faults';
import { isCutOff, type OverlayView } from '../../core/availability/overlay/links';
import { type Spec, type SpecRecord } from '../../core/model/spec/spec';
import { type ClusterState } from '../../core/model/state';
import {
  buildClusterStatus,
  type GitSourceProblem,
  type ClusterStatus,
} from '../../core/reporting/status';
import { describeStep, type ReconcileStep } from '../../core/model/steps';
import { recordLeaderTakeover } from '../../core/reconcile/transitions/roles';
import { type AssignmentPollRequest } from '../../adapters/control/server';
import { type Log } from '../../adapters/log';
import { ClusterHistory } from './history';
import {
  createClusterStateMachine,
  MAX_CONSECUTIVE_STALE_ERRORS,
  type ClusterReconcileLoop,
  type ReconcileStepResult,
} from './cluster-machine';
import { ClusterObservationTracker } from './memory';
import { ClusterRecords } from './records';
import { HeartbeatHandler } from './heartbeat-handler';
import { type EventJournal } from '../journal';
import { instrumentReconcileLoop } from '../instrumentation';
import { type OperatorMetrics } from '../operator-metrics';
import { DecisionRecorder } from './recorder';
import { SwarmView } from './swarm-view';
import { type ClusterWarning } from '../../core/reporting/conditions/warnings';

/**
 * How long to wait for Swarm, which can stall during a leader election. If Swarm does not respond
 * in time, the decision uses the previous observation.
 */
const SWARM_WAIT_MS = 1_500;

/**
 * How long to defer record reloads triggered by Docker events while a switchover or failover is
 * blocking writes. This keeps downtime short.
 */
const RELOAD_DEFERRAL_MS = 1_000;

/** The minimum interval between evaluations of the cluster's conditions. */
const TRACK_EVERY_MS = 1_000;

export interface ControllerPorts {
  readonly store: Store;
  readonly swarm: Swarm;
  readonly clock: Clock;
  readonly log: Log;
  readonly newUid: () => string;
  /** The server image to use if the spec does not specify an image. */
  readonly image: string;
  readonly fingerprints: (cluster: string, uid: string) => ClusterSnapshot['fingerprints'];
  /** Checked before every write, so that a leader that was frozen cannot act on stale state. */
  readonly isLeading: () => boolean;
  /**
   * Returns how long this operator is guaranteed to remain the leader. A lease granted to the
   * primary must not last longer than that.
   */
  readonly leadingLeftMs: () => number;
  /** Returns the UID of each cluster that has services. */
  readonly deployedClusters?: () => Promise<ReadonlyMap<string, string>>;
  /** Long-term event history. If absent, only the events in the state record are kept. */
  readonly journal?: EventJournal;
  /** Called when the cluster's records have been deleted. */
  readonly onDeleted: (cluster: string) => void;
  /** Called whenever the cluster's records have been read or written. */
  readonly onRecords?: (record: SpecRecord, state: ClusterState) => void;
  /** Returns the problems of the installation, which every cluster's status shows. */
  readonly warnings?: (cluster: string) => readonly ClusterWarning[];
  readonly swarmLeadAdvice?: () => string | null;
  /** Restores the time at which a condition changed under an earlier leader. */
  readonly backdate?: (cluster: string, condition: Condition) => Condition;
  /** The recorder for reconciliation metrics. If absent, no metrics are collected. */
  readonly meter?: Pick<OperatorMetrics, 'recordIteration' | 'decided'>;
}

export class ClusterController implements ClusterReconcileLoop {
  readonly cluster: string;
  readonly #ports: ControllerPorts;
  readonly #leadership: { readonly epoch: number; readonly haveLeasesExpired: boolean };
  readonly #memory: ClusterObservationTracker;
  readonly #recorder = new DecisionRecorder();
  readonly #records: ClusterRecords;
  readonly #swarm: SwarmView;
  readonly #instances: HeartbeatHandler;
  readonly #history: ClusterHistory;
  readonly #actor: Actor<ReturnType<typeof createClusterStateMachine>>;
  /** True once the previous leader's writes are fenced off. Only then may leases be granted. */
  #hasTakenOver = false;
  #decision: Decision | null = null;
  #problems: OperatorProblems = EMPTY_OPERATOR_PROBLEMS;
  /**
   * The reasons why cluster files were rejected. They are tracked per source, so that a successful
   * Git poll does not clear an error from the watched directory.
   */
  readonly #refusals = new Map<string, string>();
  #conditions: readonly TrackedCondition[] = [];
  #trackedAtMs = -Infinity;

  constructor(
    cluster: string,
    leadership: { readonly epoch: number; readonly haveLeasesExpired: boolean },
    ports: ControllerPorts,
  ) {
    this.cluster = cluster;
    this.#ports = ports;
    this.#leadership = leadership;
    this.#history = new ClusterHistory(cluster, ports.journal ?? null);
    const { clock, swarm, store, log } = ports;
    const reconcileAgain = (): void => this.reconcile('reports');
    this.#memory = new ClusterObservationTracker({
      ...ports,
      leaderEpoch: leadership.epoch,
      fingerprints: (uid) => ports.fingerprints(cluster, uid),
      onLeasesExpired: reconcileAgain,
      recorder: this.#recorder,
    });
    this.#instances = new HeartbeatHandler({
      cluster,
      clock,
      log,
      memory: this.#memory,
      leadingLeftMs: ports.leadingLeftMs,
      areWritesConfirmed: () => this.#records.areWritesConfirmed,
      onSignificantReport: reconcileAgain,
    });
    this.#records = new ClusterRecords({
      cluster,
      store,
      deployedUid: async () => (await ports.deployedClusters?.())?.get(cluster),
      assertLeading: (state) => this.#assertLeading(state),
      onRecordsUpdated: (record, state) => {
        this.#memory.applyEvent({ kind: 'records', record, state });
        this.#instances.wake();
        if (record !== null && state !== null) ports.onRecords?.(record, state);
      },
    });
    this.#swarm = new SwarmView({
      cluster,
      swarm,
      clock,
      onObserved: (seen) => this.#memory.applyEvent({ kind: 'swarm', seen }),
      onFailure: (message) => void log.warn('Could not read the Swarm state', { cluster, message }),
      onLateResponse: reconcileAgain,
    });
    const loop =
      ports.meter === undefined ? this : instrumentReconcileLoop(this, clock, ports.meter);
    this.#actor = createActor(createClusterStateMachine(loop));
  }

  /** Fences off the previous leader's writes by recording the new epoch, then starts the loop. */
  async start(): Promise<void> {
    await this.#reload();
    // Another operator may have taken over while the records were being read.
    this.#assertLeading();
    const { spec, state } = this.#records;
    if (spec === null) return;
    const { epoch, haveLeasesExpired } = this.#leadership;
    if (state !== null && state.leaderEpoch !== epoch) {
      await this.#records.write(recordLeaderTakeover(state, epoch));
    }
    this.#assertLeading();
    this.#hasTakenOver = true;
    const ttlMs = this.#records.state?.contract?.ttlMs ?? 0;
    // An operator never grants a lease that extends beyond its own leader lease.
    const longestMs = Math.min(ttlMs, LEADERSHIP_TIMING.leaseMs);
    this.#memory.applyEvent({ kind: 'taken-over', leasesForMs: haveLeasesExpired ? 0 : longestMs });
    this.#actor.start();
  }

  stop(): void {
    this.#hasTakenOver = false;
    this.#actor.stop();
    this.#memory.close();
    this.#instances.release();
  }

  /** Triggers an iteration of the loop. `what` names the data that may have changed. */
  reconcile(what: 'reports' | 'swarm' | 'records'): void {
    if (what === 'swarm') this.#swarm.markStale();
    if (what === 'records') this.#records.markPossiblyStale();
    this.#actor.send({ type: 'LOOK' });
  }

  /** The uid from which the cluster's keys are derived, or null until the state record exists. */
  get uid(): string | null {
    return this.#records.state?.uid ?? null;
  }

  /** Null until the cluster has a state record. */
  get view(): ClusterView | null {
    return this.#memory.view();
  }

  /** Whether the owner role's password differs from the password that pgswarm generated. */
  get isPasswordChanged(): boolean {
    return this.#memory.view()?.primary?.report?.isPasswordChanged === true;
  }

  /** The declared database roles whose passwords differ from those that pgswarm generated. */
  get passwordsChanged(): readonly string[] {
    return this.#memory.view()?.primary?.report?.declared?.passwordsChanged ?? [];
  }

  /** Whether every server that has reported offers TLS. */
  get isEncrypted(): boolean {
    const reports =
      this.#memory.view()?.servers.flatMap(({ lastReport }) => lastReport ?? []) ?? [];
    return reports.length > 0 && reports.every(({ isEncrypted }) => isEncrypted === true);
  }

  isPasswordUnverified(role: string): boolean {
    const view = this.#memory.view();
    return view === null || isPasswordUnverified(view, role);
  }

  /** Returns a role's password rotation state, or undefined if it was never rotated. */
  login(role: string): LoginRotation | undefined {
    return this.#records.state?.logins?.[role];
  }

  /** The new control key's fingerprint during a root key rotation, otherwise undefined. */
  get key(): string | undefined {
    return this.#records.state?.key ?? undefined;
  }

  get spec(): StoredRecord<SpecRecord> | null {
    return this.#records.spec;
  }

  /** The spec with the default database that is in effect. */
  get loginSpec(): Spec | null {
    const { spec, state } = this.#records;
    return spec && withAdoptedDatabase(spec.value.spec, state ?? { adoptedDatabase: null });
  }

  /**
   * Processes a report and returns the response with the server's assignment. Returns null if the
   * server is unknown or this operator has not finished taking over from the previous leader.
   */
  report(report: Report): HeartbeatResponse | null {
    return this.#hasTakenOver ? this.#instances.report(report) : null;
  }

  /** Resolves when the server's assignment no longer matches the digest in the request. */
  waitForChange(request: AssignmentPollRequest, signal: AbortSignal): Promise<void> {
    return this.#instances.waitForChange(request, signal);
  }

  /**
   * Returns the new assignment after a long poll, or null if the server must send a heartbeat to
   * fetch it.
   */
  changedAssignment(request: AssignmentPollRequest): HeartbeatResponse | null {
    return this.#hasTakenOver ? this.#instances.changedAssignment(request) : null;
  }

  /**
   * Records why a cluster file was rejected. A null message clears the error. The last valid spec
   * remains in effect.
   */
  refuseSpec(message: string | null, source: 'git' | 'folder'): void {
    if (message === null) this.#refusals.delete(source);
    else this.#refusals.set(source, message);
    const specRefusal = this.#refusals.size === 0 ? null : [...this.#refusals.values()].join('\n');
    this.#problems = { ...this.#problems, specRefusal };
  }

  /** Records what this operator knows about the overlay network. */
  noticeOverlay(view: OverlayView): void {
    const now = { isCutOff: isCutOff(view), isFailing: listOverlayFaults(view).length > 0 };
    const { isCutOff: wasCutOff = false, isOverlayFailing = false } = this.#memory.current;
    if (now.isCutOff === wasCutOff && now.isFailing === isOverlayFailing) return;
    this.#memory.applyEvent({ kind: 'overlay', ...now });
    if (this.#hasTakenOver) this.reconcile('reports');
  }

  /** Records a problem with the Git source. Passing null clears the problem. */
  setSourceProblem(source: GitSourceProblem | null): void {
    this.#problems = { ...this.#problems, source };
  }

  /** Returns the cluster status, or null until the cluster's records have been loaded. */
  status(): ClusterStatus | null {
    const view = this.#memory.view();
    if (view === null) return null;
    this.#track(view);
    const conditions = this.#conditions.map(
      ({ condition }) => this.#ports.backdate?.(this.cluster, condition) ?? condition,
    );
    const status = buildClusterStatus(view, this.#decision ?? decide(view.situation), conditions);
    const swarmLeadAdvice = status.swarmLead === undefined ? null : this.#ports.swarmLeadAdvice?.();
    return {
      ...status,
      ...(swarmLeadAdvice == null ? {} : { swarmLeadAdvice }),
      warnings: [...status.warnings, ...(this.#ports.warnings?.(this.cluster) ?? [])],
    };
  }

  /** Returns the data for the web UI, or null before the first decision. */
  detail(): ClusterDetail | null {
    const [status, view] = [this.status(), this.#memory.view()];
    if (status === null || view === null || this.#decision === null) return null;
    return {
      ...buildClusterDetail(status, view.state, this.#decision),
      ...buildClientDetails(view),
    };
  }

  /** Whether this operator has only just taken over, and a server has not found it yet. */
  get isAwaitingReports(): boolean {
    const view = this.#memory.view();
    if (view === null) return !this.#hasTakenOver;
    if (view.state.systemIdentifier === null || hasReportGracePeriodElapsed(view)) return false;
    return view.swarm === null || view.servers.some(({ report }) => report === null);
  }

  /** Returns the reports and timestamps that the CLI uses to evaluate the rules locally. */
  observation(): ClusterObservation {
    return this.#memory.observation();
  }

  /** Returns the retained history from `since` (ISO 8601), or all of it if `since` is empty. */
  async history(since: string): Promise<readonly HistoryEntry[]> {
    const kept = (await this.#ports.journal?.read(this.cluster, since)) ?? [];
    const events = this.#records.state?.events.filter(({ at }) => at >= since) ?? [];
    return mergeHistories(kept, events);
  }

  /** Returns recent observations and decisions as replayable recordings in gzipped JSON. */
  async recordings(): Promise<readonly Buffer[]> {
    return await this.#recorder.recordings();
  }

  // ── the loop ─────────────────────────────────────────────────────────────────────────────

  async observe(): Promise<ReconcileStepResult> {
    await this.#reload();
    this.#history.recordEvents(this.#records.state, this.#records.spec?.value ?? null);
    // Reload periodically: the CLI also writes records, and Docker events can be missed.
    if (this.#swarm.isOld) this.#records.markStale();
    const swarmError = await this.#swarm.refresh(this.#isRoleChanging() ? 0 : SWARM_WAIT_MS);
    if (swarmError !== null) this.#fail(swarmError);
    return 'done';
  }

  decide(): { readonly hasSteps: boolean } {
    const situation = this.#memory.situation();
    if (situation === null) return { hasSteps: false };
    const decision = decide(situation);
    this.#recorder.recordDecision(this.#memory.current, decision, situation);
    if (decision.rule !== this.#decision?.rule || decision.because !== this.#decision.because) {
      const { rule, because } = decision;
      const level = decision.steps.length > 0 || rule === 'steady' ? 'info' : 'debug';
      this.#ports.log.log(level, 'Reconciliation decision changed', {
        cluster: this.cluster,
        rule,
        because,
      });
      this.#ports.meter?.decided(rule);
    }
    const isRepeated = decision.rule === this.#decision?.rule;
    this.#decision = decision;
    if (decision.steps.length === 0) this.#fail(null);
    // Skip evaluating conditions before a step's first attempt, to avoid delaying it. Evaluate them
    // on retries, so that they stay current while a step keeps failing.
    if (decision.steps.length === 0 || isRepeated) this.#trackIfDue();
    return { hasSteps: decision.steps.length > 0 };
  }

  async apply(): Promise<ReconcileStepResult> {
    const { clock, log } = this.#ports;
    const before = this.#memory.view();
    const beganMs = clock.monotonicMs();
    for (const step of this.#decision?.steps ?? []) {
      this.#assertLeading();
      const startedMs = clock.monotonicMs();
      await this.#applyStep(step);
      const durationMs = Math.round(clock.monotonicMs() - startedMs);
      const fields = { cluster: this.cluster, rule: this.#decision?.rule, durationMs };
      log.info('Step completed', { ...fields, step: describeStep(step) });
    }
    this.#fail(null);
    const durationMs = Math.round(clock.monotonicMs() - beganMs);
    if (before !== null && this.#decision !== null) {
      this.#history.recordDecision(this.#decision, before, durationMs);
    }
    return 'done';
  }

  failed(error: unknown, inARow: number): ErrorKind {
    const kind = error instanceof OperatingError ? error.kind : 'transient';
    const fields = { cluster: this.cluster, rule: this.#decision?.rule, kind };
    if (kind === 'stale') {
      this.#records.markStale();
      this.#swarm.markStale();
    }
    if (kind === 'stale' && inARow < MAX_CONSECUTIVE_STALE_ERRORS) {
      this.#ports.log.debug('The cluster state changed concurrently; retrying', fields);
    } else {
      this.#fail(errorMessage(error));
      this.#ports.log.warn('Step failed', { ...fields, message: errorMessage(error) });
    }
    return kind;
  }

  /** Records the latest failure. Passing null clears the failure. */
  #fail(failure: string | null): void {
    this.#problems = { ...this.#problems, failure };
  }

  /**
   * Evaluates conditions periodically, so that their start times and grace periods do not depend on
   * status requests.
   */
  #trackIfDue(): void {
    // Skip the evaluation during the first second of each switchover or failover phase, so that it
    // does not delay the role change.
    const lastMs = Math.max(this.#trackedAtMs, this.#memory.current.phase?.sinceMs ?? -Infinity);
    if (this.#ports.clock.monotonicMs() - lastMs < TRACK_EVERY_MS) return;
    const view = this.#memory.view();
    if (view !== null) this.#track(view);
  }

  #track(view: ClusterView): void {
    const verdicts = evaluateConditions(view, this.#decision, this.#problems);
    this.#conditions = trackConditions(this.#conditions, verdicts, view.situation);
    this.#trackedAtMs = view.nowMs;
  }

  // ── effects ──────────────────────────────────────────────────────────────────────────────

  async #applyStep(step: ReconcileStep): Promise<void> {
    switch (step.kind) {
      case 'record':
        await this.#records.write(step.next);
        return;
      case 'forget':
        await this.#records.remove();
        this.#ports.onDeleted(this.cluster);
        return;
      default:
        await this.#ports.swarm.apply(step);
        this.#swarm.markStale();
    }
    if (step.kind === 'remove-volumes') {
      this.#memory.applyEvent({ kind: 'volumes-removed', server: step.server });
    }
    if (step.kind === 'update-service' && step.service.isEndpoint !== true) {
      this.#memory.applyEvent({ kind: 'service-updated', server: step.service.server });
    }
  }

  async #reload(): Promise<void> {
    await this.#records.refresh(this.#isTimeCritical());
    if (this.#records.spec === null) this.#ports.onDeleted(this.cluster);
    // Assignments depend on the current time, so they can change even if the records have not.
    this.#instances.wake();
  }

  /**
   * Throws if the leader lease has expired or the state record has a higher leader epoch. In the
   * latter case, this controller can never write again.
   */
  #assertLeading(state: ClusterState | null = this.#records.state): void {
    const epoch = state?.leaderEpoch ?? this.#leadership.epoch;
    if (this.#ports.isLeading() && epoch <= this.#leadership.epoch) return;
    throw new OperatingError('refused', 'NotLeading', 'this operator is no longer the leader');
  }

  /** True at the start of a switchover or failover phase in which no server accepts writes. */
  #isTimeCritical(): boolean {
    const sinceMs = this.#memory.current.phase?.sinceMs ?? -Infinity;
    return this.#isRoleChanging() && this.#ports.clock.monotonicMs() - sinceMs < RELOAD_DEFERRAL_MS;
  }

  #isRoleChanging(): boolean {
    const phase = this.#records.state?.change?.phase;
    return phase === 'stopping' || phase === 'promoting';
  }
}
