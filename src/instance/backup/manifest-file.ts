/** Reads and writes `backup_manifest` in pieces, because it has 200 bytes for every file. */
import { createHash } from 'node:crypto';
import { open, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { writeLargeFileDurably } from '../../adapters/postgres/durable-files';
import { type BackupWalRange } from '../../core/model/types/backup';
import { type BackupFileEntry } from '../../core/backups/file-list';
import {
  parseManifestFileLine,
  parseManifestWalRanges,
  renderManifestChecksum,
  renderManifestFile,
  renderManifestHead,
  renderManifestTail,
  type BackupManifestHead,
} from '../../core/backups/manifest';
import { BACKUP_MANIFEST_FILE } from './catalogue';

/** The WAL ranges are at the end. This length holds those of several thousand timelines. */
const TAIL_BYTES = 1024 ** 2;
const FILES_PER_WRITE = 500;

/** `data` is the directory that contains the manifest. */
export async function readManifestWalRanges(data: string): Promise<readonly BackupWalRange[]> {
  const path = join(data, BACKUP_MANIFEST_FILE);
  const start = Math.max(0, (await stat(path)).size - TAIL_BYTES);
  return parseManifestWalRanges(await text((await open(path)).createReadStream({ start })));
}

/** Yields the files for which the manifest has a SHA-256 checksum. */
export async function* readManifestFiles(data: string): AsyncGenerator<BackupFileEntry> {
  const manifest = await open(join(data, BACKUP_MANIFEST_FILE));
  for await (const line of manifest.readLines()) {
    const file = parseManifestFileLine(line);
    if (file?.algorithm === 'SHA256') {
      yield { path: file.path, bytes: file.bytes, sha256: file.checksum };
    }
  }
}

/** Writes a manifest in PostgreSQL's format, so that pg_verifybackup can check the backup. */
export async function writeManifest(
  data: string,
  content: BackupManifestHead & {
    readonly files: readonly BackupFileEntry[];
    readonly wal: readonly BackupWalRange[];
  },
): Promise<void> {
  const { files, wal } = content;
  const hash = createHash('sha256');
  const hashed = (piece: string): string => {
    hash.update(piece);
    return piece;
  };
  const render = async (file: BackupFileEntry): Promise<string> =>
    renderManifestFile(file, (await stat(join(data, file.path))).mtime);
  async function* pieces(): AsyncGenerator<string> {
    yield hashed(renderManifestHead(content));
    for (let at = 0; at < files.length; at += FILES_PER_WRITE) {
      const lines = await Promise.all(files.slice(at, at + FILES_PER_WRITE).map(render));
      yield hashed(`${at === 0 ? '' : ',\n'}${lines.join(',\n')}`);
    }
    yield hashed(renderManifestTail(wal));
    yield renderManifestChecksum(hash.digest('hex'));
  }
  await writeLargeFileDurably(join(data, BACKUP_MANIFEST_FILE), pieces());
}
