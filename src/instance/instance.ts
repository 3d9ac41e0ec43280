/**
 * The core of the instance manager: accepts assignments, runs actions and reports the local state.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { createActor, waitFor } from 'xstate';
import { type ControlAnswer } from '../adapters/control/client';
import { messageOf } from '../core/errors';
import { answerPromise, promisedUntil, promiseLeftMs } from '../core/failover/promise';
import {
  type Assignment,
  type PromiseAnswer,
  type PromiseRequest,
  type Report,
} from '../core/protocol';
import { Heartbeats } from './lease/heartbeats';
import { type Health } from './health-server';
import { lifecycleMachine, type LifecyclePorts } from './lifecycle-machine';
import { LocalState } from './local-state';
import { isSuperseded, type Action } from './next-action/action';
import { type LocalFacts } from './next-action/facts';
import { nextAction } from './next-action/next-action';
import { disobedience, isPremature, understood } from './lease/obedience';
import { type InstanceOptions, type InstanceParts } from './ports';
import { LeaseKeeper } from './lease/lease-keeper';

/**
 * Time reserved for escalating a shutdown before the grace period ends and Docker sends SIGKILL.
 */
const ESCALATION_MS = 5000;
const IMMEDIATE_MS = 3000;
const FAST_MIN_MS = 1000;
/**
 * A shorter report interval means that a role change is waiting for this server, so poll faster.
 */
const URGENT_REPORT_MS = 200;
const URGENT_POLL_MS = 5;

/** How long a terminating primary waits for a switchover. */
const HANDOVER_MAX_MS = 15_000;
const ROOM_MOVING: readonly string[] = ['freeBytes', 'fullInMs'];
/** Report fields that change with every WAL file. */
const ARCHIVE_MOVING: readonly string[] = [
  'last',
  'waiting',
  'forMs',
  'pausedLeftMs',
  'window',
  'behindMs',
];

/**
 * These fields change constantly and do not affect role changes, so they are sent with the next
 * regular heartbeat.
 */
const isRoutine = (field: string): boolean =>
  field === 'workers' || field === 'remote' || field.endsWith('AgeMs');

/** Actions that abort a restore drill or preview, so that it cannot delay them. */
const RIVALS: Readonly<Partial<Record<Action['kind'], string>>> = {
  promote: 'the server is being promoted',
  stop: 'the server is being stopped',
  restart: 'the server is being restarted',
};

export class Instance {
  readonly #options: InstanceOptions;
  readonly #state: LocalState;
  readonly #parts: InstanceParts;
  readonly #tenure: LeaseKeeper;
  readonly #heart: Heartbeats;
  readonly #life;
  readonly #bootedAtMs = performance.now();
  #promisedUntilMs: number | null = null;
  #handover: NodeJS.Timeout | null = null;
  #pictured = '';
  /** True while an assignment is being applied. Decisions are deferred until every part has it. */
  #isAccepting = false;
  #isLookDue = false;

  constructor(options: InstanceOptions) {
    this.#options = options;
    const { identity, log, taskId, volume, remembered, control, peers } = options;
    this.#state = new LocalState({
      identity,
      taskId,
      volume,
      ...(remembered === undefined ? {} : { remembered }),
      onChange: () => this.#changed(),
      ...(options.onInterruption === undefined ? {} : { onInterruption: options.onInterruption }),
      parts: () => this.#parts.others,
      promiseLeftMs: () => this.#promiseLeftMs,
      hasSeenReload: () => this.#parts.postgres.hasSeenReload,
      ownAddress: options.ownAddress,
    });
    this.#parts = options.assemble(this.#state, () => this.#changed());
    const { postgres, guard } = this.#parts;
    this.#tenure = new LeaseKeeper({
      identity,
      postgres,
      guard,
      peers,
      log,
      onChange: () => this.#changed(),
      onFence: (reason, message) => this.#state.interrupted(reason, message),
    });
    this.#heart = new Heartbeats({
      identity,
      control,
      log,
      report: () => this.#state.report(postgres.announced),
      accept: (answer, sentAtMs) => this.#accept(answer, sentAtMs),
    });
    this.#life = createActor(lifecycleMachine, { input: this.#lifePorts() });
  }

  /** Runs until `terminate` has been called and PostgreSQL has stopped. */
  async run(): Promise<void> {
    if (this.#state.values.volume.kind === 'tagged') await this.#inspect();
    this.#life.start();
    const beating = this.#heart.run();
    await waitFor(this.#life, ({ status }) => status === 'done', { timeout: Infinity });
    this.#heart.stop();
    await beating;
    // Send a final best-effort report with the stopped state and the end of WAL.
    await this.#heart.beat();
    this.#tenure.close();
    this.#options.control.close();
  }

  async #inspect(): Promise<void> {
    const { postgres } = this.#parts;
    try {
      await postgres.inspect();
    } catch (error) {
      // The lifecycle machine retries the inspection and reports the problem.
      this.#options.log.error("Could not read PostgreSQL's control data and final LSN", {
        error: messageOf(error),
      });
      return;
    }
    const { report } = postgres;
    const words = report.state === 'stopped' ? report.control?.clusterState : undefined;
    if (words === undefined || words.startsWith('shut down') || !postgres.hasRun) return;
    const message = 'was not shut down cleanly: its container or node stopped unexpectedly';
    this.#state.interrupted('NotShutDown', message);
  }

  /**
   * Begins shutting down. A primary with peers first requests a switchover, so that a planned node
   * shutdown does not cause a failover. A second call stops PostgreSQL without waiting.
   */
  terminate(): void {
    if (this.#handover !== null || !this.#hasPeersToRelieveIt) {
      this.#end();
      return;
    }
    this.#options.log.info('Requesting a switchover before shutting down the primary');
    this.#handover = setTimeout(() => this.#end(), HANDOVER_MAX_MS);
    this.#state.set({ isLeaving: true });
  }

  /**
   * Handles a peer's promise request. The promise is granted and recorded in one event loop turn.
   */
  promise(request: PromiseRequest): PromiseAnswer {
    const { identity, log } = this.#options;
    const assignment = this.#state.values.assignment;
    const answer = answerPromise(request, {
      ...identity,
      term: assignment?.term ?? 0,
      task: assignment?.task.kind ?? null,
      rollCall: assignment?.rollCall ?? null,
    });
    if (!answer.promised)
      log.warn("Rejected a peer's request to extend its lease as primary", {
        from: request.from,
        ...answer,
      });
    if (answer.promised) {
      const isFirst = this.#promisedUntilMs === null || this.#promisedUntilMs < performance.now();
      if (isFirst)
        log.info("Extended the primary's lease; this standby cannot be promoted until it expires", {
          from: request.from,
        });
      this.#promisedUntilMs = promisedUntil(
        this.#promisedUntilMs,
        performance.now(),
        request.forMs,
      );
    }
    return answer;
  }

  health(): Health {
    return {
      report: this.#state.picture(this.#parts.postgres.announced),
      task: this.#state.values.assignment?.task ?? null,
      contactAgeMs: this.#heart.contactAgeMs,
      heartAgeMs: this.#heart.ageMs,
      leaseLeftMs: this.#tenure.leftMs,
    };
  }

  #accept(received: ControlAnswer, sentAtMs: number): number {
    const { log, identity } = this.#options;
    const assignment = understood(received.assignment);
    const answer = { ...received, assignment };
    const before = this.#state.values.assignment;
    const because = disobedience(assignment, before, identity);
    if (because !== null) {
      log.warn('Ignored an assignment from the operator', { because });
      return assignment.reportEveryMs;
    }
    if (isPremature(assignment, before, answer.leaseMs)) return assignment.reportEveryMs;
    const { task, term, leaderEpoch, reportEveryMs, rollCall } = assignment;
    this.#isAccepting = true;
    try {
      this.#spread(answer, sentAtMs);
      if (rollCall !== (before?.rollCall ?? null)) void this.#answerRollCall(rollCall);
    } finally {
      this.#isAccepting = false;
    }
    if (before !== null && isSameWork(before, assignment)) {
      if (this.#isLookDue) this.#look();
      return reportEveryMs;
    }
    log.info('Received a new assignment', { term, leaderEpoch, task });
    if (this.#handover !== null && task.kind !== 'primary' && task.kind !== 'stop') this.#end();
    else if (this.#isAlive) this.#life.send({ type: 'ASSIGNED' });
    this.#changed();
    return reportEveryMs;
  }

  /** Passes the operator's response to every component. */
  #spread(answer: ControlAnswer, sentAtMs: number): void {
    const { assignment, archivePauseMs, now, offSite } = answer;
    const { reportEveryMs } = assignment;
    const { postgres, others } = this.#parts;
    postgres.pollEveryMs = reportEveryMs < URGENT_REPORT_MS ? URGENT_POLL_MS : reportEveryMs;
    this.#state.assign(assignment, answer.positions);
    const leaderMs = now === undefined ? null : Date.parse(now);
    const { report } = postgres;
    for (const part of others) {
      part.follow?.({ assignment, archivePauseMs, leaderMs, offSite, postgres: report });
    }
    this.#tenure.answered(answer, sentAtMs);
  }

  /**
   * Answers a failover roll call. Waits until all promises to the old primary have expired, then
   * observes PostgreSQL again. No new promises are granted during a roll call, so the old primary
   * can no longer rely on this server when it answers. A standby that must detach from its upstream
   * answers only after detaching.
   */
  async #answerRollCall(rollCall: string | null): Promise<void> {
    const isAsked = (): boolean => this.#state.values.assignment?.rollCall === rollCall;
    const isPrimary = this.#state.values.assignment?.task.kind === 'stop';
    if (rollCall !== null && !isPrimary) {
      for (let ms = this.#promiseLeftMs; ms !== null; ms = this.#promiseLeftMs) {
        await sleep(ms);
        if (!isAsked()) return;
      }
      const isAboutToLeave = this.#isToLeave && !this.#state.values.hasLeft;
      if (!isAboutToLeave) await this.#parts.postgres.look();
    }
    if (isAsked()) this.#state.set({ rollCall });
  }

  get #promiseLeftMs(): number | null {
    const ttlMs = this.#state.values.assignment?.ttlMs ?? 0;
    return promiseLeftMs(this.#promisedUntilMs, this.#bootedAtMs, ttlMs, performance.now());
  }

  /** A standby keeps streaming while its promise lasts, because the old primary is still valid. */
  get #isToLeave(): boolean {
    return this.#state.values.assignment?.leaveUpstream === true && this.#promiseLeftMs === null;
  }

  get #hasPeersToRelieveIt(): boolean {
    const task = this.#state.values.assignment?.task;
    const isPrimary = task?.kind === 'primary' && this.#parts.postgres.report.state === 'primary';
    return isPrimary && (task.contract?.peers.length ?? 0) > 0;
  }

  get #isAlive(): boolean {
    return this.#life.getSnapshot().status === 'active';
  }

  #end(): void {
    if (this.#handover !== null) clearTimeout(this.#handover);
    if (this.#isAlive) this.#life.send({ type: 'TERMINATE' });
  }

  /**
   * Re-evaluates the next action, and sends a heartbeat immediately if the change is significant.
   */
  #changed(): void {
    this.#tenure.refresh();
    const picture = this.#noteworthy(this.#state.picture(this.#parts.postgres.announced));
    const isDifferent = picture !== this.#pictured;
    this.#pictured = picture;
    if (isDifferent) this.#heart.beatNow();
    this.#look();
  }

  #look(): void {
    this.#isLookDue = this.#isAccepting;
    if (!this.#isAccepting && this.#isAlive) this.#life.send({ type: 'LOOK' });
  }

  /**
   * Serializes the fields whose change triggers a heartbeat. LSNs advance constantly, so they count
   * only while a role change is waiting for them.
   */
  #noteworthy(picture: Omit<Report, 'sequence'>): string {
    const { postgres } = picture;
    const isUrgent = (this.#state.values.assignment?.reportEveryMs ?? Infinity) < URGENT_REPORT_MS;
    const positions: readonly string[] = isUrgent
      ? ['lsn', 'sentLsn', 'upstreamLsn', 'promiseLeftMs', ...ROOM_MOVING, ...ARCHIVE_MOVING]
      : [
          'lsn',
          'sentLsn',
          'flushedLsn',
          'replayedLsn',
          'receivedLsn',
          'upstreamLsn',
          'promiseLeftMs',
          ...ROOM_MOVING,
          ...ARCHIVE_MOVING,
        ];
    const hide = (name: string, value: unknown): unknown =>
      positions.includes(name) || isRoutine(name) ? undefined : value;
    return JSON.stringify({ ...picture, postgres }, hide);
  }

  #lifePorts(): LifecyclePorts {
    return {
      decide: (heldBack) => nextAction(this.#facts(), heldBack),
      isSuperseded: (action) => {
        const task = this.#state.values.assignment?.task;
        return task !== undefined && isSuperseded(action, task);
      },
      perform: async (action, signal) => await this.#perform(action, signal),
      stopForGood: async () => await this.#stopForGood(),
      tell: (problem) => this.#state.set({ problem }),
      monotonicMs: () => performance.now(),
    };
  }

  #facts(): LocalFacts {
    const { mayBegin } = this.#tenure;
    const task = this.#state.values.assignment?.task;
    const isHandedOver = task?.kind === 'primary' && task.isHandedOver === true;
    const isPromised = this.#promisedUntilMs !== null && this.#promiseLeftMs !== null;
    // Without leases, no promise can have been lost in a restart, so a recent boot does not block
    // promotion.
    const needsLease = this.#tenure.leftMs !== null;
    const isFree = needsLease ? this.#promiseLeftMs === null : !isPromised;
    const mayPromote = mayBegin && (isHandedOver || isFree);
    return this.#state.facts(this.#parts.postgres, {
      mayBegin,
      mayPromote,
      isToLeave: this.#isToLeave,
    });
  }

  async #perform(action: Action, signal: AbortSignal): Promise<void> {
    const { log } = this.#options;
    const beganAtMs = performance.now();
    const fields = {
      action: action.kind,
      ...('because' in action ? { because: action.because } : {}),
    };
    const durationMs = (): number => Math.round(performance.now() - beganAtMs);
    log.info('Action started', fields);
    const rival = RIVALS[action.kind];
    if (rival !== undefined) this.#giveWay(rival);
    try {
      await this.#parts.perform(action, signal);
      log.info('Action completed', { ...fields, durationMs: durationMs() });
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

  #giveWay(because: string): void {
    for (const part of this.#parts.others) part.giveWay?.(because);
  }

  async #stopForGood(): Promise<void> {
    const { stopGraceMs } = this.#options;
    this.#giveWay('the instance manager is shutting down');
    await this.#parts.postgres.stop({
      fastMs: Math.max(stopGraceMs - ESCALATION_MS, FAST_MIN_MS),
      immediateMs: IMMEDIATE_MS,
    });
  }
}

/**
 * Compares assignments, ignoring the report interval and spec changes that affect only other
 * servers.
 */
function isSameWork(a: Assignment, b: Assignment): boolean {
  const workOf = (assignment: Assignment): string =>
    JSON.stringify({ ...assignment, reportEveryMs: 0, generation: 0 });
  return workOf(a) === workOf(b);
}
