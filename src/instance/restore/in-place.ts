/**
 * File operations for an in-place restore on one data volume. See `core/backups/restore/in-place.ts` for
 * the volume's contents in each phase. PostgreSQL must be stopped. Every function can be repeated
 * after an interruption at any point.
 */
import { readdir, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { fallbackIfNotFound } from '../../adapters/files/missing';
import { removeLargeTree } from '../../adapters/files/remove-tree';
import {
  readTextFileIfExists,
  syncDirectory,
  writeFileDurably,
} from '../../adapters/postgres/durable-files';
import {
  moveTablespacesIntoDataDirectory,
  listLinkedTablespaces,
  moveTablespacesToLocations,
} from '../../adapters/postgres/tablespaces';
import { parseWalFileName } from '../../core/backups/archive/wal-files';
import { OperatingError } from '../../core/base/errors';
import {
  nextRestoreStep,
  RESTORE_FILE_NAMES,
  type RestoreJournal,
  type RestorePhase,
  type RestoreStep,
} from '../../core/backups/restore/in-place';
import { extractHotStandbyLimits } from '../../core/backups/restore/in-place-settings';
import { RESTORE_CONFIG_FILE } from '../../core/databases/settings';
import { RESTORE_JOURNAL } from '../../adapters/stored/restore-journal';

const RECOVERY_SIGNAL = 'recovery.signal';
/** Guards against an endless loop. The longest valid sequence has eight steps. */
const MAX_RESTORE_STEPS = 20;

/** Completes interrupted steps. Call before any other use of the volume. */
export async function resumeInterruptedRestore(volume: string): Promise<RestoreJournal | null> {
  for (let steps = 0; steps < MAX_RESTORE_STEPS; steps += 1) {
    const journal = await RESTORE_JOURNAL.read(volume);
    const step = nextRestoreStep(await readdir(volume), journal?.phase ?? null);
    if (step === null) return journal;
    await executeStep(volume, step, journal);
  }
  throw new Error(
    `the in-place restore did not finish its file operations within ${MAX_RESTORE_STEPS} steps`,
  );
}

/**
 * Replaces the data directory with `pgdata.new`, which must be prepared for recovery. The first
 * call moves the original directory aside, where it remains available for rollback no matter how
 * many recovery targets are tried.
 */
export async function restoreInPlace(
  volume: string,
  journal: Omit<RestoreJournal, 'phase'>,
): Promise<RestoreJournal | null> {
  const filled = join(volume, RESTORE_FILE_NAMES.staging);
  await syncDirectory(filled);
  await removeLargeTree(join(volume, RESTORE_FILE_NAMES.restored));
  await executeStep(volume, { kind: 'rename', from: 'staging', to: 'restored' }, null);
  await RESTORE_JOURNAL.write(volume, { ...journal, phase: 'swapping' });
  return await resumeInterruptedRestore(volume);
}

/** Rolls the volume back to its state before the restore. */
export async function rollBackRestore(volume: string): Promise<void> {
  await enterPhase(volume, 'undoing');
}

/** Makes the restore final by deleting the original data. */
export async function acceptRestore(volume: string): Promise<void> {
  await enterPhase(volume, 'accepting');
}

/** Makes the next start an archive recovery. Its settings are written before each start. */
export async function prepareRecovery(dataDirectory: string): Promise<void> {
  await rm(join(dataDirectory, 'standby.signal'), { force: true });
  await writeFileDurably(join(dataDirectory, RECOVERY_SIGNAL), '');
}

/**
 * Removes the restore settings so that PostgreSQL next starts normally. If there are prepared
 * transactions, the settings needed to recover them, such as `max_prepared_transactions`, are kept.
 */
export async function clearRecoveryTarget(dataDirectory: string): Promise<void> {
  const path = join(dataDirectory, RESTORE_CONFIG_FILE);
  const text = await readTextFileIfExists(path);
  if (text === null) return;
  const prepared = await readdir(join(dataDirectory, 'pg_twophase'));
  const limitSettings = prepared.length === 0 ? '' : extractHotStandbyLimits(text);
  if (limitSettings === '') await rm(path, { force: true });
  else await writeFileDurably(path, limitSettings);
  await syncDirectory(dataDirectory);
}

/** A file in `pg_wal` that has not been archived yet. */
export interface UnarchivedWalFile {
  /** The name under which to archive the file. An incomplete segment gets the suffix `.partial`. */
  readonly name: string;
  readonly path: string;
}

/**
 * Lists the unarchived WAL, oldest first. It must be archived before the directory is set aside, or
 * later restores could not replay past it.
 */
export async function listUnarchivedWal(
  dataDirectory: string,
): Promise<readonly UnarchivedWalFile[]> {
  const wal = join(dataDirectory, 'pg_wal');
  const list = (path: string): Promise<string[]> => readdir(path).catch(fallbackIfNotFound([]));
  const [statuses, files] = [await list(join(wal, 'archive_status')), await list(wal)];
  const isSegment = (name: string): boolean => parseWalFileName(name)?.kind === 'segment';
  const ready = statuses
    .filter((name) => name.endsWith('.ready'))
    .map((name) => name.slice(0, -'.ready'.length))
    .filter((name) => files.includes(name));
  const known = statuses.map((name) => name.replace(/\.(ready|done)$/, '')).filter(isSegment);
  const newest = known.toSorted().at(-1) ?? '';
  // The files after the open segment are recycled segments with stale content.
  const last = files.filter((name) => isSegment(name) && name > newest).toSorted()[0];
  return [
    ...ready.toSorted().map((name) => ({ name, path: join(wal, name) })),
    ...(last === undefined ? [] : [{ name: `${last}.partial`, path: join(wal, last) }]),
  ];
}

async function enterPhase(volume: string, phase: RestorePhase): Promise<void> {
  const journal = await resumeInterruptedRestore(volume);
  if (journal === null) {
    const message =
      'could not accept or roll back the restore: no restore is in progress on this data volume';
    throw new OperatingError('refused', 'NotRestoring', message);
  }
  await RESTORE_JOURNAL.write(volume, { ...journal, phase });
  await resumeInterruptedRestore(volume);
}

async function executeStep(
  volume: string,
  step: RestoreStep,
  journal: RestoreJournal | null,
): Promise<void> {
  switch (step.kind) {
    case 'rename':
      if (step.from === 'data') await gatherOwnTablespaces(volume);
      await rename(
        join(volume, RESTORE_FILE_NAMES[step.from]),
        join(volume, RESTORE_FILE_NAMES[step.to]),
      );
      break;
    case 'remove':
      await removeLargeTree(join(volume, RESTORE_FILE_NAMES[step.name]));
      break;
    case 'finish-swap':
      if (journal !== null) await RESTORE_JOURNAL.write(volume, { ...journal, phase: 'restored' });
      return;
    case 'remove-journal':
      await rm(join(volume, RESTORE_FILE_NAMES.journal), { force: true });
  }
  await syncDirectory(volume);
  if (step.kind === 'rename' && step.to === 'data') {
    await moveTablespacesToLocations(join(volume, RESTORE_FILE_NAMES.data));
  }
}

/**
 * Moves the tablespaces into the data directory. This is skipped if an older pgswarm version set
 * the original data aside, because the original then shares its tablespaces with the restored copy.
 */
async function gatherOwnTablespaces(volume: string): Promise<void> {
  const shared = await listLinkedTablespaces(join(volume, RESTORE_FILE_NAMES.before));
  if (shared.length === 0) {
    await moveTablespacesIntoDataDirectory(join(volume, RESTORE_FILE_NAMES.data));
  }
}
