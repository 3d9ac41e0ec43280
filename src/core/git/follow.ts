/**
 * Decides how a branch head affects one cluster, given the last applied commit:
 *
 * - The branch advanced: apply the file if it changed.
 * - The head is older (a stale copy of the repository, or a reset branch): apply nothing.
 *   This prevents a return to an earlier primary (decision 14).
 * - History was rewritten: apply the file and report the rewrite.
 * - The file was removed: keep the cluster unless its spec requests deletion.
 */
import { describeCommit, shortId, type Commit, type Followed } from './source';

/** A file under the configured path that declares a pgswarm resource. */
export interface GitFile {
  readonly path: string;
  readonly blob: string;
  /** The cluster that the file declares, or null if it cannot be determined. */
  readonly cluster: string | null;
}

export interface Head {
  readonly repository: string;
  readonly branch: string;
  /** Only files under this path are read. Empty for the whole repository. */
  readonly path: string;
  readonly commit: Commit;
  /** Sorted by path. */
  readonly files: readonly GitFile[];
}

export interface KnownCluster {
  readonly cluster: string;
  /** Null if the cluster is not managed through Git. */
  readonly followed: Followed | null;
  /** The head is the last applied commit or a descendant of it. */
  readonly isDescendant: boolean;
  readonly deletionPolicy: 'retain' | 'delete';
}

export type Move =
  | { readonly kind: 'settled' }
  | {
      readonly kind: 'take';
      readonly file: GitFile;
      /** An additional notice for the user, or null. */
      readonly remark: string | null;
    }
  /** The file is rejected, and the last valid spec remains in effect. */
  | { readonly kind: 'refuse'; readonly path: string; readonly because: string | null }
  /** No change is applied to this cluster. */
  | { readonly kind: 'hold'; readonly reason: HoldReason; readonly because: string }
  | { readonly kind: 'delete'; readonly because: string };

export type HoldReason = 'RepositoryOlder' | 'Orphaned' | 'PathEmpty';

/** Chooses the action for a cluster. `known` is null if the cluster is not yet in the store. */
export function moveOf(head: Head, cluster: string, known: KnownCluster | null): Move {
  const followed = known?.followed ?? null;
  const left = known?.isDescendant === false ? followed : null;
  if (left !== null && !isNewer(head, left)) return older(head, left);
  const own = head.files.filter((file) => file.cluster === cluster);
  const [file, ...more] = own;
  if (file === undefined) return gone(head, known);
  if (more.length > 0) return declaredTwice(cluster, own);
  if (left !== null) return { kind: 'take', file, remark: rewritten(head, left) };
  return isTaken(head, file, followed) ? SETTLED : { kind: 'take', file, remark: null };
}

const isTaken = (head: Head, file: GitFile, followed: Followed | null): boolean =>
  followed?.blob === file.blob &&
  followed.path === file.path &&
  followed.repository === head.repository &&
  followed.branch === head.branch;

const SETTLED: Move = { kind: 'settled' };

/** Rewriting history produces a newer commit, which distinguishes it from a stale copy. */
const isNewer = ({ commit }: Head, { head }: Followed): boolean =>
  Date.parse(commit.at) > Date.parse(head.at);

function older({ branch, commit }: Head, { head }: Followed): Move {
  const because = `${branch} is at ${describeCommit(commit)}, which is older than the last applied commit ${shortId(head.id)}. The repository is a stale copy, or the branch was reset. To roll back, create a new commit: git revert ${shortId(head.id)}`;
  return { kind: 'hold', reason: 'RepositoryOlder', because };
}

function rewritten({ repository, branch, commit }: Head, { head, ...before }: Followed): string {
  if (repository !== before.repository || branch !== before.branch) {
    return `now tracking ${branch} of ${repository}, which does not descend from ${shortId(head.id)} (${before.branch} of ${before.repository})`;
  }
  return `the history of ${branch} was rewritten: ${shortId(commit.id)} does not descend from ${shortId(head.id)}`;
}

function declaredTwice(cluster: string, files: readonly GitFile[]): Move {
  const paths = files.map(({ path }) => path);
  const because = `${cluster} is declared ${files.length} times, in ${paths.join(' and ')}; remove the duplicates`;
  return { kind: 'refuse', path: paths[0] ?? '', because };
}

/** Handles a cluster that no readable file declares. */
function gone(head: Head, known: KnownCluster | null): Move {
  if (known?.followed == null) return SETTLED;
  const { cluster, followed, isDescendant, deletionPolicy } = known;
  const { path } = followed;
  const unreadable = head.files.filter((file) => file.cluster === null);
  if (unreadable.some((file) => file.path === path)) return { kind: 'refuse', path, because: null };
  const where = `${head.branch} at ${shortId(head.commit.id)}`;
  if (head.files.length === 0) {
    const because = `no cluster files were found in ${where}; check the configured Git path`;
    return { kind: 'hold', reason: 'PathEmpty', because };
  }
  // Removal is uncertain if an unreadable file could be the renamed file, or if the old path was
  // not searched.
  const isKnownGone = isDescendant && unreadable.length === 0 && isLookedAt(head, followed);
  if (deletionPolicy === 'delete' && isKnownGone) {
    const because = `${path} was removed from ${where} and deletionPolicy is delete, so the cluster will be deleted; its volumes will be kept`;
    return { kind: 'delete', because };
  }
  const because = `${path} is missing from ${where}. The cluster keeps running unchanged. Restore the file, or run \`pgswarm delete ${cluster}\``;
  return { kind: 'hold', reason: 'Orphaned', because };
}

/** Changing the configured repository, branch or path must not count as removing the file. */
const isLookedAt = (head: Head, { repository, branch, path }: Followed): boolean =>
  repository === head.repository &&
  branch === head.branch &&
  (head.path === '' || path === head.path || path.startsWith(`${head.path}/`));
