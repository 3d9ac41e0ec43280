/**
 * The operator leader's in-memory knowledge of a cluster. It is plain data that only
 * `applyCacheEvent` updates, so replaying the same events with the same timestamps produces the
 * same decisions.
 */
import {
  type LeaseGrant,
  type ClusterObservation,
  type ObservedSwarm,
  type ServiceUpdateRecord,
} from '../../model/observation';
import { type Report } from '../../model/protocol';
import { type SpecRecord } from '../../model/spec/spec';
import { type ClusterState, type PrimaryPosition } from '../../model/state';
import {
  updateArchiveReplayTargets,
  EMPTY_ARCHIVE_REPLAY_TARGETS,
  type ArchiveReplayTargets,
} from './archive-replay-targets';
import { type ClusterCacheEvent } from './events';
import {
  updateUpstreamConnections,
  type UpstreamConnections,
} from '../../model/upstream-connections';
import { advancePrimaryPosition } from './primary-position';
import {
  EMPTY_TRACKED_REPORTS,
  recordServerReport,
  recordReportSequence,
  type TrackedReports,
} from './reports';
import { updateStreamingStartTimes, type StreamingStartTimes } from './streams';
import {
  EMPTY_TRACKED_VOLUMES,
  updateTrackedVolumes,
  markVolumesRemoved,
  type TrackedVolumes,
} from './volumes';
import {
  recordWriteDowntimeStart,
  updateWriteDowntime,
  NO_WRITE_DOWNTIME,
  type WriteDowntime,
} from './write-downtime';

export interface ClusterCacheState {
  /** When this operator became the leader. All times in this structure use its monotonic clock. */
  readonly leadingSinceMs: number;
  /** The term whose leases are tracked; null until this operator has taken over the cluster. */
  readonly term: number | null;
  readonly record: SpecRecord | null;
  readonly state: ClusterState | null;
  /** The current phase of the role change in progress. */
  readonly phase: {
    readonly id: string;
    readonly sinceMs: number;
    /** When the old primary last reported that its checkpoint was making progress. */
    readonly progressedAtMs?: number;
  } | null;
  /** The pending promotion request, which its timestamp identifies. */
  readonly request?: { readonly at: string; readonly sinceMs: number } | null;
  readonly swarm: ObservedSwarm | null;
  readonly reports: TrackedReports;
  /**
   * The primary's highest observed LSN. Absent in decision recordings made by earlier pgswarm
   * versions.
   */
  readonly primaryPosition?: PrimaryPosition | null;
  readonly gap: WriteDowntime;
  readonly streams: StreamingStartTimes;
  /**
   * The state of each standby's upstream connection. Absent in decision recordings made by earlier
   * versions.
   */
  readonly feeds?: UpstreamConnections;
  readonly archive: ArchiveReplayTargets;
  readonly leases: readonly LeaseGrant[];
  readonly updates: Readonly<Record<string, ServiceUpdateRecord>>;
  readonly volumes: TrackedVolumes;
  readonly isCutOff?: boolean;
  readonly isOverlayFailing?: boolean;
  readonly unansweredAtMs?: ClusterObservation['unansweredAtMs'];
}

export const createEmptyClusterCache = (nowMs: number): ClusterCacheState => ({
  leadingSinceMs: nowMs,
  term: null,
  record: null,
  state: null,
  phase: null,
  swarm: null,
  reports: EMPTY_TRACKED_REPORTS,
  gap: NO_WRITE_DOWNTIME,
  streams: {},
  feeds: {},
  archive: EMPTY_ARCHIVE_REPLAY_TARGETS,
  leases: [],
  updates: {},
  volumes: EMPTY_TRACKED_VOLUMES,
});

/** Applies an event. Returns the same object if the event is a duplicate or outdated report. */
export function applyCacheEvent(
  memory: ClusterCacheState,
  event: ClusterCacheEvent,
  nowMs: number,
): ClusterCacheState {
  switch (event.kind) {
    case 'records':
      return applyRecords({ ...memory, record: event.record, state: event.state }, nowMs);
    case 'taken-over': {
      const leases = [{ endsAtMs: nowMs + event.leasesForMs }];
      return { ...memory, leases, term: memory.state?.term ?? 0 };
    }
    case 'swarm':
      return { ...memory, swarm: event.seen };
    case 'overlay':
      return { ...memory, isCutOff: event.isCutOff, isOverlayFailing: event.isFailing === true };
    case 'report':
      return applyReport(memory, event.report, nowMs);
    case 'report-refused':
      return { ...memory, reports: recordReportSequence(memory.reports, event.report) };
    case 'lease': {
      const endsAtMs = Math.max(lastLeaseExpiryMs(memory), nowMs + event.leaseMs);
      return { ...memory, leases: [{ endsAtMs }] };
    }
    case 'stop-ordered':
      return { ...memory, gap: recordWriteDowntimeStart(memory.gap, nowMs) };
    case 'service-updated': {
      const bootId = memory.reports.newest[event.server]?.report.bootId ?? null;
      return { ...memory, updates: { ...memory.updates, [event.server]: { atMs: nowMs, bootId } } };
    }
    case 'volumes-removed':
      return { ...memory, volumes: markVolumesRemoved(memory.volumes, event.server) };
    // Recordings of earlier versions contain other events.
    default:
      return memory;
  }
}

function applyReport(memory: ClusterCacheState, report: Report, nowMs: number): ClusterCacheState {
  const reports = recordServerReport(memory.reports, report, nowMs);
  if (reports === memory.reports) return memory;
  const hasProgressed = report.isCheckpointing === true && report.server === memory.state?.primary;
  return {
    ...memory,
    ...(hasProgressed && memory.phase !== null
      ? { phase: { ...memory.phase, progressedAtMs: nowMs } }
      : {}),
    ...(report.problem?.reason === 'NotAnswering'
      ? { unansweredAtMs: { ...memory.unansweredAtMs, [report.server]: nowMs } }
      : {}),
    reports,
    primaryPosition: advancePrimaryPosition(memory.primaryPosition ?? null, report, memory.state),
    gap: updateWriteDowntime(
      memory.gap,
      report,
      { state: memory.state, reports: reports.newest },
      nowMs,
    ),
    streams: updateStreamingStartTimes(memory.streams, report, nowMs),
    feeds: updateUpstreamConnections(memory.feeds ?? {}, report, nowMs),
    archive: updateArchiveReplayTargets(memory.archive, report, nowMs),
  };
}

function applyRecords(memory: ClusterCacheState, nowMs: number): ClusterCacheState {
  const { state, phase } = memory;
  const change = state?.change ?? null;
  const id = change === null ? null : `${change.id} ${change.phase}`;
  const isSame = id === (phase?.id ?? null);
  return {
    ...memory,
    ...newTerm(memory, nowMs),
    volumes: updateTrackedVolumes(memory.volumes, state, nowMs),
    phase: isSame ? phase : id === null ? null : { id, sinceMs: nowMs },
    request: trackRequest(memory, nowMs),
  };
}

function trackRequest(
  { state, request }: ClusterCacheState,
  nowMs: number,
): Required<ClusterCacheState>['request'] {
  const at = state?.request?.at;
  if (at === undefined) return null;
  return request?.at === at ? request : { at, sinceMs: nowMs };
}

/**
 * Starts tracking a new term. The new primary is assumed to hold a lease, so that it is not
 * considered failed before it has had time to request one.
 */
function newTerm(
  { term, state }: ClusterCacheState,
  nowMs: number,
): Partial<Pick<ClusterCacheState, 'term' | 'leases'>> {
  if (term === null || state === null || state.term === term) return {};
  return { term: state.term, leases: [{ endsAtMs: nowMs + (state.contract?.ttlMs ?? 0) }] };
}

/** Builds the observation that is passed to `decide` from the operator's in-memory state. */
export function buildObservation(memory: ClusterCacheState): ClusterObservation {
  const { gap, archive, volumes } = memory;
  return {
    reports: memory.reports.newest,
    swarm: memory.swarm,
    ...phaseTimes(memory),
    ...(memory.request == null ? {} : { requestSinceMs: memory.request.sinceMs }),
    writeGapMs: gap.answeredMs ?? gap.measuredMs,
    grants: memory.leases,
    ...(memory.primaryPosition == null ? {} : { primaryPosition: memory.primaryPosition }),
    acceptedAtMs: gap.acceptedAtMs,
    primaryTaskSinceMs: gap.primaryTask?.sinceMs ?? null,
    streamingSinceMs: memory.streams,
    ...(memory.feeds === undefined ? {} : { feeds: memory.feeds }),
    lateSinceMs: Object.fromEntries(
      Object.entries(archive.goals).map(([server, { sinceMs }]) => [server, sinceMs]),
    ),
    updates: memory.updates,
    volumesForgottenAtMs: volumes.forgottenAtMs,
    volumesRemoved: volumes.removed,
    leadingSinceMs: memory.leadingSinceMs,
    ...(memory.unansweredAtMs === undefined ? {} : { unansweredAtMs: memory.unansweredAtMs }),
    ...(memory.isCutOff === true ? { isCutOff: true } : {}),
    ...(memory.isOverlayFailing === true ? { isOverlayFailing: true } : {}),
  };
}

const phaseTimes = ({
  phase,
}: ClusterCacheState): Pick<ClusterObservation, 'phaseSinceMs' | 'phaseProgressedAtMs'> => ({
  phaseSinceMs: phase?.sinceMs ?? null,
  ...(phase?.progressedAtMs === undefined ? {} : { phaseProgressedAtMs: phase.progressedAtMs }),
});

/** Returns the time by which all granted leases will have expired. */
export const lastLeaseExpiryMs = ({ leases }: ClusterCacheState): number =>
  Math.max(-Infinity, ...leases.map(({ endsAtMs }) => endsAtMs));
