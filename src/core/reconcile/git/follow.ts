/**
 * Decides how a branch head affects one cluster, given the last applied commit:
 *
 * - The file's content changed: apply it. Otherwise, only note where the file now is.
 * - The head is older (a stale copy of the repository, or a reset branch): apply nothing.
 *   This prevents a return to an earlier primary (decision 14).
 * - History was rewritten: report the rewrite.
 * - The file is gone: keep the cluster unless its spec requests deletion.
 */
import { describeCommit, shortCommitId } from './source';
import { type AppliedGitRevision, type Commit } from '../../model/spec/spec';

/** A file under the configured path that declares a pgswarm resource. */
export interface GitFile {
  readonly path: string;
  readonly blob: string;
  /** The cluster that the file declares, or null if it cannot be determined. */
  readonly cluster: string | null;
}

export interface BranchHead {
  readonly repository: string;
  readonly branch: string;
  /** Only files under this path are read. Empty for the whole repository. */
  readonly path: string;
  readonly commit: Commit;
  /** The resource files in this commit, sorted by path. */
  readonly files: readonly GitFile[];
}

export interface ClusterGitState {
  readonly cluster: string;
  /** The last applied Git revision, or null if the cluster is not managed through Git. */
  readonly followed: AppliedGitRevision | null;
  /** Whether the branch head is the last applied commit or one of its descendants. */
  readonly isDescendant: boolean;
  readonly deletionPolicy: 'retain' | 'delete';
}

export type GitSyncAction =
  | { readonly kind: 'settled' }
  | {
      /** `track` records the file's new commit, path or repository without applying it. */
      readonly kind: 'take' | 'track';
      readonly file: GitFile;
      /** An additional notice for the user, or null. */
      readonly remark: string | null;
    }
  /** The file is rejected, and the last valid spec remains in effect. */
  | { readonly kind: 'refuse'; readonly path: string; readonly because: string | null }
  /** No change is applied to this cluster. */
  | { readonly kind: 'hold'; readonly reason: GitSyncBlockedReason; readonly because: string }
  | { readonly kind: 'delete'; readonly because: string };

export type GitSyncBlockedReason = 'RepositoryOlder' | 'Orphaned' | 'PathEmpty';

/** Chooses the action for a cluster. `known` is null if the cluster is not yet in the store. */
export function chooseGitSyncAction(
  head: BranchHead,
  cluster: string,
  known: ClusterGitState | null,
): GitSyncAction {
  const followed = known?.followed ?? null;
  const left = known?.isDescendant === false ? followed : null;
  if (left !== null && !isNewer(head, left)) return holdForOlderHead(head, left);
  const own = head.files.filter((file) => file.cluster === cluster);
  const [file, ...more] = own;
  if (file === undefined) return handleMissingFile(head, known);
  if (more.length > 0) return declaredTwice(cluster, own);
  const remark = left === null ? null : describeRewrite(head, left);
  if (followed?.blob !== file.blob) return { kind: 'take', file, remark };
  return left === null && isSamePlace(head, file, followed)
    ? SETTLED
    : { kind: 'track', file, remark };
}

const isSamePlace = (head: BranchHead, file: GitFile, followed: AppliedGitRevision): boolean =>
  followed.path === file.path &&
  followed.repository === head.repository &&
  followed.branch === head.branch;

const SETTLED: GitSyncAction = { kind: 'settled' };

/**
 * Whether the branch head is newer than the last applied commit. This distinguishes rewritten
 * history from a stale copy of the repository, which cannot contain a newer commit.
 */
const isNewer = ({ commit }: BranchHead, { head }: AppliedGitRevision): boolean =>
  Date.parse(commit.at) > Date.parse(head.at);

function holdForOlderHead(
  { branch, commit }: BranchHead,
  { head }: AppliedGitRevision,
): GitSyncAction {
  const because = `${branch} is at ${describeCommit(commit)}, which is older than the last applied commit ${shortCommitId(head.id)}. The repository is a stale copy, or the branch was reset. To roll back, create a new commit: git revert ${shortCommitId(head.id)}`;
  return { kind: 'hold', reason: 'RepositoryOlder', because };
}

function describeRewrite(
  { repository, branch, commit }: BranchHead,
  { head, ...before }: AppliedGitRevision,
): string {
  if (repository !== before.repository || branch !== before.branch) {
    return `now tracking branch ${branch} in ${repository}; its history does not include the last applied commit ${shortCommitId(head.id)} (from ${before.branch} in ${before.repository})`;
  }
  return `the history of ${branch} was rewritten: ${shortCommitId(commit.id)} is not a descendant of ${shortCommitId(head.id)}`;
}

function declaredTwice(cluster: string, files: readonly GitFile[]): GitSyncAction {
  const paths = files.map(({ path }) => path);
  const because = `${cluster} is declared ${files.length} times, in ${paths.join(' and ')}; remove the duplicates`;
  return { kind: 'refuse', path: paths[0] ?? '', because };
}

/** Handles a cluster whose file is missing from the repository or cannot be parsed. */
function handleMissingFile(head: BranchHead, known: ClusterGitState | null): GitSyncAction {
  if (known?.followed == null) return SETTLED;
  const { cluster, followed, isDescendant, deletionPolicy } = known;
  const { path } = followed;
  const unreadable = head.files.filter((file) => file.cluster === null);
  if (unreadable.some((file) => file.path === path)) return { kind: 'refuse', path, because: null };
  const where = `${head.branch} at ${shortCommitId(head.commit.id)}`;
  const other = head.files.find((file) => file.path === path)?.cluster;
  if (other != null) {
    const because = `${path} in ${where} declares ${JSON.stringify(other.slice(0, 100))} instead of ${cluster}. The cluster keeps running unchanged. Restore the name, or run \`pgswarm delete ${cluster}\``;
    return { kind: 'hold', reason: 'Orphaned', because };
  }
  if (head.files.length === 0) {
    const because = `no cluster files were found in ${where}; check the configured Git path`;
    return { kind: 'hold', reason: 'PathEmpty', because };
  }
  // The file may not have been removed: it could have been renamed and no longer parse, or the
  // configured repository, branch or path could have changed.
  const isKnownGone = isDescendant && unreadable.length === 0 && isInTrackedPath(head, followed);
  if (deletionPolicy === 'delete' && isKnownGone) {
    const because = `${path} was removed from ${where} and deletionPolicy is delete, so the cluster will be deleted; its volumes will be kept`;
    return { kind: 'delete', because };
  }
  const because = `${path} is missing from ${where}. The cluster keeps running unchanged. Restore the file, or run \`pgswarm delete ${cluster}\``;
  return { kind: 'hold', reason: 'Orphaned', because };
}

/**
 * Whether the last applied file is still within the configured repository, branch and path. A
 * change to these settings must not be mistaken for removal of the file.
 */
const isInTrackedPath = (
  head: BranchHead,
  { repository, branch, path }: AppliedGitRevision,
): boolean =>
  repository === head.repository &&
  branch === head.branch &&
  (head.path === '' || path === head.path || path.startsWith(`${head.path}/`));

/** An entry of any kind in a commit's tree. */
export interface TreeEntry {
  readonly path: string;
  readonly blob: string;
}

/**
 * Explains why a missing cluster file may not have been deleted, or returns null if it has been.
 * `strays` are the paths of the refused files that belong to no existing cluster.
 */
export function findDeletionDoubt(
  { path, blob }: Pick<AppliedGitRevision, 'path' | 'blob'>,
  tree: readonly TreeEntry[],
  strays: readonly string[],
): string | null {
  // A directory may have been replaced by a symbolic link or a submodule.
  const holder = tree.find((entry) => path === entry.path || path.startsWith(`${entry.path}/`));
  if (holder !== undefined) return `${holder.path} still exists`;
  const copy = tree.find((entry) => entry.blob === blob);
  if (copy !== undefined) return `it was renamed to ${copy.path}`;
  return strays[0] === undefined
    ? null
    : `it may have been renamed to ${strays[0]}, which was refused`;
}
