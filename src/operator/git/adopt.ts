/**
 * Implements `failback: adopt` by pushing a commit that declares the current primary in the cluster
 * file.
 */
import { type ParsedGitFile } from '../../adapters/git/files';
import { editDeclaredPrimary } from '../../adapters/files/edit-primary';
import { type GitRepository } from '../../adapters/git/repository';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { planGitWriteBack, type GitWriteBack } from '../../core/reconcile/git/adopt';
import { describeCommit } from '../../core/reconcile/git/source';
import { type ClusterState } from '../../core/model/state';
import { type GitSourceProblem } from '../../core/reporting/status';
import { type GitSyncResult } from './sync';

export interface GitWriteBackPorts {
  readonly repository: GitRepository;
  readonly state: (cluster: string) => Promise<ClusterState | null>;
  readonly recordEvent: (cluster: string, rule: string, message: string) => Promise<void>;
}

export interface GitWriteBackResult {
  /** True if this operator or another writer advanced the branch, so it must be fetched again. */
  readonly hasBranchAdvanced: boolean;
  readonly problems: ReadonlyMap<string, GitSourceProblem>;
}

/**
 * Updates cluster files to declare their current primaries. A file is edited only if it has not
 * changed since it was last applied.
 */
export async function writePrimariesBackToGit(
  ports: GitWriteBackPorts,
  { commit, fileOutcomes, files, records }: GitSyncResult,
  signal: AbortSignal,
): Promise<GitWriteBackResult> {
  const problems = new Map<string, GitSourceProblem>();
  for (const record of records) {
    const { cluster } = record.spec;
    const isSettled = fileOutcomes.some(
      (fileResult) => fileResult.cluster === cluster && fileResult.outcome === 'unchanged',
    );
    const adoption = isSettled ? planGitWriteBack(record, await ports.state(cluster)) : null;
    const file = files.find((each) => each.cluster === cluster);
    if (adoption === null || file === undefined || record.followed?.blob !== file.blob) continue;
    try {
      // Push only one commit per poll, because any further commit must be based on the new branch
      // head.
      await adopt(ports, adoption, { file, head: commit.id }, signal);
      return { hasBranchAdvanced: true, problems };
    } catch (error) {
      signal.throwIfAborted();
      if (error instanceof OperatingError && error.code === 'GitOutrun') {
        return { hasBranchAdvanced: true, problems };
      }
      const message = `could not set \`primary: ${adoption.to}\` in ${file.path} (failback: adopt): ${errorMessage(error)}. Change \`primary: ${adoption.from}\` to \`primary: ${adoption.to}\` in the file yourself`;
      const reason = error instanceof OperatingError ? error.code : 'AdoptionFailed';
      await ports.recordEvent(cluster, 'git-adopt', message);
      problems.set(cluster, { reason, message });
    }
  }
  return { hasBranchAdvanced: false, problems };
}

async function adopt(
  { repository, recordEvent }: GitWriteBackPorts,
  { cluster, from, to, message }: GitWriteBack,
  { file, head }: { readonly file: ParsedGitFile; readonly head: string },
  signal: AbortSignal,
): Promise<void> {
  const edited = editDeclaredPrimary(file.text, from, to);
  if (edited.kind === 'refused') {
    throw new OperatingError('refused', 'AdoptionRefused', edited.because);
  }
  const pushed = await repository.replace(
    { head, entry: file, text: edited.text, message },
    signal,
  );
  await recordEvent(
    cluster,
    'git-adopt',
    `${describeCommit(pushed)} declares ${to} as the primary in ${file.path}`,
  );
}
