/**
 * Downloads the files that a restore needs from an off-site store into a directory with the layout
 * of an archive volume. Both restores and restore drills use this module, which depends only on the
 * store and the keys.
 */
import { RetryWindow } from '../../adapters/retry-window';
import { createRemainingTimeEstimator } from '../../adapters/remaining-time';
import { createStallNotice } from '../../adapters/stall-notice';
import { type Log } from '../../adapters/log';
import { type OffSiteRepository } from '../../adapters/stores/off-site-repository';
import { errorMessage, hasErrorCode, OperatingError } from '../../core/base/errors';
import {
  chooseDatabaseSystemToRestore,
  describeUnreadable,
  planDownload,
  type DownloadPlan,
} from '../../core/backups/off-site/choose';
import { describeCorruptObjects } from '../../core/backups/off-site/damage';
import { UPLOAD_PART_SIZE_BYTES, type UploadPart } from '../../core/backups/off-site/parts';
import {
  listSkippedRemoteFiles,
  toRestorableArchive,
} from '../../core/backups/off-site/stored-database';
import { type BootstrapRestoreConfig } from '../../core/model/types/restore';
import {
  downloadPlannedFiles,
  pruneDirectory,
  listPartialBackupDownloads,
  type RestoreDownloadOptions,
} from '../restore/download';
import { withPosition, type RestoreRequest } from '../../core/backups/archive/choose-backup';
import { locateTime } from '../restore/locate-time';
import { withWalReader } from '../restore/wal-records';
import { createRestoreSourceError, requireBackupVersion } from '../restore/source-archive';
import { MAX_STORE_LISTINGS, OffSiteStoreReader } from '../restore/store-reader';
import { createDirectoryDurably } from '../../adapters/postgres/durable-files';
import { selectMissingFiles, type PresentFiles } from '../../core/backups/off-site/recall';

export interface ArchiveDownloadOptions extends Pick<RestoreDownloadOptions, 'extractTo'> {
  /** If set, only what the local archive lacks is downloaded, and the backup may be a dump. */
  readonly present?: PresentFiles;
  readonly remote: OffSiteRepository;
  /** The download directory. Files left there by an earlier call are reused. */
  readonly directory: string;
  readonly binDirectory: string;
  /** If the store has backups of this database system, all others are ignored. */
  readonly preferredSystem?: string | undefined;
  /** If set, backups of a different major version are refused before the download. */
  readonly majorVersion?: number;
  readonly signal: AbortSignal;
  readonly onProgress: (message: string) => void;
  readonly log: Pick<Log, 'warn'>;
  /** An output map that collects damaged objects by name, even if the download fails. */
  readonly damaged?: Map<string, UploadPart>;
}

export interface DownloadedArchive extends Pick<DownloadPlan, 'end' | 'histories'> {
  readonly systemIdentifier: string;
  readonly damaged: ReadonlyMap<string, UploadPart>;
}

/**
 * If a download takes longer than this, one more pass fetches the WAL that was uploaded in the
 * meantime.
 */
const LISTING_FRESH_MS = 5000;
const LOGGED_MAX = 10;

export async function downloadOffSiteArchive(
  order: BootstrapRestoreConfig,
  options: ArchiveDownloadOptions,
): Promise<DownloadedArchive> {
  options.onProgress(`searching the off-site store for cluster ${order.remoteOf ?? ''}`);
  const startedMs = performance.now();
  const fetched = await fetchWithRetries(order, options);
  const isFresh = performance.now() - startedMs < LISTING_FRESH_MS;
  if (isFresh || order.target.point.kind !== 'latest') return fetched;
  return await fetchWithRetries(order, options);
}

/**
 * Resumes a failed download for as long as it makes progress, and waits out short outages. This is
 * in addition to the store client's retries of individual requests.
 */
async function fetchWithRetries(
  order: BootstrapRestoreConfig,
  options: ArchiveDownloadOptions,
): Promise<DownloadedArchive> {
  let furthest = 0;
  const retries = new RetryWindow();
  const estimate = createRemainingTimeEstimator();
  const notice = createStallNotice(options.onProgress);
  const onParts = (done: number, total: number): void => {
    if (done > furthest) retries.recordProgress();
    furthest = Math.max(furthest, done);
    const percent = Math.floor((100 * done) / total);
    const megabytes = Math.ceil((total * UPLOAD_PART_SIZE_BYTES) / 1024 ** 2);
    notice.report(
      `downloading from the off-site store: ${percent}% of about ${megabytes} MB`,
      estimate(done, total),
    );
  };
  for (let attempt = 1; ; attempt += 1) {
    const before = furthest;
    try {
      return await fetchOnce(order, options, onParts).finally(() => notice.stop());
    } catch (error) {
      options.signal.throwIfAborted();
      const isTransient = error instanceof OperatingError && error.kind === 'transient';
      const mayRelist = hasErrorCode(error, 'RemoteGone') && attempt < MAX_STORE_LISTINGS;
      const mayResume =
        isTransient && (furthest > before || (!mayRelist && (await retries.wait(options.signal))));
      if (!mayRelist && !mayResume) throw error;
      options.log.warn('Resuming the download after an error', { error: errorMessage(error) });
    }
  }
}

async function fetchOnce(
  order: BootstrapRestoreConfig,
  options: ArchiveDownloadOptions,
  onProgress: RestoreDownloadOptions['onProgress'],
): Promise<DownloadedArchive> {
  const { remote, directory, signal, damaged = new Map<string, UploadPart>() } = options;
  const cluster = order.remoteOf ?? '';
  const all = await OffSiteStoreReader.openAll({ remote, cluster, directory, signal });
  const preferred = all.filter((each) => each.systemIdentifier === options.preferredSystem);
  const isOwn =
    options.present !== undefined || preferred.some(({ backups }) => backups.length > 0);
  const readers = isOwn ? preferred : all;
  const collect = (): void => {
    for (const [name, part] of readers.flatMap((each) => each.damagedObjects())) {
      damaged.set(name, part);
    }
  };
  try {
    const withDump = all.find(({ backups }) =>
      backups.some(({ id, method }) => id === order.backup && method === 'dump'),
    );
    const fetching =
      options.present !== undefined && withDump !== undefined
        ? fetchDump(withDump, order, { signal, onProgress })
        : fetchFrom(readers, order, options, onProgress);
    return { ...(await fetching.finally(collect)), damaged };
  } catch (error) {
    throw addCorruptionDetails(error, damaged);
  }
}

/**
 * Adds the names of the damaged objects to an error message, unless it already mentions one of
 * them.
 */
export function addCorruptionDetails(
  error: unknown,
  damaged: ReadonlyMap<string, UploadPart>,
): unknown {
  const names = [...damaged.keys()];
  if (!(error instanceof OperatingError) || names.length === 0) return error;
  if (names.some((name) => error.message.includes(name))) return error;
  const message = `${describeCorruptObjects(names)}; ${error.message}`;
  return new OperatingError(error.kind, error.code, message, error);
}

async function fetchDump(
  reader: OffSiteStoreReader,
  order: BootstrapRestoreConfig,
  options: RestoreDownloadOptions,
): Promise<Omit<DownloadedArchive, 'damaged'>> {
  const id = order.backup ?? '';
  await createDirectoryDurably(reader.folder);
  await downloadPlannedFiles(reader, { backups: [id], segments: [] }, options);
  const problem = reader.unreadable.get(`backups/${id}`);
  if (problem !== undefined) throw createRestoreSourceError(order, 'RemoteDamaged', problem);
  return {
    systemIdentifier: reader.systemIdentifier,
    end: { timeline: 0, lsn: '0/0' },
    histories: {},
  };
}

async function fetchFrom(
  readers: readonly OffSiteStoreReader[],
  order: BootstrapRestoreConfig,
  options: ArchiveDownloadOptions,
  onProgress: RestoreDownloadOptions['onProgress'],
): Promise<Omit<DownloadedArchive, 'damaged'>> {
  const { directory, signal, log, majorVersion, extractTo, present } = options;
  const reader = chooseDatabaseSystemToRestore(order, readers);
  if ('because' in reader) throw createRestoreSourceError(order, reader.code, reader.because);
  const { systemIdentifier, unreadable } = reader;
  const newest = reader.backups.findLast(({ method }) => method !== 'dump');
  if (majorVersion !== undefined) requireBackupVersion(order, newest, majorVersion);
  await pruneDirectory(directory, (name) => name === systemIdentifier);
  await reader.readWalMetadata();
  for (;;) {
    const request = await replaceTargetTime(order, reader, options);
    await reader.readOpenSegments(request);
    const plan = planDownload(request, reader, await listPartialBackupDownloads(reader));
    if ('because' in plan) throw createRestoreSourceError(order, plan.code, plan.because);
    const known = unreadable.size;
    await downloadPlannedFiles(
      reader,
      present === undefined ? plan : selectMissingFiles(plan, request, reader, present),
      { signal, onProgress, extractTo },
    );
    // Plan again if more files turned out to be unreadable. An older backup or another copy of a
    // segment may be usable instead.
    if (unreadable.size > known) continue;
    const skipped = readers.flatMap(listSkippedRemoteFiles).map(({ problem }) => problem);
    if (skipped.length > 0) {
      const fields = { count: skipped.length, problems: skipped.slice(-LOGGED_MAX) };
      log.warn('Skipped unreadable or incomplete items in the off-site store', fields);
    }
    return { systemIdentifier, end: plan.end, histories: plan.histories };
  }
}

/**
 * Replaces a target time with the end of the backup that precedes it. A few segments show which backup
 * that is, so that no backup is downloaded in vain.
 */
async function replaceTargetTime(
  order: BootstrapRestoreConfig,
  reader: OffSiteStoreReader,
  { directory: scratch, binDirectory }: ArchiveDownloadOptions,
): Promise<RestoreRequest> {
  const { point } = order.target;
  if (point.kind !== 'time') return order;
  // The time may lie on any timeline, and all of them descend from the first.
  await reader.readOpenSegments({ backup: null, target: { ...order.target, timeline: 1 } });
  const located = await withWalReader({ archive: reader, scratch, binDirectory }, (records) =>
    locateTime(order, point.time, { archive: toRestorableArchive(reader), records }),
  );
  if ('because' in located) {
    const because = located.because + describeUnreadable(reader);
    throw createRestoreSourceError(order, 'TargetUnreachable', because);
  }
  return withPosition(located.request, located.choice.backup.stopLsn);
}
