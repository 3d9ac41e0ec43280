/**
 * Determines a standby's timeline. The control file is not sufficient, because it records a
 * timeline switch only at the next restartpoint or when a modified page is flushed. History files
 * are not sufficient either, because a standby can fetch one before it has received the WAL up to
 * the switch point.
 */
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type Lsn } from '../../core/postgres/lsn';
import { type ControlData } from '../../core/model/protocol';
import { isInTimelineHistory, parseTimelineHistory } from '../../core/postgres/timelines';
import { readControlDataWithEndLsn, readControlFields } from './control-data';
import { withLocalConnection, type LocalPostgresAddress } from './local-connection';
import { readRecordEndLsn } from './wal-record';
import { type WalDumpSource, dumpTimelineRange } from './diverged-wal';

const QUERY_TIMEOUT_MS = 2000;
/**
 * How many WAL records to read when searching for a timeline switch. The switch record can be
 * preceded by OVERWRITE_CONTRECORD and FPW_CHANGE records (see xlog.c).
 */
const SWITCH_RECORDS_MAX = 3;
const HISTORY_FILE = /^[0-9A-F]{8}\.history$/;
/** Matches pg_waldump's output for the two record types that can start a timeline. */
const SWITCH_RECORD =
  /lsn: ([0-9A-F]+\/[0-9A-F]+), .*desc: (?:END_OF_RECOVERY|CHECKPOINT_SHUTDOWN) .*?tli (\d+); prev tli/;

/**
 * Returns the timeline that a running standby is replaying. PostgreSQL has no SQL function for
 * this.
 */
export async function queryReplayTimeline(address: LocalPostgresAddress): Promise<number> {
  return await withLocalConnection({ ...address, isReplication: true }, async (connection) => {
    const [row] = await connection.query<{ timeline: number | string }>('IDENTIFY_SYSTEM', {
      timeoutMs: QUERY_TIMEOUT_MS,
    });
    if (row === undefined) throw new Error('IDENTIFY_SYSTEM returned no rows');
    return Number(row.timeline);
  });
}

/**
 * Reads a standby's control data, and advances `timeline` and `endLsn` to the last timeline switch
 * in its WAL. `endLsn` remains a lower bound.
 */
export async function readStandbyControlData(
  dataDirectory: string,
  binDirectory: string,
): Promise<ControlData> {
  const control = await readControlDataWithEndLsn(dataDirectory, binDirectory);
  const walDirectory = join(dataDirectory, 'pg_wal');
  const switches = await listLaterSwitches(walDirectory, control);
  if (switches.length === 0) return control;
  const segmentBytes = Number((await readControlFields(dataDirectory, binDirectory)).segmentBytes);
  for (const each of switches) {
    const endLsn = await findSwitchRecordEnd(each, { walDirectory, binDirectory, segmentBytes });
    if (endLsn !== null) return { ...control, timeline: each.timeline, endLsn };
  }
  return control;
}

interface TimelineSwitch {
  readonly timeline: number;
  readonly lsn: Lsn;
}

/**
 * Lists the switches to later timelines whose history includes the WAL position in the control
 * file, newest first.
 */
async function listLaterSwitches(
  walDirectory: string,
  control: ControlData,
): Promise<readonly TimelineSwitch[]> {
  const position = { timeline: control.timeline, lsn: control.endLsn };
  const switches: TimelineSwitch[] = [];
  for (const name of await readdir(walDirectory)) {
    const timeline = HISTORY_FILE.test(name) ? Number.parseInt(name, 16) : 0;
    if (timeline <= control.timeline) continue;
    const history = parseTimelineHistory(await readFile(join(walDirectory, name), 'utf8'));
    const lsn = history.at(-1)?.endLsn;
    if (lsn !== undefined && isInTimelineHistory(position, { timeline, history })) {
      switches.push({ timeline, lsn });
    }
  }
  return switches.toSorted((a, b) => b.timeline - a.timeline);
}

/**
 * Returns the end LSN of the timeline's switch record, or null if the standby does not have that
 * record. The record's timeline ID is checked, because a recycled segment can contain valid records
 * from an older timeline.
 */
async function findSwitchRecordEnd(
  { timeline, lsn }: TimelineSwitch,
  source: WalDumpSource,
): Promise<Lsn | null> {
  const lines: string[] = [];
  await dumpTimelineRange(
    { timeline, fromLsn: lsn, endLsn: null },
    { ...source, recordsMax: SWITCH_RECORDS_MAX },
    (line) => void lines.push(line),
  );
  const start = lines
    .map((line) => SWITCH_RECORD.exec(line))
    .find((match) => Number(match?.[2]) === timeline)?.[1];
  return start === undefined
    ? null
    : await readRecordEndLsn(source.walDirectory, { ...source, timeline }, start);
}
