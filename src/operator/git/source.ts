/** Reads the cluster files from the head of the Git branch and stores them as specs. */
import { isDeepStrictEqual } from 'node:util';
import { postCommitStatus, type CommitStatus } from '../../adapters/git/commit-status';
import { GitFileCache } from '../../adapters/git/files';
import { GitRepository, type GitDirectories } from '../../adapters/git/repository';
import { type Log } from '../../adapters/log';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { shortCommitId } from '../../core/reconcile/git/source';
import {
  type GitSettings,
  type GitSettingsResult,
} from '../../core/swarm/installation/git-settings';
import { specRecordName, stateRecordName } from '../../core/base/names';
import { type Clock, type Store } from '../../core/model/ports';
import { type SpecRecord, type AppliedGitRevision } from '../../core/model/spec/spec';
import { type ClusterState } from '../../core/model/state';
import { type GitSourceProblem } from '../../core/reporting/status';
import { selectSpecRecords, acceptSpec, trackGitRevision } from '../accept-spec';
import { writePrimariesBackToGit, type GitWriteBackResult } from './adopt';
import { GitPoller } from './poller';
import {
  summarizeUnmatchedFiles,
  syncRepository,
  type FileSyncOutcome,
  type GitSyncResult,
  type GitSyncPorts,
} from './sync';
import { recordClusterEvent } from '../record-event';
import { type Operator } from '../operator';
import { describeRefusal, findRefusal } from '../../core/availability/operations/conflicts';
import { listRecordedOperations } from '../../core/availability/operations/recorded';
import { validateSubmittedDocument, type ValidationPorts } from '../validate-spec';

export interface GitSourceDependencies extends ValidationPorts {
  readonly operator: Pick<
    Operator,
    | 'clusters'
    | 'informedView'
    | 'refuseSpec'
    | 'setSourceProblem'
    | 'setSourceWarning'
    | 'specRecord'
    | 'written'
  >;
  readonly log: Log;
  readonly clock: Pick<Clock, 'now'>;
  readonly folders: GitDirectories;
}

/**
 * Creates a Git poller, or returns null if no repository is configured. The caller starts it when
 * this operator becomes the leader.
 */
export function createGitPoller(
  parsed: GitSettingsResult,
  dependencies: GitSourceDependencies,
): GitPoller | null {
  if (parsed.kind === 'none') return null;
  if (parsed.kind === 'settings') return buildPoller(parsed.settings, dependencies);
  // Invalid Git settings are not fatal. They are reported in the clusters' status.
  const problem = new OperatingError('refused', 'GitSettings', parsed.message);
  return new GitPoller({
    pollMs: 30_000,
    adopt: () => Promise.reject(problem),
    onPolled: () => undefined,
    report: () => Promise.resolve(true),
    log: dependencies.log,
    now: () => dependencies.clock.now(),
    sync: () => Promise.reject(problem),
    onProblem: (sourceProblem) => reportSourceProblem(dependencies, sourceProblem),
  });
}

function buildPoller(settings: GitSettings, dependencies: GitSourceDependencies): GitPoller {
  const { store, log, folders } = dependencies;
  const repository = new GitRepository(settings, folders);
  const ports = syncPorts(settings, repository, dependencies);
  const state = (cluster: string): Promise<ClusterState | null> => readState(store, cluster);
  return new GitPoller({
    log,
    pollMs: settings.pollMs,
    sync: (signal) => syncRepository(ports, signal),
    adopt: (round, signal) =>
      writePrimariesBackToGit({ repository, state, recordEvent: ports.recordEvent }, round, signal),
    onProblem: (sourceProblem) => reportSourceProblem(dependencies, sourceProblem),
    onPolled: (round, adopted) => reportSyncResult(dependencies, round, adopted),
    report: (round) => report(settings, log, round),
    now: () => dependencies.clock.now(),
  });
}

const readState = async (store: Store, cluster: string): Promise<ClusterState | null> =>
  (await store.read<ClusterState>(stateRecordName(cluster)))?.value ?? null;

function syncPorts(
  settings: GitSettings,
  repository: GitRepository,
  dependencies: GitSourceDependencies,
): GitSyncPorts {
  const { store, operator, clock } = dependencies;
  const now = (): string => clock.now().toISOString();
  return {
    settings,
    repository,
    files: new GitFileCache(repository),
    records: async () => selectSpecRecords(await store.list()),
    validate: async (document) => await validateSubmittedDocument(document, 'git', dependencies),
    accept: async (offer) => acceptSpec(store, { ...offer, digest: null, now: now() }),
    track: async (cluster, revision) => await trackGitRevision(store, cluster, revision),
    remove: async (cluster, followed) => markDeleted(store, cluster, followed),
    findDeletionRefusal: async (cluster) => {
      const state = await readState(store, cluster);
      const request = { kind: 'deletion' } as const;
      const conflict = state === null ? null : findRefusal(request, listRecordedOperations(state));
      return conflict === null ? null : describeRefusal(cluster, request, conflict);
    },
    recordEvent: async (cluster, rule, message) => {
      const event = { at: now(), rule, message };
      if (await recordClusterEvent(store, cluster, event)) operator.written(cluster);
    },
  };
}

/**
 * Marks a cluster for deletion. Its volumes are always kept, so that the cluster can be restored by
 * reverting the commit that removed it.
 */
async function markDeleted(
  store: Store,
  cluster: string,
  followed: AppliedGitRevision | null,
): Promise<void> {
  const record = await store.read<SpecRecord>(specRecordName(cluster));
  if (record === null || record.value.deletion !== null) return;
  const { spec, followed: present } = record.value;
  if (spec.deletionPolicy !== 'delete' || !isDeepStrictEqual(present ?? null, followed)) {
    const message = `the cluster ${cluster} was modified concurrently; retrying`;
    throw new OperatingError('stale', 'DeletionOutrun', message);
  }
  await store.update(record, { ...record.value, deletion: { removeVolumes: false } });
}

// ── cluster conditions ───────────────────────────────────────────────────────────────────────

/**
 * Reports a problem in the status of every cluster defined in Git. If no cluster is defined in Git,
 * the problem is reported for all clusters.
 */
function reportSourceProblem(
  { operator }: GitSourceDependencies,
  sourceProblem: GitSourceProblem,
): void {
  const all = operator.clusters();
  const followed = all.filter((cluster) => operator.specRecord(cluster)?.followed !== undefined);
  for (const cluster of followed.length > 0 ? followed : all) {
    operator.setSourceProblem(cluster, sourceProblem);
  }
}

function reportSyncResult(
  { operator }: GitSourceDependencies,
  round: GitSyncResult,
  adopted: GitWriteBackResult,
): void {
  const names = operator.clusters();
  // An unreadable file may belong to any cluster, but a file for a new cluster harms no other one.
  const summarize = (isNamed: boolean): GitSourceProblem | null =>
    summarizeUnmatchedFiles(
      round.fileOutcomes.filter(({ cluster }) => (cluster !== null) === isNamed),
      names,
    );
  const common = summarize(false);
  operator.setSourceWarning(summarize(true));
  for (const cluster of names) {
    const own = round.fileOutcomes.filter((fileResult) => fileResult.cluster === cluster);
    const refused = own.find(({ outcome }) => outcome === 'refused');
    operator.refuseSpec(cluster, refused?.message ?? null, 'git');
    const sourceProblem = own.find((fileResult) => fileResult.problem !== null)?.problem;
    operator.setSourceProblem(cluster, sourceProblem ?? adopted.problems.get(cluster) ?? common);
  }
}

// ── commit status notifications ──────────────────────────────────────────────────────────────

/** Returns false if the request should be repeated. */
async function report(
  settings: GitSettings,
  log: Log,
  { commit, fileOutcomes }: GitSyncResult,
): Promise<boolean> {
  const { repository, branch, statusUrl } = settings;
  if (statusUrl === null) return true;
  const files = fileOutcomes.map(({ problem: _, ...fileResult }) => fileResult);
  const { state, description } = summarizeOutcomes(fileOutcomes);
  // GitHub limits a description to 140 characters.
  const summary = { state, description: description.slice(0, 140) };
  try {
    await postCommitStatus(statusUrl, settings, { repository, branch, commit, ...summary, files });
    return true;
  } catch (error) {
    const fields = { commit: shortCommitId(commit.id), message: errorMessage(error) };
    log.warn('Could not post the commit status', fields);
    return error instanceof OperatingError && error.kind === 'refused';
  }
}

function summarizeOutcomes(
  fileOutcomes: readonly FileSyncOutcome[],
): Pick<CommitStatus, 'state' | 'description'> {
  const of = (outcome: FileSyncOutcome['outcome']): readonly FileSyncOutcome[] =>
    fileOutcomes.filter((fileResult) => fileResult.outcome === outcome);
  const refused = of('refused').map(({ path }) => path);
  if (refused.length > 0) {
    return { state: 'failure', description: `refused: ${refused.join(', ')}` };
  }
  const [held] = of('held');
  if (held !== undefined) return { state: 'pending', description: held.message ?? '' };
  const applied = of('applied').map(({ cluster }) => cluster);
  const text = applied.length === 0 ? 'up to date' : `applied: ${applied.join(', ')}`;
  return { state: 'success', description: text };
}
