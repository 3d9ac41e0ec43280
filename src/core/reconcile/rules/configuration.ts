/**
 * Rules that roll out spec changes to running servers. Instance managers apply reloadable settings
 * themselves. Changes that need a restart or a new container are applied to one server at a time,
 * and the rollout stops if a server fails to start with them.
 */
import { serviceName } from '../../base/names';
import { nonEmpty } from '../../base/objects';
import { type ServerProblem } from '../../model/protocol';
import {
  describeBlockedCommits,
  findFencedSwitchoverCandidate,
  isPauseAccepted,
  listOtherStandbys,
  promotableStandbys,
} from '../../availability/restarts/rollout';
import { type ServerView, type ClusterView } from '../../model/situation';
import { type ClusterState, type RollingRestart, type Rollout } from '../../model/state';
import { fallBackToInPlaceRestart, beginRollout } from '../transitions/maintenance';
import {
  hasBeenRelieved,
  isSwitchoverRequiredForRestart,
  nextServerToRestart,
} from '../../availability/restarts/order';
import {
  findPrimaryServiceDrift,
  findServiceDrifts,
  hasServiceDrifted,
  isContainerBeingReplaced,
} from '../../swarm/services/drift';
import { rule, type Rule } from './rule';
import { deferredParameters, pendingRestartParameters } from '../../availability/restarts/pending';
import { findReplacementBlocker, findUpdateBlocker } from '../../availability/restarts/gate';
import { findInPlaceReason } from '../../availability/restarts/unreplicated';
import { isSwitchoverDeclared } from '../../availability/membership/succession';
import { isFailing } from '../../availability/membership/readiness';
import { isReplicatingAsConfigured } from '../../availability/replication/following';
import { hasWantedImage } from '../../swarm/services/collation-change';
import { hasImageCheckFailed, isAwaitingImage } from '../../swarm/services/image-checks';
import { findServerStartObstacle } from '../../swarm/services/start-obstacle';
import { type Reason } from '../../base/reasons';
import { type FailedCondition } from '../../model/condition-result';

const notApplied = (reason: Reason): FailedCondition => ({ type: 'UpToDate', reason });

/**
 * The number of rolling restarts allowed for one spec generation before exponential backoff
 * applies.
 */
export const ROLLING_RESTART_BACKOFF_THRESHOLD = 4;
const ROLLOUTS_WITHIN_MS = 3_600_000;

/**
 * Returns the delay before another rolling restart is allowed, measured from the first attempt for
 * this spec generation. The delay doubles with each attempt beyond `ROLLING_RESTART_BACKOFF_THRESHOLD`.
 */
const rolloutBackoffMs = (count: number): number =>
  count < ROLLING_RESTART_BACKOFF_THRESHOLD
    ? 0
    : ROLLOUTS_WITHIN_MS * 2 ** (count - ROLLING_RESTART_BACKOFF_THRESHOLD);

const REJECTION_REASONS: readonly Reason[] = ['ParameterRefused', 'HbaRefused'];

interface Refusal {
  readonly server: string;
  readonly problem: ServerProblem;
}

/** The servers that rejected the new settings and kept the previous ones, with the reasons. */
const findRejections = ({ servers }: ClusterView): readonly Refusal[] =>
  servers.flatMap(({ name, report }) => {
    const tried = report?.problem ?? null;
    const isTried = tried !== null && REJECTION_REASONS.includes(tried.reason);
    const problem = report?.settings?.refused ?? (isTried ? tried : null);
    return problem === null ? [] : [{ server: name, problem }];
  });

// ── required restarts ────────────────────────────────────────────────────────────────────────

interface RestartPlan {
  readonly servers: readonly string[];
  readonly primary: Rollout['primary'];
  readonly parameters: readonly string[];
}

/** The parameters that a standby cannot apply until the primary has restarted with them. */
function waitingFor(primary: ServerView, standby: ServerView): readonly string[] {
  const awaited = pendingRestartParameters(primary);
  return deferredParameters(standby).filter((name) => awaited.includes(name));
}

/**
 * Plans the next rolling restart. Standbys normally restart before the primary, but limits such as
 * `max_connections` must be lowered on the primary first. In that case, the standbys restart to
 * apply any other changes, and a second rolling restart then lowers the limits on the primary and
 * the standbys, in that order.
 */
export function planRollingRestart(view: ClusterView): RestartPlan | null {
  const { primary, spec } = view;
  if (primary === null) return null;
  const pending = (server: ServerView): readonly string[] =>
    pendingRestartParameters(server).filter((name) => !waitingFor(primary, server).includes(name));
  const standbys = listOtherStandbys(view, primary.name).filter(({ isRemoved }) => !isRemoved);
  const own = standbys.filter((each) => pending(each).length > 0);
  const waiting = standbys.filter((each) => waitingFor(primary, each).length > 0);
  const isLowered = waiting.length > 0;
  // A primary that is about to be replaced restarts as a standby.
  const isPrimaryAllowed =
    spec.update.primary === 'automatic' &&
    pendingRestartParameters(primary).length > 0 &&
    !isSwitchoverDeclared(view);
  const primaries = isPrimaryAllowed ? [primary] : [];
  const isPrimaryFirst = isLowered && own.length === 0;
  const isPrimaryLater =
    isLowered || (own.length > 0 && findFencedSwitchoverCandidate(view) !== null);
  const round = isPrimaryFirst
    ? primaries.flatMap((each) => [each, ...waiting])
    : [...own, ...(isPrimaryLater ? [] : primaries)];
  if (round.length === 0) return null;
  return {
    servers: round.map(({ name }) => name),
    primary: isPrimaryFirst ? 'first' : primaryRestartStrategy(view),
    parameters: [...new Set(round.flatMap((each) => pendingRestartParameters(each)))].toSorted(),
  };
}

const primaryRestartStrategy = (view: ClusterView): Rollout['primary'] =>
  promotableStandbys(view).length > 0 ? 'switchover' : 'last';

/** The first server to restart, and the restart strategy for the primary. */
interface RolloutStart {
  readonly server: string;
  readonly primary: Rollout['primary'];
}

/** Returns the reason why a rolling restart must be postponed, or null if it can start. */
function rolloutDelayReason(view: ClusterView, rolloutStart: RolloutStart): string | null {
  if (findRejections(view).length > 0) return 'a server rejected the new settings';
  const outdated = view.servers.find((each) => !hasCurrentSettings(view, each));
  if (outdated !== undefined) return `${outdated.name} has not received the new settings yet`;
  const replaced = view.servers.find((each) => isContainerBeingReplaced(each, view));
  if (replaced !== undefined) return `the container for ${replaced.name} is being replaced`;
  if (isBackingOff(view)) {
    return `the configuration change has not taken effect after ${view.state.rollouts?.count ?? 0} rolling restarts`;
  }
  return whyNotInPlace(view, rolloutStart) ?? findUpdateBlocker(view, rolloutStart.server);
}

const isBackingOff = ({ state: { rollouts }, situation, generation }: ClusterView): boolean =>
  rollouts?.generation === generation &&
  Date.parse(situation.now) - Date.parse(rollouts.since) < rolloutBackoffMs(rollouts.count);

/**
 * Whether the operator is going to restart this standby without a user's help. A declared switchover
 * to it waits for that, because restarting it afterwards would take two more switchovers.
 */
export function isUpdateExpected(view: ClusterView, standby: ServerView): boolean {
  const { name } = standby;
  if (findRejections(view).length > 0 || isBackingOff(view)) return false;
  if (!hasCurrentSettings(view, standby)) return true;
  const isDue =
    (hasServiceDrifted(standby, view) && !hasImageCheckFailed(view)) ||
    planRollingRestart(view)?.servers.includes(name) === true;
  const isPossible =
    findServerStartObstacle(name, view) === null &&
    (describeBlockedCommits(view, name) === null || isPauseAccepted(view, name)) &&
    listOtherStandbys(view, name).every(
      (other) => isReplicatingAsConfigured(other, view) || !isFailing(other, view),
    );
  return isDue && isPossible;
}

/**
 * Postpones an in-place restart of the primary if unfencing a standby would allow a switchover
 * instead.
 */
function whyNotInPlace(view: ClusterView, { server, primary }: RolloutStart): string | null {
  if (server !== view.state.primary || primary !== 'last') return null;
  const fencedStandby = findFencedSwitchoverCandidate(view)?.name;
  if (fencedStandby === undefined) return null;
  const { cluster } = view.spec;
  return `a switchover is not possible while ${fencedStandby} is fenced. Run \`pgswarm unfence ${cluster} ${fencedStandby}\`, or restart ${server} in place with \`pgswarm restart ${cluster} ${server}\``;
}

/**
 * Whether the server has received the current settings. Until it has, the operator cannot tell
 * whether it needs a restart. A server with the old image needs one anyway, and may be unable to apply them.
 */
function hasCurrentSettings(view: ClusterView, server: ServerView): boolean {
  const appliedGeneration = server.report?.settings?.generation;
  return (
    appliedGeneration === undefined ||
    appliedGeneration === view.generation ||
    (server.asPrimary ?? server.asStandby) === null ||
    !hasWantedImage(server, view)
  );
}

/** A pending promotion comes first, because it decides which server is restarted last. */
const canPlanRollout = ({ state, primary }: ClusterView): boolean =>
  state.restart === null && state.request === null && primary?.asPrimary != null;

function rolloutStart(view: ClusterView): (RestartPlan & { readonly because: string }) | null {
  const plan = canPlanRollout(view) ? planRollingRestart(view) : null;
  const [first] = plan?.servers ?? [];
  if (plan === null || first === undefined || updateOfPrimary(view) !== null) return null;
  // Replacing a container applies its parameters too.
  if (findServiceDrifts(view).some(({ server }) => plan.servers.includes(server.name))) return null;
  if (rolloutDelayReason(view, { server: first, primary: plan.primary }) !== null) return null;
  return { ...plan, because: `${plan.parameters.join(', ')} changed` };
}

// ── the primary's container ──────────────────────────────────────────────────────────────────

interface Update {
  readonly name: string;
  readonly paths: readonly string[];
}

function updateOfPrimary(view: ClusterView): Update | null {
  const isDue = canPlanRollout(view) && !isSwitchoverDeclared(view);
  const drift = isDue ? findPrimaryServiceDrift(view) : null;
  return drift === null ? null : { name: drift.server.name, paths: drift.paths };
}

const whyNoUpdateYet = (view: ClusterView, { name }: Update): string | null =>
  isAwaitingImage(view, serviceName(view.spec.cluster, name))
    ? 'the new image has not passed its check'
    : rolloutDelayReason(view, { server: name, primary: primaryRestartStrategy(view) });

const mayUpdate = (view: ClusterView, update: Update): boolean =>
  view.spec.update.primary === 'automatic' && whyNoUpdateYet(view, update) === null;

/** Explains why the container of the next standby cannot be replaced yet. */
function describePostponedStandby(view: ClusterView): string | null {
  const [drift] = findServiceDrifts(view);
  if (drift === undefined || drift.server === view.primary || view.state.restart !== null) {
    return null;
  }
  const why = findReplacementBlocker(drift.server, view);
  return why === null
    ? null
    : `the service for ${drift.server.name} needs an update: ${drift.paths.join(', ')}; ${why}`;
}

/** Explains why the recorded restart of the primary is no longer the right one; null if it is. */
function findOutdatedRollout(view: ClusterView): string | null {
  const { primary, state } = view;
  const { rollout, id } = state.restart ?? {};
  if (primary?.asPrimary == null || rollout === undefined || state.change !== null) return null;
  const isDue = nextServerToRestart(state) === primary.name && primary.report?.restartedFor !== id;
  if (!isDue || isContainerBeingReplaced(primary, view)) return null;
  // Stopping the primary's container would cause an unplanned switchover.
  const isInPlace = rollout.primary !== 'switchover' && findInPlaceReason(view) === null;
  return isInPlace && hasServiceDrifted(primary, view)
    ? `the container for ${primary.name} must be replaced`
    : null;
}

/** A user who has requested the switchover accepts its effects. Only a running primary reports its slots. */
function findReasonToSkipSwitchover(view: ClusterView): string | null {
  const { state, primary } = view;
  if (!isSwitchoverRequiredForRestart(state)) return null;
  const isRoutine =
    state.restart?.rollout?.isRequested !== true &&
    primary?.asPrimary != null &&
    state.change === null &&
    !isSwitchoverDeclared(view);
  return isRoutine || promotableStandbys(view).length === 0 ? findInPlaceReason(view) : null;
}

// ── messages ─────────────────────────────────────────────────────────────────────────────────

function manualRestartHint(view: ClusterView): string {
  const { cluster } = view.spec;
  const { primary } = view.state;
  const [successor] = promotableStandbys(view);
  const moving =
    successor === undefined || findInPlaceReason(view) !== null
      ? ''
      : `, or pgswarm promote ${cluster} ${successor.name} to switch over first`;
  return `the primary ${primary ?? ''} requires a manual restart (update.primary: supervised): run pgswarm restart ${cluster} ${primary ?? ''} to restart it in place${moving}`;
}

/** Whether all remaining restarts must be triggered manually (`update.primary: supervised`). */
const needsManualRestart = (view: ClusterView): boolean =>
  view.spec.update.primary === 'supervised' && planRollingRestart(view) === null;

function describePendingRestarts(view: ClusterView, pending: readonly ServerView[]): string {
  const each = pending.map(
    (server) =>
      `${server.name} needs a restart to apply ${pendingRestartParameters(server).join(', ')}`,
  );
  const plan = planRollingRestart(view);
  const [server] = plan?.servers ?? [];
  const why =
    plan === null || server === undefined
      ? null
      : rolloutDelayReason(view, { server, primary: plan.primary });
  return [
    ...each,
    ...(needsManualRestart(view) ? [manualRestartHint(view)] : []),
    ...(why === null ? [] : [`the restart is postponed: ${why}`]),
  ].join('; ');
}

const withRollout = (
  { state, generation, situation: { now } }: ClusterView,
  restart: Required<Omit<RollingRestart, 'id'>>,
): ClusterState => beginRollout(state, restart, { generation, at: now });

export const configurationRules: readonly Rule[] = [
  rule<ServerView>({
    id: 'restart-rolled-back',
    about:
      'Aborts a rolling restart when a server fails to start with the new settings and reverts to the previous settings.',
    when: ({ state, servers }) =>
      servers.find(
        ({ name, report }) =>
          report?.settings?.refused != null &&
          (report.restartedFor === state.restart?.id || hasBeenRelieved(state, name)),
      ) ?? null,
    because: ({ name, report }) => `${name}: ${report?.settings?.refused?.message ?? ''}`,
    update: ({ name, report }, view) => ({
      next: { ...view.state, restart: null },
      summary: 'abort the rolling restart',
      message: `rolling restart aborted because ${name} reverted to its previous settings: ${report?.settings?.refused?.message ?? ''}`,
    }),
  }),
  rule<readonly Refusal[]>({
    id: 'settings-refused',
    about:
      'PostgreSQL rejected the settings in the spec. The servers keep their previous settings.',
    when: (view) => nonEmpty(findRejections(view)),
    because: (refusals) =>
      refusals.map(({ server, problem }) => `${server}: ${problem.message}`).join('; '),
    condition: ([first]) => notApplied(first?.problem.reason ?? 'ParameterRefused'),
  }),
  rule<Update>({
    id: 'update-begin',
    about: "Starts updating the primary's Swarm service once all other servers are up to date.",
    when: (view) => {
      const update = updateOfPrimary(view);
      return update !== null && mayUpdate(view, update) ? update : null;
    },
    because: ({ name, paths }) => `the service for ${name} needs an update: ${paths.join(', ')}`,
    update: ({ name, paths }, view) => {
      const because = `a service update is required (${paths.join(', ')})`;
      const rollout = { because, primary: primaryRestartStrategy(view) };
      return {
        next: withRollout(view, { servers: [name], rollout }),
        summary: `prepare to update the primary ${name}`,
        message: `updating the primary ${name} now that the other servers are up to date: ${because}`,
      };
    },
  }),
  rule<Update>({
    id: 'update-pending',
    about: "The primary's service differs from the spec but cannot be updated yet.",
    when: updateOfPrimary,
    because: (update, view) => {
      const isSupervised = view.spec.update.primary === 'supervised';
      const why = isSupervised ? manualRestartHint(view) : whyNoUpdateYet(view, update);
      const isRefused = view.primary?.lastReport?.problem?.reason === 'ParameterRefused';
      return `the service for ${update.name} needs an update${isRefused ? ', and keeps its previous settings until then' : ''}: ${update.paths.join(', ')}; ${why ?? ''}`;
    },
    condition: notApplied('UpdatePending'),
  }),
  rule<string>({
    id: 'update-postponed',
    about: "A standby's service differs from the spec but cannot be updated yet.",
    when: describePostponedStandby,
    condition: notApplied('UpdatePending'),
  }),
  rule<RestartPlan & { because: string }>({
    id: 'restart-begin',
    about: 'Starts a rolling restart when changed settings require a restart.',
    when: rolloutStart,
    because: ({ because, servers }) =>
      `${servers.join(' and ')} must be restarted because ${because}`,
    update: ({ servers, primary, because }, view) => ({
      next: withRollout(view, { servers, rollout: { because, primary } }),
      summary: `restart PostgreSQL on ${servers.join(', then ')}, because ${because}`,
      message: `restarting PostgreSQL on ${servers.join(', then ')}, because ${because}`,
    }),
  }),
  rule<string>({
    id: 'restart-replanned',
    about: 'Ends a rolling restart that a later edit has outdated, so that it is planned again.',
    when: findOutdatedRollout,
    update: (because, view) => ({
      next: { ...view.state, restart: null },
      summary: 'plan the rolling restart again',
      message: `the rolling restart will be planned again, because ${because}`,
    }),
  }),
  rule<string>({
    id: 'restart-in-place',
    about:
      'Restarts the primary in place if no standby can take over, or if a switchover could empty unlogged tables or abandon logical slots.',
    when: findReasonToSkipSwitchover,
    because: (why, { state }) => `${state.primary ?? ''} must be restarted in place because ${why}`,
    update: (why, { state }) => ({
      next: fallBackToInPlaceRestart(state),
      summary: `restart ${state.primary ?? ''} in place, because ${why}`,
      message: `restarting PostgreSQL on ${state.primary ?? ''} in place because ${why}`,
    }),
  }),
  rule<readonly ServerView[]>({
    id: 'restart-pending',
    about: 'A changed setting takes effect only when PostgreSQL is restarted.',
    when: (view) => {
      const pending = view.servers.filter(
        (server) => !server.isRemoved && pendingRestartParameters(server).length > 0,
      );
      return pending.length === 0 || nextServerToRestart(view.state) !== null ? null : pending;
    },
    because: (pending, view) => describePendingRestarts(view, pending),
    condition: notApplied('RestartPending'),
  }),
];
