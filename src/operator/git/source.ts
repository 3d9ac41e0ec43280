/** Stores the cluster files at the head of the Git branch as specs. */
import { isDeepStrictEqual } from 'node:util';
import { validate } from '../../adapters/files/documents';
import { postVerdict, type Verdict } from '../../adapters/git/commit-status';
import { GitFiles } from '../../adapters/git/files';
import { GitRepository, type Folders } from '../../adapters/git/repository';
import { type Log } from '../../adapters/log';
import { messageOf, OperatingError } from '../../core/errors';
import { shortId, type Followed } from '../../core/git/source';
import { type GitSettings, type Parsed } from '../../core/git/settings';
import { NO_CLUSTER, specRecordName, stateRecordName } from '../../core/names';
import { type Clock, type Store, type Swarm } from '../../core/ports';
import { type Allowed } from '../../core/spec/allowed';
import { type SpecRecord } from '../../core/spec/spec';
import { type ClusterState } from '../../core/state';
import { type SourceTrouble } from '../../core/status';
import { acceptSpec, otherClusters } from '../accept-spec';
import { adoptAll, type Adopted } from './adopt';
import { GitFollower } from './follower';
import { homelessTrouble, lookAround, type Fate, type Round, type RoundPorts } from './round';
import { noteEvent } from '../note-event';
import { type Operator } from '../operator';

export interface SourceSurroundings {
  readonly store: Store;
  readonly swarm: Pick<Swarm, 'observe'>;
  readonly operator: Pick<
    Operator,
    'clusters' | 'refuseSpec' | 'troubleSource' | 'specRecord' | 'written'
  >;
  readonly log: Log;
  readonly clock: Pick<Clock, 'now'>;
  readonly folders: Folders;
  readonly allowed: Allowed;
}

/**
 * Creates a Git poller, or returns null if no repository is configured. The caller starts it when
 * this operator becomes the leader.
 */
export function followGit(parsed: Parsed, surroundings: SourceSurroundings): GitFollower | null {
  if (parsed.kind === 'none') return null;
  if (parsed.kind === 'settings') return follower(parsed.settings, surroundings);
  // Invalid Git settings are not fatal. They are reported in the clusters' status.
  const problem = new OperatingError('refused', 'GitSettings', parsed.message);
  return new GitFollower({
    ...idle,
    log: surroundings.log,
    look: () => Promise.reject(problem),
    troubled: (trouble) => showTrouble(surroundings, trouble),
  });
}

const idle = {
  pollMs: 30_000,
  adopt: () => Promise.reject(new Error('the Git settings are invalid')),
  seen: () => undefined,
  report: () => undefined,
};

function follower(settings: GitSettings, surroundings: SourceSurroundings): GitFollower {
  const { store, log, folders } = surroundings;
  const repository = new GitRepository(settings, folders);
  const ports = roundPorts(settings, repository, surroundings);
  const state = async (cluster: string): Promise<ClusterState | null> => {
    const record = await store.read<ClusterState>(stateRecordName(cluster));
    return record?.value ?? null;
  };
  return new GitFollower({
    log,
    pollMs: settings.pollMs,
    look: (signal) => lookAround(ports, signal),
    adopt: (round, signal) => adoptAll({ repository, state, note: ports.note }, round, signal),
    troubled: (trouble) => showTrouble(surroundings, trouble),
    seen: (round, adopted) => showRound(surroundings, round, adopted),
    report: (round) => void report(settings, log, round),
  });
}

function roundPorts(
  settings: GitSettings,
  repository: GitRepository,
  { store, swarm, operator, clock, allowed }: SourceSurroundings,
): RoundPorts {
  const now = (): string => clock.now().toISOString();
  return {
    settings,
    repository,
    files: new GitFiles(repository),
    records: () => specRecords(store),
    validate: async (document) =>
      validate(document, await otherClusters(store), {
        ...(await swarm.observe(NO_CLUSTER)),
        allowed,
      }),
    accept: async (offer) => acceptSpec(store, { ...offer, digest: null, now: now() }),
    remove: async (cluster, followed) => markDeleted(store, cluster, followed),
    note: async (cluster, rule, message) => {
      const event = { at: now(), rule, message };
      if (await noteEvent(store, cluster, event)) operator.written(cluster);
    },
  };
}

async function specRecords(store: Store): Promise<readonly SpecRecord[]> {
  const records = await store.list();
  return records.flatMap(({ name, value }) =>
    name.endsWith('.spec') && value !== null ? [value as SpecRecord] : [],
  );
}

/** Always keeps the volumes, so that reverting the commit brings the cluster back. */
async function markDeleted(
  store: Store,
  cluster: string,
  followed: Followed | null,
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

/** Reports a problem on the clusters defined in Git, or on all clusters if there are none. */
function showTrouble({ operator }: SourceSurroundings, trouble: SourceTrouble): void {
  const all = operator.clusters();
  const followed = all.filter((cluster) => operator.specRecord(cluster)?.followed !== undefined);
  for (const cluster of followed.length > 0 ? followed : all) {
    operator.troubleSource(cluster, trouble);
  }
}

function showRound({ operator }: SourceSurroundings, round: Round, adopted: Adopted): void {
  const names = operator.clusters();
  const common = homelessTrouble(round.fates, names);
  for (const cluster of names) {
    const own = round.fates.filter((fate) => fate.cluster === cluster);
    const refused = own.find(({ outcome }) => outcome === 'refused');
    operator.refuseSpec(cluster, refused?.message ?? null, 'git');
    const trouble = own.find((fate) => fate.trouble !== null)?.trouble;
    operator.troubleSource(cluster, trouble ?? adopted.troubles.get(cluster) ?? common);
  }
}

// ── commit status notifications ──────────────────────────────────────────────────────────────

async function report(
  { repository, branch, statusUrl, statusHeaderFile }: GitSettings,
  log: Log,
  { commit, fates }: Round,
): Promise<void> {
  if (statusUrl === null) return;
  const files = fates.map(({ trouble: _, ...fate }) => fate);
  const verdict: Verdict = { repository, branch, commit, ...summaryOf(fates), files };
  try {
    await postVerdict(statusUrl, statusHeaderFile, verdict);
  } catch (error) {
    const fields = { commit: shortId(commit.id), message: messageOf(error) };
    log.warn('Could not post the commit status', fields);
  }
}

function summaryOf(fates: readonly Fate[]): Pick<Verdict, 'state' | 'description'> {
  const of = (outcome: Fate['outcome']): readonly Fate[] =>
    fates.filter((fate) => fate.outcome === outcome);
  const refused = of('refused').map(({ path }) => path);
  if (refused.length > 0) return { state: 'failure', ...line(`refused: ${refused.join(', ')}`) };
  const [held] = of('held');
  if (held !== undefined) return { state: 'pending', ...line(held.message ?? '') };
  const applied = of('applied').map(({ cluster }) => cluster);
  const text = applied.length === 0 ? 'up to date' : `applied: ${applied.join(', ')}`;
  return { state: 'success', ...line(text) };
}

/** GitHub limits a commit status description to 140 characters. */
const line = (text: string): { readonly description: string } => ({
  description: text.slice(0, 140),
});
