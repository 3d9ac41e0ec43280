/** Adds what one peer has to the local archive of a retired system. */
import { rename, utimes } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { type EarlierArchiveAnswers } from '../../adapters/control/earlier-archive-api';
import { type PeerClient } from '../../adapters/control/peer-client';
import { type Log } from '../../adapters/log';
import { createDirectoryDurably, syncDirectory } from '../../adapters/postgres/durable-files';
import { parseStoredWalFileName } from '../../core/archive/stored-files';
import { isBackupCorrupt } from '../../core/backup/damage';
import { OperatingError } from '../../core/errors';
import {
  isCopiedFolder,
  selectMissingFiles,
  type EarlierArchiveContents,
  type EarlierArchiveFile,
} from '../../core/major-upgrade/archive-files';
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
  readonly reserveBytes: number;
  readonly log: Log;
}

/** The WAL comes first, so that a restore from an unfinished copy cannot silently end early. */
export async function downloadEarlierArchive(
  download: Download,
  { folders, backups }: EarlierArchiveContents,
): Promise<void> {
  const { catalogue, own, progress } = download;
  await catalogue.withWorkDirectory('copy', 'wal', async (staging) => {
    for (const folder of Object.keys(folders).filter(isCopiedFolder)) {
      const offered = await request(download, 'folder', { path: folder });
      for (const file of selectMissingFiles(folder, offered, await own.list(folder))) {
        await copyFile(download, folder, file, join(staging, file.name));
      }
      progress();
    }
  });
  for (const id of backups) await copyBackup(download, id);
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
  { name, bytes, mtimeMs }: EarlierArchiveFile,
  temporary: string,
): Promise<void> {
  const { peers, peer, catalogue, signal, progress, log } = download;
  const { systemIdentifier, directory } = catalogue;
  const path = `${folder}/${name}`;
  await requireSpace(download, name, bytes);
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

async function copyBackup(download: Download, id: string): Promise<void> {
  const { peers, peer, catalogue, signal, progress, log } = download;
  const { systemIdentifier } = catalogue;
  const copier = new BackupCopier(catalogue, {
    listFiles: () => request(download, 'backup', { id }),
    openFile: (_, file, limit) => peers.openEarlierFile(peer, { ...file, systemIdentifier }, limit),
  });
  const options = { peer, id, signal, onProgress: progress };
  const existing = await catalogue.find(id);
  if (existing === null) {
    await requireSpace(download, `backup ${id}`, (await copier.describe(peer, id, signal)).bytes);
    await copier.pull(options);
    log.info('Copied a backup from a peer', { id, peer, systemIdentifier });
  } else if (isBackupCorrupt(existing)) await copier.repair(options);
}

async function requireSpace(download: Download, what: string, bytes: number): Promise<void> {
  await requireDiskSpace(download.catalogue.directory, {
    errorPrefix: `could not store ${what}`,
    volumeLabel: 'the archive volume',
    bytes: bytes + download.reserveBytes,
    hint: 'Enlarge the volume, or retain fewer backups',
  });
}
