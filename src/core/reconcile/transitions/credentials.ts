/** State transitions for password and root key rotation. */
import { type ClusterState } from '../../model/state';

/** Gives a role a new password. The previous one stays valid until the rotation is finished. */
export function recordPasswordRotation(state: ClusterState, role: string): ClusterState {
  const number = (state.logins?.[role]?.number ?? 0) + 1;
  return { ...state, logins: { ...state.logins, [role]: { number, isOverlapping: true } } };
}

/**
 * Revokes a role's previous password. Returns `state` unchanged if the role has no previous
 * password.
 */
export function revokePreviousPassword(state: ClusterState, role: string): ClusterState {
  const login = state.logins?.[role];
  if (login?.isOverlapping !== true) return state;
  return { ...state, logins: { ...state.logins, [role]: { ...login, isOverlapping: false } } };
}

export const revokeAllPreviousPasswords = (state: ClusterState): ClusterState =>
  Object.keys(state.logins ?? {}).reduce(revokePreviousPassword, state);

/**
 * Switches to the root key whose fingerprint is `key`, and rotates the passwords of `roles`, which
 * are derived from the root key.
 */
export function recordKeyRotation(
  state: ClusterState,
  key: string,
  roles: readonly string[],
): ClusterState {
  return [...new Set(roles)].reduce(recordPasswordRotation, {
    ...state,
    key,
    logins: state.logins ?? {},
  });
}
