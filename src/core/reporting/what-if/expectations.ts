/**
 * Estimates the write downtime, data loss and WAL disk usage to expect with a given spec, based on
 * protocol constants and lab measurements. docs/reference/expectations.md gives the formulas and
 * compares them with the results of `npm run bench:failover`.
 */
import { DEFAULT_FAILOVER_PRIORITY } from '../../availability/failover/priority';
import { resolveReplication } from '../../availability/replication/default-durability';
import { hasDelayedReplay } from '../../model/delayed-standby';
import { LEADERSHIP_TIMING } from '../../availability/failover/leadership';
import { computeLeaseTimings } from '../../availability/failover/lease';
import { PAIR_CAVEAT } from '../../availability/failover/two-managers';
import { HEARTBEAT_INTERVAL_MS } from '../../model/protocol';
import { formatDuration, formatSize, parseSize } from '../../base/quantities';
import { SLOW_CANDIDATE_TIMEOUT_MS } from '../../availability/failover/timing';
import { LEADER_DISCOVERY_TIMEOUT_MS } from '../../availability/failover/timing';
import {
  MAX_SLOT_WAL_DISK_FRACTION,
  maxSlotWalKeepSizeMb,
  userParameters,
} from '../../databases/settings';
import { type ServerSpec, type Spec } from '../../model/spec/spec';
import {
  describeAsyncCommitRisk,
  allowsUnflushedCommits,
} from '../../model/spec/unprotected-commits';
import {
  findPrimaryNode,
  isNeededForQuorum,
  lacksManagerFaultTolerance,
  type ClusterLayout,
} from './quorum-loss';
import { buildQuorumWarning, type QuorumWarning } from './quorum-warning';
import { pluralize } from '../../base/plural';

export interface ReliabilityEstimates {
  /**
   * The estimated write downtime for each failure scenario. Empty if automatic failover is
   * unavailable.
   */
  readonly outages: readonly DowntimeEstimate[];
  /** Why automatic failover does not cover some or all faults, or null if it covers them all. */
  readonly caveat: string | null;
  /** Present if the loss of one node stops writes because the Swarm has too few managers. */
  readonly quorum?: QuorumWarning;
  readonly loss: DataLossEstimate;
  /** The estimated disk space that WAL uses on each data volume. */
  readonly wal: DiskSpaceEstimate;
  /** The estimated disk usage of each archive volume. */
  readonly archive: DiskSpaceEstimate;
}

export type FailureScenario = 'container' | 'node' | 'operatorLeader' | 'swarmLeader';

export interface DowntimeEstimate {
  /** The kind of failure that takes down the primary. */
  readonly fault: FailureScenario;
  readonly bestMs: number;
  readonly typicalMs: number;
  readonly worstMs: number;
}

export interface DataLossEstimate {
  /**
   * The maximum amount of acknowledged WAL that a failover can lose, in bytes, or null if there is
   * no bound.
   */
  readonly bytesMax: number | null;
  readonly because: string;
}

export interface DiskSpaceEstimate {
  /** The maximum disk usage in bytes, or null if it cannot be derived from the spec. */
  readonly bytesMax: number | null;
  readonly because: string;
}

export type DurationRange = Omit<DowntimeEstimate, 'fault'>;

/** The measured time from querying the standbys to the first commit on the new primary. */
export const PROMOTION_DURATION: DurationRange = { bestMs: 0, typicalMs: 300, worstMs: 500 };
/**
 * The time that Swarm takes to elect a new Raft leader. An election starts after 10 to 20 s without
 * a leader (SwarmKit waits for ten one-second ticks, plus a random delay of up to ten more). The
 * first tick can follow the failure immediately. In the worst case, a second election is needed.
 */
export const RAFT_ELECTION_DURATION: DurationRange = {
  bestMs: 9_000,
  typicalMs: 15_000,
  worstMs: 40_000,
};

/** The measured time to clone the data on shared storage and start PostgreSQL. */
const START_OF_COPY_MS = 2000;

const MEGABYTE = 1024 * 1024;
const GIGABYTE = 1024 * MEGABYTE;
const DAY_MS = 86_400_000;
/** The WAL segment size that `initdb` uses by default. */
const SEGMENT_BYTES = 16 * MEGABYTE;

/**
 * Estimates a cluster's downtime, data loss and disk usage. `dataVolumeBytes` is the size of the
 * smallest data volume, or null if none exists yet. Without a `layout`, the Swarm is assumed to
 * retain quorum.
 */
export function computeReliabilityEstimates(
  spec: Spec,
  dataVolumeBytes: number | null = null,
  layout: ClusterLayout | null = null,
): ReliabilityEstimates {
  const successors = successorsOf(spec);
  const isAutomatic =
    spec.failover.mode === 'automatic' &&
    successors.length > 0 &&
    layout?.isPairOnOnlyManagers !== true;
  const hasCandidateOnOtherNode = successors.some(
    ({ node }) => !isSameNode(node, primaryOf(spec)?.node),
  );
  const outages = isAutomatic ? outagesOf(spec, hasCandidateOnOtherNode) : [];
  const quorum = layout === null ? null : buildQuorumWarning(layout);
  return {
    outages: outages.filter(({ fault }) => canFailOver(fault, layout)),
    caveat: caveatOf(spec, successors, hasCandidateOnOtherNode) ?? quorumCaveat(layout),
    ...(quorum === null ? {} : { quorum }),
    loss: estimateLoss(spec, isAutomatic, layout),
    wal: estimateWalSpace(spec, dataVolumeBytes),
    archive: estimateArchiveSpace(spec),
  };
}

// ── time ─────────────────────────────────────────────────────────────────────────────────────

function canFailOver(fault: FailureScenario, layout: ClusterLayout | null): boolean {
  if (layout === null || fault === 'container') return true;
  return (
    quorumCaveat(layout) === null && (fault === 'node' || !lacksManagerFaultTolerance(layout.nodes))
  );
}

function quorumCaveat(layout: ClusterLayout | null): string | null {
  if (layout === null) return null;
  if (layout.isPairOnOnlyManagers) return PAIR_CAVEAT;
  const node = findPrimaryNode(layout);
  if (node === undefined || !isNeededForQuorum(node, layout.nodes)) return null;
  return `not possible if node ${node.hostname} fails, because the Swarm would lose quorum`;
}

const primaryOf = ({ servers, primary }: Spec): ServerSpec | undefined =>
  servers.find(({ name }) => name === primary);

const successorsOf = ({ servers, primary, failover }: Spec): readonly ServerSpec[] =>
  servers.filter(
    (server) =>
      server.name !== primary &&
      !hasDelayedReplay(server) &&
      (failover.priorities[server.name] ?? DEFAULT_FAILOVER_PRIORITY) > 0,
  );

const isSameNode = (a: ServerSpec['node'], b: ServerSpec['node'] | undefined): boolean =>
  JSON.stringify(a) === JSON.stringify(b);

/**
 * Estimates the downtime for each fault except `operatorLeader`. The primary and the operator
 * leader rarely fail together, because operator leadership is moved away from nodes that run a
 * primary.
 */
function outagesOf(spec: Spec, hasCandidateOnOtherNode: boolean): readonly DowntimeEstimate[] {
  const faults: readonly FailureScenario[] = hasCandidateOnOtherNode
    ? ['container', 'node', 'swarmLeader']
    : ['container'];
  return faults.map((fault) => estimateDowntime(spec, fault));
}

/** Estimates the write downtime during a failover in the given failure scenario. */
export function estimateDowntime(spec: Spec, fault: FailureScenario): DowntimeEstimate {
  if (fault === 'operatorLeader') return { fault, ...operatorLeaderLost(spec) };
  return { fault, ...(fault === 'swarmLeader' ? swarmLeaderLost(spec) : nodeLost(spec)) };
}

/**
 * Estimates the downtime when the primary or its node fails. Failover must wait for the lease
 * to expire, and the lease was last renewed at most one heartbeat before the failure. In the worst
 * case, the operator also times out waiting for a better candidate.
 *
 * A lease granted by the operator never outlasts the operator's own leadership lease. If
 * `failover.ttl` is longer than the leadership lease, it applies in full only when a standby has
 * just restarted or extended the primary's lease.
 */
function nodeLost({ failover, sharedStorage }: Spec): DurationRange {
  const startMs = sharedStorage === undefined ? 0 : START_OF_COPY_MS;
  const { leaseMs, renewIntervalMs } = LEADERSHIP_TIMING;
  const { ttlMs } = failover;
  const laterMs = failover.delayMs + startMs;
  return plus(PROMOTION_DURATION, {
    bestMs: Math.min(ttlMs, leaseMs - renewIntervalMs) + laterMs - HEARTBEAT_INTERVAL_MS,
    typicalMs: Math.min(ttlMs, leaseMs - renewIntervalMs / 2) + laterMs - HEARTBEAT_INTERVAL_MS / 2,
    worstMs: ttlMs + laterMs + SLOW_CANDIDATE_TIMEOUT_MS,
  });
}

/**
 * Estimates the downtime when the operator leader fails together with the primary. Another operator
 * takes over when the leadership lease expires, then waits for the primary to report.
 */
function operatorLeaderLost({ failover }: Spec): DurationRange {
  const { leaseMs, driftMs, renewIntervalMs, pollIntervalMs } = LEADERSHIP_TIMING;
  const laterMs = leaseMs + driftMs + LEADER_DISCOVERY_TIMEOUT_MS + failover.delayMs;
  return plus(PROMOTION_DURATION, {
    bestMs: laterMs - renewIntervalMs,
    typicalMs: laterMs - renewIntervalMs / 2 + pollIntervalMs / 2,
    worstMs: laterMs + pollIntervalMs + SLOW_CANDIDATE_TIMEOUT_MS,
  });
}

/**
 * Estimates the downtime when the Swarm leader fails together with the primary. The state record
 * cannot be updated until Raft elects a new leader. All leases have expired by then, regardless of
 * `failover.ttl`, because a lease never outlasts the leadership of the operator that granted it.
 */
function swarmLeaderLost({ failover }: Spec): DurationRange {
  const laterMs = LEADER_DISCOVERY_TIMEOUT_MS + failover.delayMs;
  return plus(plus(RAFT_ELECTION_DURATION, PROMOTION_DURATION), {
    bestMs: laterMs,
    typicalMs: laterMs,
    worstMs: laterMs + LEADERSHIP_TIMING.pollIntervalMs + SLOW_CANDIDATE_TIMEOUT_MS,
  });
}

const plus = (a: DurationRange, b: DurationRange): DurationRange => ({
  bestMs: a.bestMs + b.bestMs,
  typicalMs: a.typicalMs + b.typicalMs,
  worstMs: a.worstMs + b.worstMs,
});

function caveatOf(
  spec: Spec,
  successors: readonly ServerSpec[],
  hasCandidateOnOtherNode: boolean,
): string | null {
  const { primary, cluster, failover } = spec;
  if (successors.length === 0) return `no standby is eligible to replace ${primary}`;
  if (failover.mode === 'manual') {
    return `automatic failover is disabled (failover.mode is manual). To promote a standby, run: pgswarm promote ${cluster} ${successors[0]?.name ?? ''}`;
  }
  if (hasCandidateOnOtherNode) return null;
  return `all failover candidates are on the same node as ${primary}, so none can take over if that node fails`;
}

// ── loss ─────────────────────────────────────────────────────────────────────────────────────

/**
 * Describes the potential data loss on shared storage. If the old primary is not fenced in time, it
 * keeps writing to an obsolete copy of the data.
 */
export function describeSharedStorageDataLoss(spec: Spec): string {
  const usual = allowsUnflushedCommits(spec)
    ? 'recent commits made with synchronous_commit = off'
    : 'normally none (shared storage)';
  return `${usual}. If the primary's machine freezes or its storage hangs until the lease expires, any commits that the primary acknowledges after resuming are silently lost`;
}

function estimateLoss(
  spec: Spec,
  isAutomatic: boolean,
  layout: ClusterLayout | null,
): DataLossEstimate {
  if (spec.sharedStorage !== undefined) {
    return { bytesMax: null, because: describeSharedStorageDataLoss(spec) };
  }
  if (spec.replication.isAsynchronous === true) return lossOfAsynchronous(spec, isAutomatic);
  const { synchronous } = resolveReplication(spec, null, layout?.nodes);
  if (synchronous === null) return NEEDS_CONFIRMATION;
  const { number, durability } = synchronous;
  const awaited = pluralize(number, 'a standby', `${number} standbys`);
  const otherwise =
    durability === 'required' ? '' : `; while none is available, ${NEEDS_CONFIRMATION.because}`;
  const uncovered = describeAsyncCommitRisk(spec);
  return uncovered === null
    ? { bytesMax: 0, because: `each commit waits for ${awaited}${otherwise}` }
    : {
        bytesMax: null,
        because: `${uncovered}; all other commits wait for ${awaited}${otherwise}`,
      };
}

const NEEDS_CONFIRMATION = {
  bytesMax: 0,
  because: 'a failover that would lose data requires user confirmation',
};

function lossOfAsynchronous({ failover }: Spec, isAutomatic: boolean): DataLossEstimate {
  if (!isAutomatic) return NEEDS_CONFIRMATION;
  const partitionWindow = formatDuration(computeLeaseTimings(failover.ttlMs).exitDeadlineMs);
  const known = `up to ${formatSize(failover.lagBytesMax)} of WAL (failover.maxLag)`;
  const because = `${known}, plus up to ${partitionWindow} of commits if a network partition isolates the primary`;
  return { bytesMax: null, because };
}

// ── disk space ───────────────────────────────────────────────────────────────────────────────

/**
 * Estimates WAL disk usage as `max_wal_size` or the amount that replication slots may retain for
 * disconnected standbys, whichever is larger.
 */
function estimateWalSpace({ postgres }: Spec, volumeBytes: number | null): DiskSpaceEstimate {
  const parameters = userParameters(postgres);
  const own = parameters['max_wal_size'] ?? '1GB';
  const slots = parameters['max_slot_wal_keep_size'];
  const usual = `normally ${own} (max_wal_size); with a disconnected standby:`;
  if (slots !== undefined) {
    const bound = slots.trim() === '-1' ? 'unlimited' : slots;
    const sizes = [bytesOf(own), bytesOf(slots)];
    return {
      bytesMax: sizes.includes(null) ? null : Math.max(...sizes.map(Number)),
      because: `${usual} ${bound} (max_slot_wal_keep_size)`,
    };
  }
  if (volumeBytes === null) {
    const least = formatSize(maxSlotWalKeepSizeMb(0) * MEGABYTE);
    const share = `${MAX_SLOT_WAL_DISK_FRACTION * 100}% of the volume or ${least}`;
    return { bytesMax: null, because: `${usual} ${share}, whichever is larger` };
  }
  const bytes = maxSlotWalKeepSizeMb(volumeBytes) * MEGABYTE;
  return {
    bytesMax: Math.max(bytes, bytesOf(own) ?? 0),
    because: `${usual} ${formatSize(bytes)} on a volume of ${formatApproximateSize(volumeBytes)}`,
  };
}

/**
 * Parses `max_wal_size` or `max_slot_wal_keep_size`, whose default unit is megabytes. Returns null
 * if the text is not a size.
 */
function bytesOf(text: string): number | null {
  const trimmed = text.trim();
  const parsed = parseSize(/^\d+$/.test(trimmed) ? `${trimmed}MB` : trimmed);
  return parsed.kind === 'value' ? parsed.value : null;
}

const formatApproximateSize = (bytes: number): string =>
  bytes < GIGABYTE ? formatSize(bytes) : `${Math.round((10 * bytes) / GIGABYTE) / 10}GB`;

/**
 * Estimates the archive's disk usage before compression, because the compression ratio is
 * unpredictable.
 */
function estimateArchiveSpace({ archive, backup, servers }: Spec): DiskSpaceEstimate {
  const { keep, maxAgeMs } = backup.retention;
  const wanted = [
    ...(keep === null ? [] : [`the newest ${pluralize(keep, 'backup', `${keep} backups`)}`]),
    ...(maxAgeMs === null ? [] : [`a ${formatDuration(maxAgeMs)} recovery window`]),
  ];
  const kept =
    wanted.length === 0
      ? 'retained indefinitely (spec.backup.retention sets no limit)'
      : `retaining ${wanted.join(' and ')}`;
  const isClosedEarly = servers.some(({ delayed }) => delayed?.replication === 'archive');
  const idle =
    archive.timeoutMs === 0 || !isClosedEarly
      ? ''
      : `; archive.timeout alone generates up to ${idlePerDay(archive.timeoutMs)} per day before compression`;
  const because = `backups and WAL (compression: ${archive.compression}), ${kept}${idle}`;
  return { bytesMax: null, because };
}

/**
 * The WAL generated per day by a nearly idle cluster, assuming one segment per `archive.timeout`
 * interval.
 */
const idlePerDay = (timeoutMs: number): string =>
  formatApproximateSize(Math.ceil(DAY_MS / timeoutMs) * SEGMENT_BYTES);
