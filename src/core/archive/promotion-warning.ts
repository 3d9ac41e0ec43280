/** Warns before a switchover to a server that cannot archive WAL. */
import { type ClusterView } from '../situation';

/** A working archiver is normally only a moment behind. */
const MAX_NORMAL_LAG_MS = 10_000;

export function buildArchiveWarnings({ servers }: ClusterView, target: string): readonly string[] {
  const archive = servers.find(({ name }) => name === target)?.report?.archive;
  if (archive == null) return [];
  const { failure, behindMs = 0 } = archive;
  if (failure === null && behindMs <= MAX_NORMAL_LAG_MS) return [];
  const problem =
    failure === null
      ? `is ${Math.round(behindMs / 1000)} s behind`
      : `is failing (${failure.message})`;
  return [
    `WAL archiving on ${target} ${problem}. Until it recovers, WAL will accumulate on the data volume of ${target}.`,
  ];
}
