/**
 * The WAL positions that the standbys have confirmed to the primary. A standby that is later found
 * below its position has lost WAL, for example because its volume was restored from a snapshot.
 */
import { compareLsn, maxLsn, type Lsn } from '../postgres/lsn';
import { type PrimaryReport } from '../protocol';
import { type ConfirmedLsns } from './types';

/**
 * Uses the replay position, because the flush position can lie inside a record, and a restarted
 * standby reports only complete records.
 */
export const readConfirmedLsns = ({ lsn, standbys }: PrimaryReport): ConfirmedLsns =>
  Object.fromEntries(
    standbys.flatMap(({ server, state, flushedLsn, replayedLsn }) => {
      if (state === 'backup' || flushedLsn === null || replayedLsn === null) return [];
      const confirmed = compareLsn(replayedLsn, flushedLsn) < 0 ? replayedLsn : flushedLsn;
      // A position beyond the primary's can belong to a discarded timeline.
      return compareLsn(confirmed, lsn) > 0 ? [] : [[server, confirmed]];
    }),
  );

/** Returns `before` itself if no position is higher. */
export function mergeConfirmedLsns(before: ConfirmedLsns, seen: ConfirmedLsns): ConfirmedLsns {
  const higher = Object.entries(seen).filter(
    ([server, lsn]) =>
      !Object.hasOwn(before, server) || maxLsn([before[server], lsn]) !== before[server],
  );
  return higher.length === 0 ? before : { ...before, ...Object.fromEntries(higher) };
}

/** Returns the position that the server has confirmed if `lsn` is below it, and otherwise null. */
export function findLostConfirmation(
  confirmed: ConfirmedLsns,
  server: string,
  lsn: Lsn,
): Lsn | null {
  const position = Object.hasOwn(confirmed, server) ? confirmed[server] : undefined;
  return position !== undefined && compareLsn(lsn, position) < 0 ? position : null;
}
