/** Whether the servers are ready to switch to the next root key. */
import { PROTOCOL_OF_KEYS } from '../protocol';
import { type View } from '../situation';
import { isBeingReplaced, isDrifted } from '../swarm/drift';

/** Whether the next keys exist but are not in use yet. */
export const isToBeUsed = ({ state, situation: { fingerprints } }: View): boolean =>
  fingerprints?.next !== undefined && state.key !== fingerprints.next;

/** Why the servers' services are not all up to date; null if they are. */
export function missingAnywhere(view: View): string | null {
  const { servers, swarm, state } = view;
  if (swarm === null) return 'Swarm has not been seen yet';
  if (state.systemIdentifier === null) return 'the cluster has no data yet';
  const late = servers.find(
    (server) => server.service === null || isDrifted(server, view) || isBeingReplaced(server, view),
  );
  return late === undefined ? null : `${late.name} is still to be updated`;
}

/** Why the next keys cannot be used yet; null if they can or no switch is pending. */
export function keyObstacle(view: View): string | null {
  if (!isToBeUsed(view)) return null;
  const { spec, state, primary, servers } = view;
  if (state.paused !== null) return `it is paused: pgswarm resume ${spec.cluster}`;
  const missing = missingAnywhere(view);
  if (missing !== null) return missing;
  const old = servers.find(
    ({ report }) => (report?.protocol ?? PROTOCOL_OF_KEYS) < PROTOCOL_OF_KEYS,
  );
  if (old !== undefined) {
    return `${old.name} runs an earlier version: pgswarm upgrade ${spec.cluster}`;
  }
  const [role] = Object.entries(state.logins ?? {}).find(([, each]) => each.isOverlapping) ?? [];
  if (role !== undefined) {
    return `two passwords of ${role} work: pgswarm password ${spec.cluster} ${role} --finish`;
  }
  if (primary?.asPrimary == null || state.change !== null) return 'no primary accepts writes';
  const { isPasswordChanged, declared } = primary.report ?? {};
  return isPasswordChanged === undefined || declared?.isDone === false
    ? `${primary.name} has not looked at its roles yet`
    : null;
}
