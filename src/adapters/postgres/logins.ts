/** Sets the passwords of the logins managed by `pgswarm password`. Runs on the primary. */
import { planLoginChange, loginName, type LoginRotations } from '../../core/postgres/logins';
import { type ObservedRole } from '../../core/postgres/declared';
import { errorMessage } from '../../core/errors';
import { LocalConnection, type LocalPostgresAddress } from './local-connection';
import { verifierMatchesPassword, buildScramVerifier } from './scram';
import { LIST_ROLES_SQL } from './sql';

export interface EnsureLoginRolesResult {
  readonly problem: string | null;
  /** Roles whose login password differs from the one pgswarm set. */
  readonly passwordsChanged: readonly string[];
}

const TIMEOUT_MS = 30_000;

interface RoleRow extends ObservedRole {
  readonly verifier: string | null;
}

export async function ensureLoginRoles(
  address: LocalPostgresAddress,
  logins: LoginRotations,
  passwordOf: (role: string, number: number) => string,
): Promise<EnsureLoginRolesResult> {
  const connection = new LocalConnection(address);
  const ask = async <Row extends object>(text: string): Promise<readonly Row[]> =>
    await connection.query<Row>(text, { timeoutMs: TIMEOUT_MS });
  const passwordsChanged: string[] = [];
  let problem: string | null = null;
  try {
    for (const [role, login] of Object.entries(logins)) {
      const seen = await ask<RoleRow>(LIST_ROLES_SQL);
      const password = passwordOf(role, login.number);
      const change = planLoginChange(role, login, {
        seen,
        verifier: () => buildScramVerifier(password),
      });
      problem ??= change.problem;
      if (change.statements.length > 0) {
        await ask('begin');
        for (const statement of change.statements) await ask(statement);
        await ask('commit');
      } else if (change.problem === null) {
        const { verifier = null } = seen.find(({ name }) => name === loginName(role, login)) ?? {};
        if (!verifierMatchesPassword(verifier, password)) passwordsChanged.push(role);
      }
    }
  } catch (error) {
    // Closing the connection rolls back any open transaction.
    problem ??= `could not update a login role: ${errorMessage(error)}`;
  } finally {
    connection.close();
  }
  return { problem, passwordsChanged };
}
