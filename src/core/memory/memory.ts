/**
 * The leading operator's in-memory knowledge of a cluster. It is plain data, updated only by
 * `observe`, so the same events at the same times produce the same memory and the same decisions.
 */
import { type Grant, type Observation, type SwarmSeen, type UpdateMade } from '../observation';
import { type Report } from '../protocol';
import { type SpecRecord } from '../spec/spec';
import { type ClusterState } from '../state';
import { goalsReported, NO_GOALS, type ArchiveGoals } from './archive-goals';
import { endingSeen, isAtWork, type Contacts, type Endings } from './endings';
import { type MemoryEvent } from './events';
import { feedsReported, type Feeds } from './feeds';
import { leaseGranted, unknownLeases, type Leases } from './leases';
import { NO_REPORTS, withReport, withSequence, type Reports } from './reports';
import { streamsReported, type Streams } from './streams';
import { NO_VOLUMES, volumesRead, volumesRemoved, type Volumes } from './volumes';
import { gapBegun, gapReported, NO_GAP, type WriteGap } from './write-gap';

export interface Memory {
  /** When this operator became the leader. All times in this structure use its monotonic clock. */
  readonly leadingSinceMs: number;
  /** The term whose leases are tracked; null until this operator has taken over the cluster. */
  readonly term: number | null;
  readonly record: SpecRecord | null;
  readonly state: ClusterState | null;
  /** The current phase of the role change in progress. */
  readonly phase: { readonly id: string; readonly sinceMs: number } | null;
  readonly swarm: SwarmSeen | null;
  readonly reports: Reports;
  readonly gap: WriteGap;
  readonly streams: Streams;
  /** Absent in recordings from earlier versions. */
  readonly feeds?: Feeds;
  readonly archive: ArchiveGoals;
  readonly leases: Leases;
  readonly contacts: Contacts;
  readonly endings: Endings;
  readonly updates: Readonly<Record<string, UpdateMade>>;
  readonly volumes: Volumes;
}

export const emptyMemory = (nowMs: number): Memory => ({
  leadingSinceMs: nowMs,
  term: null,
  record: null,
  state: null,
  phase: null,
  swarm: null,
  reports: NO_REPORTS,
  gap: NO_GAP,
  streams: {},
  feeds: {},
  archive: NO_GOALS,
  leases: [],
  contacts: { connected: [], hungUpAtMs: {} },
  endings: {},
  updates: {},
  volumes: NO_VOLUMES,
});

/** Applies an event. Returns the same object if the event is a duplicate or outdated report. */
export function observe(memory: Memory, event: MemoryEvent, nowMs: number): Memory {
  const after = told(memory, event, nowMs);
  return after === memory ? memory : withEndings(after, nowMs);
}

function told(memory: Memory, event: MemoryEvent, nowMs: number): Memory {
  switch (event.kind) {
    case 'records':
      return recordsRead({ ...memory, record: event.record, state: event.state }, nowMs);
    case 'taken-over': {
      const leases = unknownLeases(event.leasesForMs, nowMs);
      return { ...memory, leases, term: memory.state?.term ?? 0 };
    }
    case 'swarm':
      return { ...memory, swarm: event.seen };
    case 'report':
      return reported(memory, event.report, nowMs);
    case 'report-refused':
      return { ...memory, reports: withSequence(memory.reports, event.report) };
    case 'lease':
      return { ...memory, leases: leaseGranted(memory.leases, event, nowMs) };
    case 'stop-ordered':
      return { ...memory, gap: gapBegun(memory.gap, nowMs) };
    case 'connected':
      return { ...memory, contacts: { ...memory.contacts, connected: event.bootIds } };
    case 'hung-up': {
      const hungUpAtMs = { ...memory.contacts.hungUpAtMs, [event.bootId]: nowMs };
      return { ...memory, contacts: { ...memory.contacts, hungUpAtMs } };
    }
    case 'service-updated': {
      const bootId = memory.reports.newest[event.server]?.report.bootId ?? null;
      return { ...memory, updates: { ...memory.updates, [event.server]: { atMs: nowMs, bootId } } };
    }
    case 'volumes-removed':
      return { ...memory, volumes: volumesRemoved(memory.volumes, event.server) };
  }
}

function reported(memory: Memory, report: Report, nowMs: number): Memory {
  const reports = withReport(memory.reports, report, nowMs);
  if (reports === memory.reports) return memory;
  return {
    ...memory,
    reports,
    gap: gapReported(memory.gap, report, { state: memory.state, reports: reports.newest }, nowMs),
    streams: streamsReported(memory.streams, report, nowMs),
    feeds: feedsReported(memory.feeds ?? {}, report, nowMs),
    archive: goalsReported(memory.archive, report, nowMs),
  };
}

function recordsRead(memory: Memory, nowMs: number): Memory {
  const { state, phase } = memory;
  const change = state?.change ?? null;
  const id = change === null ? null : `${change.id} ${change.phase}`;
  const isSame = id === (phase?.id ?? null);
  return {
    ...memory,
    ...newTerm(memory, nowMs),
    volumes: volumesRead(memory.volumes, state, nowMs),
    phase: isSame ? phase : id === null ? null : { id, sinceMs: nowMs },
  };
}

/** A new primary has no lease yet. Assuming one gives it time to request its first. */
function newTerm({ term, state }: Memory, nowMs: number): Partial<Pick<Memory, 'term' | 'leases'>> {
  if (term === null || state === null || state.term === term) return {};
  return { term: state.term, leases: unknownLeases(state.contract?.ttlMs ?? 0, nowMs) };
}

const seenIn = ({ reports, swarm }: Memory): Pick<Observation, 'reports' | 'swarm'> => ({
  reports: reports.newest,
  swarm,
});

function withEndings(memory: Memory, nowMs: number): Memory {
  const seen = seenIn(memory);
  const endings = memory.leases.reduce(
    (all, { taskId }) =>
      taskId === null ? all : endingSeen(all, taskId, seen, memory.contacts, nowMs),
    memory.endings,
  );
  return endings === memory.endings ? memory : { ...memory, endings };
}

/** Derives the current observation, which is the part of the memory that `decide` may use. */
export function observationOf(memory: Memory, nowMs: number): Observation {
  const { gap, archive, volumes } = memory;
  return {
    ...seenIn(memory),
    phaseSinceMs: memory.phase?.sinceMs ?? null,
    writeGapMs: gap.answeredMs ?? gap.measuredMs,
    grants: grantsOf(withEndings(memory, nowMs), nowMs),
    acceptedAtMs: gap.acceptedAtMs,
    obeyingSinceMs: gap.obeying?.sinceMs ?? null,
    streamingSinceMs: memory.streams,
    ...(memory.feeds === undefined ? {} : { feeds: memory.feeds }),
    lateSinceMs: Object.fromEntries(
      Object.entries(archive.goals).map(([server, { sinceMs }]) => [server, sinceMs]),
    ),
    updates: memory.updates,
    volumesForgottenAtMs: volumes.forgottenAtMs,
    volumesRemoved: volumes.removed,
    leadingSinceMs: memory.leadingSinceMs,
  };
}

const grantsOf = (memory: Memory, nowMs: number): readonly Grant[] =>
  memory.leases.map((grant) => {
    const { taskId } = grant;
    if (taskId === null) return grant;
    const isAlive = isAtWork(memory.endings, taskId, seenIn(memory), memory.contacts, nowMs);
    return isAlive ? { ...grant, isConnected: true } : grant;
  });

/** When the last lease expires. */
export const leasesEndAtMs = ({ leases }: Memory): number =>
  Math.max(-Infinity, ...leases.map(({ endsAtMs }) => endsAtMs));
