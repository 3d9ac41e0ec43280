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
  if (swarm === null) return 'the state of the Swarm is not yet known';
  if (state.systemIdentifier === null) return 'the cluster has no data yet';
  const late = servers.find(
    (server) => server.service === null || isDrifted(server, view) || isBeingReplaced(server, view),
  );
  return late === undefined ? null : `${late.name} has not been updated yet`;
}

/** Why the next keys cannot be used yet; null if they can or no switch is pending. */
export function keyObstacle(view: View): string | null {
  if (!isToBeUsed(view)) return null;
  const { spec, state, primary, servers } = view;
  if (state.paused !== null) return `the cluster is paused; run: pgswarm resume ${spec.cluster}`;
  const missing = missingAnywhere(view);
  if (missing !== null) return missing;
  const old = servers.find(
    ({ report }) => (report?.protocol ?? PROTOCOL_OF_KEYS) < PROTOCOL_OF_KEYS,
  );
  if (old !== undefined) {
    return `${old.name} runs an earlier version; run: pgswarm upgrade ${spec.cluster}`;
  }
  const [role] = Object.entries(state.logins ?? {}).find(([, each]) => each.isOverlapping) ?? [];
  if (role !== undefined) {
    return `a password rotation for ${role} is in progress; run: pgswarm password ${spec.cluster} ${role} --finish`;
  }
  if (primary?.asPrimary == null || state.change !== null) return 'no primary is accepting writes';
  const { isPasswordChanged, declared } = primary.report ?? {};
  return isPasswordChanged === undefined || declared?.isDone === false
    ? `${primary.name} has not checked its database roles yet`
    : null;
}
