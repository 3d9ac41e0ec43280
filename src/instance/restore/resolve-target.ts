/** Finds the position of the user's recovery target, and the target that is passed to PostgreSQL. */
import { describeWalEnd, type RestoreRequest } from '../../core/backups/archive/choose-backup';
import { type BaseBackup } from '../../core/backups/archive/backups';
import { segmentNumberBeforeLsn, segmentNumberAtLsn } from '../../core/backups/archive/wal-files';
import { type Lsn } from '../../core/postgres/lsn';
import { byTimelineThenLsn, positionAt, precedes } from '../../core/postgres/position';
import {
  type TimelineHistoryFiles,
  listAbandonedTimelines,
  listForks,
} from '../../core/postgres/timelines';
import { type ReplayRange } from '../../core/backups/restore/replay-range';
import { describeRecoveryTarget } from '../../core/backups/restore/target';
import { type RestoreTarget } from '../../core/model/types/restore';
import { type RecoveryStopPoint } from '../../core/backups/restore/stop-point';
import {
  findUncommittedDestructiveOperation,
  findRecoveryStopPoint,
  listRestorePoints,
  type UncommittedDestructiveOperation,
  type WalSearchRange,
} from './stop-search';
import { type WalReader } from './wal-records';
import { type SelectedBackup } from '../../core/backups/restore/later-wal';

export type RecoveryTargetResolution =
  | {
      readonly kind: 'placed';
      readonly request: RestoreRequest;
      /**
       * A warning that explains how the effective target differs from the requested one, or null if
       * they are the same.
       */
      readonly caveat: string | null;
      readonly isBehindAll?: true;
      /** The record at which recovery will stop, if the search found one. */
      readonly stop?: RecoveryStopPoint;
    }
  | { readonly kind: 'refused'; readonly because: string; readonly isInGap?: true };

interface ResolutionContext {
  /** The backups whose WAL is searched. The one to restore is chosen afterwards, by position. */
  readonly choice: SelectedBackup;
  /** A position that the target is known to precede. */
  readonly beforeLsn: Lsn | undefined;
  readonly wal: ReplayRange;
  readonly histories: TimelineHistoryFiles;
  readonly records: WalReader;
  readonly completeUntilMs: number | null;
}

export async function resolveRecoveryTarget(
  request: RestoreRequest,
  context: ResolutionContext,
): Promise<RecoveryTargetResolution> {
  const { target } = request;
  const { choice, records } = context;
  if (target.point.kind === 'latest' || target.point.kind === 'immediate') {
    return { kind: 'placed', request, caveat: null };
  }
  // The LSN of a transaction or named restore point is unknown, and may precede the newest backup.
  const backups = [choice.backup, ...choice.fallbacks];
  for (const [index, backup] of backups.entries()) {
    const range = buildSearchRange(backup, backups[index - 1] ?? null, context);
    const stop = await findRecoveryStopPoint(records, range, target);
    if (stop === null) continue;
    const reused = await resolveReusedName(request, { backup, range }, context);
    if (reused !== null) return reused;
    const unfinishedOperation = await findUncommittedDestructiveOperation(records, range, stop);
    if (unfinishedOperation !== null) return justBefore(unfinishedOperation, request, stop);
    const placed = { kind: 'placed', request, caveat: null, stop } as const;
    return mayEndAtTarget(target, stop, context.wal) ? { ...placed, isBehindAll: true } : placed;
  }
  return resolveTargetPastEnd(request, context);
}

/**
 * PostgreSQL stops at the first restore point with a name, so its choice depends on the backup. Unless
 * the user chose the backup, the last one is restored by its LSN. Returns null if there is only one.
 */
async function resolveReusedName(
  { target, backup: chosen }: RestoreRequest,
  { backup, range }: { readonly backup: BaseBackup; readonly range: WalSearchRange },
  context: ResolutionContext,
): Promise<RecoveryTargetResolution | null> {
  if (target.point.kind !== 'name' || chosen !== null) return null;
  const replayed = { ...range, fromLsn: backup.startLsn };
  const [lsn, previous] = (
    await listRestorePoints(context.records, replayed, target.point.name)
  ).toReversed();
  if (lsn === undefined || previous === undefined) return null;
  const resolution = await resolveRecoveryTarget(
    { target: { ...target, point: { kind: 'lsn', lsn } }, backup: null },
    { ...context, choice: { ...context.choice, backup, fallbacks: [] } },
  );
  if (resolution.kind === 'refused') return resolution;
  const note = `${describeRecoveryTarget(target)} was created more than once, so recovery stops at the last one (${lsn}). The previous one is at ${previous}`;
  return {
    ...resolution,
    caveat: resolution.caveat === null ? note : `${note}; ${resolution.caveat}`,
  };
}

/** A record in a later segment does not show that the one at the target LSN is readable. */
const mayEndAtTarget = (
  { point }: RestoreTarget,
  stop: RecoveryStopPoint,
  { segmentBytes }: ReplayRange,
): boolean =>
  point.kind === 'lsn' &&
  segmentNumberAtLsn(point.lsn, segmentBytes) < segmentNumberAtLsn(stop.lsn, segmentBytes);

/** The WAL range to search: from the end of a backup to the end of the next newer one, if any. */
function buildSearchRange(
  { stopLsn: fromLsn }: BaseBackup,
  next: BaseBackup | null,
  { choice, wal, beforeLsn }: ResolutionContext,
): WalSearchRange {
  const { untilLsn } = choice.replayRange;
  const endLsn =
    next?.stopLsn ??
    (beforeLsn !== undefined && precedes(wal, beforeLsn, untilLsn) ? beforeLsn : untilLsn);
  return { ...wal, fromLsn, last: segmentNumberBeforeLsn(endLsn, wal.segmentBytes) };
}

function justBefore(
  { operation, beforeLsn, commits }: UncommittedDestructiveOperation,
  request: RestoreRequest,
  stop: RecoveryStopPoint,
): RecoveryTargetResolution {
  const target: RestoreTarget = {
    ...request.target,
    point: { kind: 'lsn', lsn: beforeLsn },
    isExclusive: true,
  };
  const missing = {
    0: 'no transactions were committed between that LSN and the recovery target',
    1: '1 transaction committed between that LSN and the recovery target is excluded from the restore',
  }[commits];
  const caveat =
    `a ${operation} was in progress at the recovery target (LSN ${stop.lsn}) and had already destroyed data, ` +
    `so recovery stops just before that operation, at ${beforeLsn}; ` +
    (missing ??
      `${commits} transactions committed between that LSN and the recovery target are excluded from the restore`);
  return { kind: 'placed', request: { ...request, target }, caveat };
}

/** Handles a recovery target that was not found in the available WAL. */
function resolveTargetPastEnd(
  request: RestoreRequest,
  { choice, wal, histories, completeUntilMs }: ResolutionContext,
): RecoveryTargetResolution {
  const { target } = request;
  const { untilLsn, missingSegments } = choice.replayRange;
  const targetDescription = describeRecoveryTarget(target);
  if (target.point.kind === 'xid' || target.point.kind === 'name') {
    const what = target.point.kind === 'xid' ? 'completed' : 'created';
    const because = `${targetDescription} was not found in the WAL: it was not ${what} between the oldest backup and ${untilLsn}`;
    return { kind: 'refused', because };
  }
  if (missingSegments !== null && target.point.kind === 'lsn') {
    const caveat = `WAL after ${untilLsn} is not replayed`;
    return { kind: 'placed', request, caveat, isBehindAll: true };
  }
  if (
    target.point.kind === 'time' &&
    Date.parse(target.point.time) > (completeUntilMs ?? Infinity)
  ) {
    const now = new Date(completeUntilMs ?? 0).toISOString();
    const because = `${targetDescription} is in the future (the current server time is ${now})`;
    return { kind: 'refused', because };
  }
  if (missingSegments !== null) {
    const because = describeWalEnd(target, choice.replayRange, wal);
    return { kind: 'refused', because, isInGap: true };
  }
  const abandoned = listAbandonedTimelines(histories).find(
    (each) => each.timeline === choice.timeline,
  );
  const hasKnownEnd =
    abandoned === undefined
      ? listForks(choice.timeline, histories).some(
          ({ lsn }) => byTimelineThenLsn(positionAt(wal, lsn), positionAt(wal, untilLsn)) === 0,
        )
      : abandoned.endLsn !== null;
  if (target.point.kind === 'time' && completeUntilMs === null && !hasKnownEnd) {
    const because =
      `the archive contains no commit after ${targetDescription}, so it may not be complete up to that point. ` +
      'Use the recovery target "latest" to replay all archived WAL';
    return { kind: 'refused', because };
  }
  const caveat = 'no transactions were committed after the recovery target, so all WAL is replayed';
  return { kind: 'placed', request, caveat, isBehindAll: true };
}
