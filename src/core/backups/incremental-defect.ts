/**
 * Early releases of PostgreSQL 17 and 18 leave cleared visibility map bits out of WAL summaries. After
 * a restore of an incremental backup, index-only scans then return deleted rows.
 */

const FIRST_CORRECT_MINOR: Readonly<Record<string, number>> = { 17: 11, 18: 6 };

export const INCREMENTAL_DEFECT =
  'an incremental backup is reliable only if its whole chain was taken with PostgreSQL 17.11, 18.6 or later';

export function hasIncrementalDefect(version: string): boolean {
  const [, major = '', minor = '0'] = /^(\d+)(?:\.(\d+))?/.exec(version) ?? [];
  return Number(minor) < (FIRST_CORRECT_MINOR[major] ?? 0);
}

export const mayHaveWrongVisibilityMaps = (
  chain: readonly {
    readonly postgresVersion: string;
    readonly primaryVersion?: string | undefined;
  }[],
): boolean =>
  chain.length > 1 &&
  chain.some(({ postgresVersion, primaryVersion = '' }) =>
    [postgresVersion, primaryVersion].some(hasIncrementalDefect),
  );
