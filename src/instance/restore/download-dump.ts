/** Downloads and decrypts an off-site dump, for use with pg_restore. */
import { existsSync } from 'node:fs';
import { mkdtemp, rename } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import { removeLargeTree } from '../../adapters/files/remove-tree';
import { syncDirectory, syncTree } from '../../adapters/postgres/durable-files';
import { parseBackupWarnings } from '../../core/backups/warnings';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { type Reason } from '../../core/base/reasons';
import { unpackBackupStream } from '../off-site/packed-backup';
import { OffSiteStoreReader, type StoreLocation } from './store-reader';

/**
 * Downloads a dump and returns any notes about its limitations. `destination` is created only when
 * the download is complete.
 */
export async function downloadDump(
  location: StoreLocation,
  id: string,
  destination: string,
): Promise<readonly string[]> {
  const refuse = (code: Reason, cause: string): never => {
    throw new OperatingError('refused', code, `could not download dump ${id}: ${cause}`);
  };
  if (existsSync(destination)) refuse('DestinationUnusable', `${destination} already exists`);
  const reader =
    (await OffSiteStoreReader.openAll(location)).find(({ backups }) =>
      backups.some((each) => each.id === id && each.method === 'dump'),
    ) ??
    refuse(
      'BackupUnknown',
      'the store has no dump with this ID, or the dump metadata is unreadable. To list the available dumps, run the command without the --download and --to options',
    );
  const item = `backups/${id}`;
  await reader.withRun(item, async (run) => {
    const partial = await mkdtemp(`${resolve(destination)}.partial-`).catch((error: unknown) =>
      refuse('DestinationUnusable', errorMessage(error)),
    );
    try {
      await unpackBackupStream(reader.read(item, run), partial);
      await syncTree(partial);
      await rename(partial, destination);
      await syncDirectory(dirname(partial));
    } finally {
      await removeLargeTree(partial);
    }
  });
  const problem = reader.unreadable.get(item);
  if (problem !== undefined) refuse('RemoteDamaged', problem);
  return reader.backups
    .filter((each) => each.id === id)
    .flatMap(({ because }) => parseBackupWarnings(because));
}
