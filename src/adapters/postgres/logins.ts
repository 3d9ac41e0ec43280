/** Sets the passwords of the logins managed by `pgswarm password`. Runs on the primary. */
import {
  detectExistingPasswordRotations,
  planRotationMarkerCleanup,
  type RoleWithVerifier,
  planLoginChange,
  loginName,
  selectLaterRotations,
} from '../../core/databases/logins';
import { type LoginRotations } from '../../core/postgres/types';
import { type InstanceSettings } from '../../core/model/protocol';
import { errorMessage } from '../../core/base/errors';
import {
  withLocalConnection,
  type LocalConnection,
  type LocalPostgresAddress,
} from './local-connection';
import { verifierMatchesPassword, buildScramVerifier } from './scram';
import { LIST_ROLES_SQL } from './sql';

export interface EnsureLoginRolesResult {
  readonly problem: string | null;
  /** Roles whose current password could not be verified as the one that pgswarm generated. */
  readonly passwordsChanged: readonly string[];
}

const TIMEOUT_MS = 30_000;

/**
 * Removes outdated rotation markers. A marker is a role setting (ROTATION_NUMBER_SETTING) that
 * records which rotation last set a login's password. Returns the password rotations found in the
 * database if `inheritedPasswords` is `pending` or the state record lacks one of them, so that the
 * operator can record them. Otherwise returns null.
 */
export async function reconcileRotationMarkers(
  connection: LocalConnection,
  { logins = {}, inheritedPasswords }: Pick<InstanceSettings, 'logins' | 'inheritedPasswords'>,
): Promise<LoginRotations | null> {
  const roles = await connection.query<RoleWithVerifier>(LIST_ROLES_SQL, { timeoutMs: TIMEOUT_MS });
  const isInheriting = inheritedPasswords === 'pending';
  for (const statement of planRotationMarkerCleanup(roles, { logins, isInheriting })) {
    await connection.query(statement, { timeoutMs: TIMEOUT_MS });
  }
  const found = detectExistingPasswordRotations(roles);
  if (isInheriting) return found;
  const later = selectLaterRotations(found, logins);
  return Object.keys(later).length === 0 ? null : later;
}

export async function ensureLoginRoles(
  address: LocalPostgresAddress,
  logins: LoginRotations,
  passwordOf: (role: string, number: number) => string,
): Promise<EnsureLoginRolesResult> {
  const unconfirmed = new Set(Object.keys(logins));
  let problem: string | null = null;
  try {
    await withLocalConnection(address, async (connection) => {
      const ask = async <Row extends object>(text: string): Promise<readonly Row[]> =>
        await connection.query<Row>(text, { timeoutMs: TIMEOUT_MS });
      for (const [role, login] of Object.entries(logins)) {
        const observed = await ask<RoleWithVerifier>(LIST_ROLES_SQL);
        // Applying a rolled-back record would revive a revoked password.
        const later = selectLaterRotations(detectExistingPasswordRotations(observed), logins);
        if (Object.hasOwn(later, role)) {
          problem ??= `the database has a later password for role ${role} than the cluster state`;
          continue;
        }
        const password = passwordOf(role, login.number);
        const change = planLoginChange(role, login, {
          observed,
          verifier: () => buildScramVerifier(password),
        });
        problem ??= change.problem;
        let after = observed;
        if (change.statements.length > 0) {
          for (const statement of ['begin', ...change.statements, 'commit']) await ask(statement);
          after = await ask<RoleWithVerifier>(LIST_ROLES_SQL);
        }
        const { verifier = null } = after.find(({ name }) => name === loginName(role, login)) ?? {};
        if (verifierMatchesPassword(verifier, password)) unconfirmed.delete(role);
      }
    });
  } catch (error) {
    // No explicit rollback is needed, because closing the connection aborts any open transaction.
    problem ??= `could not update a login role: ${errorMessage(error)}`;
  }
  return { problem, passwordsChanged: [...unconfirmed] };
}
