/** Creates and reconciles the roles and databases declared in the spec. Runs on the primary. */
import { createHash } from 'node:crypto';
import { setImmediate } from 'node:timers/promises';
import {
  databaseProblem,
  databaseSettingStatements,
  databaseStatements,
  extensionStatements,
  rightsStatements,
  roleStatements,
  type DatabaseSeen,
  type ExtensionSeen,
  type RoleSeen,
} from '../../core/postgres/declared';
import { messageOf } from '../../core/errors';
import { CLOSED } from '../../core/postgres/logins';
import { type DatabaseSpec, type RoleSpec } from '../../core/spec/spec';
import { ask, Changes } from './changes';
import { LocalConnection, type LocalAddress } from './local-connection';
import { isVerifierOf, scramVerifier } from './scram';
import { DATABASES_SEEN, EXTENSIONS_SEEN, quoteName, ROLES_SEEN } from './sql';

export interface DeclaredObjects {
  readonly roles: readonly RoleSpec[];
  readonly databases: readonly DatabaseSpec[];
  /** Returns the password that pgswarm assigns to a role. */
  readonly passwordOf: (role: string) => string;
}

export interface DeclaredOutcome {
  /** The first failed operation with PostgreSQL's error, or null if everything matches the spec. */
  readonly problem: string | null;
  /** Roles whose password was changed by a user. */
  readonly passwordsChanged: readonly string[];
  /** The statements that were applied. */
  readonly done: readonly string[];
}

/** Role setting that stores a digest of the password verifier set by pgswarm. */
const GIVEN = 'pgswarm.verifier';
const DIGEST_DIGITS = 32;

interface RoleRow extends RoleSeen {
  readonly verifier: string | null;
}

export async function ensureDeclared(
  address: LocalAddress,
  { roles, databases, passwordOf }: DeclaredObjects,
): Promise<DeclaredOutcome> {
  const connection = new LocalConnection(address);
  const changes = new Changes(connection);
  const passwordsChanged: string[] = [];
  try {
    const before = await ask<RoleRow>(connection, ROLES_SEEN);
    for (const role of roles) await changes.makeEach(roleStatements(role, found(before, role)));
    const rolesSeen = await ask<RoleRow>(connection, ROLES_SEEN);
    for (const role of roles) {
      const seen = found(rolesSeen, role);
      if (seen === undefined) continue;
      // Yield to the event loop so that heartbeats are not delayed.
      await setImmediate();
      await changes.makeTogether(rightsStatements(role, seen));
      const isTheirs = await ensurePassword(changes, seen, {
        kind: role.password,
        password: passwordOf(role.name),
      });
      if (isTheirs) passwordsChanged.push(role.name);
    }
    const databasesSeen = await ask<DatabaseSeen>(connection, DATABASES_SEEN);
    for (const database of databases) {
      const seen = found(databasesSeen, database);
      await changes.makeEach(databaseStatements(database, seen));
      await changes.makeTogether(databaseSettingStatements(database, seen));
      changes.problems.push(...[databaseProblem(database, seen)].filter((each) => each !== null));
    }
    for (const database of databases) await ensureExtensions(address, database, changes);
  } finally {
    connection.close();
  }
  const [problem = null] = changes.problems;
  return { problem, passwordsChanged, done: changes.done };
}

const found = <Seen extends { readonly name: string }>(
  all: readonly Seen[],
  { name }: { readonly name: string },
): Seen | undefined => all.find((each) => each.name === name);

async function ensureExtensions(
  address: LocalAddress,
  database: DatabaseSpec,
  changes: Changes,
): Promise<void> {
  if (database.extensions.length === 0) return;
  const connection = new LocalConnection({ ...address, database: database.name });
  try {
    const present = await ask<ExtensionSeen>(connection, EXTENSIONS_SEEN);
    // Extensions that specify no schema should go into `public`. pgswarm's sessions normally search
    // only `pg_catalog`.
    await ask(connection, 'set search_path = public');
    await changes.on(connection).makeEach(extensionStatements(database, present));
  } catch (error) {
    changes.problems.push(`could not connect to database ${database.name}: ${messageOf(error)}`);
  } finally {
    connection.close();
  }
}

/** Caches verifier checks, each of which takes milliseconds. */
const asked = new Map<string, { readonly password: string; readonly isOurs: boolean }>();

function isOurs(verifier: string | null, password: string): boolean {
  if (verifier === null) return false;
  const known = asked.get(verifier);
  if (known?.password === password) return known.isOurs;
  const found = isVerifierOf(verifier, password);
  asked.set(verifier, { password, isOurs: found });
  return found;
}

/**
 * Sets the role's password, unless a user has changed or removed it, in which case it returns true.
 * A password that pgswarm derived from different keys, for example before a restore into a
 * different cluster, is replaced.
 */
async function ensurePassword(
  changes: Changes,
  { name, verifier: present, settings }: RoleRow,
  { kind, password }: { readonly kind: RoleSpec['password']; readonly password: string },
): Promise<boolean> {
  if (kind === 'none') return false;
  if (isOurs(present, password)) return false;
  const given = settings.find((each) => each.startsWith(`${GIVEN}=`))?.slice(GIVEN.length + 1);
  const isPersons =
    given !== CLOSED && (present === null ? given !== undefined : digest(present) !== given);
  if (isPersons) return true;
  const verifier = scramVerifier(password);
  const role = quoteName(name);
  await changes.makeTogether(
    [
      `alter role ${role} password '${verifier}'`,
      `alter role ${role} set ${GIVEN} = '${digest(verifier)}'`,
    ],
    [`alter role ${role} password …`],
  );
  return false;
}

const digest = (verifier: string): string =>
  createHash('sha256').update(verifier).digest('hex').slice(0, DIGEST_DIGITS);
