/**
 * Detects containers that are still running although Swarm reports that they exited. A reported
 * exit is trusted once the container has disconnected or stopped reporting. If the container shows
 * any activity after the reported exit, Swarm's status for that container is ignored from then on.
 */
import { type ClusterObservation } from '../observation';
import { HEARTBEAT_INTERVAL_MS } from '../protocol';
import { isTaskTerminated } from '../swarm/tasks';

/** How long a connection can appear open after its container has exited. */
const CONNECTION_LINGER_MS = 300;
/** The longest expected gap between reports from a connected instance manager. */
const SILENT_MS = HEARTBEAT_INTERVAL_MS + 500;

/** The connection state of the instance managers, by boot ID. */
export interface InstanceConnections {
  /** The instance managers that have an open long-poll request. */
  readonly connected: readonly string[];
  /** When each instance manager last closed its long-poll connection. */
  readonly hungUpAtMs: Readonly<Record<string, number>>;
}

/** The container exits that Swarm has reported, keyed by task ID. */
export type ContainerExits = Readonly<
  Record<string, { readonly endedAtMs: number; readonly isMistaken: boolean }>
>;

type ReportsAndSwarm = Pick<ClusterObservation, 'reports' | 'swarm'>;

/** Records when Swarm reported this container's exit, and whether later activity contradicts it. */
export function recordContainerExit(
  before: ContainerExits,
  taskId: string,
  observed: ReportsAndSwarm,
  { connected }: InstanceConnections,
  nowMs: number,
): ContainerExits {
  if (observed.swarm === null || !isTaskTerminated(observed.swarm, taskId)) return before;
  const known = before[taskId] ?? { endedAtMs: observed.swarm.seenAtMs, isMistaken: false };
  const isConnected = connected.includes(findTaskReport(taskId, observed)?.report.bootId ?? '');
  const signs = [
    lastReportAtMs(taskId, observed),
    lastStreamingAtMs(taskId, observed) - CONNECTION_LINGER_MS,
    isConnected ? nowMs - CONNECTION_LINGER_MS : -Infinity,
  ];
  const isMistaken = known.isMistaken || Math.max(...signs) > known.endedAtMs;
  if (known === before[taskId] && isMistaken === known.isMistaken) return before;
  return { ...before, [taskId]: { ...known, isMistaken } };
}

/** Whether the container must be assumed to be running, regardless of its status in Swarm. */
export function isContainerPossiblyRunning(
  endings: ContainerExits,
  taskId: string,
  observed: ReportsAndSwarm,
  { connected, hungUpAtMs }: InstanceConnections,
  nowMs: number,
): boolean {
  const bootId = findTaskReport(taskId, observed)?.report.bootId ?? '';
  if (connected.includes(bootId)) return true;
  const ending = endings[taskId];
  if (ending === undefined || !isTaskTerminated(observed.swarm, taskId)) return false;
  if (ending.isMistaken) return true;
  const reportedAtMs = lastReportAtMs(taskId, observed);
  const disconnectedAtMs = hungUpAtMs[bootId];
  const hasHungUp = disconnectedAtMs !== undefined && disconnectedAtMs >= reportedAtMs;
  return !hasHungUp && nowMs - Math.max(ending.endedAtMs, reportedAtMs) < SILENT_MS;
}

/**
 * Whether the container had been unreachable for longer than the lease duration when Swarm reported
 * its exit.
 */
export function isExitReportLate(
  endings: ContainerExits,
  { taskId, endsAtMs }: { readonly taskId: string; readonly endsAtMs: number },
  observed: ReportsAndSwarm,
  ttlMs: number,
): boolean {
  const endedAtMs = endings[taskId]?.endedAtMs ?? -Infinity;
  return endedAtMs > Math.max(endsAtMs, lastReportAtMs(taskId, observed) + ttlMs);
}

const findTaskReport = (
  taskId: string,
  { reports }: ReportsAndSwarm,
): ReportsAndSwarm['reports'][string] | undefined =>
  Object.values(reports).find(({ report }) => report.taskId === taskId);

const lastReportAtMs = (taskId: string, observed: ReportsAndSwarm): number =>
  findTaskReport(taskId, observed)?.seenAtMs ?? -Infinity;

/** The time of the latest report from a standby that streams from this container. */
function lastStreamingAtMs(taskId: string, observed: ReportsAndSwarm): number {
  const own = findTaskReport(taskId, observed)?.report.server;
  const downstreamReports = Object.values(observed.reports).filter(({ report: { postgres } }) => {
    const receiver = postgres.state === 'standby' ? postgres.receiver : null;
    return receiver?.status === 'streaming' && receiver.host === own;
  });
  return Math.max(-Infinity, ...downstreamReports.map(({ seenAtMs }) => seenAtMs));
}
