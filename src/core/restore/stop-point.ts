/**
 * Checks whether recovery would stop in the middle of a destructive operation. Most drops take
 * effect when their commit is replayed. However, `DROP DATABASE` marks the database invalid in
 * place, checkpoints and removes the files before it commits (commands/dbcommands.c, `dropdb`).
 * `DROP TABLESPACE` also removes its directories first. Stopping just before such a commit leaves a
 * catalog entry for an unusable object.
 */
import { compareLsn, type Lsn } from '../postgres/lsn';
import { type WalEvent } from './wal-events';

/** Replay stops after the record at `lsn` if `isIncluded` is set, and before it otherwise. */
export interface RecoveryStopPoint {
  readonly lsn: Lsn;
  readonly isIncluded: boolean;
}

export type StopPointSafety =
  | { readonly kind: 'whole' }
  | { readonly kind: 'half done'; readonly what: DropOperation['what']; readonly beforeLsn: Lsn }
  /**
   * A transaction that started before the first available WAL event may have dropped an object, so
   * earlier WAL must be read.
   */
  | { readonly kind: 'unknown' };

interface DropOperation {
  readonly what: 'DROP DATABASE' | 'DROP TABLESPACE';
  readonly xid: string;
  /** The first record of the operation. */
  readonly fromLsn: Lsn;
  /** The first record at which the transaction is known to be running. */
  readonly sinceLsn: Lsn;
}

/**
 * Checks whether it is safe to stop recovery at `stop`. The events must be in WAL order, have no
 * gaps, and extend at least to the stop point.
 */
export function checkStopPoint(
  marks: readonly WalEvent[],
  stop: RecoveryStopPoint,
): StopPointSafety {
  const replayed = marks.filter((mark) => isReplayed(mark.lsn, stop));
  const [first] = findDropOperations(marks)
    .filter((each) => isReplayed(each.fromLsn, stop) && isUnderWay(each, replayed))
    .toSorted((a, b) => compareLsn(a.fromLsn, b.fromLsn));
  if (first !== undefined) return { kind: 'half done', what: first.what, beforeLsn: first.fromLsn };
  return coversOpenTransactions(replayed) ? { kind: 'whole' } : { kind: 'unknown' };
}

/** Counts the commits between two stop points. */
export const countCommitsBetween = (
  marks: readonly WalEvent[],
  from: RecoveryStopPoint,
  to: RecoveryStopPoint,
): number =>
  marks.filter(
    (mark) =>
      mark.kind === 'end' &&
      mark.isCommit &&
      !isReplayed(mark.lsn, from) &&
      isReplayed(mark.lsn, to),
  ).length;

const isReplayed = (lsn: Lsn, stop: RecoveryStopPoint): boolean =>
  compareLsn(lsn, stop.lsn) < (stop.isIncluded ? 1 : 0);

function findDropOperations(marks: readonly WalEvent[]): readonly DropOperation[] {
  // DROP DATABASE updates the catalog row in place immediately before deleting it.
  const changed = new Map<string, Lsn>();
  return marks.flatMap((mark): readonly DropOperation[] => {
    if (mark.kind === 'changed in place') changed.set(mark.row, mark.lsn);
    if (mark.kind === 'tablespace dropped') {
      const { xid, lsn } = mark;
      return [{ what: 'DROP TABLESPACE', xid, fromLsn: lsn, sinceLsn: lsn }];
    }
    const fromLsn = mark.kind === 'deleted' ? changed.get(mark.row) : undefined;
    if (mark.kind !== 'deleted' || fromLsn === undefined) return [];
    return [{ what: 'DROP DATABASE', xid: mark.xid, fromLsn, sinceLsn: mark.lsn }];
  });
}

/**
 * Whether the drop is still in progress after the replayed events. A drop that was interrupted by a
 * crash is not considered in progress, because the original server was left in the same state.
 */
const isUnderWay = ({ xid, sinceLsn }: DropOperation, replayed: readonly WalEvent[]): boolean =>
  !replayed.some(
    (mark) =>
      compareLsn(mark.lsn, sinceLsn) > 0 &&
      ((mark.kind === 'end' && mark.xid === xid) ||
        (mark.kind === 'running' && !mark.xids.includes(xid))),
  );

/**
 * Whether every transaction that is still running after the last event started within the given
 * events.
 */
function coversOpenTransactions(replayed: readonly WalEvent[]): boolean {
  const at = replayed.findLastIndex(({ kind }) => kind === 'running');
  const last = replayed[at];
  if (last?.kind !== 'running') return false;
  const ended = replayed.slice(at).flatMap((mark) => (mark.kind === 'end' ? [mark.xid] : []));
  const open = last.xids.filter((xid) => !ended.includes(xid));
  return replayed.some(
    (mark) => mark.kind === 'running' && !open.some((xid) => mark.xids.includes(xid)),
  );
}
