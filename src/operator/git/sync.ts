/**
 * Performs one poll: fetches the branch, reads the cluster files, and carries out the action that
 * `core/reconcile/git/follow` selects for each cluster. An invalid file does not block other clusters.
 */
import {
  extractClusterName,
  type GitFileCache,
  type ParsedGitFile,
} from '../../adapters/git/files';
import { type GitRepository } from '../../adapters/git/repository';
import { type ValidationResult } from '../../adapters/files/documents';
import { OperatingError } from '../../core/base/errors';
import { createFieldError, formatFindings } from '../../core/model/spec/findings';
import {
  chooseGitSyncAction,
  findDeletionDoubt,
  type BranchHead,
  type ClusterGitState,
  type GitSyncAction,
} from '../../core/reconcile/git/follow';
import { type GitSettings } from '../../core/swarm/installation/git-settings';
import { type SpecRecord, type Commit, type AppliedGitRevision } from '../../core/model/spec/spec';
import { type GitSourceProblem } from '../../core/reporting/status';
import { type SpecSubmission, type AcceptSpecResult } from '../accept-spec';

/** The result of syncing one cluster file. */
export interface FileSyncOutcome {
  /** Null if the cluster could not be identified. */
  readonly cluster: string | null;
  readonly path: string;
  readonly outcome: 'applied' | 'unchanged' | 'refused' | 'held' | 'deleted';
  /** The spec's generation, if the file was accepted during this sync. */
  readonly generation: number | null;
  /** An explanation for the user, or null if none is needed. */
  readonly message: string | null;
  /**
   * A problem with the Git source to report in the cluster's status, or null. It is reported
   * separately from a rejected spec.
   */
  readonly problem: GitSourceProblem | null;
}

export interface GitSyncResult {
  readonly commit: Commit;
  readonly fileOutcomes: readonly FileSyncOutcome[];
  readonly files: readonly ParsedGitFile[];
  readonly records: readonly SpecRecord[];
}

export interface GitSyncPorts {
  readonly settings: GitSettings;
  readonly repository: GitRepository;
  readonly files: GitFileCache;
  readonly records: () => Promise<readonly SpecRecord[]>;
  /** Validates a document, including the cross-cluster checks. */
  readonly validate: (document: unknown) => Promise<ValidationResult>;
  readonly accept: (offer: Omit<SpecSubmission, 'now' | 'digest'>) => Promise<AcceptSpecResult>;
  /** Records the new place of an unchanged file. */
  readonly track: (
    cluster: string,
    revision: NonNullable<SpecSubmission['commit']>,
  ) => Promise<void>;
  /** Marks a cluster for deletion. Rejects with `stale` if its Git origin or policy has changed. */
  readonly remove: (cluster: string, followed: AppliedGitRevision | null) => Promise<void>;
  /** Returns why the table of conflicts refuses the cluster's deletion, or null. */
  readonly findDeletionRefusal: (cluster: string) => Promise<string | null>;
  /** Adds an event to the cluster's history. */
  readonly recordEvent: (cluster: string, rule: string, message: string) => Promise<void>;
}

/** Fetches the branch and syncs each cluster file. Rejects if the repository cannot be read. */
export async function syncRepository(
  ports: GitSyncPorts,
  signal: AbortSignal,
): Promise<GitSyncResult> {
  const { repository } = ports;
  const commit = await repository.fetch(signal);
  const records = await ports.records();
  const ours = new Set(records.flatMap(({ followed }) => followed?.path ?? []));
  const files = await ports.files.at(commit.id, ours, signal);
  const { branch, path, repository: url } = ports.settings;
  const head: BranchHead = { repository: url, branch, path, commit, files };
  const fileOutcomes: FileSyncOutcome[] = [];
  const names = new Set([
    ...files.flatMap(({ cluster }) => cluster ?? []),
    ...records.map(({ spec }) => spec.cluster),
  ]);
  const deletions: (readonly [SyncContext, string])[] = [];
  for (const cluster of [...names].toSorted()) {
    const record = records.find(({ spec }) => spec.cluster === cluster);
    // Skip a cluster until its deletion has finished.
    if (record !== undefined && record.deletion !== null) continue;
    const known =
      record === undefined ? null : await loadKnownCluster(ports, record, { commit, signal });
    const context = { ports, head, files, cluster, followed: record?.followed ?? null, signal };
    const action = chooseGitSyncAction(head, cluster, known);
    if (action.kind === 'delete') deletions.push([context, action.because]);
    else fileOutcomes.push(...(await act(context, action)));
  }
  // Deletions come last, because a refused file may be the missing one under a new name.
  const strays = listUnmatchedFiles(
    fileOutcomes,
    records.map(({ spec }) => spec.cluster),
  ).map(({ path }) => path);
  for (const [context, because] of deletions) {
    fileOutcomes.push(...(await deleteCluster(context, because, strays)));
  }
  const handledPaths = new Set(fileOutcomes.map(({ path }) => path));
  const unnamedFiles = files.filter(
    ({ cluster, path }) => cluster === null && !handledPaths.has(path),
  );
  return {
    commit,
    records,
    files,
    fileOutcomes: [...fileOutcomes, ...unnamedFiles.map(rejectUnnamedFile)],
  };
}

async function loadKnownCluster(
  { repository }: GitSyncPorts,
  { spec, followed }: SpecRecord,
  { commit, signal }: { readonly commit: Commit; readonly signal: AbortSignal },
): Promise<ClusterGitState> {
  const before = followed?.head.id ?? commit.id;
  const isDescendant =
    before === commit.id || (await repository.isDescendant(commit.id, before, signal));
  const { cluster, deletionPolicy } = spec;
  return { cluster, followed: followed ?? null, isDescendant, deletionPolicy };
}

interface SyncContext {
  readonly ports: GitSyncPorts;
  readonly head: BranchHead;
  readonly files: readonly ParsedGitFile[];
  readonly cluster: string;
  readonly followed: AppliedGitRevision | null;
  readonly signal: AbortSignal;
}

async function act(
  context: SyncContext,
  action: Exclude<GitSyncAction, { kind: 'delete' }>,
): Promise<readonly FileSyncOutcome[]> {
  const { ports, cluster, followed, signal } = context;
  signal.throwIfAborted();
  switch (action.kind) {
    case 'settled':
      return followed === null
        ? []
        : [fileOutcome(context, followed.path, { outcome: 'unchanged' })];
    case 'take':
      return [await applyFile(context, action)];
    case 'track':
      return [await trackFile(context, action)];
    case 'refuse':
      return [
        await refuse(context, action.path, action.because ?? findingsAt(context, action.path)),
      ];
    case 'hold': {
      const { reason, because: message } = action;
      await ports.recordEvent(cluster, 'git-held', message);
      const problem = { reason, message };
      return [fileOutcome(context, followed?.path ?? '', { outcome: 'held', message, problem })];
    }
  }
}

async function deleteCluster(
  context: SyncContext,
  because: string,
  strays: readonly string[],
): Promise<readonly FileSyncOutcome[]> {
  const { ports, head, cluster, followed, signal } = context;
  if (followed === null) return [];
  const hold = async (why: string): Promise<readonly FileSyncOutcome[]> =>
    await act(context, { kind: 'hold', reason: 'Orphaned', because: why });
  const tree = await ports.repository.tree(head.commit.id, '', signal);
  const doubt = findDeletionDoubt(followed, tree, strays);
  if (doubt !== null) {
    return await hold(
      `${followed.path} is missing, but ${doubt}. The cluster keeps running unchanged. Restore the file, or run \`pgswarm delete ${cluster}\``,
    );
  }
  const refusal = await ports.findDeletionRefusal(cluster);
  if (refusal !== null) {
    return await hold(
      `the cluster file was removed from Git, but the deletion is postponed. ${refusal}`,
    );
  }
  await ports.recordEvent(cluster, 'git-delete', `${because} (${describe(head.commit)})`);
  signal.throwIfAborted();
  await ports.remove(cluster, followed);
  return [fileOutcome(context, followed.path, { outcome: 'deleted', message: because })];
}

type FileAction = Extract<GitSyncAction, { file: unknown }>;

async function readRevision(
  { ports, head, signal }: SyncContext,
  { file: { path, blob } }: FileAction,
): Promise<AppliedGitRevision> {
  const { repository, branch } = head;
  const { id, at } = head.commit;
  const commit = await ports.repository.lastChange(id, path, signal);
  signal.throwIfAborted();
  return { repository, branch, path, blob, head: { id, at }, commit };
}

async function trackFile(context: SyncContext, action: FileAction): Promise<FileSyncOutcome> {
  const { ports, cluster, followed } = context;
  const { file, remark } = action;
  await ports.track(cluster, { from: await readRevision(context, action), after: followed });
  if (remark !== null) await ports.recordEvent(cluster, 'git-rewritten', remark);
  return fileOutcome(context, file.path, { outcome: 'unchanged', message: remark });
}

async function applyFile(context: SyncContext, action: FileAction): Promise<FileSyncOutcome> {
  const { ports, files, cluster, followed } = context;
  const { path } = action.file;
  const file = files.find((each) => each.path === path);
  if (file === undefined || file.findings.length > 0) {
    return refuse(context, path, findingsAt(context, path));
  }
  const { spec, document, findings } = await ports.validate(file.document);
  if (spec === null) return refuse(context, path, formatFindings(findings));
  const from = await readRevision(context, action);
  const { commit } = from;
  const offer = { spec, document, source: { kind: 'git', path, commit } } as const;
  let accepted: AcceptSpecResult;
  try {
    accepted = await ports.accept({ ...offer, commit: { from, after: followed } });
  } catch (error) {
    // A rejected spec, such as one that is too large, must not prevent other clusters from syncing.
    if (!(error instanceof OperatingError) || error.kind !== 'refused') throw error;
    return refuse(context, path, error.message);
  }
  const { outcome, generation } = accepted;
  if (action.remark !== null) await ports.recordEvent(cluster, 'git-rewritten', action.remark);
  if (outcome !== 'unchanged') {
    await ports.recordEvent(
      cluster,
      'git-commit',
      `generation ${generation}: ${describe(commit)}, ${path}`,
    );
  }
  const result = outcome === 'unchanged' ? 'unchanged' : 'applied';
  return fileOutcome(context, path, { outcome: result, generation, message: action.remark });
}

async function refuse(
  context: SyncContext,
  path: string,
  because: string,
): Promise<FileSyncOutcome> {
  const { ports, head, cluster, signal } = context;
  const fileExists = head.files.some((file) => file.path === path);
  const commit = fileExists
    ? await ports.repository.lastChange(head.commit.id, path, signal)
    : head.commit;
  const message = `${path}, ${describe(commit)}: ${because}`;
  await ports.recordEvent(cluster, 'git-refused', `refused: ${message.slice(0, MAX_NOTE_LENGTH)}`);
  return fileOutcome(context, path, { outcome: 'refused', message });
}

/**
 * The maximum length of an event message, because the state record must hold up to 100 events. The
 * full message is available in the cluster's conditions.
 */
const MAX_NOTE_LENGTH = 1_000;

/** Example: `commit 1a2b3c4 by Jane, 2026-01-01T00:00:00.000Z: Move the primary`. */
const describe = ({ id, author, at, subject }: Commit): string =>
  `commit ${id.slice(0, 7)} by ${author}, ${at}: ${subject}`;

const findingsAt = ({ files }: SyncContext, path: string): string =>
  formatFindings(files.find((file) => file.path === path)?.findings ?? []);

const fileOutcome = (
  { cluster }: SyncContext,
  path: string,
  what: Pick<FileSyncOutcome, 'outcome'> & Partial<FileSyncOutcome>,
): FileSyncOutcome => ({ cluster, path, generation: null, message: null, problem: null, ...what });

/** Rejects an invalid cluster file that cannot be attributed to any cluster. */
function rejectUnnamedFile({ path, findings, document }: ParsedGitFile): FileSyncOutcome {
  const unnamed = createFieldError(
    `${path}: metadata.name`,
    'the cluster file does not specify a cluster name',
    'set metadata.name',
  );
  const found = findings.length > 0 || extractClusterName(document) !== null ? findings : [unnamed];
  const message = formatFindings(found);
  const problem = { reason: 'FileRefused', message } as const;
  return { cluster: null, path, generation: null, outcome: 'refused', message, problem };
}

const listUnmatchedFiles = (
  fileOutcomes: readonly FileSyncOutcome[],
  clusters: readonly string[],
): readonly FileSyncOutcome[] =>
  fileOutcomes.filter(
    ({ cluster, outcome }) => outcome === 'refused' && !clusters.includes(cluster ?? ''),
  );

/** The maximum number of rejected files to list in a condition message. */
const MAX_LISTED_FILES = 10;

/**
 * Summarizes rejected files that do not belong to any existing cluster. The summary appears in
 * every cluster's status.
 */
export function summarizeUnmatchedFiles(
  fileOutcomes: readonly FileSyncOutcome[],
  clusters: readonly string[],
): GitSourceProblem | null {
  const unmatched = listUnmatchedFiles(fileOutcomes, clusters);
  if (unmatched.length === 0) return null;
  const messages = unmatched
    .slice(0, MAX_LISTED_FILES)
    .map((fileOutcome) => fileOutcome.message ?? '');
  const rest = unmatched.length - messages.length;
  const message = [...messages, ...(rest > 0 ? [`and ${rest} more files`] : [])].join('\n');
  return { reason: 'FileRefused', message };
}
