/** Warns before a switchover to a server that cannot archive WAL. */
import { type ClusterView, type ServerView } from '../../model/situation';

/** A working archiver is normally only a moment behind. */
const MAX_NORMAL_LAG_MS = 10_000;

export function describeArchivingProblem(server: ServerView | undefined): string | null {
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
