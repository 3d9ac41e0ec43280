/**
 * An undo copy is a base backup of this server in `pgdata.undo`, with all WAL up to the primary's
 * shutdown checkpoint in its `pg_wal`. It is made while clients are served, and is never started
 * unless the upgrade is undone. It then recovers like a new clone, without needing the archive.
 */
import { randomUUID } from 'node:crypto';
import { copyFile, readdir, rename } from 'node:fs/promises';
import { join } from 'node:path';
import { fallbackIfNotFound } from '../../adapters/files/missing';
import { removeLargeTree } from '../../adapters/files/remove-tree';
import { readControlFields } from '../../adapters/postgres/control-data';
import {
  createDirectoryDurably,
  readTextFileIfExists,
  removeFileDurably,
  syncDirectory,
  syncFile,
  writeFileDurably,
} from '../../adapters/postgres/durable-files';
import { cloneDataDirectory } from '../../adapters/postgres/new-data-directory';
import {
  listLinkedTablespaces,
  rejectExternalTablespaces,
} from '../../adapters/postgres/tablespaces';
import { readRecordEndLsn } from '../../adapters/postgres/wal-record';
import {
  segmentFile,
  parseWalSegmentName,
  segmentNumberBeforeLsn,
  segmentStartLsn,
} from '../../core/backups/archive/wal-files';
import { OperatingError } from '../../core/base/errors';
import { needsUndoCopy, UPGRADE_FILE_NAMES } from '../../core/migration/major-upgrade/journal';
import { COPY_GROWTH } from '../../core/migration/major-upgrade/readiness';
import { type WalPosition } from '../../core/postgres/replication-types';
import { type ActionDependencies } from '../action-context';
import { checkDataVolumeReserve } from '../backup/disk-space';
import { findWalDamage } from '../backup/verify-contents';
import { writeStandbySignal } from '../postgres/data-directory';
import { measureDirectorySize, requireDataVolumeSpace } from '../rejoin/disk-space';
import { dataDirectory } from '../volume/volume';
import { UPGRADE_JOURNAL } from '../../adapters/stored/major-upgrade';

type Dependencies = ActionDependencies<'archive' | 'environment' | 'machine'>;

/** Holds the ID of the attempt, and is written when the base backup is durable. */
const COMPLETION_FILE = 'pgswarm-undo-copy';

const directoryIn = (volume: string): string => join(volume, UPGRADE_FILE_NAMES.undo);

export const hasUndoCopyFor = async (volume: string, id: string): Promise<boolean> =>
  (await readTextFileIfExists(join(directoryIn(volume), COMPLETION_FILE))) === id;

export async function removeUndoCopy(volume: string): Promise<void> {
  await removeFileDurably(join(directoryIn(volume), COMPLETION_FILE));
  await removeLargeTree(directoryIn(volume));
}

/** Returns the size of a data directory's relations, including those in tablespaces. */
export const measureRelations = async (directory: string): Promise<number> =>
  (await measureDirectorySize(join(directory, 'base'))) +
  (await measureDirectorySize(join(directory, 'pg_tblspc')));

export async function createUndoCopy(
  { environment: { dataVolume, binDirectory, server }, machine }: Dependencies,
  id: string,
  work: { readonly signal: AbortSignal; readonly onProgress: (text: string) => void },
): Promise<void> {
  const [source, directory] = [dataDirectory(dataVolume), directoryIn(dataVolume)];
  const attempted = `could not create ${UPGRADE_FILE_NAMES.undo}`;
  await rejectExternalTablespaces(source, attempted);
  await removeUndoCopy(dataVolume);
  // A directory that an undo has reinstated has this file, and an unfinished copy must not inherit it.
  await removeFileDurably(join(source, COMPLETION_FILE));
  await requireDataVolumeSpace(dataVolume, {
    reason: 'NoRoomToUpgrade',
    errorPrefix: attempted,
    bytes: (await measureRelations(source)) * COPY_GROWTH,
    hint: 'Free up disk space on the volume',
  });
  await createDirectoryDurably(directory);
  const { systemIdentifier } = await readControlFields(source, binDirectory);
  const itself = { server, host: '127.0.0.1', port: machine.port, slot: null, systemIdentifier };
  const tablespaces = (await listLinkedTablespaces(source)).map(({ location }) => location);
  await cloneDataDirectory(itself, tablespaces, { ...work, directory, machine, binDirectory });
  await writeStandbySignal(directory);
  await writeFileDurably(join(directory, COMPLETION_FILE), id);
}

/** The WAL of an undo copy. Its last segment may be incomplete, so that is always written again. */
async function openWal(volume: string, segmentBytes: number) {
  const directory = join(directoryIn(volume), 'pg_wal');
  const segments = (await readdir(directory))
    .toSorted()
    .flatMap((name) => parseWalSegmentName(name, segmentBytes) ?? []);
  const [first, last] = [segments[0], segments.at(-1)];
  if (first === undefined || last === undefined) throw incomplete('it has no WAL');
  const { timeline } = last;
  const fileOf = (number: number) => segmentFile({ timeline, number }, segmentBytes);
  const write = async (name: string, fetch: (path: string) => Promise<boolean>): Promise<void> => {
    const temporary = join(directory, `xlogtemp.${randomUUID()}`);
    if (!(await fetch(temporary))) throw incomplete(`WAL segment ${name} was not found`);
    await syncFile(temporary);
    await rename(temporary, join(directory, name));
    await syncDirectory(directory);
  };
  return { directory, segments, first, last, fileOf, write };
}

const incomplete = (because: string): OperatingError =>
  new OperatingError('refused', 'UpgradeFailed', `the undo copy is incomplete: ${because}`);

/** Adds the segments that have been archived meanwhile, so that few remain when clients are waiting. */
export async function extendUndoCopy(
  { environment, archive }: Dependencies,
  signal: AbortSignal,
): Promise<void> {
  const stored = await archive.stored();
  if (stored === null) return;
  const { last, fileOf, write } = await openWal(environment.dataVolume, stored.segmentBytes);
  if (stored.locate(fileOf(last.number + 1)) === null) return;
  for (let { number } = last; stored.locate(fileOf(number)) !== null; number += 1) {
    signal.throwIfAborted();
    // The operator cannot abandon the upgrade while it is paused or unreachable.
    const shortage = await checkDataVolumeReserve(environment.dataVolume, 'could not add WAL');
    if (shortage !== null) throw shortage;
    const file = fileOf(number);
    await write(file.segment, (path) => archive.fetchFile(file, path));
  }
}

/**
 * Adds the last WAL of the stopped server, and returns the amount that an undo will replay. Throws
 * unless the server's latest checkpoint is the one that ends at `end`.
 */
export async function completeUndoCopy(
  { environment, archive }: Dependencies,
  end: WalPosition,
): Promise<number> {
  const source = dataDirectory(environment.dataVolume);
  const control = await readControlFields(source, environment.binDirectory);
  const layout = { timeline: end.timeline, segmentBytes: Number(control.segmentBytes) };
  const { directory, first, last, fileOf, write } = await openWal(
    environment.dataVolume,
    layout.segmentBytes,
  );
  if (last.timeline !== end.timeline) throw incomplete('the timeline has changed');
  const final = segmentNumberBeforeLsn(end.lsn, layout.segmentBytes);
  for (let { number } = last; number <= final; number += 1) {
    const file = fileOf(number);
    await write(file.segment, async (path) => {
      const copying = copyFile(join(source, 'pg_wal', file.segment), path);
      return (
        (await copying.then(() => true, fallbackIfNotFound(false))) ||
        (await archive.fetchFile(file, path))
      );
    });
  }
  if ((await readRecordEndLsn(directory, layout, control.checkpointLsn)) !== end.lsn) {
    throw incomplete(`the server's latest checkpoint does not end at ${end.lsn}`);
  }
  return (final - first.number) * layout.segmentBytes;
}

/** Returns null if an undo needs no WAL, or if it is intact. Recovery would silently end at damage. */
export async function findUndoWalDamage(
  { environment: { dataVolume }, programs }: ActionDependencies<'environment' | 'programs'>,
  signal: AbortSignal,
): Promise<string | null> {
  const journal = await UPGRADE_JOURNAL.read(dataVolume);
  if (journal?.end === undefined || journal.phase !== 'swapped' || !needsUndoCopy(journal)) {
    return null;
  }
  const directory = directoryIn(dataVolume);
  const version = Number(await readTextFileIfExists(join(directory, 'PG_VERSION')));
  if (!programs.versions.includes(version)) return null;
  const binDirectory = programs.directoryOf(version);
  const segmentBytes = Number((await readControlFields(directory, binDirectory)).segmentBytes);
  const { segments, last } = await openWal(dataVolume, segmentBytes);
  const { timeline, lsn: stopLsn } = journal.end;
  // WAL of an earlier timeline precedes the copy's consistent point, where recovery cannot end.
  const { number } = segments.find((each) => each.timeline === timeline) ?? last;
  const range = { timeline, startLsn: segmentStartLsn(number, segmentBytes), stopLsn };
  return await findWalDamage(directory, range, { binDirectory, signal });
}
