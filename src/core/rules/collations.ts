/**
 * Detects collation version mismatches. An index is ordered by the collation library that built it.
 * If an image has a different library version, index scans can miss rows and unique indexes can
 * admit duplicates. PostgreSQL only logs a warning.
 */
import { listNames, repairOf, type CollationsSeen } from '../postgres/contents';
import { type ServerView, type View } from '../situation';
import { rule, type Rule } from './rule';

interface Found {
  readonly server: ServerView;
  readonly seen: CollationsSeen;
}

const foundOn = (server: ServerView): readonly Found[] =>
  (server.report?.contents?.collations ?? []).map((seen) => ({ server, seen }));

function differing({ servers, primary }: View): readonly Found[] {
  const onPrimary = primary === null ? [] : foundOn(primary);
  const isSame = (a: CollationsSeen, b: CollationsSeen): boolean =>
    a.database === b.database && JSON.stringify(a.changed) === JSON.stringify(b.changed);
  // A repair on the primary also fixes standbys with the same library, so omit their duplicates.
  const elsewhere = servers
    .filter((server) => server !== primary)
    .flatMap(foundOn)
    .filter(({ seen }) => !onPrimary.some((each) => isSame(each.seen, seen)));
  return [...onPrimary, ...elsewhere];
}

function sentence({ server, seen }: Found, { primary }: View): string {
  const versions = seen.changed
    .map(
      ({ collation, recorded, actual }) =>
        `${collation ?? 'the default collation'} was created with version ${recorded}, but the image provides version ${actual}`,
    )
    .join(', ');
  const indexes =
    seen.indexes.count === 0
      ? 'no indexes are affected'
      : `index scans may miss rows (${listNames(seen.indexes)})`;
  const cure =
    server === primary
      ? `To fix this, run in that database: ${repairOf(seen)}`
      : `Run ${server.name} with the same image as ${primary?.name ?? 'the primary'}`;
  return `${server.name}, database ${seen.database}: ${versions}; ${indexes}. ${cure}`;
}

export const collationRules: readonly Rule[] = [
  rule<readonly Found[]>({
    id: 'collations-differ',
    section: 'servers',
    about:
      'Indexes were built with a different collation library version than the image provides, so index scans may miss rows.',
    when: (view) => {
      const found = differing(view);
      return found.length === 0 ? null : found;
    },
    because: (found, view) => found.map((each) => sentence(each, view)).join(' '),
    condition: { type: 'Collations', reason: 'CollationVersionsDiffer' },
  }),
];
