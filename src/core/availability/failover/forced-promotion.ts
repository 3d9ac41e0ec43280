/** Names the command that replaces a primary when the operator cannot do so safely. */
import { hasNoDataDirectory } from '../../swarm/servers/lost-volume';
import { usesSharedStorage } from '../../swarm/storage/shared-storage';
import {
  hasReportGracePeriodElapsed,
  type ClusterView,
  type ServerView,
} from '../../model/situation';
import {
  describeUnconfirmedPeers,
  detectPrimaryFailure,
  isLeaseExpired,
  isPrimaryNodeDown,
} from './primary-failure';
import { evaluateFailoverCandidates, suggestSuccessor } from './candidates';
import { describeUnusableData, isUnableToStart } from './unusable-data';

/**
 * Returns a sentence to append to a message if no reporting server has usable data, and otherwise an empty string.
 * An in-place restore is no alternative then, because it needs a primary that reports, and no other restore
 * that has been accepted.
 */
export function describeLastResort(view: ClusterView): string {
  const { state, primary, servers } = view;
  if (usesSharedStorage(view)) return '';
  if (primary?.report != null && state.change?.kind !== 'restore') return '';
  const isUnusable = (server: ServerView): boolean =>
    server === primary
      ? isUnableToStart(server)
      : describeUnusableData(server) !== null || hasNoDataDirectory(server.volume);
  const reporting = servers.filter(({ report }) => report !== null);
  // A leader that is cut off cannot hear the servers on other nodes, although they may be healthy.
  if (view.situation.observation.isCutOff === true && reporting.length < servers.length) return '';
  return reporting.length > 0 && reporting.every(isUnusable)
    ? '. If no server with usable data returns, restore the most recent archive or off-site copy into a new cluster (spec.bootstrap.restore)'
    : '';
}

/** Returns a sentence to append to a message, or an empty string if there is no other server. */
export function describeForcedPromotion(view: ClusterView): string {
  const { spec, state, primary, servers } = view;
  if (servers.length < 2) return '';
  const lastResort = describeLastResort(view);
  if (lastResort !== '') return lastResort;
  // The user has already followed the advice below.
  if (state.request?.acceptsLoss === true && state.request.primaryIsDead) return '';
  const name = state.primary ?? 'the primary';
  // Not even a forced promotion starts a fenced server.
  if (servers.every((each) => each === primary || state.fenced.includes(each.name))) {
    return `. If ${name} does not return, allow a failover with: pgswarm unfence ${spec.cluster} ${state.fenced.find((each) => each !== name) ?? ''}`;
  }
  if (servers.every((each) => each === primary || describeUnusableData(each) !== null)) {
    return `. No other server has usable data. If ${name} does not recover, run: pgswarm restore ${spec.cluster} --latest`;
  }
  const command = `pgswarm promote ${spec.cluster} ${suggestSuccessor(view)} --accept-data-loss`;
  const needsRestore =
    primary?.report != null &&
    !usesSharedStorage(view) &&
    // A leader that is cut off cannot hear the servers on other nodes, although they may be healthy.
    servers.every((each) =>
      each.report === null ? view.situation.observation.isCutOff !== true : isUnableToStart(each),
    );
  const restore = needsRestore
    ? `. If no server can start, run: pgswarm restore ${spec.cluster} --latest`
    : '';
  // An operator that reaches a standby which this one does not hear may not reach the primary.
  return primary?.report == null ||
    servers.every((each) => each === primary || each.report === null)
    ? `. If ${name} does not return, make sure that it is down, then run: ${command} --primary-is-dead${restore}`
    : `. If ${name} does not recover, run: ${command}${restore}`;
}

/** Includes `--accept-data-loss` only if no server could be promoted without it. */
function formatDeadPrimaryCommand(view: ClusterView): string {
  const { spec, state, servers, situation } = view;
  const isSufficient = servers.some(({ name }) => {
    const request = {
      to: name,
      at: situation.now,
      by: '',
      acceptsLoss: false,
      primaryIsDead: true,
      waitMs: 0,
    };
    const { eligible, rejected } = evaluateFailoverCandidates({
      ...view,
      state: { ...state, request },
    });
    return eligible.length > 0 || rejected.some(({ isTransient }) => isTransient);
  });
  return `pgswarm promote ${spec.cluster} ${suggestSuccessor(view)} --primary-is-dead${isSufficient ? '' : ' --accept-data-loss'}`;
}

/**
 * Explains that failover is blocked because peers may have extended the primary's lease. `missing`
 * names the peers that must respond.
 */
export const describeSplitBrainRisk = (view: ClusterView, missing: string): string =>
  `${view.state.primary ?? ''} may still be accepting writes because standbys can extend its lease, so failover requires a response from ${missing}. If you are sure that ${view.state.primary ?? ''} is down, run: ${formatDeadPrimaryCommand(view)}`;

const OUTAGE_MS = 30_000;

/** Whether the primary has been silent or failing for longer than a restart takes, and no failover rule applies. */
export function isOutageUnattended(view: ClusterView): boolean {
  const { situation, nowMs, primary, state } = view;
  const { acceptedAtMs, leadingSinceMs, isCutOff } = situation.observation;
  // A change of leader resets the outage timer, and the operators may keep taking turns.
  const isStillDown =
    hasReportGracePeriodElapsed(view) && (primary?.report?.problem != null || isLeaseExpired(view));
  const isInherited = acceptedAtMs === null && (primary?.taskError != null || isStillDown);
  const isLasting =
    nowMs - (acceptedAtMs ?? leadingSinceMs) > OUTAGE_MS ||
    isPrimaryNodeDown(view) ||
    isCutOff === true ||
    isInherited;
  if (primary?.report?.problem === null || !isLasting) return false;
  return (
    state.change === null && (detectPrimaryFailure(view) ?? describeUnconfirmedPeers(view)) === null
  );
}
