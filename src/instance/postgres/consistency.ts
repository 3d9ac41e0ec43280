/**
 * Determines from its log whether a starting standby has run out of WAL before it became consistent. It accepts no
 * connections until then, so it cannot be asked. pg_rewind leaves a server in this state until it has streamed the
 * WAL that its source wrote during the copy.
 */
import { type LogEntry } from '../../adapters/postgres/log-line';

export interface Consistency {
  readonly phase: 'replaying' | 'out of WAL' | 'reached';
  /** The newest segment from the archive. PostgreSQL fetches it again whenever it looks for more WAL. */
  readonly restored?: string;
}

export const REPLAYING: Consistency = { phase: 'replaying' };

/**
 * PostgreSQL waits, or starts a walreceiver, only after it has tried `pg_wal` and the archive (xlogrecovery.c). The
 * failure of an established stream proves nothing, because the walreceiver can be far ahead of replay.
 */
const SIGNS: readonly (readonly [string, RegExp, Consistency['phase']])[] = [
  ['startup', /^waiting for WAL to become available/, 'out of WAL'],
  ['walreceiver', /could not connect to the primary server/, 'out of WAL'],
  ['walreceiver', /^started streaming WAL/, 'replaying'],
  ['startup', /^consistent recovery state reached/, 'reached'],
];

export function trackConsistency(before: Consistency, { message, fields }: LogEntry): Consistency {
  if (before.phase === 'reached') return before;
  const { backend } = fields;
  const [, restored = ''] = /^restored log file "([0-9A-F]{24})"/.exec(message) ?? [];
  if (backend === 'startup' && restored > (before.restored ?? '')) {
    return { ...REPLAYING, restored };
  }
  const [, , phase] = SIGNS.find(([from, text]) => from === backend && text.test(message)) ?? [];
  return phase === undefined ? before : { ...before, phase };
}
