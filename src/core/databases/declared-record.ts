/**
 * Records which roles and databases the cluster file has declared, so that the primary can tell a
 * removed role from a user's own, and a dropped database from a new one. The record is stored in
 * the data, and therefore always describes the same point in time, even after a failover or restore.
 */
import { type Assignment } from '../model/protocol';
import {
  buildRevocationStatements,
  buildRoleSettingStatement,
  hasManagedGrants,
  quoteSqlIdentifier,
  type ObservedDatabase,
  type ObservedRole,
} from './declared';
import { buildSecondLoginLockStatements, findSecondLogin } from './logins';
import { type Lsn } from '../postgres/lsn';
import { MAX_LISTED_NAMES } from '../postgres/contents';
import { type MissingDatabase } from '../postgres/types';

/** Only a superuser can change this role's settings. Imports and loads do not copy them. */
export const SUPERUSER = 'postgres';
const RECORD_SETTING = 'pgswarm.declared';

/** The cluster whose file is being applied. */
export interface DeclaringCluster {
  readonly id: string;
  readonly generation: number;
  readonly owner: string;
  readonly database: string;
  readonly hasInheritedData: boolean;
}

export const describeDeclaringCluster = ({
  lineage,
  generation = 0,
  settings: { owner, database },
  hasInheritedData,
}: Partial<Assignment> & Pick<Assignment, 'settings'>): DeclaringCluster => ({
  id: lineage?.recordId ?? '',
  generation,
  owner,
  database,
  hasInheritedData: hasInheritedData === true,
});

export interface DeclarationRecord {
  readonly cluster: string;
  /** The generation of the spec that last changed `roles`. */
  readonly generation: number;
  readonly roles: readonly string[];
  /** The roles that were locked because they were removed from the file. */
  readonly locked: readonly string[];
  /** The declared databases that pgswarm must not create. */
  readonly databases: readonly RecordedDatabase[];
  /** Whether `postgres.database` has ever existed in this cluster. */
  readonly hadInitialDatabase: boolean;
}

export interface RecordedDatabase {
  readonly name: string;
  /** Null if the restored or imported data should have contained the database. */
  readonly oid: number | null;
  /** The WAL record of the latest DROP DATABASE. Null if uncertain, and absent until the search. */
  readonly dropLsn?: Lsn | null;
}

const findRecordText = (roles: readonly ObservedRole[]): string | undefined =>
  roles
    .find(({ name }) => name === SUPERUSER)
    ?.settings.find((each) => each.startsWith(`${RECORD_SETTING}=`))
    ?.slice(RECORD_SETTING.length + 1);

/**
 * A role counts as removed only if a later file of the same cluster lacks it. The file of a copy, a
 * recovery file or a spec that was rolled back may never have had the role.
 */
export function readDeclarationRecord(
  roles: readonly ObservedRole[],
  { id, generation }: Pick<DeclaringCluster, 'id' | 'generation'>,
): DeclarationRecord {
  const stored = JSON.parse(findRecordText(roles) ?? '{}') as Partial<DeclarationRecord>;
  const isOwn = stored.cluster === id;
  const current = isOwn && (stored.generation ?? 0) <= generation ? stored : {};
  return {
    cluster: id,
    generation: current.generation ?? generation,
    roles: current.roles ?? [],
    locked: stored.locked ?? [],
    databases: stored.databases ?? [],
    hadInitialDatabase: isOwn && stored.hadInitialDatabase === true,
  };
}

export function buildRecordStatements(
  record: DeclarationRecord,
  roles: readonly ObservedRole[],
): readonly string[] {
  const text = JSON.stringify(record);
  return text === findRecordText(roles)
    ? []
    : [buildRoleSettingStatement(SUPERUSER, RECORD_SETTING, text)];
}

/**
 * Locks the removed roles and unlocks those that have returned. The statements must run in one
 * transaction with the update of the record. A role is locked only once, so a user can take it over
 * with `ALTER ROLE … LOGIN`. The superuser is kept out by `pg_hba.conf` instead.
 */
export function planRoleRemovals(
  record: DeclarationRecord,
  declared: readonly string[],
  observed: readonly ObservedRole[],
  { owner, generation }: DeclaringCluster,
): { readonly statements: readonly string[]; readonly record: DeclarationRecord } {
  const isWanted = ({ name }: ObservedRole): boolean => name === owner || declared.includes(name);
  const removed = observed.filter((role) => record.roles.includes(role.name) && !isWanted(role));
  const locked = observed.filter((role) => isLocked(role, record));
  const isSame = JSON.stringify(declared) === JSON.stringify(record.roles);
  const setLogin = ({ name }: ObservedRole, attribute: string): readonly string[] =>
    name === SUPERUSER ? [] : [`alter role ${quoteSqlIdentifier(name)} ${attribute}`];
  return {
    statements: [
      ...locked.filter(isWanted).flatMap((role) => setLogin(role, 'login')),
      ...removed.flatMap((role) => {
        const second = findSecondLogin(role, observed);
        return [
          ...setLogin(role, 'nologin'),
          ...(second === undefined || isWanted(second)
            ? []
            : buildSecondLoginLockStatements(second.name)),
          ...buildRevocationStatements(role),
        ];
      }),
    ],
    record: {
      ...record,
      generation: isSame ? record.generation : generation,
      roles: declared,
      locked: [...locked.filter((role) => !isWanted(role)), ...removed]
        .map(({ name }) => name)
        .toSorted(),
    },
  };
}

const isLocked = ({ name, canLogin }: ObservedRole, { locked }: DeclarationRecord): boolean =>
  locked.includes(name) && (name === SUPERUSER || !canLogin);

/** Lists the logins whose sessions must end. */
export const listLockedLogins = (
  record: DeclarationRecord,
  observed: readonly ObservedRole[],
): readonly string[] =>
  observed
    .filter((role) => isLocked(role, record))
    .flatMap((role) => {
      const second = findSecondLogin(role, observed);
      return second?.canLogin === false ? [role.name, second.name] : [role.name];
    });

/** Lists the logins that a file declared before 0.6.0, or in the cluster that the data came from. */
export const listLeftoverRoles = (
  { roles }: DeclarationRecord,
  observed: readonly ObservedRole[],
  { owner }: DeclaringCluster,
): readonly string[] =>
  observed
    .filter((role) => role.canLogin && hasManagedGrants(role))
    .map(({ name }) => name)
    .filter((name) => ![SUPERUSER, owner, ...roles].includes(name))
    .toSorted();

/** The databases that `postgres.database` could name. */
const listCandidates = (observed: readonly ObservedDatabase[]): readonly ObservedDatabase[] =>
  observed.filter(
    ({ name }) =>
      /^[A-Za-z_][\w-]*$/.test(name) && !/^(postgres$|template[01]$|pgswarm_)/.test(name),
  );

/** Returns the record's entry for a declared database, or null if pgswarm may create it. */
export function findRecordedDatabase(
  name: string,
  record: DeclarationRecord,
  observed: readonly ObservedDatabase[],
  { database, hasInheritedData }: DeclaringCluster,
): RecordedDatabase | null {
  const present = observed.find((each) => each.name === name);
  if (present !== undefined) return { name, oid: present.oid };
  const isExpected = name === database && hasInheritedData && !record.hadInitialDatabase;
  if (isExpected && listCandidates(observed).length > 0) return { name, oid: null };
  return record.databases.find((each) => each.name === name) ?? null;
}

export const listMissingDatabases = (
  { databases }: DeclarationRecord,
  observed: readonly ObservedDatabase[],
): readonly MissingDatabase[] =>
  databases
    .filter(({ name }) => !observed.some((each) => each.name === name))
    .map(({ name, oid, dropLsn }) => {
      if (oid !== null) return { name, ...(dropLsn == null ? {} : { dropLsn }) };
      const [first, ...others] = listCandidates(observed);
      const names = listCandidates(observed)
        .map((each) => `${each.name} (owner ${each.owner})`)
        .toSorted();
      return {
        name,
        existing: { count: names.length, names: names.slice(0, MAX_LISTED_NAMES) },
        ...(first && others.length === 0 && { only: { database: first.name, owner: first.owner } }),
      };
    });
