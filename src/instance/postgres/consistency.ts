/**
 * Determines from its log whether a starting standby has run out of WAL before it became consistent. It accepts no
 * connections until then, so it cannot be asked. pg_rewind leaves a server in this state until it has streamed the
 * WAL that its source wrote during the copy.
 */
import { type LogEntry } from '../../adapters/postgres/log-line';

export type Consistency = 'replaying' | 'out of WAL' | 'reached';

/** PostgreSQL starts the walreceiver, or waits, only after it has tried `pg_wal` and the archive (xlogrecovery.c). */
export function trackConsistency(before: Consistency, entry: LogEntry): Consistency {
  const { level, message, fields } = entry;
  if (before === 'reached') return before;
  if (fields['backend'] === 'walreceiver') {
    if (message.startsWith('started streaming WAL')) return 'replaying';
    return level === 'LOG' ? before : 'out of WAL';
  }
  if (fields['backend'] !== 'startup') return before;
  if (message.startsWith('consistent recovery state reached')) return 'reached';
  return message.startsWith('waiting for WAL to become available') ? 'out of WAL' : before;
}
