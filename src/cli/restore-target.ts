/** Command-line options for the recovery target. */
import { type Command } from 'commander';
import { parseRecoveryTarget, type RecoveryTargetDocument } from '../core/backups/restore/target';
import { type RestoreTarget } from '../core/model/types/restore';
import { resolveTimeOption } from './arguments';
import { createCommandError } from './exit';
import { type CliPorts } from './ports';

export interface RecoveryTargetOptions extends RecoveryTargetDocument {
  /** ID of the backup to restore from. */
  readonly backup?: string;
}

export const RECOVERY_TARGET_OPTIONS = [
  'time',
  'lsn',
  'xid',
  'name',
  'immediate',
  'latest',
  'exclusive',
  'timeline',
  'backup',
] as const;

export const addRecoveryTargetOptions = (command: Command): Command =>
  command
    .option('--time <TIME>', 'recover to this time, such as 2026-11-21T17:14:59Z or "10m ago"')
    .option('--lsn <LSN>', 'recover to this LSN')
    .option('--xid <ID>', 'recover to this transaction ID')
    .option('--name <NAME>', 'recover to a restore point created with pg_create_restore_point()')
    .option('--immediate', 'stop recovery as soon as the backup is consistent')
    .option('--latest', 'replay all available WAL')
    .option('--exclusive', 'stop just before the recovery target')
    .option('--timeline <ID>', 'recover along this timeline instead of the latest')
    .option('--backup <ID>', 'backup to restore from');

/** Parses the recovery target, or throws an error that lists all problems. */
export function parseRecoveryTargetOptions(
  ports: Pick<CliPorts, 'now' | 'output'>,
  options: RecoveryTargetOptions,
): RestoreTarget {
  const time = options.time === undefined ? undefined : resolveTimeOption(ports, options.time);
  const { lsn, xid, name, immediate, latest, exclusive, timeline } = options;
  const point = { time, lsn, xid, name, immediate, latest, exclusive, timeline };
  const parsed = parseRecoveryTarget(point, '');
  if (parsed.kind === 'target') return parsed.target;
  const problems = parsed.findings.map(({ message, hint }) => `${message}: ${hint}`).join('; ');
  throw createCommandError('TargetInvalid', `Invalid recovery target: ${problems}`);
}
