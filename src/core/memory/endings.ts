/**
 * Containers that are at work although Swarm calls them ended. One that has really ended has hung up
 * since it was last heard, or is silent from then on; one that is heard of later proves Swarm mistaken,
 * and what that says of it is worth nothing any more, also when it falls silent.
 */
import { type Observation } from '../observation';
import { HEARTBEAT_MS } from '../protocol';
import { hasEnded } from '../swarm/tasks';

/** Of one that has ended, a connection may seem to be open for so long. */
const SEEMS_OPEN_MS = 300;
/** Who has not hung up would have been heard by then. */
const SILENT_MS = HEARTBEAT_MS + 500;

/** What is known of an instance manager's connections, by boot id. */
export interface Contacts {
  /** They hold a question open. */
  readonly connected: readonly string[];
  /** When each of them last broke one off. */
  readonly hungUpAtMs: Readonly<Record<string, number>>;
}

/** By Swarm's task. */
export type Endings = Readonly<
  Record<string, { readonly endedAtMs: number; readonly isMistaken: boolean }>
>;

type Seen = Pick<Observation, 'reports' | 'swarm'>;

/** What Swarm says of this container, and whether it is wrong, by all that is known now. */
export function endingSeen(
  before: Endings,
  taskId: string,
  seen: Seen,
  { connected }: Contacts,
  nowMs: number,
): Endings {
  if (seen.swarm === null || !hasEnded(seen.swarm, taskId)) return before;
  const known = before[taskId] ?? { endedAtMs: seen.swarm.seenAtMs, isMistaken: false };
  const isConnected = connected.includes(holderOf(taskId, seen)?.report.bootId ?? '');
  const signs = [
    ownSign(taskId, seen),
    streamSign(taskId, seen) - SEEMS_OPEN_MS,
    isConnected ? nowMs - SEEMS_OPEN_MS : -Infinity,
  ];
  const isMistaken = known.isMistaken || Math.max(...signs) > known.endedAtMs;
  if (known === before[taskId] && isMistaken === known.isMistaken) return before;
  return { ...before, [taskId]: { ...known, isMistaken } };
}

/** Whether it is at work, whatever Swarm says. */
export function isAtWork(
  endings: Endings,
  taskId: string,
  seen: Seen,
  { connected, hungUpAtMs }: Contacts,
  nowMs: number,
): boolean {
  const bootId = holderOf(taskId, seen)?.report.bootId ?? '';
  if (connected.includes(bootId)) return true;
  const ending = endings[taskId];
  if (ending === undefined || !hasEnded(seen.swarm, taskId)) return false;
  if (ending.isMistaken) return true;
  const reportedAtMs = ownSign(taskId, seen);
  const brokenOffAtMs = hungUpAtMs[bootId];
  const hasHungUp = brokenOffAtMs !== undefined && brokenOffAtMs >= reportedAtMs;
  return !hasHungUp && nowMs - Math.max(ending.endedAtMs, reportedAtMs) < SILENT_MS;
}

const holderOf = (taskId: string, { reports }: Seen): Seen['reports'][string] | undefined =>
  Object.values(reports).find(({ report }) => report.taskId === taskId);

const ownSign = (taskId: string, seen: Seen): number =>
  holderOf(taskId, seen)?.seenAtMs ?? -Infinity;

/** The last word of a standby that streams from it. */
function streamSign(taskId: string, seen: Seen): number {
  const own = holderOf(taskId, seen)?.report.server;
  const fed = Object.values(seen.reports).filter(({ report: { postgres } }) => {
    const receiver = postgres.state === 'standby' ? postgres.receiver : null;
    return receiver?.status === 'streaming' && receiver.host === own;
  });
  return Math.max(-Infinity, ...fed.map(({ seenAtMs }) => seenAtMs));
}
