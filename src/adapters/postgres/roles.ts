/**
 * Manages a cluster's initial roles and database. The replication role belongs to pgswarm and is
 * always reset to what standbys need. The owner role belongs to the user: pgswarm sets its initial
 * password but preserves one that a user sets later.
 */
import { createHash } from 'node:crypto';
import { ENDPOINT_ROLE, REPLICATION_ROLE } from '../../core/names';
import { CLOSED } from '../../core/postgres/logins';
import { type EndpointLogin } from '../keys';
import { type LocalConnection } from './local-connection';
import { isVerifierOf, scramVerifier } from './scram';
import {
  DATABASE_OWNER,
  HAS_SETTING,
  MISSING_ENDPOINT_RIGHTS,
  MISSING_RIGHTS,
  OTHER_ENDPOINT_LOGINS,
  quoteName,
  ROLE,
} from './sql';

const TIMEOUT_MS = 30_000;
const DIGEST_DIGITS = 32;

export interface RolesWanted {
  readonly owner: string;
  readonly database: string;
  readonly passwords: {
    readonly replication: string;
    /** null leaves the owner role alone, because `pgswarm password` manages its password. */
    readonly owner: string | null;
  };
  /** If absent, endpoint roles are left unchanged. */
  readonly endpoints?: readonly EndpointLogin[];
}

export interface RolesSeen {
  /** Whether a user has changed the owner's password. */
  readonly isPasswordChanged: boolean;
}

interface RoleRow {
  readonly rolpassword: string | null;
  readonly rolcanlogin: boolean;
  readonly rolreplication: boolean;
  /** The role has no connection limit and no expiry. */
  readonly is_unlimited: boolean;
  /** The role's settings, each in the form `name=value`. */
  readonly settings: readonly string[];
}

/**
 * Setting that stores a digest of the verifier pgswarm set for the owner. It is attached to the
 * replication role so that it travels with the data to standbys, backups and other clusters. After
 * a root key rotation or a restore into a new cluster, it distinguishes an old pgswarm password
 * from one set by a user.
 */
const GIVEN = 'pgswarm.owner_verifier';
const NONE = 'none';

/**
 * Superuser-only settings, which the replication role cannot set in its own sessions. An empty
 * library list would be omitted from dumps, so the list names plpgsql, which is always available.
 */
const REPLICATION_SETTINGS: Readonly<Record<string, string>> = {
  session_preload_libraries: 'plpgsql',
  event_triggers: 'off',
};

/** Creates or corrects the roles and the database. Writes nothing if they are already correct. */
export async function ensureRoles(
  connection: LocalConnection,
  { owner, database, passwords, endpoints }: RolesWanted,
): Promise<RolesSeen> {
  const replication = await find(connection, REPLICATION_ROLE);
  const isOurs = isVerifierOf(replication?.rolpassword ?? null, passwords.replication);
  // Older versions stored no digest, but always set the owner's password together with the
  // replication role's.
  const given = settingOf(replication, GIVEN) ?? (isOurs ? NONE : null);
  const verifier =
    passwords.owner === null
      ? null
      : await ensureOwner(connection, { owner, password: passwords.owner, given });
  await ensureReplicationRole(connection, replication, isOurs ? null : passwords.replication);
  await ensureSettings(connection, replication, {
    ...REPLICATION_SETTINGS,
    [GIVEN]: givenNow(passwords.owner, verifier, given),
  });
  await ensureDatabase(connection, database, owner);
  if (endpoints !== undefined) await ensureEndpointRoles(connection, database, endpoints);
  return { isPasswordChanged: verifier === null && passwords.owner !== null };
}

/**
 * Returns the new value of the owner verifier setting. A password that pgswarm has retired gets a
 * special marker, so that a different cluster restored from this data sets a new password.
 */
function givenNow(password: string | null, verifier: string | null, given: string | null): string {
  if (password === null) return CLOSED;
  return verifier === null ? (given ?? NONE) : digest(verifier);
}

interface OwnerWanted {
  readonly owner: string;
  readonly password: string;
  /** Digest of the verifier that pgswarm last set, or null if the data is new to this cluster. */
  readonly given: string | null;
}

/** Returns the verifier set by pgswarm, or null if a user has changed the password. */
async function ensureOwner(
  connection: LocalConnection,
  { owner, password, given }: OwnerWanted,
): Promise<string | null> {
  const role = await find(connection, owner);
  const present = role?.rolpassword ?? null;
  if (isVerifierOf(present, password)) return present;
  const isPersons =
    given !== null && given !== CLOSED && (present === null || digest(present) !== given);
  if (role !== undefined && isPersons) return null;
  const verifier = scramVerifier(password);
  const verb = role === undefined ? 'create' : 'alter';
  // Grant LOGIN only initially, since a user may have revoked it later.
  const login = given === null || role === undefined ? ' login' : '';
  await run(connection, `${verb} role ${quoteName(owner)}${login} password '${verifier}'`);
  return verifier;
}

/** Leaves the password unchanged if `newPassword` is null. */
async function ensureReplicationRole(
  connection: LocalConnection,
  role: RoleRow | undefined,
  newPassword: string | null,
): Promise<void> {
  const isRight = role?.rolcanlogin === true && role.rolreplication && role.is_unlimited;
  if (!isRight || newPassword !== null) {
    const verb = role === undefined ? 'create' : 'alter';
    const options = "login replication connection limit -1 valid until 'infinity'";
    const password = newPassword === null ? '' : ` password '${scramVerifier(newPassword)}'`;
    await run(connection, `${verb} role ${quoteName(REPLICATION_ROLE)} ${options}${password}`);
  }
  const missing = await connection.query<{ statement: string }>(MISSING_RIGHTS, {
    timeoutMs: TIMEOUT_MS,
  });
  for (const { statement } of missing) await run(connection, statement);
}

async function ensureSettings(
  connection: LocalConnection,
  role: RoleRow | undefined,
  settings: Readonly<Record<string, string>>,
): Promise<void> {
  for (const [name, value] of Object.entries(settings)) {
    if (settingOf(role, name) === value) continue;
    // Skip parameters that this PostgreSQL version does not have.
    const isKnown = name === GIVEN || (await has(connection, HAS_SETTING, name));
    if (!isKnown) continue;
    await run(connection, `alter role ${quoteName(REPLICATION_ROLE)} set ${name} = '${value}'`);
  }
}

/** Creates the database if it is missing. The ownership of an existing one is left to the user. */
async function ensureDatabase(
  connection: LocalConnection,
  database: string,
  owner: string,
): Promise<void> {
  if (await has(connection, DATABASE_OWNER, database)) return;
  await run(connection, `create database ${quoteName(database)} owner ${quoteName(owner)}`);
}

/**
 * Endpoint roles read all password verifiers from `pg_authid`, so `pg_hba.conf` restricts them to
 * one database and to the cluster's network.
 */
async function ensureEndpointRoles(
  connection: LocalConnection,
  database: string,
  logins: readonly EndpointLogin[],
): Promise<void> {
  const group = await find(connection, ENDPOINT_ROLE);
  if (group === undefined && logins.length === 0) return;
  if (group === undefined) await run(connection, `create role ${ENDPOINT_ROLE} nologin`);
  const missing = await connection.query<{ statement: string }>(MISSING_ENDPOINT_RIGHTS, {
    values: [database],
    timeoutMs: TIMEOUT_MS,
  });
  for (const { statement } of missing) await run(connection, statement);
  for (const login of logins) await ensureEndpointLogin(connection, login);
  const others = await connection.query<{ name: string }>(OTHER_ENDPOINT_LOGINS, {
    values: [logins.map(({ role }) => role)],
    timeoutMs: TIMEOUT_MS,
  });
  for (const { name } of others) await run(connection, `drop role ${quoteName(name)}`);
}

async function ensureEndpointLogin(
  connection: LocalConnection,
  { role: name, password }: EndpointLogin,
): Promise<void> {
  const role = await find(connection, name);
  const isRight = role?.rolcanlogin === true && role.is_unlimited;
  if (isRight && isVerifierOf(role.rolpassword, password)) return;
  const options = `login connection limit -1 valid until 'infinity' password '${scramVerifier(password)}'`;
  const statement =
    role === undefined
      ? `create role ${name} ${options} in role ${ENDPOINT_ROLE}`
      : `alter role ${name} ${options}`;
  await run(connection, statement);
}

const settingOf = (role: RoleRow | undefined, name: string): string | null =>
  role?.settings.find((each) => each.startsWith(`${name}=`))?.slice(name.length + 1) ?? null;

const digest = (verifier: string): string =>
  createHash('sha256').update(verifier).digest('hex').slice(0, DIGEST_DIGITS);

async function find(connection: LocalConnection, name: string): Promise<RoleRow | undefined> {
  const [row] = await connection.query<RoleRow>(ROLE, { values: [name], timeoutMs: TIMEOUT_MS });
  return row;
}

async function has(connection: LocalConnection, text: string, name: string): Promise<boolean> {
  const rows = await connection.query(text, { values: [name], timeoutMs: TIMEOUT_MS });
  return rows.length > 0;
}

async function run(connection: LocalConnection, statement: string): Promise<void> {
  await connection.query(statement, { timeoutMs: TIMEOUT_MS });
}
