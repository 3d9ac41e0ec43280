/**
 * The layout of the data volume and the operations on it. After a crash at any point, the next
 * start can complete or roll back the operation.
 *
 *     pgswarm.json   the tag, which identifies the volume's cluster and server
 *     pgdata         the data directory, always complete
 *     pgdata.new     staging directory that is being populated or deleted, always disposable
 *     pgdata.next    a complete copy that is about to replace pgdata
 *     pgdata.old     the previous pgdata, kept until the new one is streaming
 *     rewinding      pg_rewind is running on pgdata, or was interrupted
 *     stray          the LSN from which pgdata replayed WAL that its upstream never wrote
 *     primary-term   the last term in which this server was primary
 *                    (prefixed with `lossless` once the new primary has all its commits)
 *     diverged       WAL saved before a rewind or reclone
 *     restore.json   state of an in-place restore; see core/backups/restore/in-place.ts for its directories
 *     upgrade.json   state of a major upgrade; see core/migration/major-upgrade/journal.ts for its directories
 *     reserve        ballast file, released when the volume is full
 *     spool          WAL fetched from the archive for PostgreSQL, always disposable
 *
 * Any other entry next to a managed data directory belongs to the user, notably tablespaces. See
 * adapters/postgres/tablespaces.ts for how they move with `pgdata`.
 *
 * An empty volume is initialized in three steps, each durable before the next: populate
 * `pgdata.new`, write the tag, and rename the directory to `pgdata`. The rename is the commit
 * point, so a tag with `pgdata.new` but no `pgdata` indicates an interrupted initialization.
 * Cleanup removes the tag first, so that a second crash leaves only `pgdata.new`, which is cleaned
 * up in the same way. A tag alone therefore means that the data directory was lost, and such a
 * volume is left untouched.
 *
 * A reclone populates `pgdata.new` next to `pgdata`, and commits by renaming it to `pgdata.next`.
 * After a crash, `openDataVolume` completes the remaining steps: rename pgdata to pgdata.old, remove
 * the markers, and rename pgdata.next to pgdata.
 */
import { readdir, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { removeLargeTree } from '../../adapters/files/remove-tree';
import { fallbackIfNotFound, pathExists } from '../../adapters/files/missing';
import {
  createDirectoryDurably,
  readTextFileIfExists,
  removeFileDurably,
  syncDirectory,
  writeFileDurably,
} from '../../adapters/postgres/durable-files';
import {
  moveTablespacesIntoDataDirectory,
  moveTablespacesToLocations,
} from '../../adapters/postgres/tablespaces';
import { errorMessage } from '../../core/base/errors';
import { unsupportedFormatReason, withFormatVersion } from '../../adapters/stored/format-version';
import { type Lsn } from '../../core/postgres/lsn';
import { type SyncOverride, type VolumeReport, type VolumeTag } from '../../core/model/protocol';
import { isDirectorySwapPhase, RESTORE_FILE_NAMES } from '../../core/backups/restore/in-place';
import { hasNoDataDirectory } from '../../core/swarm/servers/lost-volume';
import { readRestoreState, resumeInterruptedRestore } from '../restore/in-place';
import { UPGRADE_FILE_NAMES } from '../../core/migration/major-upgrade/journal';
import { type KeptDataReport } from '../../core/model/protocol/major-upgrade';
import { readKeptData, readUpgradeJournal, resumeUpgradeSteps } from '../major-upgrade/volume';
import { TAG_FILE as TAG } from '../../adapters/stored/volume-tag';

const DATA = 'pgdata';
const UNFINISHED = 'pgdata.new';
const NEXT = 'pgdata.next';
const OLD = 'pgdata.old';
/** Marks `pgdata.old` as incomplete while it is being deleted. The marker is deleted last. */
const DELETING = 'pgswarm-deleting';
const REWINDING = RESTORE_FILE_NAMES.rewinding;
const STRAY = 'stray';
const TERM = 'primary-term';
/**
 * A prefix in the `primary-term` file that indicates that no commits were lost. A separate marker
 * file is not used, because version 0.1.0 rejects volumes that contain unknown files.
 */
const LOSSLESS = 'lossless ';
const DIVERGED = 'diverged';
const SPOOL = 'spool';
const RESERVE = 'reserve';
/** Temporary copies: that of a drill or preview, and a backup that is unpacked ahead of a restore. */
const SCRATCH = 'pgdata.scratch';
const UNPACKED = 'pgdata.unpacked';
/**
 * The file that stores the ID of the reclone request that created the data directory. It is kept
 * inside that directory, so that the two always move together.
 */
const RECLONE_REQUEST_FILE = 'pgswarm-reclone';
/** Holds the term and, on the following lines, the value of a `SyncOverride`. */
const SYNC_OVERRIDE_FILE = 'pgswarm-sync-override';
/** Files and directories on the volume that are meaningless without a data directory. */
const NOTES: readonly string[] = [REWINDING, STRAY, TERM, DIVERGED];
/**
 * Entries to ignore when classifying a volume: the volume lock, `lost+found`, the WAL spool, the
 * reserve file, and temporary files left by interrupted writes.
 */
const IGNORED: readonly string[] = [
  '.lock',
  'lost+found',
  SPOOL,
  RESERVE,
  SCRATCH,
  UNPACKED,
  ...[TAG, REWINDING, STRAY, TERM, RESERVE, RESTORE_FILE_NAMES.note].map((name) => `${name}.new`),
  `${UPGRADE_FILE_NAMES.journal}.new`,
];
const KNOWN: readonly string[] = [
  DATA,
  UNFINISHED,
  NEXT,
  OLD,
  TAG,
  ...NOTES,
  ...IGNORED,
  ...Object.values(RESTORE_FILE_NAMES),
];

export interface VolumeOwner {
  readonly cluster: string;
  readonly server: string;
}

/** The state recorded by the volume's marker files. */
export interface VolumeMarkers {
  /** The data directory from before the last reclone still exists. */
  readonly hasOldCopy: boolean;
  /** A rewind was interrupted, so the data directory can be neither started nor rewound again. */
  readonly isRewindInterrupted: boolean;
  /**
   * The LSN from which the server replayed WAL that its upstream never wrote. Absent if none is
   * known.
   */
  readonly strayLsn?: Lsn;
  /**
   * The last term in which this server was primary. Null if the server has never been primary, if
   * it has been recloned, or if data loss in that term has been ruled out.
   */
  readonly primaryTerm: number | null;
  /**
   * This server's last term as primary, set once the new primary is known to have all commits from
   * that term.
   */
  readonly losslessTerm?: number;
  /** Present while the standbys may lack commits that were acknowledged during an override. */
  readonly syncOverride?: SyncOverride;
  /** The reclone request that created the data directory, if any. */
  readonly reclonedFor?: string;
  /**
   * The ID of the in-place restore that produced the current data directory. Set only while the
   * original data is kept for rollback.
   */
  readonly restored: string | null;
  /** The data directory that is kept from before a major upgrade, if any. */
  readonly keptData?: KeptDataReport;
  /** Set if the undo copy of a major upgrade exists, even if it is incomplete. */
  readonly hasUndoCopy?: true;
}

export const EMPTY_VOLUME_MARKERS: VolumeMarkers = {
  hasOldCopy: false,
  isRewindInterrupted: false,
  primaryTerm: null,
  restored: null,
};

/**
 * Returns the file that the disk health probe writes to. The lock file is reused, because earlier
 * versions reject volumes that contain unknown files.
 */
export const probeFilePath = (volume: string): string => join(volume, '.lock');
export const volumeTagPath = (volume: string): string => join(volume, TAG);
export const reserveFilePath = (volume: string): string => join(volume, RESERVE);
export const spoolDirectoryPath = (volume: string): string => join(volume, SPOOL);
export const dataScratchDirectory = (volume: string): string => join(volume, SCRATCH);
export const unpackedBackupDirectory = (volume: string): string => join(volume, UNPACKED);
export const divergedWalDirectory = (volume: string): string => join(volume, DIVERGED);
export const dataDirectory = (volume: string): string => join(volume, DATA);

/**
 * Completes or rolls back interrupted operations, and reports the contents. Requires the volume
 * lock.
 */
export async function openDataVolume(volume: string, owner: VolumeOwner): Promise<VolumeReport> {
  const report = await readVolumeStatus(volume, owner);
  try {
    const names = await readdir(volume);
    // The previous process may have been killed between a rename and its fsync.
    if (report.kind === 'tagged') await syncDirectory(volume);
    if (report.kind === 'tagged' && names.includes(DATA)) await syncDirectory(join(volume, DATA));
    if (report.kind === 'empty' && names.includes(UNFINISHED)) await clearUnfinished(volume);
    if (hasNoDataDirectory(report) && (await readRestoreState(volume))?.hasNoOriginal === true) {
      await remove(volume, RESTORE_FILE_NAMES.note);
    }
    if (report.kind === 'tagged' && names.includes(NEXT)) await swapIn(volume);
    if (report.kind === 'tagged') await resumeInterruptedRestore(volume);
    if (report.kind === 'tagged') await resumeUpgradeSteps(volume);
    if (report.kind === 'tagged') await moveTablespacesToLocations(join(volume, DATA));
    if (report.kind === 'tagged') await remove(volume, UNFINISHED);
    // Resuming a major upgrade can change the system identifier in the tag.
    const mayBeOutdated = names.includes(UPGRADE_FILE_NAMES.journal);
    return mayBeOutdated ? await readVolumeStatus(volume, owner) : report;
  } catch (error) {
    return { kind: 'unusable', detail: errorMessage(error) };
  }
}

/** Classifies the volume without modifying it. An interrupted initialization counts as empty. */
export async function readVolumeStatus(volume: string, owner: VolumeOwner): Promise<VolumeReport> {
  try {
    const names = await readdir(volume);
    const note = await readRestoreState(volume);
    const upgradePhase = (await readUpgradeJournal(volume))?.phase ?? '';
    const isBetween =
      (note !== null && isDirectorySwapPhase(note.phase)) ||
      ['swapping', 'reverting'].includes(upgradePhase);
    if (names.includes(DATA) || names.includes(NEXT) || isBetween) {
      return classifyByTag(await readTextFileIfExists(join(volume, TAG)), owner);
    }
    const foreign = names.filter((name) => !KNOWN.includes(name));
    if (foreign.length > 0) {
      return {
        kind: 'foreign',
        detail: `the volume contains unrecognized files: ${list(foreign)}`,
      };
    }
    const rest = [TAG, OLD].filter((name) => names.includes(name));
    const isUnfinished = names.includes(UNFINISHED) && !names.includes(OLD);
    if (rest.length === 0 || isUnfinished) return { kind: 'empty' };
    const detail = `the volume contains ${rest.join(' and ')}, but the data directory ${DATA} is missing`;
    const isOwn =
      classifyByTag(await readTextFileIfExists(join(volume, TAG)), owner).kind === 'tagged';
    const hasCopy = [OLD, RESTORE_FILE_NAMES.before, RESTORE_FILE_NAMES.restored].some((name) =>
      names.includes(name),
    );
    return { kind: 'foreign', detail, ...(isOwn && !hasCopy ? { isDataMissing: true } : {}) };
  } catch (error) {
    return { kind: 'unusable', detail: errorMessage(error) };
  }
}

/** Creates an empty staging directory. Any previous one is disposable and is deleted. */
export async function createStagingDirectory(volume: string): Promise<string> {
  const path = join(volume, UNFINISHED);
  // Empty an existing staging directory instead of removing it. A volume with `pgswarm.json` but no
  // data or staging directory would appear to have lost its data.
  await createDirectoryDurably(path);
  for (const name of await readdir(path)) await removeLargeTree(join(path, name));
  return path;
}

/**
 * Writes `pgswarm.json` and renames the staging directory to `pgdata`. The directory must already
 * be flushed to disk.
 */
export async function commitStagingDirectory(volume: string, tag: VolumeTag): Promise<void> {
  await syncDirectory(join(volume, UNFINISHED));
  await writeFileDurably(join(volume, TAG), `${JSON.stringify(withFormatVersion(tag), null, 2)}\n`);
  await clearRewindMarker(volume);
  await remove(volume, STRAY);
  await clearPrimaryTerm(volume);
  await renameDurably(volume, UNFINISHED, DATA);
  await moveTablespacesToLocations(join(volume, DATA));
}

export async function readVolumeMarkers(volume: string): Promise<VolumeMarkers> {
  const names = await readdir(volume);
  const term = Number((await readTextFileIfExists(join(volume, TERM))) ?? NaN);
  const strayLsn = (await readTextFileIfExists(join(volume, STRAY)))?.trim();
  const reclonedFor = (
    await readTextFileIfExists(join(volume, DATA, RECLONE_REQUEST_FILE))
  )?.trim();
  const losslessTerm = await readLosslessTerm(volume);
  const keptData = await readKeptData(volume);
  const syncOverride = await readSyncOverride(volume);
  const restored = (await readRestoreState(volume))?.id ?? null;
  return {
    ...(syncOverride === null ? {} : { syncOverride }),
    ...(keptData === null ? {} : { keptData }),
    ...(names.includes(UPGRADE_FILE_NAMES.undo) ? { hasUndoCopy: true } : {}),
    ...(losslessTerm === null ? {} : { losslessTerm }),
    ...(strayLsn === undefined ? {} : { strayLsn }),
    ...(reclonedFor === undefined ? {} : { reclonedFor }),
    hasOldCopy: names.includes(OLD),
    // During a restore, the marker describes the original data directory, which has been set aside.
    isRewindInterrupted: names.includes(REWINDING) && restored === null,
    primaryTerm: Number.isSafeInteger(term) ? term : null,
    restored,
  };
}

/**
 * Records the term in which this server is primary. Also clears the WAL mismatch marker, because a
 * primary's WAL is authoritative.
 */
export async function recordPrimaryTerm(volume: string, term: number): Promise<void> {
  await remove(volume, STRAY);
  await writeFileDurably(join(volume, TERM), `${term}\n`);
}

/**
 * Clears the recorded primary term, unless data loss in that term has been ruled out. Call this
 * before replacing the data directory, because a fresh clone cannot be used to check for lost
 * commits.
 */
export async function clearPrimaryTerm(volume: string): Promise<void> {
  if ((await readLosslessTerm(volume)) === null) await remove(volume, TERM);
}

/** Records that the new primary has all commits from this server's last term as primary. */
export async function markTermLossless(volume: string): Promise<void> {
  const { primaryTerm } = await readVolumeMarkers(volume);
  if (primaryTerm !== null) {
    await writeFileDurably(join(volume, TERM), `${LOSSLESS}${primaryTerm}\n`);
  }
}

async function readLosslessTerm(volume: string): Promise<number | null> {
  const text = (await readTextFileIfExists(join(volume, TERM))) ?? '';
  return text.startsWith(LOSSLESS) ? Number(text.slice(LOSSLESS.length)) : null;
}

/** Persists an override of `synchronous_standby_names`. Pass null to remove it. */
export async function recordSyncOverride(
  volume: string,
  override: SyncOverride | null,
): Promise<void> {
  const path = join(volume, DATA, SYNC_OVERRIDE_FILE);
  if (override === null) await removeFileDurably(path);
  else await writeFileDurably(path, `${override.term}\n${override.syncNames}`);
}

async function readSyncOverride(volume: string): Promise<SyncOverride | null> {
  const text = await readTextFileIfExists(join(volume, DATA, SYNC_OVERRIDE_FILE));
  if (text === null) return null;
  const [term, ...lines] = text.split('\n');
  return { term: Number(term), syncNames: lines.join('\n') };
}

/**
 * Persists the LSN of a WAL mismatch, so that the server is not mistaken for a healthy standby
 * after a restart.
 */
export async function recordWalMismatchLsn(volume: string, strayLsn: Lsn): Promise<void> {
  await writeFileDurably(join(volume, STRAY), `${strayLsn}\n`);
}

/**
 * Marks a rewind as in progress. Call this before running pg_rewind, because an interrupted rewind
 * leaves a data directory that must not be started.
 */
export async function writeRewindMarker(volume: string, because: string): Promise<void> {
  await writeFileDurably(join(volume, REWINDING), `${because}\n`);
}

/** Unlike `isRewindInterrupted`, this does not depend on how far a restore has swapped the directories. */
export async function hasRewindMarker(volume: string): Promise<boolean> {
  return await pathExists(join(volume, REWINDING));
}

export async function clearRewindMarker(volume: string): Promise<void> {
  await remove(volume, REWINDING);
}

/**
 * Replaces the data directory with the staging directory, which must already be flushed to disk.
 * The request ID is stored inside the new directory, so that a crash cannot cause a second reclone.
 */
export async function commitReclone(volume: string, requestId: string | null): Promise<void> {
  const note = join(volume, UNFINISHED, RECLONE_REQUEST_FILE);
  // The clone may have inherited this file from its source.
  if (requestId === null) await rm(note, { force: true });
  else await writeFileDurably(note, `${requestId}\n`);
  await syncDirectory(join(volume, UNFINISHED));
  await renameDurably(volume, UNFINISHED, NEXT);
  await swapIn(volume);
  await remove(volume, UNFINISHED);
}

/** Deletes an outdated or unwanted data directory. PostgreSQL must be stopped. */
export async function discardDataDirectory(volume: string): Promise<void> {
  for (const name of [UNFINISHED, OLD]) await remove(volume, name);
  // Keep the files needed to report data loss: either the diverged WAL or the marker showing that
  // no commits were lost.
  await clearPrimaryTerm(volume);
  // After this rename, a crash looks like an interrupted initialization, which `openDataVolume` cleans
  // up.
  await renameDurably(volume, DATA, UNFINISHED);
  for (const name of [REWINDING, STRAY]) await remove(volume, name);
  await clearUnfinished(volume);
}

/** Deletes the staging directory. */
export async function removeStagingDirectory(volume: string): Promise<void> {
  await remove(volume, UNFINISHED);
}

/**
 * Deletes the data directory that the last reclone replaced. Files are removed one at a time, so
 * that the deletion can be aborted.
 */
export async function removeOldDataDirectory(volume: string, signal: AbortSignal): Promise<void> {
  signal.throwIfAborted();
  const old = join(volume, OLD);
  await createDirectoryDurably(join(old, DELETING)).catch((error: unknown) => {
    // A full volume must not prevent the deletion.
    if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error;
  });
  await removeTree(old, signal);
  await syncDirectory(volume);
}

/** Makes `pgdata.next` the data directory. Safe to repeat after a crash at any step. */
async function swapIn(volume: string): Promise<void> {
  const old = await readdir(join(volume, OLD)).catch(fallbackIfNotFound(null));
  if (old?.includes(DELETING) === true) await removeTree(join(volume, OLD));
  const names = await readdir(volume);
  if (names.includes(DATA)) {
    await moveTablespacesIntoDataDirectory(join(volume, DATA));
    // If `pgdata.old` already exists, keep it and discard the current directory, which is a clone
    // that never started streaming.
    await renameDurably(volume, DATA, names.includes(OLD) ? UNFINISHED : OLD);
  }
  await clearRewindMarker(volume);
  await remove(volume, STRAY);
  await renameDurably(volume, NEXT, DATA);
  await moveTablespacesToLocations(join(volume, DATA));
}

async function renameDurably(volume: string, from: string, to: string): Promise<void> {
  await rename(join(volume, from), join(volume, to));
  await syncDirectory(volume);
}

async function remove(volume: string, name: string): Promise<void> {
  await removeLargeTree(join(volume, name));
  await syncDirectory(volume);
}

async function removeTree(path: string, signal?: AbortSignal): Promise<void> {
  for (const entry of await readdir(path, { withFileTypes: true })) {
    signal?.throwIfAborted();
    if (entry.name === DELETING) continue;
    if (entry.isDirectory()) await removeTree(join(path, entry.name), signal);
    else await rm(join(path, entry.name));
  }
  await rm(path, { recursive: true });
}

async function clearUnfinished(volume: string): Promise<void> {
  await rm(join(volume, TAG), { force: true });
  await rm(join(volume, RESTORE_FILE_NAMES.note), { force: true });
  await syncDirectory(volume);
  await removeLargeTree(join(volume, UNFINISHED));
  await syncDirectory(volume);
}

function classifyByTag(text: string | null, owner: VolumeOwner): VolumeReport {
  if (text === null) {
    return { kind: 'foreign', detail: `the volume contains ${DATA}, but ${TAG} is missing` };
  }
  const value = parseJson(text);
  const because = unsupportedFormatReason(value);
  if (because !== null) return { kind: 'unusable', detail: `${TAG}: ${because}` };
  const tag = parseTag(value);
  if (tag === null) return { kind: 'foreign', detail: `${TAG} is invalid` };
  if (tag.cluster === owner.cluster && tag.server === owner.server) return { kind: 'tagged', tag };
  const detail =
    `the volume belongs to server ${tag.server} of cluster ${tag.cluster}, ` +
    `not to server ${owner.server} of cluster ${owner.cluster}`;
  return { kind: 'foreign', detail };
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
}

function parseTag(value: unknown): VolumeTag | null {
  const tag = value as Partial<Record<keyof VolumeTag, unknown>> | null;
  const { cluster, server, systemIdentifier, volumeId } = tag ?? {};
  if (typeof cluster !== 'string' || typeof server !== 'string') return null;
  if (typeof systemIdentifier !== 'string' || typeof volumeId !== 'string') return null;
  return { cluster, server, systemIdentifier, volumeId };
}

const MAX_NAMES_SHOWN = 5;
const list = (names: readonly string[]): string =>
  names.toSorted().slice(0, MAX_NAMES_SHOWN).join(', ') +
  (names.length > MAX_NAMES_SHOWN ? ` and ${String(names.length - MAX_NAMES_SHOWN)} more` : '');
