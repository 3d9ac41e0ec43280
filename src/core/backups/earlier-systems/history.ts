/**
 * A major upgrade and its undo each continue the cluster on a different database system, with its own
 * archive. The changes are stored with the archives, so that a restore can choose the right system.
 */
import { type RestoreRequest } from '../archive/choose-backup';
import { type ClusterState } from '../../model/state';
import { type SystemChange } from '../../model/types/major-upgrade';

/** The directory, locally and off site, in which each change is the name of an empty entry. */
export const SYSTEM_CHANGES_DIRECTORY = 'upgrades';

export const formatSystemChange = ({ atMs, from, to, timeline }: SystemChange): string =>
  `${atMs}-${from}-${timeline}-${to}`;

export const parseSystemChanges = (names: readonly string[]): readonly SystemChange[] =>
  names.flatMap((name) => {
    const [, at, from, timeline, to] = /^(\d+)-(\d+)-(\d+)-(\d+)$/.exec(name) ?? [];
    return from === undefined || to === undefined
      ? []
      : { from, to, atMs: Number(at), timeline: Number(timeline) };
  });

export function listSystemChanges(state: ClusterState): readonly SystemChange[] {
  const { systemChanges, systemIdentifier: to, retiredSystems, majorUpgrade } = state;
  if (systemChanges.length > 0 || to === null) return systemChanges;
  return [
    ...retiredSystems,
    ...(majorUpgrade?.original === undefined ? [] : [majorUpgrade.original]),
  ]
    .map(({ systemIdentifier: from }) => ({ from, to, atMs: 0, timeline: 0 }))
    .filter(({ from }) => from !== to);
}

export const MAX_SYSTEM_CHANGES = 16;

/** Returns the changes with one to the system `to` added. Their order survives a clock that went back. */
export function addSystemChange(
  state: ClusterState,
  to: string,
  at: string,
): readonly SystemChange[] {
  const [known, from] = [listSystemChanges(state), state.systemIdentifier];
  if (from === null || from === to) return known;
  const atMs = Math.max(Date.parse(at), (known.at(-1)?.atMs ?? 0) + 1);
  return [...known, { from, to, atMs, timeline: state.timeline ?? 0 }].slice(-MAX_SYSTEM_CHANGES);
}

export interface ArchivedSystem {
  readonly systemIdentifier: string;
  readonly changes: readonly SystemChange[];
  /** The ID of the newest backup, even an unusable one. IDs sort by time. */
  readonly newestBackup: string | undefined;
  /** Known for an off-site copy, which a restored cluster can continue. */
  readonly newestTimeline?: number;
}

/**
 * Returns the system that was current at a restore's target time, or the last one for any other
 * target. Returns null if the history does not decide, or if the request names a backup.
 */
export function chooseSystemByHistory(
  { backup, target: { point } }: RestoreRequest,
  systems: readonly ArchivedSystem[],
): string | null {
  const changes = systems.flatMap((each) => each.changes).toSorted((a, b) => a.atMs - b.atMs);
  const [first, last] = [changes[0], changes.at(-1)];
  if (backup !== null || first === undefined || last === undefined) return null;
  if (!isOnlyHistory(changes, last, systems)) return null;
  if (point.kind !== 'time') return last.to;
  const before = changes.findLast(({ atMs }) => atMs <= Date.parse(point.time));
  if (before === undefined) return first.from;
  return before.atMs === 0 ? null : before.to;
}

/** False if a different cluster has used the same name, or has continued a replaced system. */
function isOnlyHistory(
  changes: readonly SystemChange[],
  last: SystemChange,
  systems: readonly ArchivedSystem[],
): boolean {
  const isContinued = ({ systemIdentifier, newestTimeline = 0 }: ArchivedSystem): boolean => {
    const ended = changes.findLast(({ from }) => from === systemIdentifier)?.timeline ?? 0;
    return systemIdentifier !== last.to && ended > 0 && newestTimeline > ended;
  };
  if (systems.some(isContinued)) return false;
  const related = new Set([last.to]);
  for (const { from, to } of changes.toReversed()) if (related.has(to)) related.add(from);
  const current = systems.find(({ systemIdentifier }) => systemIdentifier === last.to);
  const changedAt = new Date(last.atMs).toISOString().replaceAll(/[-:]|\.\d+/g, '');
  return systems.every(
    ({ systemIdentifier, newestBackup }) =>
      newestBackup === undefined ||
      (related.has(systemIdentifier) &&
        (newestBackup <= changedAt || newestBackup <= (current?.newestBackup ?? ''))),
  );
}

/** Explains that the chosen system cannot be restored, although others can. */
export const describeSystemWithoutBackup = (systemIdentifier: string, others: string): string =>
  `the recovery target belongs to database ${systemIdentifier}, which has no usable backup. A major upgrade or its undo replaced the database, and each has its own backups: ${others}. To restore one of those, specify it in spec.bootstrap.restore.backup`;

/** Explains that clients used a different system at the target time, or returns null. */
export function describeOtherSystemAt(
  { target: { point, timeline } }: RestoreRequest,
  system: Pick<ArchivedSystem, 'systemIdentifier' | 'changes'> | undefined,
): string | null {
  if (point.kind !== 'time' || timeline !== 'latest' || system === undefined) return null;
  const changes = system.changes.toSorted((a, b) => a.atMs - b.atMs);
  const index = changes.findIndex(({ atMs }) => atMs > Date.parse(point.time));
  const next = changes[index];
  if (next === undefined || index === 0 || next.from === system.systemIdentifier) return null;
  return `at that time, the cluster used database ${next.from}, which a major upgrade or its undo replaced at ${new Date(next.atMs).toISOString()}. Restore that time into a new cluster with the PostgreSQL version of that database`;
}
