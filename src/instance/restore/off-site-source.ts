/**
 * Uses the off-site store as the source of a drill or preview, as if all local archives were lost.
 * The required files are downloaded to the scratch directory and deleted afterwards.
 */
import { join } from 'node:path';
import { removeLargeTree } from '../../adapters/files/remove-tree';
import { type OffSiteRepositoryOptions } from '../../adapters/stores/off-site-repository';
import { type Log } from '../../adapters/log';
import { type WalEndPosition } from '../../core/backups/archive/archive-lag';
import { OperatingError } from '../../core/base/errors';
import { type UploadPart } from '../../core/backups/off-site/parts';
import { type RemoteArchiveSpec } from '../../core/model/types/off-site';
import { type ScratchRestoreInstruction } from '../../core/model/types/restore';
import { type Archive } from '../archive/archive';
import { addCorruptionDetails } from '../off-site/fetch-archive';
import { downloadInThread } from '../off-site/fetch-in-thread';
import { assertCaughtUpWithPrimary, retryUntilCaughtUp } from './catch-up';
import { createRestoreSourceError, SourceArchive } from './source-archive';
import { randomUUID } from 'node:crypto';

export interface OffSiteSourceOptions extends Omit<OffSiteRepositoryOptions, 'spec'> {
  readonly cluster: string;
  readonly binDirectory: string;
  /** The scratch directory in which the copy will be restored. */
  readonly root: string;
  readonly archive: Pick<Archive, 'database'>;
  readonly log: Log;
}

interface DownloadContext {
  /** The off-site destination, or undefined if it has been removed from the spec. */
  readonly spec: RemoteArchiveSpec | undefined;
  /**
   * The primary's WAL position, which the downloaded WAL must reach. Null if there is no such
   * requirement.
   */
  readonly primary: WalEndPosition | null;
  /** An output map that collects damaged objects by name. */
  readonly damaged: Map<string, UploadPart>;
  readonly signal: AbortSignal;
  readonly onProgress: (message: string) => void;
}

/** Downloads the archive, runs `work` on it, and deletes it. */
export async function withOffSiteSource<T>(
  { target, backup }: Pick<ScratchRestoreInstruction, 'target' | 'backup'>,
  options: OffSiteSourceOptions,
  { spec, primary, damaged, signal, onProgress }: DownloadContext,
  work: (source: SourceArchive) => Promise<T>,
): Promise<T> {
  const { cluster, root, archive, log } = options;
  if (spec === undefined) {
    const message = 'could not restore from the off-site store: spec.archive.remote is not set';
    throw new OperatingError('refused', 'RemoteMissing', message);
  }
  const order = { volume: '', remoteOf: cluster, target, backup };
  const directory = join(root, 'fetched');
  const spoolDirectory = join(root, 'fetched-wal');
  const extractTo = join(root, randomUUID());
  try {
    const { secretsDirectory, volume, binDirectory } = options;
    const request = {
      order,
      directory,
      binDirectory,
      extractTo,
      repository: { spec, secretsDirectory, volume },
      preferredSystem: archive.database?.systemIdentifier,
    };
    await retryUntilCaughtUp(async () => {
      const fetched = await downloadInThread(request, { signal, onProgress, log, damaged });
      if (fetched.systemIdentifier !== archive.database?.systemIdentifier) {
        const because = `the only usable backups belong to an earlier cluster with the same name (system identifier ${fetched.systemIdentifier}). Take a backup and wait until it is uploaded`;
        throw createRestoreSourceError(order, 'SourceEmpty', because);
      }
      if (primary !== null) assertCaughtUpWithPrimary(fetched.end, primary, fetched.histories);
    }, signal);
    return await work(await SourceArchive.find(order, { directory, spoolDirectory, log }));
  } catch (error) {
    throw addCorruptionDetails(error, damaged);
  } finally {
    for (const each of [directory, spoolDirectory, extractTo]) {
      await removeLargeTree(each);
    }
  }
}
