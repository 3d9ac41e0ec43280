/** The databases that a load has replaced, which are kept so that it can be undone. */
import { freeSpaceThresholds } from '../../model/disk-space';
import { quoteSqlIdentifier, quoteSqlLiteral } from '../declared';
import { buildRestoreModeSql } from '../timescaledb';
import { type ActivityFinding } from '../../model/protocol';
import { type VolumeSpace } from '../../model/types/storage';
import { STAGING_DATABASE_PREFIX } from './sql';

/** Followed by the time of the swap, in milliseconds since the epoch. */
export const PREVIOUS_DATABASE_PREFIX = `${STAGING_DATABASE_PREFIX}previous_`;
/** Starts the ID of a load that is in the state record for as long as it runs. */
export const FILE_LOAD_ID_PREFIX = 'file_';
const KEPT_MS = 24 * 3_600_000;
/** Holds the former connection limit and name, separated by a space. */
const ORIGIN_SETTING = 'pgswarm.replaced';

export interface PreviousDatabase {
  readonly name: string;
  readonly formerName: string;
  readonly connectionLimit: number;
  readonly replacedAtMs: number;
}

/** Lists the oldest first. */
export const PREVIOUS_DATABASES_SQL = `
select datname::text as name, origin[2] as "formerName", origin[1]::int as "connectionLimit",
       substring(datname from '[0-9]+')::int8 as "replacedAtMs"
  from pg_database join pg_db_role_setting on setdatabase = oid and setrole = 0, unnest(setconfig) setting,
       regexp_match(setting, '^${ORIGIN_SETTING}=(-?[0-9]{1,9}) (.*)$') origin
 where datname ~ '^${PREVIOUS_DATABASE_PREFIX}[0-9]{13}_' and origin is not null order by datname`;

/** Only superusers can connect to a previous database, and TimescaleDB runs no jobs in it. */
export const buildRetirementStatements = ({
  name,
  formerName,
  connectionLimit,
}: Omit<PreviousDatabase, 'replacedAtMs'>): readonly string[] => [
  `alter database ${name} connection limit 0`,
  `alter database ${name} set ${ORIGIN_SETTING} = ${quoteSqlLiteral(`${connectionLimit} ${formerName}`)}`,
  buildRestoreModeSql(name, true),
];

/** Reverses `buildRetirementStatements`, once the database has its former name again. */
export const buildReinstatementStatements = ({
  formerName,
  connectionLimit,
}: PreviousDatabase): readonly string[] => [
  `alter database ${quoteSqlIdentifier(formerName)} connection limit ${connectionLimit}`,
  `alter database ${quoteSqlIdentifier(formerName)} reset ${ORIGIN_SETTING}`,
  buildRestoreModeSql(formerName, false),
];

/**
 * Chooses one database at a time, so that the space is measured again. A forecast of a full disk is
 * ignored, because the load itself causes one.
 */
export function choosePreviousToDrop(
  [oldest]: readonly PreviousDatabase[],
  space: Pick<VolumeSpace, 'freeBytes' | 'sizeBytes'> | null,
  nowMs: number,
): { readonly name: string; readonly because: string } | null {
  if (oldest === undefined) return null;
  const { name, replacedAtMs } = oldest;
  if (nowMs - replacedAtMs >= KEPT_MS) return { name, because: 'it was kept for a day' };
  const isLow = space !== null && space.freeBytes < freeSpaceThresholds(space.sizeBytes).tight;
  return isLow ? { name, because: 'the data volume is low on space' } : null;
}

/**
 * An undo selects everything that one load replaced, unless a database is given. Without a name or
 * database, nothing is selected if the loads concerned different databases.
 */
export function selectPreviousDatabases(
  all: readonly PreviousDatabase[],
  {
    name,
    database,
    isUndo,
  }: {
    readonly name?: string | undefined;
    readonly database?: string | undefined;
    readonly isUndo: boolean;
  },
): readonly PreviousDatabase[] {
  const candidates = all.filter(({ formerName }) => formerName === (database ?? formerName));
  const chosen = candidates.findLast((each) => each.name === (name ?? each.name));
  if (chosen === undefined) return [];
  const load = candidates.filter(({ replacedAtMs }) => replacedAtMs === chosen.replacedAtMs);
  if (name !== undefined) return isUndo ? load : [chosen];
  const isAmbiguous = candidates.some(({ formerName }) =>
    load.every((each) => each.formerName !== formerName),
  );
  if (isAmbiguous) return [];
  return isUndo ? load : candidates;
}

const MAX_REPORTED = 5;

/** Describes those that expire first, and counts the others. */
export function describePreviousDatabases(
  kept: readonly PreviousDatabase[],
): readonly ActivityFinding[] {
  const shown = kept.slice(0, MAX_REPORTED).map(describePreviousDatabase);
  const message = `Loads have replaced ${kept.length} databases that are still kept. Their names start with ${PREVIOUS_DATABASE_PREFIX}.`;
  return kept.length > MAX_REPORTED
    ? [...shown, { reason: 'PreviousDatabaseKept', message }]
    : shown;
}

const describePreviousDatabase = ({
  name,
  formerName,
  replacedAtMs,
}: PreviousDatabase): ActivityFinding => ({
  reason: 'PreviousDatabaseKept',
  message: `The contents that a load replaced in database ${formerName} are kept as ${name} until ${new Date(replacedAtMs + KEPT_MS).toISOString()}. Pass that name to pgswarm load with --undo or --discard-previous.`,
});

/** Selects the temporary databases of file loads that are not among the `running` ones. */
export const listAbandonedDatabases = (
  databases: readonly string[],
  running: readonly string[],
): readonly string[] =>
  databases.filter(
    (name) =>
      name.startsWith(STAGING_DATABASE_PREFIX + FILE_LOAD_ID_PREFIX) &&
      !running.some((id) => name.startsWith(`${STAGING_DATABASE_PREFIX}${id}_`)),
  );
