/**
 * Finds the oldest segment of each timeline that a set of backups needs. A backup can be recovered
 * along every timeline that descends from it, including abandoned timelines. The timelines are
 * arranged as a tree, so that the cost for each backup is proportional to their number.
 */
import { type BaseBackup } from '../archive/backups';
import { extendsHistoryByOne } from '../archive/compact-histories';
import { segmentNumberAtLsn } from '../archive/wal-files';
import { type Lsn } from '../../postgres/lsn';
import { hasReached, positionAt } from '../../postgres/position';
import {
  findTimelineHistory,
  timelineRanges,
  type TimelineHistory,
  type TimelineHistoryFiles,
} from '../../postgres/timelines';

export interface WalRequirement {
  /** The backup that needs the segment. */
  readonly id: string;
  readonly from: number;
}

interface TimelineNode {
  readonly timeline: number;
  readonly startLsn: Lsn;
  readonly startSegment: number;
  readonly parent: TimelineNode | null;
  /** False for an ancestor as seen by a history that contradicts the ancestor's own history. */
  readonly isTarget: boolean;
}

export function findNeededWal(
  backups: readonly BaseBackup[],
  archive: {
    readonly histories: TimelineHistoryFiles;
    readonly segmentBytes: number;
    /** The timelines that have archived WAL. */
    readonly timelines: readonly number[];
  },
): ReadonlyMap<number, WalRequirement> {
  const { histories, segmentBytes, timelines } = archive;
  const nodes = backups.length === 0 ? [] : getTimelineTree(histories, segmentBytes);
  const needs = new Map<number, WalRequirement>();
  for (const backup of backups) {
    const first = segmentNumberAtLsn(backup.startLsn, segmentBytes);
    const need = (timeline: number, from: number): void => {
      if (from < (needs.get(timeline)?.from ?? Infinity)) {
        needs.set(timeline, { id: backup.id, from });
      }
    };
    const targets = findReachableTargets(backup, nodes);
    // If no timeline history is known for the backup, assume that it could need any timeline.
    if (targets.size === 0) for (const timeline of timelines) need(timeline, first);
    for (const target of targets) {
      need(target.timeline, Math.max(target.startSegment, first));
      // The segment that contains a timeline switch belongs to the new timeline.
      for (
        let child = target;
        child.parent !== null && child.startSegment > first;
        child = child.parent
      ) {
        const { parent } = child;
        if (targets.has(parent)) break;
        if (parent.startSegment < child.startSegment) {
          need(parent.timeline, Math.max(parent.startSegment, first));
        }
      }
    }
  }
  return needs;
}

/** `nodes` must list parents before their children. */
function findReachableTargets(
  { timeline, stopLsn }: BaseBackup,
  nodes: readonly TimelineNode[],
): ReadonlySet<TimelineNode> {
  const reachable = new Set<TimelineNode>();
  for (const node of nodes) {
    const { parent } = node;
    const isDescendant =
      parent !== null &&
      reachable.has(parent) &&
      (parent.timeline !== timeline ||
        hasReached(
          positionAt(parent, node.startLsn),
          { timeline, lsn: stopLsn },
          { diverged: false, unknown: true },
        ));
    if (node.timeline === timeline || isDescendant) reachable.add(node);
  }
  for (const node of reachable) if (!node.isTarget) reachable.delete(node);
  return reachable;
}

/** Building the tree reads every history, whose total length grows quadratically. */
const treeCache = new WeakMap<
  TimelineHistoryFiles,
  { readonly segmentBytes: number; readonly nodes: readonly TimelineNode[] }
>();

function getTimelineTree(
  histories: TimelineHistoryFiles,
  segmentBytes: number,
): readonly TimelineNode[] {
  const known = treeCache.get(histories);
  if (known?.segmentBytes === segmentBytes) return known.nodes;
  const nodes = buildTimelineTree(histories, segmentBytes);
  treeCache.set(histories, { segmentBytes, nodes });
  return nodes;
}

function buildTimelineTree(
  histories: TimelineHistoryFiles,
  segmentBytes: number,
): readonly TimelineNode[] {
  const nodes: TimelineNode[] = [];
  const targets = new Map<number, { node: TimelineNode; history: TimelineHistory['history'] }>();
  const add = (
    timeline: number,
    startLsn: Lsn,
    parent: TimelineNode | null,
    isTarget: boolean,
  ): TimelineNode => {
    const node = {
      timeline,
      startLsn,
      startSegment: segmentNumberAtLsn(startLsn, segmentBytes),
      parent,
      isTarget,
    };
    nodes.push(node);
    return node;
  };
  for (const timeline of listKnownTimelines(histories)) {
    const history = findTimelineHistory(timeline, histories)?.history ?? [];
    const last = history.at(-1);
    const known = targets.get(last?.timeline ?? 0);
    const parent =
      known !== undefined && extendsHistoryByOne(history, known.history)
        ? known.node
        : timelineRanges({ timeline, history })
            .slice(0, -1)
            .reduce<TimelineNode | null>(
              (above, each) => add(each.timeline, each.fromLsn, above, false),
              null,
            );
    targets.set(timeline, { node: add(timeline, last?.endLsn ?? '0/0', parent, true), history });
  }
  return nodes;
}

function listKnownTimelines(histories: TimelineHistoryFiles): readonly number[] {
  const timelines = new Set([1, ...Object.keys(histories).map(Number)]);
  for (const history of Object.values(histories)) {
    for (const { timeline } of history) timelines.add(timeline);
  }
  return [...timelines].sort((a, b) => a - b);
}
