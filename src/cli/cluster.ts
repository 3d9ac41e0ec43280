/**
 * Loads a cluster's records from the store, its objects from Swarm, and its instance reports from
 * the operator leader. The CLI evaluates the same rules as the operator on this data, so that its
 * predictions match the operator's decisions.
 */
import { performance } from 'node:perf_hooks';
import { randomUUID } from 'node:crypto';
import { decide } from '../core/reconcile/decide';
import { errorMessage, OperatingError } from '../core/base/errors';
import { findClosestMatch } from '../core/base/suggestions';
import { type UpstreamConnections } from '../core/model/upstream-connections';
import { specRecordName, stateRecordName, type KeyPurpose } from '../core/base/names';
import { type ClusterObservation, type ObservedSwarm } from '../core/model/observation';
import { type ClusterSnapshot, type ClusterView } from '../core/model/situation';
import { buildClusterView } from '../core/reconcile/build-view';
import { type Spec, type SpecRecord } from '../core/model/spec/spec';
import { adoptDefaultDurability } from '../core/availability/replication/default-durability';
import { createInitialClusterState, type ClusterState } from '../core/model/state';
import { buildClusterStatus, type ClusterStatus } from '../core/reporting/status';
import { type ClusterStatusResponse } from '../operator/operator';
import { type Store, type StoredRecord } from '../core/model/ports';
import { createCommandError } from './exit';
import { type CliPorts, type SwarmConnection } from './ports';
import { withAdoptedDatabase } from '../core/databases/adopted-database';
import { withActiveMembers } from '../core/availability/membership/members';

/** The dependencies needed to load a cluster. */
type ClusterLoadPorts = Pick<CliPorts, 'connect' | 'now'>;

export interface LoadedCluster {
  readonly situation: ClusterSnapshot;
  readonly view: ClusterView;
  readonly status: ClusterStatus;
  /** Set if the query failed because another operator is taking over as the leader. */
  readonly isLeaderChanging?: boolean;
  /** The error message if the operator could not be queried, or null if the query succeeded. */
  readonly operatorError: string | null;
}

/** Returns the names of all clusters, sorted. */
export async function listClusterNames(store: Store): Promise<readonly string[]> {
  const records = await store.list();
  return records.flatMap(({ name }) => /^pgswarm\.([^.]+)\.spec$/.exec(name)?.[1] ?? []);
}

/**
 * Reads the cluster's current spec. If the cluster is not found, throws an error that lists the
 * existing clusters.
 */
export async function readSpec(store: Store, cluster: string): Promise<StoredRecord<SpecRecord>> {
  const record = await store.read<SpecRecord>(specRecordName(cluster));
  if (record !== null) return record;
  const existingClusters = await listClusterNames(store);
  const suggestion = findClosestMatch(cluster, existingClusters);
  const advice =
    existingClusters.length === 0
      ? 'Create a cluster with: pgswarm apply -f FILE'
      : `Existing clusters: ${existingClusters.join(', ')}.`;
  const question = suggestion === null ? '' : ` Did you mean ${suggestion}?`;
  throw createCommandError(
    'UnknownCluster',
    `Cluster ${cluster} does not exist.${question} ${advice}`,
  );
}

/**
 * Reads the state record, which may have been written by a different pgswarm version. Returns null
 * until an operator has created the record.
 */
export const readState = (
  store: Store,
  cluster: string,
): Promise<StoredRecord<ClusterState> | null> => store.read(stateRecordName(cluster));

/** Reads the spec with all of the cluster's members, including those that are being removed. */
export async function readActiveSpec(store: Store, cluster: string): Promise<Spec> {
  const { spec } = (await readSpec(store, cluster)).value;
  const state = await readState(store, cluster);
  return state === null
    ? spec
    : withActiveMembers(withAdoptedDatabase(spec, state.value), state.value);
}

/** Loads a cluster using its stored spec. */
export async function loadCluster(
  ports: ClusterLoadPorts,
  cluster: string,
): Promise<LoadedCluster> {
  const access = ports.connect();
  const { value: record } = await readSpec(access.store, cluster);
  return loadClusterWithSpec(ports, record);
}

/** Loads a cluster using the given spec, which need not have been applied yet. */
export async function loadClusterWithSpec(
  ports: ClusterLoadPorts,
  record: SpecRecord,
): Promise<LoadedCluster> {
  const access = ports.connect();
  const { cluster } = record.spec;
  const [state, swarm, queryResult, image] = await Promise.all([
    readState(access.store, cluster),
    access.observe(cluster),
    queryOperator(access, cluster),
    access.operatorImage(),
  ]);
  const nowMs = performance.now();
  const situation: ClusterSnapshot = {
    record,
    state: state?.value ?? null,
    observation: convertObservationToLocalClock(
      { ...swarm, seenAtMs: nowMs },
      queryResult.answer,
      nowMs,
    ),
    nowMs,
    now: ports.now().toISOString(),
    leaderEpoch: state?.value.leaderEpoch ?? 0,
    newUid: randomUUID(),
    image: image ?? 'pgswarm',
    fingerprints:
      state === null
        ? null
        : (queryResult.answer?.fingerprints ?? extractFingerprints(cluster, swarm)),
  };
  const view = buildClusterView(
    situation,
    situation.state ?? adoptDefaultDurability(createInitialClusterState(cluster, '', 0)),
  );
  const status = queryResult.answer?.status ?? buildClusterStatus(view, decide(situation));
  const { operatorError, isLeaderChanging = false } = queryResult;
  return { situation, view, status, operatorError, isLeaderChanging };
}

interface OperatorQueryResult extends Pick<LoadedCluster, 'operatorError' | 'isLeaderChanging'> {
  readonly answer: ClusterStatusResponse | null;
}

/**
 * Queries the operator leader. A failure is returned rather than thrown, so that the command can
 * still show the data from the store and Swarm.
 */
async function queryOperator(
  { operator }: SwarmConnection,
  cluster: string,
): Promise<OperatorQueryResult> {
  try {
    return { answer: await operator.cluster(cluster), operatorError: null };
  } catch (error) {
    const code = error instanceof OperatingError ? error.code : null;
    const operatorError = code === 'UnknownCluster' ? null : errorMessage(error);
    const isLeaderChanging =
      code === 'NoLeader' || code === 'TakingOver' || code === 'LeaderSilent';
    return { answer: null, operatorError, isLeaderChanging };
  }
}

/** Converts timestamps reported by the operator leader to this process's monotonic clock. */
export function convertObservationToLocalClock(
  swarm: ObservedSwarm,
  answer: ClusterStatusResponse | null,
  nowMs: number,
): ClusterObservation {
  if (answer === null) return { ...EMPTY_OBSERVATION, swarm, leadingSinceMs: nowMs };
  const { observation } = answer;
  const shift = (timeMs: number): number => timeMs + nowMs - answer.nowMs;
  const shiftAll = (times: Readonly<Record<string, number>>): Record<string, number> =>
    Object.fromEntries(Object.entries(times).map(([server, ms]) => [server, shift(ms)]));
  const shiftIfAny = (timeMs: number | null): number | null =>
    timeMs === null ? null : shift(timeMs);
  return {
    ...observation,
    swarm,
    reports: Object.fromEntries(
      Object.entries(observation.reports).map(([server, received]) => [
        server,
        // Clamp the time so that a rounding error cannot place it in the future.
        { ...received, seenAtMs: Math.min(shift(received.seenAtMs), nowMs) },
      ]),
    ),
    phaseSinceMs: shiftIfAny(observation.phaseSinceMs),
    ...(observation.phaseProgressedAtMs === undefined
      ? {}
      : { phaseProgressedAtMs: shift(observation.phaseProgressedAtMs) }),
    ...(observation.requestSinceMs === undefined
      ? {}
      : { requestSinceMs: shift(observation.requestSinceMs) }),
    grants: observation.grants.map((each) => ({ ...each, endsAtMs: shift(each.endsAtMs) })),
    acceptedAtMs: shiftIfAny(observation.acceptedAtMs),
    primaryTaskSinceMs: shiftIfAny(observation.primaryTaskSinceMs),
    streamingSinceMs: shiftAll(observation.streamingSinceMs),
    ...(observation.feeds === undefined ? {} : { feeds: shiftFeedTimes(observation.feeds, shift) }),
    lateSinceMs: shiftAll(observation.lateSinceMs),
    unansweredAtMs: shiftAll(observation.unansweredAtMs ?? {}),
    updates: Object.fromEntries(
      Object.entries(observation.updates ?? {}).map(([server, update]) => [
        server,
        { ...update, atMs: shift(update.atMs) },
      ]),
    ),
    volumesForgottenAtMs: shiftAll(observation.volumesForgottenAtMs ?? {}),
    leadingSinceMs: shift(observation.leadingSinceMs),
  };
}

const shiftFeedTimes = (
  feeds: UpstreamConnections,
  shift: (timeMs: number) => number,
): UpstreamConnections =>
  Object.fromEntries(
    Object.entries(feeds).map(([server, { failure, ...feed }]) => [
      server,
      {
        ...feed,
        sinceMs: shift(feed.sinceMs),
        ...(failure === undefined ? {} : { failure: { ...failure, atMs: shift(failure.atMs) } }),
      },
    ]),
  );

const EMPTY_OBSERVATION = {
  reports: {},
  phaseSinceMs: null,
  writeGapMs: null,
  grants: [],
  acceptedAtMs: null,
  primaryTaskSinceMs: null,
  streamingSinceMs: {},
  lateSinceMs: {},
  volumesRemoved: [],
};

/** Extracts the key fingerprints from the secret names, in case the operator does not report them. */
function extractFingerprints(
  cluster: string,
  { secrets }: ObservedSwarm,
): ClusterSnapshot['fingerprints'] {
  const of = (purpose: KeyPurpose): string => {
    const start = `pgswarm.${cluster}.${purpose}.`;
    return secrets.find(({ name }) => name.startsWith(start))?.name.slice(start.length) ?? 'new';
  };
  return {
    control: of('control'),
    replication: of('replication'),
    owner: of('owner'),
    endpoint: of('endpoint'),
  };
}
