import { type ClusterView } from '../../model/situation';

/**
 * Lists the defaults of `synchronous_commit` that roles and databases have, including those set with SQL.
 * The standbys have the same catalog, which matters if this leader has never heard from the primary.
 */
export const listCommitDefaults = ({ primary, servers }: ClusterView): readonly string[] =>
  servers.flatMap(
    (each) => (each === primary ? each.lastReport : each.report)?.commitDefaults ?? [],
  );
