/** Determines which clusters belong to the Git repository and to the watched directory. */
import { type ClusterIdentity } from '../state';
import { type FileSource, type SpecRecord } from './spec';

/** The clusters that exist or have left data behind, as seen from one source of cluster files. */
export interface SourceClusters {
  readonly ownClusters: readonly string[];
  readonly otherClusters: readonly string[];
}

/** Lists the sources that have applied a file to the cluster. A later `apply` does not end that. */
export const listFileSources = ({
  source,
  followed,
  appliedDigests,
}: SpecRecord): readonly FileSource[] => [
  ...(source.kind === 'git' || followed !== undefined ? (['git'] as const) : []),
  ...(source.kind === 'file' || appliedDigests.length > 0 ? (['file'] as const) : []),
];

/**
 * Identities up to 0.5.0 name no sources. If such an identity comes from a recovery file, every
 * source may start the cluster, so that a disaster recovery does not stop.
 */
const wasManagedBy = ({ fileSources, recovery }: ClusterIdentity, source: FileSource): boolean =>
  fileSources?.includes(source) ?? recovery !== null;

export function divideClusters(
  source: FileSource,
  records: readonly SpecRecord[],
  identities: ReadonlyMap<string, ClusterIdentity>,
): SourceClusters {
  // An identity outlasts the re-creation of its cluster, so a spec record overrides it.
  const isOwn = new Map([
    ...[...identities].map(([name, identity]) => [name, wasManagedBy(identity, source)] as const),
    ...records.map((each) => [each.spec.cluster, listFileSources(each).includes(source)] as const),
  ]);
  const names = [...isOwn.keys()];
  return {
    ownClusters: names.filter((name) => isOwn.get(name) === true),
    otherClusters: names.filter((name) => isOwn.get(name) === false),
  };
}
