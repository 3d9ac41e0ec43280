/**
 * Manages a cluster's initial roles and database. pgswarm fully manages the replication role and
 * reverts any change to the attributes that standbys need. For the owner role, pgswarm sets the
 * initial password but never overwrites a password set by a user.
 */
import { ENDPOINT_ROLE, REPLICATION_ROLE } from '../../core/base/names';
import {
  LOGIN_DISABLED_MARKER,
  ROTATION_NUMBER_SETTING,
  secondLoginName,
} from '../../core/databases/logins';
import { type EndpointLogin } from '../keys';
import { type LocalConnection } from './local-connection';
import { digestVerifier, verifierMatchesPassword, buildScramVerifier } from './scram';
import {
  DATABASE_OWNER_SQL,
  HAS_SETTING_SQL,
  MISSING_ENDPOINT_GRANTS_SQL,
  MISSING_REPLICATION_GRANTS_SQL,
  OBSOLETE_ENDPOINT_LOGINS_SQL,
  quotePgIdentifier,
  FIND_ROLE_SQL,
} from './sql';

const TIMEOUT_MS = 30_000;

export interface DesiredRoles {
  readonly owner: string;
  readonly database: string;
  readonly passwords: {
    readonly replication: string;
    /**
     * The password of the first owner under the current keys. It does not depend on the role's name.
     * Null leaves the password unchanged, because it is managed through the `logins` setting.
     */
    readonly owner: string | null;
    /** The password for any later owner, which is derived from its name. */
    readonly laterOwner: string;
  };
  /**
   * If true, the owner's existing password is kept, even if it was not derived from this cluster's
   * keys.
   */
  readonly keepsPasswords?: boolean;
  /**
   * If true, the database is not created. The cluster file may then name the wrong owner too, so the
   * record of the previous owner's password is kept.
   */
  readonly isDatabaseMissing?: boolean;
  /** The login roles used by endpoints. If omitted, existing endpoint roles are left unchanged. */
  readonly endpoints?: readonly EndpointLogin[];
}

export interface EnsureRolesResult {
  /** Whether the owner's password differs from `passwords.owner`. */
  readonly isPasswordChanged: boolean;
  /** Whether the owner's password is `passwords.laterOwner`. */
  readonly isLaterOwner: boolean;
}

interface RoleRow {
  readonly rolpassword: string | null;
  readonly rolcanlogin: boolean;
  readonly rolreplication: boolean;
  /** True if the role has neither a connection limit nor an expiry date. */
  readonly is_unlimited: boolean;
  /** The role's settings, each in the form `name=value`. */
  readonly settings: readonly string[];
}

/**
 * A role setting that stores a digest of the password verifier that pgswarm set for the owner. The
 * setting is attached to the replication role, so it is copied with the data to standbys, backups
 * and other clusters. After a root key rotation or a restore into a new cluster, the digest shows
 * whether the existing password was set by pgswarm or by a user.
 */
const OWNER_VERIFIER_SETTING = 'pgswarm.owner_verifier';
/** Names the role that received `passwords.owner`, which gets it again if it is dropped. */
const FIRST_OWNER_SETTING = 'pgswarm.first_owner';
const NONE = 'none';

/**
 * Settings for the replication role's sessions. They are stored on the role because only a
 * superuser can set them. No preload library is needed, but dumps omit an empty
 * `session_preload_libraries`, so the list contains plpgsql as a placeholder. That library is
 * always available.
 */
const REPLICATION_SETTINGS: Readonly<Record<string, string>> = {
  session_preload_libraries: 'plpgsql',
  event_triggers: 'off',
};

/** Creates or corrects the roles and the database. Writes nothing if they are already correct. */
export async function ensureRoles(
  connection: LocalConnection,
  {
    owner,
    database,
    passwords,
    endpoints,
    keepsPasswords,
    isDatabaseMissing = false,
  }: DesiredRoles,
): Promise<EnsureRolesResult> {
  const replication = await find(connection, REPLICATION_ROLE);
  const isOurs = verifierMatchesPassword(replication?.rolpassword ?? null, passwords.replication);
  // Older pgswarm versions stored no digest, but always set the owner and replication passwords
  // together. If the replication password is current, any unexpected owner password must therefore
  // have been set by a user.
  const recorded = getRoleSetting(replication, OWNER_VERIFIER_SETTING) ?? (isOurs ? NONE : null);
  const role = await find(connection, owner);
  // The marker of a rotated owner does not permit replacing the password of a different role.
  const isMarkerOfOtherRole =
    isOurs && recorded === LOGIN_DISABLED_MARKER && !(await wasRotated(connection, owner, role));
  const lastVerifierDigest = isMarkerOfOtherRole ? NONE : recorded;
  const present = await ensureOwner(connection, role, {
    owner,
    passwords,
    // If these keys were used before, a different role may have received `passwords.owner`.
    isFirst: !isOurs || getRoleSetting(replication, FIRST_OWNER_SETTING) === owner,
    lastVerifierDigest,
    keepsPassword: keepsPasswords === true,
  });
  const isInitial = passwords.owner !== null && verifierMatchesPassword(present, passwords.owner);
  const verifier = isInitial ? present : null;
  await ensureReplicationRole(connection, replication, isOurs ? null : passwords.replication);
  await ensureSettings(connection, replication, {
    ...REPLICATION_SETTINGS,
    ...(isInitial && { [FIRST_OWNER_SETTING]: owner }),
  });
  if (!isDatabaseMissing) {
    await ensureSettings(connection, replication, {
      [OWNER_VERIFIER_SETTING]: nextVerifierDigest(passwords.owner, verifier, lastVerifierDigest),
    });
    // The owner of an existing database is not changed.
    if (!(await has(connection, DATABASE_OWNER_SQL, database))) {
      const create = `create database ${quotePgIdentifier(database)} owner ${quotePgIdentifier(owner)}`;
      await run(connection, create);
    }
  }
  if (endpoints !== undefined) await ensureEndpointRoles(connection, database, endpoints);
  const isPasswordChanged = verifier === null && passwords.owner !== null;
  const isLaterOwner = isPasswordChanged && verifierMatchesPassword(present, passwords.laterOwner);
  return { isPasswordChanged, isLaterOwner };
}

/**
 * Returns the new value for OWNER_VERIFIER_SETTING. If `pgswarm password` manages the owner's
 * password (`password` is null), the value is LOGIN_DISABLED_MARKER, so that a new cluster restored
 * from this data will set its own password.
 */
function nextVerifierDigest(
  password: string | null,
  verifier: string | null,
  given: string | null,
): string {
  if (password === null) return LOGIN_DISABLED_MARKER;
  return verifier === null ? (given ?? NONE) : digestVerifier(verifier);
}

interface DesiredOwner {
  readonly owner: string;
  readonly passwords: DesiredRoles['passwords'];
  readonly isFirst: boolean;
  /**
   * A digest of the password verifier that pgswarm last set, or null if this cluster has not yet
   * set the owner's password.
   */
  readonly lastVerifierDigest: string | null;
  readonly keepsPassword: boolean;
}

/**
 * Creates or updates the owner role, and returns its password verifier. An existing password stays
 * if it was derived from the current keys, a user has set it, or `keepsPassword` is set.
 */
async function ensureOwner(
  connection: LocalConnection,
  role: RoleRow | undefined,
  { owner, passwords, isFirst, lastVerifierDigest, keepsPassword }: DesiredOwner,
): Promise<string | null> {
  const present = role?.rolpassword ?? null;
  const isKept =
    passwords.owner === null ||
    keepsPassword ||
    isSetByUser(present, lastVerifierDigest) ||
    [passwords.owner, passwords.laterOwner].some((each) => verifierMatchesPassword(present, each));
  if (role !== undefined && isKept) return present;
  const verifier = buildScramVerifier((isFirst ? passwords.owner : null) ?? passwords.laterOwner);
  const verb = role === undefined ? 'create' : 'alter';
  // Grant LOGIN only during initial setup, to avoid overriding a user who revokes it later.
  const login = lastVerifierDigest === null || role === undefined ? ' login' : '';
  await run(connection, `${verb} role ${quotePgIdentifier(owner)}${login} password '${verifier}'`);
  return verifier;
}

const wasRotated = async (
  connection: LocalConnection,
  name: string,
  role: RoleRow | undefined,
): Promise<boolean> =>
  getRoleSetting(role, ROTATION_NUMBER_SETTING) !== null ||
  (await find(connection, secondLoginName(name))) !== undefined;

const isSetByUser = (present: string | null, given: string | null): boolean =>
  given !== null &&
  given !== LOGIN_DISABLED_MARKER &&
  (present === null || digestVerifier(present) !== given);

/**
 * Creates or updates the replication role. The password is left unchanged if `newPassword` is null.
 */
async function ensureReplicationRole(
  connection: LocalConnection,
  role: RoleRow | undefined,
  newPassword: string | null,
): Promise<void> {
  const hasRequiredAttributes =
    role?.rolcanlogin === true && role.rolreplication && role.is_unlimited;
  if (!hasRequiredAttributes || newPassword !== null) {
    const verb = role === undefined ? 'create' : 'alter';
    const options = "login replication connection limit -1 valid until 'infinity'";
    const password = newPassword === null ? '' : ` password '${buildScramVerifier(newPassword)}'`;
    await run(
      connection,
      `${verb} role ${quotePgIdentifier(REPLICATION_ROLE)} ${options}${password}`,
    );
  }
  const missing = await run<{ statement: string }>(connection, MISSING_REPLICATION_GRANTS_SQL);
  for (const { statement } of missing) await run(connection, statement);
}

async function ensureSettings(
  connection: LocalConnection,
  role: RoleRow | undefined,
  settings: Readonly<Record<string, string>>,
): Promise<void> {
  for (const [name, value] of Object.entries(settings)) {
    if (getRoleSetting(role, name) === value) continue;
    // Skip parameters that this PostgreSQL version does not have.
    const isKnown = name.startsWith('pgswarm.') || (await has(connection, HAS_SETTING_SQL, name));
    if (!isKnown) continue;
    await run(
      connection,
      `alter role ${quotePgIdentifier(REPLICATION_ROLE)} set ${name} = '${value}'`,
    );
  }
}

/**
 * Reconciles the endpoints' login roles. These roles can read all password verifiers in
 * `pg_authid`, so `pg_hba.conf` restricts them to the lookup databases and the cluster's network.
 */
async function ensureEndpointRoles(
  connection: LocalConnection,
  database: string,
  logins: readonly EndpointLogin[],
): Promise<void> {
  const group = await find(connection, ENDPOINT_ROLE);
  if (group === undefined && logins.length === 0) return;
  if (group === undefined) await run(connection, `create role ${ENDPOINT_ROLE} nologin`);
  const missing = await run<{ statement: string }>(
    connection,
    MISSING_ENDPOINT_GRANTS_SQL,
    database,
  );
  for (const { statement } of missing) await run(connection, statement);
  for (const login of logins) await ensureEndpointLogin(connection, login);
  const others = await run<{ name: string }>(
    connection,
    OBSOLETE_ENDPOINT_LOGINS_SQL,
    logins.map(({ role }) => role),
  );
  for (const { name } of others) await run(connection, `drop role ${quotePgIdentifier(name)}`);
}

async function ensureEndpointLogin(
  connection: LocalConnection,
  { role: name, password }: EndpointLogin,
): Promise<void> {
  const role = await find(connection, name);
  const hasRequiredAttributes = role?.rolcanlogin === true && role.is_unlimited;
  if (hasRequiredAttributes && verifierMatchesPassword(role.rolpassword, password)) return;
  const options = `login connection limit -1 valid until 'infinity' password '${buildScramVerifier(password)}'`;
  const statement =
    role === undefined
      ? `create role ${name} ${options} in role ${ENDPOINT_ROLE}`
      : `alter role ${name} ${options}`;
  await run(connection, statement);
}

const getRoleSetting = (role: RoleRow | undefined, name: string): string | null =>
  role?.settings.find((each) => each.startsWith(`${name}=`))?.slice(name.length + 1) ?? null;

const find = async (connection: LocalConnection, name: string): Promise<RoleRow | undefined> =>
  (await run<RoleRow>(connection, FIND_ROLE_SQL, name))[0];

const has = async (connection: LocalConnection, text: string, name: string): Promise<boolean> =>
  (await run(connection, text, name)).length > 0;

const run = <Row extends object>(
  connection: LocalConnection,
  text: string,
  ...values: unknown[]
): Promise<readonly Row[]> => connection.query<Row>(text, { values, timeoutMs: TIMEOUT_MS });
