/**
 * Writes specs to the store. All specs pass through this module, whether they come from `pgswarm
 * apply`, a watched file or Git.
 */
import { isDeepStrictEqual } from 'node:util';
import { isSameSpec } from '../core/model/spec/compare';
import { type ExistingCluster } from '../core/model/spec/existing-clusters';
import { OperatingError } from '../core/base/errors';
import { CLUSTER_LABEL, specRecordName, stateRecordName } from '../core/base/names';
import {
  type FormerDefault,
  type Spec,
  type SpecRecord,
  type SpecSource,
  type AppliedGitRevision,
} from '../core/model/spec/spec';
import { type ClusterIdentity, type ClusterState } from '../core/model/state';
import { type Store, type StoredRecord } from '../core/model/ports';
import { identityRecordName } from '../core/availability/recovery-files/identity';
import { listFormerDefaults } from '../core/model/spec/former-defaults';
import { withActiveStorage } from '../core/swarm/storage/active';
import { getDataVersion } from '../core/model/major-upgrade-task';
import { retryOnConflict } from '../adapters/retry';

export interface SpecSubmission {
  readonly spec: Spec;
  readonly document: unknown;
  readonly source: SpecSource;
  /** Digest of the watched file, or null for other sources. */
  readonly digest: string | null;
  /**
   * Set only for a spec from Git. `from` is the revision being applied, and `after` is the
   * previously applied revision. The commit order was checked against `after`, so the submission is
   * rejected if the spec record now names a different revision.
   */
  readonly commit?: {
    readonly from: AppliedGitRevision;
    readonly after: AppliedGitRevision | null;
  };
  /**
   * The expected generation of the stored spec, or 0 if the cluster must not exist yet. If absent,
   * the generation is not checked.
   */
  readonly replaces?: number;
  readonly now: string;
}

export interface AcceptSpecResult {
  readonly outcome: 'created' | 'changed' | 'unchanged';
  readonly generation: number;
}

/** Number of applied file digests to remember per cluster. */
const MAX_DIGESTS = 50;

/**
 * Stores the submitted spec as the next generation if it differs from the current spec. Throws a
 * `refused` OperatingError if the cluster is being deleted.
 */
export const acceptSpec = (store: Store, submission: SpecSubmission): Promise<AcceptSpecResult> =>
  retryOnConflict(() => trySubmit(store, submission));

async function trySubmit(store: Store, submission: SpecSubmission): Promise<AcceptSpecResult> {
  const { cluster } = submission.spec;
  const present = await store.read<SpecRecord>(specRecordName(cluster));
  requireOrder(submission, present?.value ?? null);
  assertExpectedGeneration(submission, present?.value.generation ?? 0);
  if (present === null) {
    const identity = await store.read<ClusterIdentity>(identityRecordName(cluster));
    const formerDefaults = identity === null ? [] : listFormerDefaults(identity.value);
    const record = { ...buildRecord(submission, 1, null), formerDefaults };
    await store.create(specRecordName(cluster), record, { [CLUSTER_LABEL]: cluster });
    return { outcome: 'created', generation: 1 };
  }
  const { generation, deletion } = present.value;
  if (deletion !== null) {
    const message = `the cluster ${cluster} is being deleted. Wait for the deletion to finish, then reapply the cluster file`;
    throw new OperatingError('refused', 'BeingDeleted', message);
  }
  if (isSameSpec(present.value.spec, submission.spec)) {
    await updateSourceHistory(store, present, submission);
    return { outcome: 'unchanged', generation };
  }
  const formerDefaults = listFormerDefaults(present.value);
  const record = { ...buildRecord(submission, generation + 1, present.value), formerDefaults };
  await store.update(present, await withDataVersion(store, record, present.value));
  return { outcome: 'changed', generation: generation + 1 };
}

/** Preserves the major version of the cluster's data when the spec declares a different one. */
export async function withDataVersion(
  store: Store,
  record: SpecRecord,
  before: SpecRecord,
): Promise<SpecRecord> {
  const isSame = record.spec.postgres.version === before.spec.postgres.version;
  if (isSame && before.dataVersion === undefined) return record;
  const state = (await store.read<ClusterState>(stateRecordName(record.spec.cluster)))?.value;
  if (state?.systemIdentifier == null) return record;
  return { ...record, dataVersion: getDataVersion(before, state) };
}

/** Throws if another operator has applied a commit since this submission was prepared. */
function requireOrder(
  { commit }: Pick<SpecSubmission, 'commit'>,
  present: SpecRecord | null,
): void {
  if (commit === undefined || isDeepStrictEqual(commit.after, present?.followed ?? null)) return;
  const message = 'another Git commit was applied concurrently; retrying';
  throw new OperatingError('stale', 'CommitOutrun', message);
}

/** Enforces `--if-generation`, which protects against overwriting another user's change. */
export function assertExpectedGeneration(
  { spec: { cluster }, replaces }: Pick<SpecSubmission, 'spec' | 'replaces'>,
  present: number,
): void {
  if (replaces === undefined || replaces === present) return;
  const found =
    present === 0 ? 'the cluster does not exist' : `the current generation is ${present}`;
  const message = `expected cluster ${cluster} to be at generation ${replaces}, but ${found}. To preview the changes, run: pgswarm plan`;
  throw new OperatingError('refused', 'GenerationChanged', message);
}

/** Returns all clusters for cross-cluster validation, including the one being validated. */
export async function listExistingClusters(store: Store): Promise<readonly ExistingCluster[]> {
  const records = await store.list();
  const valueOf = (wanted: string): unknown => records.find(({ name }) => name === wanted)?.value;
  return selectSpecRecords(records).map((record) => {
    const { spec } = record;
    const state = valueOf(stateRecordName(spec.cluster)) as ClusterState | null | undefined;
    const hasData = (state?.systemIdentifier ?? null) !== null;
    const data = hasData ? { dataVersion: getDataVersion(record, state ?? null) } : {};
    const active =
      state == null || state.storage.length === 0
        ? {}
        : { activeServers: withActiveStorage(spec, state).servers };
    const oldDataHolders = state?.majorUpgrade?.original?.holders;
    const holders = oldDataHolders === undefined ? {} : { oldDataHolders };
    return { ...spec, subnet: spec.network.subnet, ...data, ...active, ...holders };
  });
}

/** A cluster that is created again, or recovered in a new Swarm, has the defaults of its predecessor. */
export async function readFormerDefaults(
  store: Store,
): Promise<ReadonlyMap<string, readonly FormerDefault[]>> {
  const records = await store.list();
  // A spec record is listed after the identity, and so replaces it.
  const entries = ['identity', 'spec'].flatMap((kind) =>
    records.flatMap(({ name, value }) => {
      const [, cluster = '', suffix] = name.split('.');
      return suffix === kind && value !== null
        ? [[cluster, listFormerDefaults(value as ClusterIdentity | SpecRecord)] as const]
        : [];
    }),
  );
  return new Map(entries);
}

export const selectSpecRecords = (records: readonly StoredRecord<unknown>[]): SpecRecord[] =>
  records.flatMap(({ name, value }) =>
    name.endsWith('.spec') && value !== null ? [value as SpecRecord] : [],
  );

function buildRecord(
  submission: SpecSubmission,
  generation: number,
  before: SpecRecord | null,
): SpecRecord {
  const { spec, document, source, now } = submission;
  const known = sourceHistory(submission, before);
  return { generation, spec, document, source, appliedAt: now, ...known, deletion: null };
}

/** Returns the file digests and Git origin, which are kept even if the spec's source changes. */
function sourceHistory(
  { digest, commit }: SpecSubmission,
  before: SpecRecord | null,
): Pick<SpecRecord, 'appliedDigests' | 'followed'> {
  const followed = commit?.from ?? before?.followed;
  return {
    appliedDigests: withDigest(before?.appliedDigests ?? [], digest),
    ...(followed === undefined ? {} : { followed }),
  };
}

const withDigest = (digests: readonly string[], digest: string | null): readonly string[] =>
  digest === null || digests.includes(digest) ? digests : [...digests, digest].slice(-MAX_DIGESTS);

async function updateSourceHistory(
  store: Store,
  present: StoredRecord<SpecRecord>,
  submission: SpecSubmission,
): Promise<void> {
  const { source, document } = submission;
  // A file from Git becomes the source even if a user has already applied the same spec.
  const origin = source.kind === 'git' ? { source } : {};
  const next = {
    ...present.value,
    document,
    ...sourceHistory(submission, present.value),
    ...origin,
  };
  if (!isDeepStrictEqual(next, present.value)) await store.update(present, next);
}

/**
 * Records that the last applied file is unchanged, but has a new commit, path or repository. A spec
 * that a user has applied since then stays in effect.
 */
export async function trackGitRevision(
  store: Store,
  cluster: string,
  commit: NonNullable<SpecSubmission['commit']>,
): Promise<void> {
  const present = await store.read<SpecRecord>(specRecordName(cluster));
  requireOrder({ commit }, present?.value ?? null);
  if (present === null) return;
  const { from: followed } = commit;
  const { source } = present.value;
  const moved =
    source.kind === 'git' ? { ...source, path: followed.path, commit: followed.commit } : source;
  await store.update(present, { ...present.value, followed, source: moved });
}
