/** Creates and reconciles the roles and databases declared in the spec. Runs on the primary. */
import { setImmediate } from 'node:timers/promises';
import {
  describeLocaleMismatch,
  buildDatabaseSettingStatements,
  buildDatabaseStatements,
  buildExtensionStatements,
  buildRolePrivilegeStatements,
  buildRoleStatements,
  type ObservedDatabase,
  type InstalledExtension,
  type ObservedRole,
} from '../../core/databases/declared';
import { listLeftoverRoles, type DeclaringCluster } from '../../core/databases/declared-record';
import { type MissingDatabase } from '../../core/postgres/types';
import { errorMessage } from '../../core/base/errors';
import { LOGIN_DISABLED_MARKER } from '../../core/databases/logins';
import { findDeclaringDatabase } from '../../core/databases/preloading';
import { GRANT_CRON_SQL } from '../../core/databases/schedulers';
import { DISABLE_TIMESCALEDB_SQL } from '../../core/databases/timescaledb';
import { type DatabaseSpec, type RoleSpec } from '../../core/model/spec/spec';
import {
  lockRemovedRoles,
  recordDatabases,
  type DropSearchOptions,
  type RecordSession,
} from './declared-record';
import { queryRows, StatementRunner } from './statement-runner';
import { withLocalConnection, type LocalPostgresAddress } from './local-connection';
import { digestVerifier, verifierMatchesPassword, buildScramVerifier } from './scram';
import { LIST_DATABASES_SQL, LIST_EXTENSIONS_SQL, quotePgIdentifier, LIST_ROLES_SQL } from './sql';

export interface DeclaredDatabaseObjects extends DropSearchOptions {
  readonly roles: readonly RoleSpec[];
  readonly databases: readonly DatabaseSpec[];
  /** Returns the password that pgswarm assigns to a role. */
  readonly passwordOf: (role: string) => string;
  /**
   * If true, passwords inherited from a database that this cluster took over are kept, even if they
   * were not derived from this cluster's keys.
   */
  readonly keepsPasswords?: boolean;
  readonly cluster: DeclaringCluster;
}

export interface ObjectReconciliationResult {
  /**
   * A description of the first failure, including PostgreSQL's error message, or null if everything
   * matches the spec.
   */
  readonly problem: string | null;
  /** Roles whose password was changed by a user. */
  readonly passwordsChanged: readonly string[];
  /** The statements that were applied. */
  readonly done: readonly string[];
  readonly missingDatabases?: readonly MissingDatabase[];
  readonly leftoverRoles?: readonly string[];
}

/** Role setting that stores a digest of the password verifier set by pgswarm. */
const VERIFIER_SETTING = 'pgswarm.verifier';
const SOURCE_SETTING = 'pgswarm.password_source';
/**
 * A role setting that marks the password as having been set from `passwordSecret`. It distinguishes
 * such a password from one inherited from a database that this cluster took over.
 */
const SECRET_MARKER = `${SOURCE_SETTING}=secret`;

interface RoleRow extends ObservedRole {
  readonly verifier: string | null;
}

export async function reconcileDeclaredObjects(
  address: LocalPostgresAddress,
  objects: DeclaredDatabaseObjects,
): Promise<ObjectReconciliationResult> {
  const { roles, passwordOf, keepsPasswords = false, cluster } = objects;
  return await withLocalConnection(address, async (connection) => {
    const changes = new StatementRunner(connection);
    const passwordsChanged: string[] = [];
    const session = { connection, changes, cluster };
    const record = await lockRemovedRoles(session, namesOf(roles));
    const before = await queryRows<RoleRow>(connection, LIST_ROLES_SQL);
    for (const role of roles) await changes.runEach(buildRoleStatements(role, found(before, role)));
    const observedRoles = await queryRows<RoleRow>(connection, LIST_ROLES_SQL);
    for (const role of roles) {
      const observed = found(observedRoles, role);
      if (observed === undefined) continue;
      // Yield to the event loop so that heartbeats are not delayed.
      await setImmediate();
      await changes.runInTransaction(buildRolePrivilegeStatements(role, observed));
      const password = passwordOf(role.name);
      const keepsPassword = keepsPasswords && isInherited(role, observed);
      const isSetByUser =
        role.password !== 'none' &&
        (await ensurePassword(changes, observed, password, keepsPassword));
      if (keepsPasswords) await changes.runEach(markSecretStatements(role, observed));
      if (isSetByUser) passwordsChanged.push(role.name);
    }
    const missingDatabases = await ensureDatabases(address, session, objects);
    const leftoverRoles = listLeftoverRoles(record, observedRoles, cluster);
    const [problem = null] = changes.problems;
    return {
      problem,
      passwordsChanged,
      done: changes.done,
      ...(missingDatabases.length === 0 ? {} : { missingDatabases }),
      ...(leftoverRoles.length === 0 ? {} : { leftoverRoles }),
    };
  });
}

/** Returns the missing databases, which are not created. */
async function ensureDatabases(
  address: LocalPostgresAddress,
  session: RecordSession,
  { databases: declared, ...search }: DeclaredDatabaseObjects,
): Promise<readonly MissingDatabase[]> {
  const { connection, changes } = session;
  // A database that is dropped after this query is not created, because it appears to exist.
  const observedDatabases = await queryRows<ObservedDatabase>(connection, LIST_DATABASES_SQL);
  const missing = await recordDatabases(session, namesOf(declared), search);
  const databases = declared.filter((database) => found(missing, database) === undefined);
  for (const database of databases) {
    const observed = found(observedDatabases, database);
    await changes.runEach(buildDatabaseStatements(database, observed));
    if (observed === undefined) await recordDatabases(session, namesOf(declared), search);
    await changes.runInTransaction(buildDatabaseSettingStatements(database, observed));
    const mismatch = describeLocaleMismatch(database, observed);
    if (mismatch !== null) changes.problems.push(mismatch);
  }
  for (const database of databases) await ensureExtensions(address, database, changes);
  return missing;
}

const namesOf = (objects: readonly { readonly name: string }[]): readonly string[] =>
  objects.map(({ name }) => name);

const isInherited = ({ passwordSecret }: RoleSpec, { verifier, settings }: RoleRow): boolean =>
  passwordSecret === undefined && verifier !== null && !settings.includes(SECRET_MARKER);

/**
 * Returns the statements that set or clear SECRET_MARKER on a role. The marker allows the password
 * to be revoked when `passwordSecret` is removed from the spec.
 */
function markSecretStatements(
  { name, passwordSecret }: RoleSpec,
  { settings }: RoleRow,
): readonly string[] {
  const hasSecret = passwordSecret !== undefined;
  if (hasSecret === settings.includes(SECRET_MARKER)) return [];
  const change = hasSecret ? `set ${SECRET_MARKER}` : `reset ${SOURCE_SETTING}`;
  return [`alter role ${quotePgIdentifier(name)} ${change}`];
}

const found = <Seen extends { readonly name: string }>(
  all: readonly Seen[],
  { name }: { readonly name: string },
): Seen | undefined => all.find((each) => each.name === name);

async function ensureExtensions(
  address: LocalPostgresAddress,
  database: DatabaseSpec,
  changes: StatementRunner,
): Promise<void> {
  if (database.extensions.length === 0) return;
  try {
    await withLocalConnection({ ...address, database: database.name }, async (connection) => {
      await queryRows(connection, DISABLE_TIMESCALEDB_SQL);
      const present = await queryRows<InstalledExtension>(connection, LIST_EXTENSIONS_SQL);
      for (const extension of database.extensions) {
        const statements = buildExtensionStatements(
          { ...database, extensions: [extension] },
          present,
        );
        if (statements.length === 0) continue;
        // Use a new session, because TimescaleDB can be updated only by a session's first statement.
        connection.close();
        // Install extensions in `public`. pgswarm's sessions normally search only `pg_catalog`.
        if (!present.some(({ name }) => extension.startsWith(`${name}=`))) {
          await queryRows(connection, 'set search_path = public');
        }
        await changes.withConnection(connection).runEach(statements);
      }
      if (findDeclaringDatabase([database], 'pg_cron')) await queryRows(connection, GRANT_CRON_SQL);
    });
  } catch (error) {
    changes.problems.push(`could not connect to database ${database.name}: ${errorMessage(error)}`);
  }
}

/** Caches the results of SCRAM password checks, because each check takes several milliseconds. */
const verifierCache = new Map<string, { readonly password: string; readonly matches: boolean }>();

function isOurs(verifier: string | null, password: string): boolean {
  if (verifier === null) return false;
  const known = verifierCache.get(verifier);
  if (known?.password === password) return known.matches;
  const found = verifierMatchesPassword(verifier, password);
  verifierCache.set(verifier, { password, matches: found });
  return found;
}

/**
 * Sets the role's password, unless a user has changed or removed it or `keepsPassword` is set.
 * Returns true if the password was left unchanged for either of these reasons.
 *
 * A password that pgswarm derived from other keys does not count as a user's change. Such passwords
 * occur, for example, in data that was restored from a different cluster.
 */
async function ensurePassword(
  changes: StatementRunner,
  { name, verifier: present, settings }: RoleRow,
  password: string,
  keepsPassword: boolean,
): Promise<boolean> {
  if (isOurs(present, password)) return false;
  const recordedDigest = settings
    .find((each) => each.startsWith(`${VERIFIER_SETTING}=`))
    ?.slice(VERIFIER_SETTING.length + 1);
  const isSetByUser =
    recordedDigest !== LOGIN_DISABLED_MARKER &&
    (present === null ? recordedDigest !== undefined : digestVerifier(present) !== recordedDigest);
  if (isSetByUser || keepsPassword) return true;
  const verifier = buildScramVerifier(password);
  const role = quotePgIdentifier(name);
  await changes.runInTransaction(
    [
      `alter role ${role} password '${verifier}'`,
      `alter role ${role} set ${VERIFIER_SETTING} = '${digestVerifier(verifier)}'`,
    ],
    [`alter role ${role} password …`],
  );
  return false;
}
