/** Reads the control data of a stopped server's data directory. */
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { fallbackIfNotFound } from '../files/missing';
import { OperatingError } from '../../core/base/errors';
import { HOT_STANDBY_LIMIT_NAMES, type HotStandbyLimits } from '../../core/postgres/limits';
import { normalizeLsn } from '../../core/postgres/lsn';
import { latestPosition, positionAt } from '../../core/postgres/position';
import { type ControlData } from '../../core/model/protocol';
import { readTextFileIfExists } from './durable-files';
import { runProgram } from './programs';
import { readRecordEndLsn } from './wal-record';

const LABELS = {
  systemIdentifier: 'Database system identifier',
  clusterState: 'Database cluster state',
  checkpointLsn: 'Latest checkpoint location',
  redoLsn: "Latest checkpoint's REDO location",
  timeline: "Latest checkpoint's TimeLineID",
  minRecoveryLsn: 'Minimum recovery ending location',
  minRecoveryTimeline: "Min recovery ending loc's timeline",
  backupEndLsn: 'Backup end location',
  segmentBytes: 'Bytes per WAL segment',
  max_connections: 'max_connections setting',
  max_locks_per_transaction: 'max_locks_per_xact setting',
  max_prepared_transactions: 'max_prepared_xacts setting',
  max_wal_senders: 'max_wal_senders setting',
  max_worker_processes: 'max_worker_processes setting',
} as const;

export type ControlDataFields = Readonly<Record<keyof typeof LABELS, string>>;

/**
 * Extracts the fields that pgswarm needs from pg_controldata's output, which must be in English.
 */
export function parseControlData(text: string): ControlDataFields {
  const values = new Map(
    text.split('\n').map((line) => {
      const at = line.indexOf(':');
      return [line.slice(0, at), line.slice(at + 1).trim()];
    }),
  );
  const fields = Object.entries(LABELS).map(([field, label]) => {
    const value = values.get(label);
    if (value === undefined) {
      throw new OperatingError(
        'refused',
        'ControlDataUnknown',
        `could not find "${label}" in the output of pg_controldata`,
      );
    }
    return [field, field.endsWith('Lsn') ? normalizeLsn(value) : value];
  });
  return Object.fromEntries(fields) as ControlDataFields;
}

/**
 * Returns the control data and `endLsn`, whose meaning depends on how the server stopped. For a
 * cleanly stopped primary it is the end of the shutdown checkpoint, which equals
 * `pg_last_wal_replay_lsn()` on a standby that has replayed everything. For a stopped standby it is
 * the replay position. After a crash it is only a lower bound.
 */
export async function readControlDataWithEndLsn(
  dataDirectory: string,
  binDirectory: string,
): Promise<ControlData> {
  const fields = await readControlFields(dataDirectory, binDirectory);
  const { systemIdentifier, clusterState, checkpointLsn } = fields;
  const timeline = Number(fields.timeline);
  const checkpointEnd = await readRecordEndLsn(
    join(dataDirectory, 'pg_wal'),
    { timeline, segmentBytes: Number(fields.segmentBytes) },
    checkpointLsn,
  );
  const control = {
    systemIdentifier,
    // Until the first checkpoint after a promotion, only `minRecoveryTimeline` has the new
    // timeline.
    timeline: Math.max(timeline, Number(fields.minRecoveryTimeline)),
    clusterState,
    checkpointLsn: fields.redoLsn,
    endLsn: checkpointEnd ?? checkpointLsn,
  };
  const { lsn } = latestPosition(
    positionAt(control, control.endLsn),
    positionAt(control, fields.minRecoveryLsn),
  );
  return { ...control, endLsn: lsn };
}

/** Returns a value that changes whenever PostgreSQL writes the control file, or null if there is no such file. */
export async function readControlFileVersion(dataDirectory: string): Promise<bigint | null> {
  const path = join(dataDirectory, 'global/pg_control');
  return (await stat(path, { bigint: true }).catch(fallbackIfNotFound(null)))?.mtimeNs ?? null;
}

export async function readControlFields(
  dataDirectory: string,
  binDirectory: string,
): Promise<ControlDataFields> {
  const { text, isValid } = await runPgControldata(dataDirectory, binDirectory);
  // The checksum of a different major version does not match either. PostgreSQL reports that case.
  if (!isValid && (await isSameVersion(dataDirectory, binDirectory))) {
    const message = `${join(dataDirectory, 'global/pg_control')} does not match its checksum`;
    throw new OperatingError('transient', 'ControlDataUnreadable', message);
  }
  return parseControlData(text);
}

async function isSameVersion(dataDirectory: string, binDirectory: string): Promise<boolean> {
  const program = await runProgram('pg_controldata', ['--version'], { binDirectory });
  return (
    /\d+/.exec(program)?.[0] ===
    (await readTextFileIfExists(join(dataDirectory, 'PG_VERSION')))?.trim()
  );
}

/** Whether the checksum of pg_control is valid. A copy taken from a running server may be torn. */
export async function isControlFileValid(
  dataDirectory: string,
  binDirectory: string,
): Promise<boolean> {
  return (await runPgControldata(dataDirectory, binDirectory)).isValid;
}

async function runPgControldata(
  dataDirectory: string,
  binDirectory: string,
): Promise<{ readonly text: string; readonly isValid: boolean }> {
  const stderrLines: string[] = [];
  const onLine = (line: string): void => void stderrLines.push(line);
  const text = await runProgram('pg_controldata', ['-D', dataDirectory], { binDirectory, onLine });
  // pg_controldata reports a checksum mismatch only as a warning. Older PostgreSQL versions print
  // the warning to standard output, and newer ones to standard error.
  return { text, isValid: !/CRC checksum/.test(`${text}\n${stderrLines.join('\n')}`) };
}

/**
 * Returns the primary's values for settings such as `max_connections`, as recorded in the WAL that
 * this server has replayed so far.
 */
export async function readHotStandbyLimits(
  dataDirectory: string,
  binDirectory: string,
): Promise<HotStandbyLimits> {
  const fields: Readonly<Record<string, string>> = await readControlFields(
    dataDirectory,
    binDirectory,
  );
  return Object.fromEntries(HOT_STANDBY_LIMIT_NAMES.map((name) => [name, Number(fields[name])]));
}
