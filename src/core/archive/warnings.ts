/** Warns before a switchover to, or a restore from, a server that cannot archive WAL. */
import { archiveVolumeName } from '../names';
import { type ClusterView, type ServerView } from '../situation';

/** A working archiver is normally only a moment behind. */
const MAX_NORMAL_LAG_MS = 10_000;

function describeArchivingProblem(server: ServerView | undefined): string | null {
  const { failure = null, behindMs = 0 } = server?.report?.archive ?? {};
  if (failure !== null) return `is failing (${failure.message})`;
  return behindMs > MAX_NORMAL_LAG_MS ? `is ${Math.round(behindMs / 1000)} s behind` : null;
}

export function buildArchiveWarnings({ servers }: ClusterView, target: string): readonly string[] {
  const problem = describeArchivingProblem(servers.find(({ name }) => name === target));
  if (problem === null) return [];
  return [
    `WAL archiving on ${target} ${problem}. Until it recovers, WAL will accumulate on the data volume of ${target}.`,
  ];
}

/** A new cluster reads only one archive volume, and cannot tell that the source has later commits. */
export function describeOutdatedSource(
  { spec, servers, primary }: ClusterView,
  volume: string,
): string | null {
  const source = servers.find(({ name }) => archiveVolumeName(spec.cluster, name) === volume);
  if (source === undefined) return null;
  const isCurrent = source === primary || source.asStandby?.receiver?.status === 'streaming';
  const problem =
    describeArchivingProblem(source) ??
    (isCurrent ? null : 'may be behind, because the server is not streaming');
  return problem === null
    ? null
    : `WAL archiving on ${source.name} of cluster ${spec.cluster} ${problem}, so the latest state in its archive may lack commits. To choose another archive, see: pgswarm status ${spec.cluster}`;
}
