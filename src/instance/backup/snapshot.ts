/**
 * Takes an online file-level backup. Files are cloned almost instantly if the data and archive
 * volumes share a file system with reflink support, and copied otherwise.
 */
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { isControlFileValid, readControlFields } from '../../adapters/postgres/control-data';
import { readTextFileIfExists, writeFileDurably } from '../../adapters/postgres/durable-files';
import { runProgram } from '../../adapters/postgres/programs';
import { importTablespaceMap } from '../../adapters/postgres/tablespaces';
import { forEachInSlices } from '../../adapters/slices';
import { listSegmentFiles } from '../../core/backups/archive/wal-files';
import { type BackupWalRange } from '../../core/model/types/backup';
import { type BackupFileEntry } from '../../core/backups/file-list';
import { mergeWalRanges } from '../../core/backups/manifest';
import { computeSnapshotWalRanges } from '../../core/backups/snapshot';
import { timelineHistoryFileName, parseTimelineHistory } from '../../core/postgres/timelines';
import { BackupSession, type BackupStopResult } from './backup-session';
import { saveConfigurationFiles } from './base-backup';
import { BACKUP_DATA_DIRECTORY } from './catalogue';
import { copyDataDirectory, FileCopier, type FileCopierOptions } from './copy-files';
import { listFilesWithChecksums } from './list-files';
import { writeManifest } from './manifest-file';
import { type BackupOutput, type BackupContext } from './backup-context';

const WAL = 'pg_wal';
/**
 * Copied segments are marked `.done` in this directory to keep them from being archived, because
 * the last segment may be incomplete.
 */
const STATUS = 'archive_status';
const LABEL = 'backup_label';

/**
 * Writes a snapshot backup. It includes the WAL needed to reach consistency, so it can be restored
 * without a WAL archive.
 */
export async function writeSnapshot(
  directory: string,
  context: BackupContext,
): Promise<BackupOutput> {
  const { source, signal } = context;
  const { binDirectory } = source;
  const data = join(directory, BACKUP_DATA_DIRECTORY);
  await mkdir(data, { mode: 0o700 });
  const ranges = await copyRunningServer(data, context);
  await saveConfigurationFiles(source.dataDirectory, directory);
  const known = await describeSnapshot(data, ranges, context);
  await runProgram('initdb', ['--sync-only', '-D', data], { binDirectory, signal });
  return { wal: mergeWalRanges(ranges), format: 'plain', compression: 'none', known };
}

async function copyRunningServer(
  data: string,
  context: BackupContext,
): Promise<readonly BackupWalRange[]> {
  const { order, source, signal, attempted, onProgress } = context;
  const { binDirectory, dataDirectory, machine } = source;
  const session = new BackupSession(machine, attempted);
  const end = (): void => session.close();
  signal.addEventListener('abort', end, { once: true });
  const { bytesPerSecondMax } = order;
  const copyOptions = { from: dataDirectory, to: data, bytesPerSecondMax, signal };
  try {
    await session.begin(`pgswarm ${order.id}`);
    await copyDataDirectory({
      ...copyOptions,
      isControlFileIntact: async (directory) => await isControlFileValid(directory, binDirectory),
      onProgress: async (percent) => {
        onProgress(percent);
        await session.assertStillValid();
      },
    });
    const ended = await session.end();
    await writeFileDurably(join(data, LABEL), ended.label);
    await importTablespaceMap(data, ended.tablespaceMap);
    return await copyWal(ended, copyOptions, binDirectory);
  } finally {
    signal.removeEventListener('abort', end);
    session.close();
  }
}

/**
 * Copies the WAL that the backup label requires, across any timeline switches during the backup.
 */
async function copyWal(
  { start, stopLsn, timeline }: BackupStopResult,
  copying: FileCopierOptions,
  binDirectory: string,
): Promise<readonly BackupWalRange[]> {
  const [from, to] = [join(copying.from, WAL), join(copying.to, WAL)];
  await mkdir(join(to, STATUS), { mode: 0o700 });
  const history = timelineHistoryFileName(timeline);
  const historyText = await readTextFileIfExists(join(from, history));
  const lineage = { timeline, history: parseTimelineHistory(historyText ?? '') };
  const ranges = computeSnapshotWalRanges(start, stopLsn, lineage);
  if (ranges === null) {
    throw new Error(
      `timeline history file ${history} does not list timeline ${start.timeline} as an ancestor of timeline ${timeline}`,
    );
  }
  const { segmentBytes } = await readControlFields(copying.to, binDirectory);
  const segments = ranges.flatMap((range) =>
    listSegmentFiles(
      { timeline: range.timeline, fromLsn: range.startLsn, endLsn: range.stopLsn },
      Number(segmentBytes),
    ).map(({ name }) => name),
  );
  const copier = new FileCopier(copying, segments.length * Number(segmentBytes));
  for (const name of [...segments, ...(historyText === null ? [] : [history])]) {
    if (!(await copier.copy(join(from, name), join(to, name)))) {
      throw new Error(`WAL required by the backup has been removed: ${name}`);
    }
    await writeFileDurably(join(to, STATUS, `${name}.done`), '');
  }
  return ranges;
}

/** Hashes the files, writes the manifest, and returns the checksums by path in the backup. */
async function describeSnapshot(
  data: string,
  wal: readonly BackupWalRange[],
  { source, catalogue, signal }: BackupContext,
): Promise<BackupOutput['known']> {
  const files: BackupFileEntry[] = [];
  const known = new Map<string, BackupFileEntry>();
  await forEachInSlices((await listFilesWithChecksums(data, new Map(), signal)).files, (file) => {
    if (!file.path.startsWith(`${WAL}/`)) files.push(file);
    const path = join(BACKUP_DATA_DIRECTORY, file.path);
    known.set(path, { ...file, path });
  });
  const { systemIdentifier } = catalogue;
  await writeManifest(data, {
    majorVersion: source.machine.majorVersion,
    systemIdentifier,
    files,
    wal,
  });
  return known;
}
