/** Decides which servers link their files in an upgrade, and when they are ready to. */
import { type Lsn } from '../../postgres/lsn';
import { bytesBehind, type Position, positionAt } from '../../postgres/position';
import { hasDelayedReplay } from '../../model/delayed-standby';
import { type ClusterView, type ServerView } from '../../model/situation';
import {
  type MajorUpgradeOrder,
  type MajorUpgradeReport,
} from '../../model/protocol/major-upgrade';
import { type MajorUpgradeTask, type UpgradeMethod } from '../../model/types/major-upgrade';

/** A standby replays this much WAL in less time than pg_upgrade takes. */
const MAX_REPLAY_LAG_BYTES = 64 * 1024 ** 2;

const MIN_FREE_BYTES = 256 * 1024 ** 2;
/** A share of the data's size. */
const FREE_SHARE = 0.03;

export const listCurrentStandbys = ({ servers, primary }: ClusterView): readonly ServerView[] =>
  servers.filter((server) => server !== primary && !hasDelayedReplay(server.spec));

/** An undo copy lacks the rows of unlogged tables, which a lone server keeps in every other case. */
export function chooseLinkedServers(view: ClusterView): readonly string[] {
  const { primary } = view;
  const standbys = listCurrentStandbys(view);
  if (primary === null) return [];
  if (standbys.length === 0 && (primary.lastReport?.contents?.unlogged.count ?? 0) > 0) return [];
  return [primary, ...standbys].map(({ name }) => name);
}

export const chooseUpgradeMethod = (view: ClusterView): UpgradeMethod =>
  listCurrentStandbys(view).length + chooseLinkedServers(view).length > 0 ? 'link' : 'copy';

export const listLinkedServers = ({ servers, state }: ClusterView): readonly ServerView[] =>
  servers.filter(({ name }) => state.majorUpgrade?.attempt?.linked?.includes(name));

export const isMakingUndoCopies = ({ phase, attempt }: MajorUpgradeTask): boolean =>
  phase === 'preparing' && attempt?.linked !== undefined && attempt.copiedAt === undefined;

function findUndoCopy(
  { report }: ServerView,
  { state }: ClusterView,
): MajorUpgradeReport['undoCopy'] {
  const copy = report?.majorUpgrade?.undoCopy;
  return copy?.id === state.majorUpgrade?.attempt?.id ? copy : undefined;
}

/** The WAL of an undo copy keeps growing, and must not take the space that PostgreSQL needs. */
export function findUndoCopyFailure(view: ClusterView): string | null {
  const rehearsal = view.state.majorUpgrade?.rehearsal;
  const reserve = Math.max(
    MIN_FREE_BYTES,
    rehearsal?.problem === null ? rehearsal.dataBytes * FREE_SHARE : 0,
  );
  for (const server of listLinkedServers(view)) {
    const problem =
      findUndoCopy(server, view)?.problem ??
      ((server.report?.dataVolume?.freeBytes ?? Infinity) < reserve
        ? 'its data volume is nearly full'
        : null);
    if (problem !== null) return `${server.name} could not copy its data for an undo: ${problem}`;
  }
  return null;
}

/** Returns null if every undo copy is complete. */
export function describeIncompleteUndoCopy(view: ClusterView): string | null {
  for (const server of listLinkedServers(view)) {
    const { progress = 'not started' } = findUndoCopy(server, view) ?? {};
    if (progress !== null) return `${server.name} is copying its data for an undo (${progress})`;
  }
  return findUndoCopyFailure(view);
}

/** Returns why a server could not link its files if the primary stopped now. */
export function findLinkingDelay(view: ClusterView): string | null {
  const end = view.primary?.asPrimary;
  const behind = listLinkedServers(view).find(
    (server) => end != null && isBehind(server, end, MAX_REPLAY_LAG_BYTES),
  );
  return behind === undefined
    ? describeIncompleteUndoCopy(view)
    : `${behind.name} is behind with its WAL replay`;
}

/** Whether a running standby has yet to replay the primary's shutdown checkpoint. */
export const isReplayPending = (view: ClusterView, endLsn: Lsn): boolean =>
  listLinkedServers(view).some((server) =>
    isBehind(server, { timeline: view.state.timeline ?? 1, lsn: endLsn }, 0),
  );

function isBehind({ asStandby }: ServerView, end: Position, bytesMax: number): boolean {
  if (asStandby === null) return false;
  const replayed = positionAt(asStandby, asStandby.replayedLsn);
  return bytesBehind(replayed, end, { diverged: Infinity, unknown: Infinity }) > bytesMax;
}

/** Returns null if the standby must be cloned. The standby itself checks how far it has replayed. */
export function findLinkOrder(
  { state }: ClusterView,
  { name, lastReport }: ServerView,
): MajorUpgradeOrder | null {
  const { majorUpgrade: task, systemIdentifier } = state;
  if (
    task?.attempt === undefined ||
    task.original?.end === undefined ||
    systemIdentifier === null
  ) {
    return null;
  }
  const { id, server, linked = [] } = task.attempt;
  const { attempt, hasUndoCopy } = lastReport?.majorUpgrade ?? {};
  const isUpgraded =
    systemIdentifier !== task.original.systemIdentifier && state.primary === server;
  const mayLink = linked.includes(name) && hasUndoCopy === true && attempt?.id !== id;
  return isUpgraded && mayLink
    ? { step: 'link', id, server, systemIdentifier, end: task.original.end }
    : null;
}
