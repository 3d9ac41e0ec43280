/**
 * The indexes and stored values that a major version computes differently from its predecessor.
 * pg_upgrade carries them over unchanged, so queries can miss rows. The sources are the migration
 * sections of the release notes, and the updates of the Snowball stemmers.
 */
import { formatNameList } from '../../postgres/contents';
import { type OutdatedObjects } from '../../postgres/types';
import { type PostgresVersion } from '../../model/spec/spec';

/** `text-search` and `unicode` are built in. The other features are extensions. */
export type ChangedFeature =
  'text-search' | 'unicode' | 'unaccent' | 'citext' | 'pg_trgm' | 'ltree' | 'fuzzystrmatch';

/** Every version updates the rules of unaccent. The builtin locale provider exists since version 17. */
const CHANGED_FEATURES: Readonly<Record<PostgresVersion, readonly ChangedFeature[]>> = {
  15: [],
  16: ['unaccent'],
  17: ['unaccent'],
  // Case is folded by the database's locale provider (for ltree, since 18.2), and stems have changed.
  18: ['unaccent', 'unicode', 'citext', 'text-search', 'pg_trgm', 'ltree'],
  // The Dutch stemmer is new, and characters are classified by the database's locale provider.
  19: ['unaccent', 'unicode', 'citext', 'text-search', 'pg_trgm', 'ltree', 'fuzzystrmatch'],
};

export const listChangedFeatures = (from: number, to: number): readonly ChangedFeature[] => [
  ...new Set(
    Object.entries(CHANGED_FEATURES).flatMap(([version, features]) =>
      from < Number(version) && Number(version) <= to ? features : [],
    ),
  ),
];

/** The relations that pg_upgrade carried over. Rebuilding an index gives it a new file number. */
export interface CarriedRelations {
  readonly from: number;
  readonly to: number;
  readonly fileNumbers: readonly number[];
  /** Identifies a table from before the upgrade even after it has been rewritten. */
  readonly nextOid: number;
}

export const describeRehearsedObjects = ({
  indexes,
  columns,
}: OutdatedObjects): readonly string[] => [
  ...(indexes.count === 0
    ? []
    : [
        `these indexes can miss rows until pgswarm has rebuilt them after the upgrade: ${formatNameList(indexes)}`,
      ]),
  ...(columns.count === 0
    ? []
    : [
        `searches in these computed values can miss rows until you recompute them after the upgrade: ${formatNameList(columns)}`,
      ]),
];
