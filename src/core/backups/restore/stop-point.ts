/**
 * Checks whether recovery would stop in the middle of a destructive operation. Most drops take
 * effect when their commit is replayed. However, `DROP DATABASE` marks the database invalid in
 * place, checkpoints and removes the files before it commits (commands/dbcommands.c, `dropdb`).
 * `DROP TABLESPACE` also removes its directories first. Stopping just before such a commit leaves a
 * catalog entry for an unusable object.
 */
import { type Lsn } from '../../postgres/lsn';
import { along, byTimelineThenLsn, positionAt, type WalSource } from '../../postgres/position';
import { type WalEvent } from './wal-events';

/** Replay stops after the record at `lsn` if `isIncluded` is set, and before it otherwise. */
export interface RecoveryStopPoint {
  /** The target timeline. The events must have been read along its history. */
  readonly timeline: number;
  readonly lsn: Lsn;
  readonly isIncluded: boolean;
}

export type RecoveryStopPointCheck =
  | { readonly kind: 'whole' }
  | {
      readonly kind: 'half done';
      readonly operation: DropOperation['operation'];
      readonly beforeLsn: Lsn;
    }
  /**
   * The result cannot be determined without reading earlier WAL. A transaction that began before
   * the first available event may have dropped an object.
   */
  | { readonly kind: 'unknown' };

interface DropOperation {
  readonly operation: 'DROP DATABASE' | 'DROP TABLESPACE';
  readonly xid: string;
  /** The LSN of the drop operation's first WAL record. */
  readonly fromLsn: Lsn;
  /** The earliest LSN at which the transaction is known to be running. */
  readonly sinceLsn: Lsn;
}

/**
 * Checks whether it is safe to stop recovery at `stop`. The events must be in WAL order, have no
 * gaps, and extend at least to the stop point.
 */
export function checkRecoveryStopPoint(
  events: readonly WalEvent[],
  stop: RecoveryStopPoint,
): RecoveryStopPointCheck {
  const replayed = events.filter((event) => isReplayed(event.lsn, stop));
  const [first] = findDropOperations(events)
    .filter((each) => isReplayed(each.fromLsn, stop) && isInProgress(each, replayed, stop))
    .toSorted((a, b) =>
      byTimelineThenLsn(positionAt(stop, a.fromLsn), positionAt(stop, b.fromLsn)),
    );
  if (first !== undefined) {
    return { kind: 'half done', operation: first.operation, beforeLsn: first.fromLsn };
  }
  return coversOpenTransactions(replayed) ? { kind: 'whole' } : { kind: 'unknown' };
}

/** Counts the commits between two stop points. */
export const countCommitsBetween = (
  events: readonly WalEvent[],
  from: RecoveryStopPoint,
  to: RecoveryStopPoint,
): number =>
  events.filter(
    (event) =>
      event.kind === 'end' &&
      event.isCommit &&
      !isReplayed(event.lsn, from) &&
      isReplayed(event.lsn, to),
  ).length;

const isReplayed = (lsn: Lsn, stop: RecoveryStopPoint): boolean =>
  along(stop).compare(lsn, stop.lsn) < (stop.isIncluded ? 1 : 0);

function findDropOperations(events: readonly WalEvent[]): readonly DropOperation[] {
  // DROP DATABASE updates the catalog row in place immediately before deleting it.
  const changed = new Map<string, Lsn>();
  return events.flatMap((event): readonly DropOperation[] => {
    if (event.kind === 'changed in place') changed.set(event.row, event.lsn);
    if (event.kind === 'tablespace dropped') {
      const { xid, lsn } = event;
      return [{ operation: 'DROP TABLESPACE', xid, fromLsn: lsn, sinceLsn: lsn }];
    }
    const fromLsn = event.kind === 'deleted' ? changed.get(event.row) : undefined;
    if (event.kind !== 'deleted' || fromLsn === undefined) return [];
    return [{ operation: 'DROP DATABASE', xid: event.xid, fromLsn, sinceLsn: event.lsn }];
  });
}

/**
 * Whether the drop is still in progress after the replayed events. A drop that was interrupted by a
 * crash is not considered in progress, because the original server was left in the same state.
 */
const isInProgress = (
  { xid, sinceLsn }: DropOperation,
  replayed: readonly WalEvent[],
  { timeline }: WalSource,
): boolean =>
  !replayed.some(
    (event) =>
      !isReplayed(event.lsn, { timeline, lsn: sinceLsn, isIncluded: true }) &&
      ((event.kind === 'end' && event.xid === xid) ||
        (event.kind === 'running' && !event.xids.includes(xid))),
  );

/**
 * Whether the replayed events go back far enough to include the start of every transaction that is
 * still open.
 */
function coversOpenTransactions(replayed: readonly WalEvent[]): boolean {
  const at = replayed.findLastIndex(({ kind }) => kind === 'running');
  const last = replayed[at];
  if (last?.kind !== 'running') return false;
  const ended = replayed.slice(at).flatMap((event) => (event.kind === 'end' ? [event.xid] : []));
  const open = last.xids.filter((xid) => !ended.includes(xid));
  return replayed.some(
    (event) => event.kind === 'running' && !open.some((xid) => event.xids.includes(xid)),
  );
}
