/** Polls a cluster until it reaches the desired state, and prints progress messages. */
import {
  findMissingProtection,
  type MissingProtection,
} from '../core/reporting/conditions/protection';
import { decide, type RuleFinding } from '../core/reconcile/decide';
import { errorMessage, OperatingError } from '../core/base/errors';
import {
  isClusterRunningAsDeclared,
  findUnmetRequiredCondition,
  type Condition,
  type ClusterStatus,
} from '../core/reporting/status';
import { type RequestStates } from '../core/reconcile/request-outcome';
import { type ClusterState } from '../core/model/state';
import { isExpectedDuringImport } from '../core/migration/import/status';
import { loadCluster, type LoadedCluster } from './cluster';
import { createCommandError } from './exit';
import { type CliPorts } from './ports';
import { formatRuleIdSuffix } from './verbose';
import { createProgressPrinter } from './text/progress';
import { formatImport } from './text/import-text';
import { formatMajorUpgrade } from './text/major-upgrade-text';
import { type OperationKind } from '../core/model/types/operations';
import { findCancellation } from '../core/reconcile/transitions/cancellation';
import { type Reason } from '../core/base/reasons';
import { formatCount } from '../core/base/plural';
import { pauseOrFail } from './pause';

export interface ClusterWaitOptions {
  readonly cluster: string;
  readonly seconds: number;
  /** Whether the limit starts again for as long as a server copies data without an error. */
  readonly waitsForCopies?: boolean;
  /**
   * Describes the goal, for example `orders to become ready`. This text follows "waiting for" in
   * the timeout message.
   */
  readonly goalDescription: string;
  /** The rule that describes the operation's progress. Its message takes precedence over warnings. */
  readonly progressRule?: string;
  /** Describes what is still missing, if the operator's decision does not. */
  readonly describeProgress?: (known: LoadedCluster) => string | undefined;
  readonly isReached: (known: LoadedCluster) => boolean;
  /** Returns a problem that will not resolve without intervention, or null to keep waiting. */
  readonly refused?: (known: LoadedCluster) => BlockingProblem | null;
}

export type BlockingProblem = Pick<Condition, 'reason' | 'message'>;

const POLL_INTERVAL_MS = 500;
/**
 * How long a blocking problem must persist before the command fails. Some problems are temporary,
 * such as a standby that is lagging slightly.
 */
const REFUSAL_GRACE_PERIOD_MS = 10_000;

/**
 * Waits until the goal is reached and returns the cluster's state at that time. Throws on timeout
 * or if a problem blocks the goal.
 */
export async function waitForCluster(
  ports: CliPorts,
  goal: ClusterWaitOptions,
): Promise<LoadedCluster> {
  let startedMs = ports.clock.monotonicMs();
  const show = createProgressPrinter(ports);
  for (;;) {
    const poll = await pollCluster(ports, goal);
    if (poll.known !== null && goal.isReached(poll.known)) return poll.known;
    // Do not print the `steady` decision, which means that there is nothing to do. The operator
    // leader may simply not have read the request yet.
    const progress = poll.known === null ? undefined : goal.describeProgress?.(poll.known);
    const sentence = progress ?? poll.sentence;
    if (progress !== undefined || poll.known?.status.decision.rule !== 'steady') show(sentence);
    const refused = poll.known === null ? null : (goal.refused?.(poll.known) ?? null);
    if (refused !== null) {
      throw createCommandError(refused.reason, `${goal.cluster}: ${refused.message}`);
    }
    if (goal.waitsForCopies === true && isCopying(poll.known)) {
      startedMs = ports.clock.monotonicMs();
    }
    if (ports.clock.monotonicMs() - startedMs >= goal.seconds * 1000) {
      const text = `Timed out after ${goal.seconds} s waiting for ${goal.goalDescription}: ${sentence}`;
      throw createCommandError('NotReachedInTime', text);
    }
    await pauseOrFail(ports, POLL_INTERVAL_MS, 'Interrupted');
  }
}

/** Whether a clone, rewind, restore or import is running. A failed attempt is reported as a problem. */
const isCopying = (known: LoadedCluster | null): boolean =>
  known?.view.servers.some(({ report }) => report?.problem === null && report.busy !== null) ===
  true;

/** Like `waitForCluster`, for an operation that continues after a timeout or Ctrl-C. */
export const waitForOperation = (
  ports: CliPorts,
  goal: ClusterWaitOptions,
): Promise<LoadedCluster> =>
  waitForCluster(ports, goal).catch((error: unknown) => {
    throw addOperationInProgressHint(error, goal.cluster);
  });

export interface RequestWaitOptions extends ClusterWaitOptions {
  /** The state that the command wrote. */
  readonly submitted: ClusterState;
  /** Whether the state still contains the command's request. */
  readonly isPending: (state: ClusterState) => boolean;
}

/**
 * Like `waitForOperation`, but also returns the states from which the outcome of a request can be
 * determined.
 */
export async function waitForRequest(
  ports: CliPorts,
  goal: RequestWaitOptions,
): Promise<LoadedCluster & RequestStates> {
  let pending = goal.submitted;
  const known = await waitForOperation(ports, {
    ...goal,
    isReached: (loaded) => {
      if (goal.isPending(loaded.view.state)) pending = loaded.view.state;
      return goal.isReached(loaded);
    },
  });
  return { ...known, pending, current: known.view.state };
}

/** Explains why a request that has left the state record has no result. */
export function describeDiscardedRequest(
  state: ClusterState,
  kind: OperationKind,
  id: string,
): string {
  const because = findCancellation(state, kind, id);
  return because === null
    ? `The request was cancelled, or was discarded by a major upgrade or a rollback. See: pgswarm events ${state.cluster}`
    : `The request was cancelled, because ${because}.`;
}

interface PollResult {
  /** The loaded cluster, or null if this poll failed. */
  readonly known: LoadedCluster | null;
  readonly sentence: string;
}

/** Polls the cluster once. Tolerates transient errors, such as during a Swarm leader election. */
async function pollCluster(
  ports: CliPorts,
  { cluster, progressRule }: ClusterWaitOptions,
): Promise<PollResult> {
  try {
    const known = await loadCluster(ports, cluster);
    const { rule, because } = findProgress(known, progressRule) ?? known.status.decision;
    // Even if the operator has nothing to do, a required condition may still be waiting for
    // reports. In that case, show the condition's message.
    const unmet = rule === 'steady' ? findUnmetRequiredCondition(known.status) : undefined;
    return {
      known,
      sentence: known.operatorError ?? unmet?.message ?? because + formatRuleIdSuffix(ports, rule),
    };
  } catch (error) {
    if (!(error instanceof OperatingError) || error.kind !== 'transient') throw error;
    return { known: null, sentence: errorMessage(error) };
  }
}

const findProgress = ({ situation }: LoadedCluster, id?: string): RuleFinding | undefined =>
  id === undefined ? undefined : decide(situation).findings.find(({ rule }) => rule === id);

// ── ready ────────────────────────────────────────────────────────────────────────────────────

export interface ReadinessWaitOptions extends Pick<ClusterWaitOptions, 'waitsForCopies'> {
  readonly cluster: string;
  /** The spec generation to wait for. */
  readonly generation: number;
  /**
   * Whether settings, roles or databases changed. If so, server reports are outdated until the
   * servers have received the change.
   */
  readonly hasNewSettings: boolean;
  /** Whether the command created the cluster. */
  readonly isNew: boolean;
  readonly seconds: number;
}

/**
 * Waits until the cluster is ready. Throws on timeout or if a problem prevents the cluster from
 * becoming ready.
 */
export async function waitUntilReady(ports: CliPorts, wait: ReadinessWaitOptions): Promise<void> {
  const { cluster, generation, hasNewSettings } = wait;
  const afterGracePeriod = createGracePeriodFilter(ports);
  const isStable = createStabilityCheck(ports, hasNewSettings ? SETTINGS_PROPAGATION_MS : 0);
  const findMissing = ({ view, status }: LoadedCluster): MissingProtection | null =>
    wait.isNew && startsEmpty(view) && isReady(status, generation)
      ? findMissingProtection(view)
      : null;
  const { status } = await waitForOperation(ports, {
    ...wait,
    goalDescription: `${cluster} to become ready`,
    describeProgress: (known) => findMissing(known)?.message,
    isReached: (known) =>
      isStable(isReady(withoutCutoverWait(known.status), generation)) &&
      findMissing(known) === null,
    refused: (known) => {
      const [{ status }, missing] = [known, findMissing(known)];
      if (missing?.hasFailed === true) {
        return { reason: 'BackupFailed', message: missing.message };
      }
      const blocking = findBlockingCondition(status);
      // After an edit, the refusal may still be that of the previous file.
      if (blocking?.reason === 'RestoreRefused' && generation === 1) return blocking;
      const problem = afterGracePeriod(blocking, getServerState(status, status.declaredPrimary));
      if (problem?.reason !== 'PrimaryDiverged') return problem;
      const message = `the file has been applied, and its other changes take effect, but ${problem.message}`;
      return { ...problem, message };
    },
  });
  for (const line of [...formatImport(status), ...formatMajorUpgrade(status)]) {
    ports.output.print(line);
  }
  for (const { reason, message } of status.warnings) {
    if (reason === 'CopyHeld' || reason === 'SubscriptionDisabled') {
      ports.output.note(`warning: ${message}`);
    }
  }
  ports.output.print(
    status.conditions.some(isAwaitingCutover)
      ? `${cluster} follows its source. To switch, run: pgswarm cutover ${cluster}`
      : describeReady(ports, status),
  );
}

/** The first backup of imported, restored or adopted data can take hours. */
const startsEmpty = ({ spec: { bootstrap }, state }: LoadedCluster['view']): boolean =>
  (bootstrap?.import ?? bootstrap?.restore) === undefined && state.lastChange?.kind !== 'adopted';

/** Extends a timeout or Ctrl-C error with a note that the operation continues in the background. */
export function addOperationInProgressHint(error: unknown, cluster: string): unknown {
  if (!(error instanceof OperatingError)) return error;
  if (error.code !== 'NotReachedInTime' && error.code !== 'Interrupted') return error;
  const sentence = `${error.message}. The operation continues in the background. See: pgswarm why ${cluster}`;
  return createCommandError(error.code, sentence);
}

function describeReady({ output }: CliPorts, { cluster, primary, servers }: ClusterStatus): string {
  const count = servers.length - 1;
  // On shared storage, standbys do not run PostgreSQL, so describe them as "ready to take over"
  // instead of "streaming".
  const idle = servers.find(({ state }) => state === 'ready to take over');
  const standbys = `${formatCount(count, 'standby')} ${idle?.state ?? 'streaming'}`;
  const others = count === 0 ? '' : `, ${standbys}`;
  return `${cluster} is ${output.paint('good', 'ready')}: primary ${primary ?? ''}${others}`;
}

const isAwaitingCutover = ({ reason }: Condition): boolean => reason === 'AwaitingCutover';

/** A cluster that follows an import's source cannot get further without `pgswarm cutover`. */
function withoutCutoverWait(status: ClusterStatus): ClusterStatus {
  if (!status.conditions.some(isAwaitingCutover)) return status;
  return {
    ...status,
    phase: status.phase === 'Creating' ? 'Ready' : status.phase,
    conditions: status.conditions.filter((each) => !isExpectedDuringImport(each)),
  };
}

function isReady(status: ClusterStatus, generation: number): boolean {
  return (
    status.generation >= generation &&
    isClusterRunningAsDeclared(status) &&
    status.primary === status.declaredPrimary &&
    // Delayed standbys do not have to be streaming. A separate condition checks whether they are
    // keeping up.
    status.servers.every(({ state, streaming, late }) => state === 'running' || streaming || late)
  );
}

/**
 * How long to allow for the servers to receive new settings and report whether they need a restart.
 */
const SETTINGS_PROPAGATION_MS = 4000;

/** Returns a function that checks whether its argument has been true continuously for `ms`. */
export function createStabilityCheck(
  { clock }: CliPorts,
  ms: number,
): (isTrue: boolean) => boolean {
  let sinceMs: number | null = null;
  return (isTrue) => {
    sinceMs = isTrue ? (sinceMs ?? clock.monotonicMs()) : null;
    return sinceMs !== null && clock.monotonicMs() - sinceMs >= ms;
  };
}

/**
 * Returns a filter that delays reporting a blocking problem. The problem is reported once its
 * reason and the `state` argument have stayed the same for the whole grace period.
 */
export function createGracePeriodFilter({
  clock,
}: CliPorts): (refused: BlockingProblem | null, state: string) => BlockingProblem | null {
  let before = '';
  let sinceMs = clock.monotonicMs();
  return (refused, state) => {
    const now = `${refused?.reason ?? ''} ${state}`;
    if (now !== before) sinceMs = clock.monotonicMs();
    before = now;
    return clock.monotonicMs() - sinceMs >= REFUSAL_GRACE_PERIOD_MS ? refused : null;
  };
}

export const getServerState = ({ servers }: ClusterStatus, server: string): string =>
  servers.find(({ name }) => name === server)?.state ?? 'unknown';

/** Condition reasons for which `PrimaryAsDeclared` is expected to be false only temporarily. */
const TRANSIENT_REASONS: readonly Reason[] = [
  'SwitchoverUnderWay',
  'SwitchoverPending',
  'RestartUnderWay',
  'TargetLeaving',
];

/**
 * Returns the `PrimaryAsDeclared` condition if it is false for a non-transient reason. Otherwise
 * returns null.
 */
export const findPrimaryMismatch = ({ conditions }: ClusterStatus): Condition | null =>
  conditions.find(
    ({ type, status, reason }) =>
      type === 'PrimaryAsDeclared' && status === 'False' && !TRANSIENT_REASONS.includes(reason),
  ) ?? null;

/** Condition reasons that require user intervention. */
const BLOCKING_REASONS: ReadonlySet<Reason> = new Set([
  'DatabaseNotFound',
  'Fenced',
  'HbaRefused',
  'ImageUnsuitable',
  'ImportCancelled',
  'ImportFailed',
  'ImportUnverified',
  'KeptVolumesRefused',
  'MajorUpgradeBlocked',
  'NetworkDiffers',
  'ParameterRefused',
  'PortShared',
  'RecloneRequired',
  'RestoreRefused',
  'SettingsRolledBack',
  'SpecRefused',
  'StatementRefused',
  'SubnetTaken',
  'SwitchoverGivenUp',
  'VolumeForeign',
  'VolumeMissing',
  'VolumeRefused',
  'VolumeUnusable',
]);

/** Returns a failed condition that requires user intervention, or null if there is none. */
export function findBlockingCondition(status: ClusterStatus): Condition | null {
  const refused = status.conditions.find(
    (each) => each.status === 'False' && BLOCKING_REASONS.has(each.reason),
  );
  return refused ?? findPrimaryMismatch(status);
}
