/** Command-line options for the recovery target. */
import { type Command } from 'commander';
import { parseTarget, type RestoreTarget, type TargetDocument } from '../core/restore/target';
import { refusal } from './exit';

export interface TargetOptions extends Omit<TargetDocument, 'action'> {
  /** ID of the backup to restore from. */
  readonly backup?: string;
}

export const withTargetOptions = (command: Command): Command =>
  command
    .option('--time <TIME>', 'everything committed by then, such as 2026-11-21T17:14:59Z')
    .option('--lsn <LSN>', 'up to a WAL position')
    .option('--xid <ID>', 'up to a transaction')
    .option('--name <NAME>', 'up to a restore point, made by pg_create_restore_point()')
    .option('--immediate', 'the backup, without the WAL after it')
    .option('--latest', 'all WAL')
    .option('--exclusive', 'stop just before the point')
    .option('--timeline <ID>', 'follow this timeline instead of the newest')
    .option('--backup <ID>', 'start from this backup');

/**
 * Parses the recovery target, or throws an error that lists all problems. The target action is
 * always `promote`. A server paused at the target would keep the locks of transactions in progress
 * at that point, notably on a table that was about to be dropped, and block inspection.
 */
export function targetOf(options: TargetOptions): RestoreTarget {
  const { time, lsn, xid, name, immediate, latest, exclusive, timeline } = options;
  const point = { time, lsn, xid, name, immediate, latest, exclusive, timeline };
  const parsed = parseTarget({ ...point, action: 'promote' }, '');
  if (parsed.kind === 'target') return parsed.target;
  const words = parsed.findings.map(({ message, hint }) => `${message}: ${hint}`).join('; ');
  throw refusal('TargetInvalid', `The point is not clear: ${words}`);
}
