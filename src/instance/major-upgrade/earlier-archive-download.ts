/** Adds what one peer has to the local archive of a retired system. */
import { rename, utimes } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { type EarlierArchiveAnswers } from '../../adapters/control/earlier-archive-api';
import { type PeerClient } from '../../adapters/control/peer-client';
import { type Log } from '../../adapters/log';
import { createDirectoryDurably, syncDirectory } from '../../adapters/postgres/durable-files';
import { parseStoredWalFileName } from '../../core/backups/archive/stored-files';
import { isBackupCorrupt } from '../../core/backups/damage';
import { OperatingError } from '../../core/base/errors';
import {
  isCopiedFolder,
  selectMissingFiles,
  type EarlierArchiveContents,
  type EarlierArchiveFile,
} from '../../core/backups/earlier-systems/archive-files';
import { detectWalFileCorruption } from '../archive/checksum';
import { type BackupCatalogue } from '../backup/catalogue';
import { BackupCopier } from '../backup/copies';
import { requireDiskSpace } from '../backup/disk-space';
import { downloadFile } from '../backup/download-file';
import { RetryWindow } from '../../adapters/retry-window';
import { type WorkerRunContext } from '../workers/worker';
import { type EarlierArchiveReader } from './earlier-archive-reader';

export type EarlierArchiveClient = Pick<PeerClient, 'readEarlierArchive' | 'openEarlierFile'>;

interface Download extends WorkerRunContext {
  readonly peers: EarlierArchiveClient;
  readonly peer: string;
  readonly catalogue: BackupCatalogue;
  readonly own: EarlierArchiveReader;
  /** The disk space to leave for the current system. */
  readonly reserveBytes: () => Promise<number>;
  readonly log: Log;
}

/** The WAL comes first, so that a restore from an unfinished copy cannot silently end early. */
export async function downloadEarlierArchive(
  download: Download,
  contents: EarlierArchiveContents,
): Promise<void> {
  const claimSpace = await planSpace(download, contents);
  await download.catalogue.withWorkDirectory('copy', 'wal', async (staging) => {
    for await (const { folder, file } of listMissingFiles(download, contents)) {
      await claimSpace(file.bytes);
      await copyFile(download, folder, file, join(staging, file.name));
    }
  });
  for (const id of contents.backups) await copyBackup(download, id, claimSpace);
}

async function* listMissingFiles(
  download: Download,
  { folders }: EarlierArchiveContents,
): AsyncGenerator<{ folder: string; file: EarlierArchiveFile }> {
  for (const folder of Object.keys(folders).filter(isCopiedFolder)) {
    const offered = await request(download, 'folder', { path: folder });
    const missing = selectMissingFiles(folder, offered, await download.own.list(folder));
    yield* missing.map((file) => ({ folder, file }));
    download.progress();
  }
}

async function request<Kind extends keyof EarlierArchiveAnswers>(
  { peers, peer, catalogue: { systemIdentifier }, signal }: Download,
  kind: Kind,
  subject: { readonly path: string } | { readonly id: string },
): Promise<EarlierArchiveAnswers[Kind]> {
  const query = { kind, systemIdentifier, ...subject };
  const answer = await peers.readEarlierArchive(peer, query, signal);
  if (answer !== null) return answer;
  throw new OperatingError('transient', 'NotAnswered', `${peer} no longer offers the archive`);
}

async function copyFile(
  download: Download,
  folder: string,
  { name, mtimeMs }: EarlierArchiveFile,
  temporary: string,
): Promise<void> {
  const { peers, peer, catalogue, signal, progress, log } = download;
  const { systemIdentifier, directory } = catalogue;
  const path = `${folder}/${name}`;
  await downloadFile(temporary, await request(download, 'checksum', { path }), {
    openSource: (offset, limit) =>
      peers.openEarlierFile(peer, { systemIdentifier, path, offset }, limit),
    retries: new RetryWindow(),
    signal,
    onProgress: progress,
  });
  await utimes(temporary, mtimeMs / 1000, mtimeMs / 1000);
  const stored = folder.startsWith('wal/') ? parseStoredWalFileName(name) : null;
  const because = stored === null ? null : await detectWalFileCorruption(temporary, stored);
  if (because !== null) {
    log.error("Found a corrupt file in a peer's archive", {
      peer,
      systemIdentifier,
      name,
      because,
    });
    if ((await download.own.list('corrupt')).some((each) => each.name === name)) return;
  }
  // A corrupt file still proves to a restore that the WAL existed.
  const destination = join(directory, because === null ? folder : 'corrupt', name);
  signal.throwIfAborted();
  await createDirectoryDurably(dirname(destination));
  await rename(temporary, destination);
  await syncDirectory(dirname(destination));
}

function createCopier(download: Download): BackupCopier {
  const { peers, peer, catalogue } = download;
  const { systemIdentifier } = catalogue;
  return new BackupCopier(catalogue, {
    listBackupFiles: (_, id) => request(download, 'backup', { id }),
    openBackupFile: (_, file, limit) =>
      peers.openEarlierFile(peer, { ...file, systemIdentifier }, limit),
  });
}

async function copyBackup(download: Download, id: string, claimSpace: SpaceClaim): Promise<void> {
  const { peer, catalogue, signal, progress, log } = download;
  const { systemIdentifier } = catalogue;
  const copier = createCopier(download);
  const options = { peer, id, signal, onProgress: progress };
  const existing = await catalogue.find(id);
  if (existing === null) {
    await claimSpace((await copier.describe(peer, id, signal)).bytes);
    await copier.pull(options);
    log.info('Copied a backup from a peer', { id, peer, systemIdentifier });
  } else if (isBackupCorrupt(existing)) await copier.repair(options);
}

type SpaceClaim = (bytes: number) => Promise<void>;

/**
 * The result throws unless the whole rest of the archive fits. A copy that cannot finish would
 * otherwise take all the space that retention frees, which the current system needs again.
 */
async function planSpace(
  download: Download,
  contents: EarlierArchiveContents,
): Promise<SpaceClaim> {
  const { catalogue, peer, signal, progress } = download;
  let remainingBytes = 0;
  for await (const { file } of listMissingFiles(download, contents)) remainingBytes += file.bytes;
  const own = await catalogue.ids();
  for (const id of contents.backups.filter((each) => !own.includes(each))) {
    remainingBytes += (await createCopier(download).describe(peer, id, signal)).bytes;
    progress();
  }
  return async (bytes) => {
    await requireDiskSpace(catalogue.directory, {
      errorPrefix: 'could not store the missing files',
      volumeLabel: 'the archive volume',
      bytes: Math.max(bytes, remainingBytes) + (await download.reserveBytes()),
      hint: 'Enlarge the volume, or retain fewer backups',
    });
    remainingBytes -= bytes;
  };
}
