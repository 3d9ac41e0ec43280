/** `pgswarm backup` requests a backup, and `pgswarm backups` lists the existing ones. */
import { type BackupMethod } from '../../core/model/types/backup';
import { describeScheduleFailure } from '../../core/backups/health';
import { parseBackupWarnings } from '../../core/backups/warnings';
import { buildBackupStatuses } from '../../core/reporting/backup-status';
import {
  type BackupStatus,
  type ScheduleStatus,
  type ClusterStatus,
} from '../../core/reporting/status';
import { describePendingRetention } from '../../core/backups/retention/active-policy';
import { readActiveSpec, readState } from '../cluster';
import { createCommandError } from '../exit';
import { loadClusterWithReports } from '../operator/leader';
import { describeUnlistedBackups } from '../text/unlisted-backups';
import { wrapText, serializeOutput, formatTable, type OutputOptions } from '../text/output';
import { type CliPorts } from '../ports';
import { formatAge, formatByteCount } from '../text/quantity-text';
import { requireServer } from '../servers';
import { buildBackupRequest } from '../../core/backups/backup';
import { cancelTask, requireTaskResult, submitTask, waitForTask } from '../tasks';

export interface BackupOptions {
  readonly server?: string;
  readonly method: BackupMethod;
  readonly incremental?: boolean;
  readonly plain?: boolean;
  /** Rate limit, in bytes per second. */
  readonly maxRate?: number;
  readonly wait: number;
  /** Cancel the running backup instead of starting one. */
  readonly cancel?: boolean;
}

export async function runBackup(
  ports: CliPorts,
  cluster: string,
  options: BackupOptions,
): Promise<void> {
  const spec = await readActiveSpec(ports.connect().store, cluster);
  if (options.cancel === true) return cancelTask(ports, cluster, 'backup');
  if (options.server !== undefined) requireServer(spec, options.server);
  const request = buildBackupRequest({
    method: options.method,
    incremental: options.incremental ?? false,
    format: options.plain === true ? 'plain' : 'tar',
    bytesPerSecondMax: options.maxRate ?? null,
    server: options.server ?? null,
    by: ports.user,
    at: ports.now().toISOString(),
  });
  if (request.incremental && request.method !== 'base') {
    throw createCommandError('MethodUnsuitable', 'Only base backups can be incremental.');
  }
  if (request.method === 'dump') await waitForAutomaticBackup(ports, cluster, options.wait);
  const ended = await waitForTask(
    ports,
    await submitTask(ports, cluster, request),
    'backup',
    options,
  );
  const result = requireTaskResult(ended, 'backup');
  if (result.problem !== null) {
    throw createCommandError('BackupFailed', `Backup ${result.id} failed: ${result.problem}`);
  }
  ports.output.print(`Backup ${result.id} completed on ${result.server} and passed verification.`);
  const taken = buildBackupStatuses(ended.view).filter(({ id }) => id === result.id);
  for (const remark of taken.flatMap(backupRemarks)) ports.output.note(remark);
  ports.output.print(`See: pgswarm backups ${cluster}`);
}

/** A dump cannot stand in for the first physical backup, so frequent dumps must not keep cancelling it. */
async function waitForAutomaticBackup(
  ports: CliPorts,
  cluster: string,
  wait: number,
): Promise<void> {
  const state = (await readState(ports.connect().store, cluster))?.value;
  if (state?.backup?.request.isAutomatic !== true) return;
  const goalDescription = 'the automatic backup, before requesting the dump';
  await waitForTask(ports, state, 'backup', { wait, goalDescription });
}

export async function runBackups(
  ports: CliPorts,
  cluster: string,
  { output: format }: OutputOptions,
): Promise<void> {
  const { status, view } = await loadClusterWithReports(ports, cluster);
  const { output } = ports;
  const unlisted = describeUnlistedBackups(view);
  if (unlisted !== null) output.note(`warning: the list may be incomplete, because ${unlisted}.`);
  const pending = describePendingRetention(view);
  if (pending !== null) output.note(`warning: ${pending}`);
  if (format !== undefined) output.print(serializeOutput(status.backups, format));
  else output.print(formatBackups(status, ports.now(), unlisted === null));
}

export function formatBackups(status: ClusterStatus, now: Date, isComplete = true): string {
  const { cluster, backups: known, backupUnderWay, schedules } = status;
  const below = [
    ...formatEarlierBackups(status, now),
    ...(schedules.length === 0 ? [] : ['', formatSchedules(schedules)]),
    ...(backupUnderWay === null ? [] : ['', wrapText(backupUnderWay, 0)]),
  ];
  if (known.length === 0) {
    const hint = backupUnderWay === null ? ` Take one with: pgswarm backup ${cluster}` : '';
    const text = isComplete
      ? `Cluster ${cluster} has no backups.${hint}`
      : `No backups of cluster ${cluster} have been reported.`;
    return [text, ...below].join('\n');
  }
  const rows = known.map((each) => [
    each.id,
    each.parent === null ? each.method : `${each.method}, based on ${each.parent}`,
    formatByteCount(each.bytes),
    `${formatAge(each.stoppedAt, now)} ago`,
    each.on
      .map((name) => (each.unconfirmedOn?.includes(name) === true ? `${name} (unconfirmed)` : name))
      .concat(each.offSite === true ? 'off site' : [])
      .join(', '),
    formatVerification(each, now),
  ]);
  const head = ['BACKUP', 'METHOD', 'SIZE', 'TAKEN', 'ON', 'VERIFIED'];
  const retentionNotes = known.flatMap(({ id, retention }) =>
    retention === null ? [] : [wrapText(`${id} ${retention}`, 2)],
  );
  const remarks = known.flatMap((each) => backupRemarks(each).map((text) => wrapText(text, 2)));
  // Verification errors can span several lines, so they are printed below the table.
  const problems = known.flatMap(({ id, problem }) =>
    problem === null ? [] : [wrapText(`${id} failed verification ${problem}`, 2)],
  );
  const notes = [...problems, ...remarks, ...retentionNotes];
  return [formatTable(head, rows), ...(notes.length === 0 ? [] : ['', ...notes]), ...below].join(
    '\n',
  );
}

function formatEarlierBackups({ earlierBackups }: ClusterStatus, now: Date): readonly string[] {
  if (earlierBackups === undefined) return [];
  const rows = earlierBackups.map(
    ({ id, method, postgresVersion, bytes, stoppedAt, on, offSite, expires }) => [
      ...[id, method, postgresVersion, formatByteCount(bytes)],
      ...[
        `${formatAge(stoppedAt, now)} ago`,
        on.concat(offSite === true ? 'off site' : []).join(', '),
        expires,
      ],
    ],
  );
  return [
    '',
    'From before a major upgrade or undo (restore into a new cluster, or load a dump):',
    formatTable(['BACKUP', 'METHOD', 'VERSION', 'SIZE', 'TAKEN', 'ON', 'EXPIRES'], rows),
  ];
}

function backupRemarks({ id, because, partly }: BackupStatus): readonly string[] {
  const remarks = parseBackupWarnings(because);
  const text = [...remarks, ...(partly === undefined ? [] : [partly])].join('; ');
  return text === '' ? [] : [`${id}: ${text}`];
}

function formatSchedules(schedules: readonly ScheduleStatus[]): string {
  const rows = schedules.map(({ name, schedule, timeZone, suspended, ...times }) => [
    name,
    `${schedule} ${timeZone}`,
    suspended ? 'suspended' : (times.nextDueAt ?? 'not yet known'),
    times.lastBegunAt ?? 'never',
  ]);
  const failures = schedules.flatMap(({ failure }) =>
    failure === undefined ? [] : wrapText(describeScheduleFailure(failure), 2),
  );
  return [formatTable(['SCHEDULE', 'WHEN', 'NEXT', 'LAST'], rows), ...failures].join('\n');
}

function formatVerification({ problem, verifiedAt, offSite }: BackupStatus, now: Date): string {
  if (problem !== null) return 'failed';
  if (verifiedAt === null && offSite === true) return 'before upload';
  return verifiedAt === null ? 'not yet' : `${formatAge(verifiedAt, now)} ago`;
}
