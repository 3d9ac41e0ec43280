/**
 * Recognizes a server whose data directory cannot start without the primary. Not even a forced promotion chooses
 * such a server, because its term could never begin, and would displace a primary that may still return.
 */
import { type Report } from '../../model/protocol';
import { type ServerView } from '../../model/situation';

const INCONSISTENCIES: Readonly<Record<NonNullable<Report['inconsistency']>, string>> = {
  'rewind-interrupted': 'an interrupted rewind left its data directory unusable',
  'wal-missing':
    'its data directory is inconsistent without further WAL, which it has not received',
};

export function describeUnusableData({ report }: ServerView): string | null {
  if (report === null) return null;
  const { inconsistency, postgres, strayLsn } = report;
  if (inconsistency !== undefined) return INCONSISTENCIES[inconsistency];
  return strayLsn !== undefined && postgres.state === 'stopped' && postgres.standbySignal
    ? `it replayed WAL that its primary never wrote, starting at ${strayLsn}, and cannot be started`
    : null;
}
