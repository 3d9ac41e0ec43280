/** Checks whether the servers are ready to switch to a new root key. */
import { type ClusterView } from '../../model/situation';
import { isContainerBeingReplaced, hasServiceDrifted } from '../../swarm/services/drift';
import { findOperationBlocker } from '../operations/active';

/** Whether a key rotation has started but the new keys are not in use yet. */
export const isKeyActivationPending = ({
  state,
  situation: { fingerprints },
}: ClusterView): boolean => fingerprints?.next !== undefined && state.key !== fingerprints.next;

/**
 * Explains why a server's service is not up to date yet, or returns null if all services are up to
 * date.
 */
export function describePendingServiceUpdate(view: ClusterView): string | null {
  const { servers, swarm, state } = view;
  if (swarm === null) return 'the state of the Swarm is not yet known';
  if (state.systemIdentifier === null) return 'the cluster has no data yet';
  const outdated = servers.find(
    (server) =>
      server.service === null ||
      hasServiceDrifted(server, view) ||
      isContainerBeingReplaced(server, view),
  );
  return outdated === undefined ? null : `${outdated.name} has not been updated yet`;
}

/**
 * Returns the reason why the cluster cannot switch to the new keys yet. Returns null if it can, or
 * if no rotation is pending.
 */
export function findKeyRotationBlocker(view: ClusterView): string | null {
  if (!isKeyActivationPending(view)) return null;
  const { spec, state, primary } = view;
  const operation = findOperationBlocker(view, 'keyRotation');
  if (operation !== null) return operation;
  const missing = describePendingServiceUpdate(view);
  if (missing !== null) return missing;
  const [role] = Object.entries(state.logins ?? {}).find(([, each]) => each.isOverlapping) ?? [];
  if (role !== undefined) {
    return `a password rotation for ${role} is in progress; run: pgswarm password ${spec.cluster} ${role} --finish`;
  }
  if (primary?.asPrimary == null) return 'no primary is accepting writes';
  const { isPasswordChanged, declared } = primary.report ?? {};
  return isPasswordChanged === undefined || declared?.isDone === false
    ? `${primary.name} has not reconciled its database roles yet`
    : null;
}
