/** Command-line options for the recovery target. */
import { type Command, Option } from 'commander';
import { parseRecoveryTarget, type RecoveryTargetDocument } from '../core/backups/restore/target';
import { unquoteIdentifier } from '../core/databases/dump-file/statements';
import { type DroppedTable, type RestoreTarget } from '../core/model/types/restore';
import { resolveTimeOption } from './arguments';
import { createCommandError } from './exit';
import { type CliPorts } from './ports';

export interface RecoveryTargetOptions extends RecoveryTargetDocument {
  /** ID of the backup to restore from. */
  readonly backup?: string;
  readonly beforeDrop?: string;
  readonly database?: string;
}

export const RECOVERY_TARGET_OPTIONS = [
  'beforeDrop',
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
    .addOption(
      new Option(
        '--before-drop <TABLE>',
        'stop before the last DROP or TRUNCATE of this table',
      ).conflicts(['time', 'lsn', 'xid', 'name', 'immediate', 'latest', 'exclusive']),
    )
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
  defaultDatabase: string,
): RestoreTarget {
  const time = options.time === undefined ? undefined : resolveTimeOption(ports, options.time);
  const { lsn, xid, immediate, latest, exclusive, timeline, beforeDrop } = options;
  const name = beforeDrop === undefined ? options.name : 'drop';
  const point = { time, lsn, xid, name, immediate, latest, exclusive, timeline };
  const parsed = parseRecoveryTarget(point, '');
  if (parsed.kind === 'target' && beforeDrop !== undefined) {
    const drop = { database: options.database ?? defaultDatabase, ...parseTableName(beforeDrop) };
    return { ...parsed.target, point: { kind: 'name', name: DROP_POINT, drop } };
  }
  if (parsed.kind === 'target') return parsed.target;
  const problems = parsed.findings.map(({ message, hint }) => `${message}: ${hint}`).join('; ');
  throw createCommandError('TargetInvalid', `Invalid recovery target: ${problems}`);
}

/** A server of 0.5.0 searches for this restore point and refuses, because no name can be as long. */
const DROP_POINT = '--before-drop requires pgswarm 0.6.0 on all servers. Run: pgswarm upgrade';

const TABLE_NAME = /^(?:("(?:[^"]|"")+"|[^".]+)\.)?("(?:[^"]|"")+"|[^".]+)$/;

export function parseTableName(text: string): Omit<DroppedTable, 'database'> {
  const [, schema, name] = TABLE_NAME.exec(text) ?? [];
  const problem = `Invalid table name: ${text}. Use NAME or SCHEMA.NAME, as in SQL.`;
  if (name === undefined) throw createCommandError('TargetInvalid', problem);
  return { schema: schema ? unquoteIdentifier(schema) : null, name: unquoteIdentifier(name) };
}
