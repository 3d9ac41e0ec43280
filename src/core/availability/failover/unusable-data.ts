/**
 * Recognizes a server whose data directory cannot start without the primary. Not even a forced promotion chooses
 * such a server, because its term could never begin, and would displace a primary that may still return.
 */
import { type Report } from '../../model/protocol';
import { type ServerView } from '../../model/situation';
import { hasNoDataDirectory } from '../../swarm/servers/lost-volume';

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

/** Whether the server reports that PostgreSQL is not running, and has failed to start or has no data to start from. */
export function isUnableToStart(server: ServerView): boolean {
  const { report, volume } = server;
  if (report?.postgres.state !== 'stopped' && report?.postgres.state !== 'unknown') return false;
  return (
    report.problem !== null || hasNoDataDirectory(volume) || describeUnusableData(server) !== null
  );
}
