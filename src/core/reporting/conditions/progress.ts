/** Tells the normal progress of a creation or a planned change from a problem. */
import { findTemporaryFailoverObstacle } from '../../availability/failover/readiness';
import { type Reason } from '../../base/reasons';
import { type ClusterView, type ServerView } from '../../model/situation';
import { isServerStuck } from '../../swarm/servers/unresponsive';
import { isEndpointService } from '../../base/names';

/** Work that has not advanced for this long is considered stuck, unless it is copying data. */
const PATIENCE_MS = 120_000;
/** The rules whose events show that planned work has begun or advanced. */
const ADVANCING = /^(initialise|adopt-kept|record-volume|switchover-|restart-|update-)/;
/** A standby reports these problems while the primary is changing or starting. */
const AWAITING_PRIMARY = /^Upstream(Unreachable|NotPrimary|Restarting|NotCheckpointed)$/;

const EXPECTED = {
  copying: ['Creating', 'Initialising', 'ServerJoining'],
  creation: ['ObjectsMissing', 'AwaitingServers', 'DatabaseMissing', 'BeingMade'],
  switchover: ['SwitchoverPending', 'SwitchoverUnderWay', 'Stopping', 'Promoting'],
  update: ['UpdatePending', 'RestartPending', 'RestartUnderWay', 'EndpointUpdating'],
  servers: ['PrimaryStarting', 'StandbyNotStreaming', 'ServerUnavailable', 'BackupsUnknown'],
  clients: ['SyncChanging', 'SyncReduced', 'EndpointDown', 'EndpointUnreachable'],
} as const satisfies Readonly<Record<string, readonly Reason[]>>;

/** Whether a condition or warning with this reason is currently no cause for alarm. */
export function isNormalProgress(reason: Reason, view: ClusterView): boolean {
  const { state, situation, servers } = view;
  if (state.paused !== null || (state.change?.kind ?? 'switchover') !== 'switchover') return false;
  if (servers.some((server) => isFailing(server, view))) return false;
  // An import reports its failures under other reasons.
  if (reason === 'Importing' || reason === 'AwaitingCutover') return true;
  if (reason === 'NoBackup') return state.backup !== null && state.lastBackup === null;
  if (EXPECTED.copying.some((each) => each === reason) && servers.some(isCopying)) return true;
  if (reason === 'EndpointDown' && hasFailedEndpoint(view)) return false;
  const isExpected =
    Object.values<readonly Reason[]>(EXPECTED).flat().includes(reason) ||
    AWAITING_PRIMARY.test(reason) ||
    (reason === 'FailoverUnavailable' && findTemporaryFailoverObstacle(view) !== null);
  const advanced = state.events.findLast(({ rule }) => ADVANCING.test(rule))?.at;
  const isRecent = (at = ''): boolean => Date.parse(situation.now) - Date.parse(at) < PATIENCE_MS;
  const hasAdvanced = [advanced, situation.record.appliedAt].some(isRecent);
  return isExpected && (hasAdvanced || servers.some((server) => wasUpdated(server, view)));
}

const isCopying = ({ report }: ServerView): boolean => report?.busy != null;

const hasFailedEndpoint = ({ swarm }: ClusterView): boolean =>
  swarm?.tasks.some(({ service, error }) => isEndpointService(service) && error !== null) ?? true;

const wasUpdated = ({ name }: ServerView, { situation, nowMs }: ClusterView): boolean =>
  nowMs - (situation.observation.updates?.[name]?.atMs ?? -Infinity) < PATIENCE_MS;

/** Silence is expected only of a server that is new, or whose container is being replaced. */
function isFailing(server: ServerView, view: ClusterView): boolean {
  const { name, report, lastSeenMs } = server;
  const isNew = lastSeenMs === null && view.state.volumes[name] === undefined;
  if (report === null && !isNew && !wasUpdated(server, view)) return true;
  return isServerStuck(server, view) && !AWAITING_PRIMARY.test(report?.problem?.reason ?? '');
}
