/**
 * The WAL positions that the standbys have confirmed to the primary. A standby that is later found
 * below its position has lost WAL, for example because its volume was restored from a snapshot.
 */
import { type Lsn } from '../../postgres/lsn';
import { along, type HistoryOwner } from '../../postgres/position';
import { type PrimaryReport } from '../../model/protocol';
import { type ConfirmedLsns } from '../../postgres/replication-types';

/**
 * Uses the replay position, because the flush position can lie inside a record, and a restarted
 * standby reports only complete records.
 */
export const readConfirmedLsns = (primary: PrimaryReport): ConfirmedLsns =>
  Object.fromEntries(
    primary.standbys.flatMap(({ server, state, flushedLsn, replayedLsn }) => {
      if (state === 'backup' || flushedLsn === null || replayedLsn === null) return [];
      const confirmed = along(primary).earliest(replayedLsn, flushedLsn);
      // A position beyond the primary's can belong to a discarded timeline.
      return along(primary).compare(confirmed, primary.lsn) > 0 ? [] : [[server, confirmed]];
    }),
  );

/** Returns `before` itself if no position is higher. Both sets must belong to `term`. */
export function mergeConfirmedLsns(
  before: ConfirmedLsns,
  seen: ConfirmedLsns,
  term: HistoryOwner,
): ConfirmedLsns {
  const higher = Object.entries(seen).filter(
    ([server, lsn]) =>
      !Object.hasOwn(before, server) ||
      along(term).furthest(before[server] ?? null, lsn) !== before[server],
  );
  return higher.length === 0 ? before : { ...before, ...Object.fromEntries(higher) };
}

/** Returns the position that the server has confirmed if `lsn` is below it, and otherwise null. */
export function findLostConfirmation(
  confirmed: { readonly term: number; readonly lsns: ConfirmedLsns },
  server: string,
  lsn: Lsn,
): Lsn | null {
  const position = Object.hasOwn(confirmed.lsns, server) ? confirmed.lsns[server] : undefined;
  return position !== undefined && along(confirmed).compare(lsn, position) < 0 ? position : null;
}
