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
  removeFileDurably,
  syncDirectory,
  writeFileDurably,
} from '../../adapters/postgres/durable-files';
import {
  moveTablespacesIntoDataDirectory,
  moveTablespacesToLocations,
} from '../../adapters/postgres/tablespaces';
import { errorMessage } from '../../core/base/errors';
import { type Lsn } from '../../core/postgres/lsn';
import { type SyncOverride, type VolumeReport, type VolumeTag } from '../../core/model/protocol';
import { isDirectorySwapPhase, RESTORE_FILE_NAMES } from '../../core/backups/restore/in-place';
import { hasNoDataDirectory } from '../../core/swarm/servers/lost-volume';
import { resumeInterruptedRestore } from '../restore/in-place';
import { UPGRADE_FILE_NAMES } from '../../core/migration/major-upgrade/journal';
import { type KeptDataReport } from '../../core/model/protocol/major-upgrade';
import { readKeptData, resumeUpgradeSteps } from '../major-upgrade/volume';
import { UPGRADE_JOURNAL } from '../../adapters/stored/major-upgrade';
import { RESTORE_JOURNAL } from '../../adapters/stored/restore-journal';
import { VOLUME_TAG } from '../../adapters/stored/volume-tag';
import {
  PRIMARY_TERM,
  RECLONE_REQUEST,
  STRAY_LSN,
  SYNC_OVERRIDE,
} from '../../adapters/stored/volume-markers';

const TAG = VOLUME_TAG.name;
const DATA = 'pgdata';
const UNFINISHED = 'pgdata.new';
const NEXT = 'pgdata.next';
const OLD = 'pgdata.old';
/** Marks `pgdata.old` as incomplete while it is being deleted. The marker is deleted last. */
const DELETING = 'pgswarm-deleting';
const REWINDING = RESTORE_FILE_NAMES.rewinding;
const STRAY = STRAY_LSN.name;
const TERM = PRIMARY_TERM.name;
const DIVERGED = 'diverged';
const SPOOL = 'spool';
const RESERVE = 'reserve';
/** Temporary copies: that of a drill or preview, and a backup that is unpacked ahead of a restore. */
const SCRATCH = 'pgdata.scratch';
const UNPACKED = 'pgdata.unpacked';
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
  ...[TAG, REWINDING, STRAY, TERM, RESERVE, RESTORE_FILE_NAMES.journal].map(
    (name) => `${name}.new`,
  ),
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
    if (
      hasNoDataDirectory(report) &&
      (await RESTORE_JOURNAL.read(volume))?.hasNoOriginal === true
    ) {
      await remove(volume, RESTORE_FILE_NAMES.journal);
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
    const journal = await RESTORE_JOURNAL.read(volume);
    const upgradePhase = (await UPGRADE_JOURNAL.read(volume))?.phase ?? '';
    const isBetween =
      (journal !== null && isDirectorySwapPhase(journal.phase)) ||
      ['swapping', 'reverting'].includes(upgradePhase);
    if (names.includes(DATA) || names.includes(NEXT) || isBetween) {
      return await classifyByTag(volume, owner);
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
    const isOwn = (await classifyByTag(volume, owner)).kind === 'tagged';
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
  await VOLUME_TAG.write(volume, { ...tag, ledger: null });
  await clearRewindMarker(volume);
  await remove(volume, STRAY);
  await clearPrimaryTerm(volume);
  await renameDurably(volume, UNFINISHED, DATA);
  await moveTablespacesToLocations(join(volume, DATA));
}

export async function readVolumeMarkers(volume: string): Promise<VolumeMarkers> {
  const names = await readdir(volume);
  const { term = NaN, isLossless = false } = (await PRIMARY_TERM.read(volume)) ?? {};
  const strayLsn = await STRAY_LSN.read(volume);
  const reclonedFor = await RECLONE_REQUEST.read(join(volume, DATA));
  const keptData = await readKeptData(volume);
  const syncOverride = await SYNC_OVERRIDE.read(join(volume, DATA));
  const restored = (await RESTORE_JOURNAL.read(volume))?.id ?? null;
  return {
    ...(syncOverride === null ? {} : { syncOverride }),
    ...(keptData === null ? {} : { keptData }),
    ...(names.includes(UPGRADE_FILE_NAMES.undo) ? { hasUndoCopy: true } : {}),
    ...(isLossless ? { losslessTerm: term } : {}),
    ...(strayLsn === null ? {} : { strayLsn }),
    ...(reclonedFor === null ? {} : { reclonedFor }),
    hasOldCopy: names.includes(OLD),
    // During a restore, the marker describes the original data directory, which has been set aside.
    isRewindInterrupted: names.includes(REWINDING) && restored === null,
    primaryTerm: !isLossless && Number.isSafeInteger(term) ? term : null,
    restored,
  };
}

/**
 * Records the term in which this server is primary. Also clears the WAL mismatch marker, because a
 * primary's WAL is authoritative.
 */
export async function recordPrimaryTerm(volume: string, term: number): Promise<void> {
  await remove(volume, STRAY);
  await PRIMARY_TERM.write(volume, { term, isLossless: false });
}

/**
 * Clears the recorded primary term, unless data loss in that term has been ruled out. Call this
 * before replacing the data directory, because a fresh clone cannot be used to check for lost
 * commits.
 */
export async function clearPrimaryTerm(volume: string): Promise<void> {
  if ((await PRIMARY_TERM.read(volume))?.isLossless !== true) await remove(volume, TERM);
}

/** Records that the new primary has all commits from this server's last term as primary. */
export async function markTermLossless(volume: string): Promise<void> {
  const { primaryTerm } = await readVolumeMarkers(volume);
  if (primaryTerm !== null) {
    await PRIMARY_TERM.write(volume, { term: primaryTerm, isLossless: true });
  }
}

/** Persists an override of `synchronous_standby_names`. Pass null to remove it. */
export async function recordSyncOverride(
  volume: string,
  override: SyncOverride | null,
): Promise<void> {
  if (override === null) await removeFileDurably(join(volume, DATA, SYNC_OVERRIDE.name));
  else await SYNC_OVERRIDE.write(join(volume, DATA), override);
}

/**
 * Persists the LSN of a WAL mismatch, so that the server is not mistaken for a healthy standby
 * after a restart.
 */
export async function recordWalMismatchLsn(volume: string, strayLsn: Lsn): Promise<void> {
  await STRAY_LSN.write(volume, strayLsn);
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
  const staging = join(volume, UNFINISHED);
  // The clone may have inherited this file from its source.
  if (requestId === null) await rm(join(staging, RECLONE_REQUEST.name), { force: true });
  else await RECLONE_REQUEST.write(staging, requestId);
  await syncDirectory(staging);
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
  await rm(join(volume, RESTORE_FILE_NAMES.journal), { force: true });
  await syncDirectory(volume);
  await remove(volume, UNFINISHED);
}

async function classifyByTag(volume: string, owner: VolumeOwner): Promise<VolumeReport> {
  const stored = await VOLUME_TAG.read(volume).catch((error: unknown) => {
    if (error instanceof SyntaxError) return 'invalid' as const;
    throw error;
  });
  if (stored === 'invalid') return { kind: 'foreign', detail: `${TAG} is invalid` };
  if (stored === null) {
    return { kind: 'foreign', detail: `the volume contains ${DATA}, but ${TAG} is missing` };
  }
  const { cluster, server, systemIdentifier, volumeId } = stored;
  const tag = { cluster, server, systemIdentifier, volumeId };
  if (tag.cluster === owner.cluster && tag.server === owner.server) return { kind: 'tagged', tag };
  const detail =
    `the volume belongs to server ${tag.server} of cluster ${tag.cluster}, ` +
    `not to server ${owner.server} of cluster ${owner.cluster}`;
  return { kind: 'foreign', detail };
}

const MAX_NAMES_SHOWN = 5;
const list = (names: readonly string[]): string =>
  names.toSorted().slice(0, MAX_NAMES_SHOWN).join(', ') +
  (names.length > MAX_NAMES_SHOWN ? ` and ${String(names.length - MAX_NAMES_SHOWN)} more` : '');
