/**
 * Describes how much data a promotion could lose, so that the user can decide whether to proceed.
 */
import { highestReceivedLsn } from '../../core/availability/failover/candidate-wal';
import { hasAmbiguousWal } from '../../core/availability/failover/manual-timelines';
import { findLastUsedTimeline } from '../../core/availability/failover/pending-promotion';
import { lastKnownPrimaryPosition } from '../../core/availability/failover/primary-position';
import { bytesBehind, type Position, positionAt } from '../../core/postgres/position';
import { type ServerView, type ClusterView } from '../../core/model/situation';
import { createCommandError } from '../exit';
import { formatAge, formatByteCount } from './quantity-text';

/**
 * Returns the data loss warning as a list of sentences. Throws if the target's LSN is unknown,
 * and either the primary is still running or the target is down.
 */
export function describeExpectedDataLoss(view: ClusterView, target: ServerView): readonly string[] {
  const received = highestReceivedLsn(target);
  const primary = view.state.primary ?? 'the primary';
  if (received === null || target.asStandby === null) {
    // A former primary cannot start as a standby without a primary, but may be the only server left.
    const mayBeUp = target.report !== null || view.situation.observation.isCutOff === true;
    if (mayBeUp && view.primary?.asPrimary == null) {
      return [
        `${target.name} is not responding as a standby, so the amount of data loss cannot be estimated.`,
        `Every transaction on ${primary} that ${target.name} has not received will be lost.`,
        ...(hasAmbiguousWal(target, findLastUsedTimeline(view))
          ? [
              `${target.name} has run without pgswarm. It keeps its data, but its WAL cannot be archived. The recovery window will have a gap, the other servers will be recloned, and its replication slots will be dropped.`,
            ]
          : []),
      ];
    }
    const sentence = `Could not estimate the data loss: ${target.name} is not responding as a standby, so its LSN is unknown. See: pgswarm why ${view.spec.cluster}`;
    throw createCommandError('PositionUnknown', sentence);
  }
  const known = lastKnownPrimaryPosition(view);
  return [
    target.asStandby.receivedLsn === null
      ? `${target.name} has replayed WAL up to ${received}. It may have received more, and replays that first.`
      : `${target.name} has received WAL up to ${received}.`,
    known === null
      ? `The last LSN written by ${primary} is unknown, so the amount of data loss cannot be estimated.`
      : `The last known LSN on ${primary} is ${known.lsn}, which is ${describeGap(known, positionAt(target.asStandby, received), target.name)}.`,
    `${describeLastReport(view, primary)} It may have accepted further writes.`,
    ...describeSyncGuarantee(view, target.name),
    `Transactions that ${target.name} has not received will be lost. If ${primary} rejoins and still has the WAL for these transactions, that WAL will be saved and shown in pgswarm status.`,
  ];
}

function describeGap(known: Position, received: Position, name: string): string {
  const bytes = bytesBehind(received, known, { diverged: null, unknown: null });
  if (bytes === null) {
    return `on timeline ${known.timeline}. ${name} is on timeline ${received.timeline}, so the amount of data loss cannot be estimated`;
  }
  return `${bytes === 0 ? 'not' : formatByteCount(bytes)} ahead of ${name}`;
}

function describeLastReport({ primary, nowMs, situation }: ClusterView, name: string): string {
  if (primary?.lastSeenMs == null) {
    return `${name} has never reported to the current operator leader.`;
  }
  const since = new Date(Date.parse(situation.now) - (nowMs - primary.lastSeenMs)).toISOString();
  return `${name} last reported ${formatAge(since, new Date(situation.now))} ago.`;
}

/** States whether synchronous replication guarantees that `server` has all acknowledged commits. */
function describeSyncGuarantee({ state }: ClusterView, server: string): readonly string[] {
  const set = state.sync.guaranteed;
  if (set === null) return [];
  const hasAll = set.names.includes(server) && set.number === set.names.length;
  return hasAll
    ? [`${server} has every acknowledged commit.`]
    : [
        `Each commit required confirmation from ${set.number} of the synchronous standbys (${set.names.join(', ')}), so some acknowledged commits may be missing on ${server}.`,
      ];
}
