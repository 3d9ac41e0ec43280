/**
 * Detects collation version mismatches. An index is ordered by the collation library that built it.
 * If an image has a different library version, index scans can miss rows and unique indexes can
 * admit duplicates. PostgreSQL only logs a warning.
 */
import { nonEmpty } from '../../base/objects';
import { describeOutdatedColumns } from '../../migration/major-upgrade/recomputation';
import { formatNameList, buildCollationRepairSql } from '../../postgres/contents';
import { type CollationMismatch, type TruncatedNameList } from '../../postgres/types';
import { type ServerView, type ClusterView } from '../../model/situation';
import { rule, type Rule } from './rule';
import { findOutdated, findUnconfirmedColumns } from '../../migration/major-upgrade/readiness';

interface ServerCollations {
  readonly server: ServerView;
  readonly mismatch: CollationMismatch;
}

const mismatchesOn = (server: ServerView): readonly ServerCollations[] =>
  (server.report?.contents?.collations ?? []).map((mismatch) => ({ server, mismatch }));

function findMismatches({ servers, primary }: ClusterView): readonly ServerCollations[] {
  const onPrimary = primary === null ? [] : mismatchesOn(primary);
  const isSame = (a: CollationMismatch, b: CollationMismatch): boolean =>
    a.database === b.database && JSON.stringify(a.changed) === JSON.stringify(b.changed);
  // Omit a standby's mismatch if the primary has the same one, because repairing the primary also
  // repairs the standby.
  const elsewhere = servers
    .filter((server) => server !== primary)
    .flatMap(mismatchesOn)
    .filter(({ mismatch }) => !onPrimary.some((each) => isSame(each.mismatch, mismatch)));
  return [...onPrimary, ...elsewhere];
}

function describeMismatch(
  { server, mismatch }: ServerCollations,
  { primary }: ClusterView,
): string {
  const versions = mismatch.changed
    .map(
      ({ collation, recorded, actual }) =>
        `${collation ?? 'the default collation'} was created with version ${recorded}, but the image provides version ${actual}`,
    )
    .join(', ');
  const indexes =
    mismatch.indexes.count === 0
      ? 'no indexes are affected'
      : `index scans may miss rows (${formatNameList(mismatch.indexes)})`;
  const hint =
    server === primary
      ? `To fix this, connect to the affected database and run: ${buildCollationRepairSql(mismatch)}`
      : `Run ${server.name} with the same image as ${primary?.name ?? 'the primary'}`;
  return `${server.name}, database ${mismatch.database}: ${versions}; ${indexes}. ${hint}`;
}

export const collationRules: readonly Rule[] = [
  rule<readonly ServerCollations[]>({
    id: 'collations-differ',
    about:
      'Indexes were built with a different collation library version than the image provides, so index scans may miss rows.',
    when: (view) => nonEmpty(findMismatches(view)),
    because: (found, view) => found.map((each) => describeMismatch(each, view)).join(' '),
    condition: { type: 'Collations', reason: 'CollationVersionsDiffer' },
  }),
  rule<true>({
    id: 'indexes-uninspected',
    about: 'The primary has not inspected its databases since the major upgrade or its last start.',
    when: ({ state: { majorUpgrade }, primary }) => {
      const isUpgraded = majorUpgrade?.phase === 'starting' || majorUpgrade?.phase === 'upgraded';
      return isUpgraded && primary?.report != null && primary.report.contents == null ? true : null;
    },
    because: () => 'the indexes from before the major upgrade have not been inspected yet',
    condition: { type: 'Collations', reason: 'IndexesOutdated' },
  }),
  rule<TruncatedNameList>({
    id: 'indexes-outdated',
    about: 'The primary is rebuilding indexes that an earlier major version computed differently.',
    when: (view) => findOutdated(view, 'indexes'),
    because: (indexes) =>
      `indexes from before the major upgrade can miss rows until pgswarm has rebuilt them (${formatNameList(indexes)})`,
    condition: { type: 'Collations', reason: 'IndexesOutdated' },
  }),
  rule<TruncatedNameList>({
    id: 'columns-outdated',
    about: 'Columns hold text search values that an earlier major version computed differently.',
    when: findUnconfirmedColumns,
    because: (columns, { spec }) => describeOutdatedColumns(columns, spec.cluster),
    condition: { type: 'Collations', reason: 'ColumnsOutdated' },
  }),
];
