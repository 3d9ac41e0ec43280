/** Finds what keeps the owner and the declared roles from logging in. */
import { listAdmittingMethods } from '../access/hba-admission';
import { quoteSqlIdentifier } from '../declared';
import { loginName } from '../logins';
import { type ActivityFinding, type InstanceSettings } from '../../model/protocol';
import { type ActivitySample } from './sample';

export type FindingSettings = Pick<
  InstanceSettings,
  'owner' | 'database' | 'roles' | 'databases' | 'logins' | 'hba'
>;

/** The user names with which clients are expected to log in. The owner's comes first. */
export const listLoginNames = ({ owner, roles = [], logins }: FindingSettings): readonly string[] =>
  [...new Set([owner, ...roles.map(({ name }) => name)])].map((role) =>
    loginName(role, logins?.[role]),
  );

const warning = (message: string): ActivityFinding => ({ reason: 'LoginBlocked', message });

/** Obstacles that may be deliberate are warnings, so that they do not degrade the cluster. */
export function findLoginObstacles(
  { logins }: ActivitySample,
  settings: FindingSettings,
): readonly (ActivityFinding | null)[] {
  const [owner] = listLoginNames(settings);
  return logins.map(({ name, canLogin, isExpired, isAtLimit, canConnect, hasPassword }) => {
    const role = quoteSqlIdentifier(name);
    if (!canLogin) {
      return warning(`Role ${name} may not log in. To allow logins, run: ALTER ROLE ${role} LOGIN`);
    }
    const methods = listAdmittingMethods(
      settings.hba,
      name,
      name === owner ? settings.database : null,
    );
    if (methods.length === 0) {
      return warning(
        `No line of spec.postgres.hba admits role ${name}. Add one, or correct its name.`,
      );
    }
    if (isExpired) {
      const message = `the password of ${name} has expired. To renew it, run: ALTER ROLE ${role} VALID UNTIL 'infinity'`;
      return { type: 'ClientsServed', reason: 'PasswordExpired', message };
    }
    if (name === owner && !hasPassword && methods.every((each) => each === 'scram-sha-256')) {
      const message = `the password of ${name} has been removed. Set a new one with pgswarm password`;
      return { type: 'ClientsServed', reason: 'PasswordMissing', message };
    }
    if (name === owner && !canConnect) {
      const grant = `GRANT CONNECT ON DATABASE ${quoteSqlIdentifier(settings.database)} TO ${role}`;
      return warning(`Role ${name} may not connect to its database. To allow that, run: ${grant}`);
    }
    return isAtLimit ? warning(`Role ${name} has reached its connection limit.`) : null;
  });
}

/** Reported while such a lock keeps pgswarm from querying the server, so the holder is unknown. */
export const CATALOG_LOCKED: ActivityFinding = {
  reason: 'CatalogLocked',
  message:
    "Logins are waiting for a lock on a shared catalog, such as pg_authid. To find the session that holds it, list the processes in the primary's container.",
};

/** Sessions that have filled the lock table would do the same on a new primary. */
export const isLockTableFull = (error: string): boolean => error.includes('out of shared memory');
