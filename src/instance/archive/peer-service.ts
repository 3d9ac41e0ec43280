/** Serves this server's archive to its peers. */
import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { stat } from 'node:fs/promises';
import { Readable } from 'node:stream';
import { type ArchiveReaderPort } from '../../adapters/control/peer-server';
import { formatStoredWalFileName, truncateFileHash } from '../../core/backups/archive/stored-files';
import { parseWalFileName } from '../../core/backups/archive/wal-files';
import { readOpenCopy } from './stored-wal';
import { type ArchiveContext } from './open-archive';

export const serveArchive = (archive: ArchiveContext): ArchiveReaderPort => ({
  walInventory: () => {
    const { current, histories } = archive;
    if (current === null || !histories.wasRead) return null;
    const { systemIdentifier } = current.database;
    return { systemIdentifier, ranges: current.store.inventory, histories: histories.own };
  },
  open: async (name, systemIdentifier) => {
    const [file, { current }] = [parseWalFileName(name), archive];
    if (file === null || current?.database.systemIdentifier !== systemIdentifier) return null;
    const { store } = current;
    const copy =
      file.kind === 'partial' ? await readOpenCopy(store, { ...file, kind: 'segment' }) : null;
    if (copy !== null && copy.length > 0) {
      const hash = truncateFileHash(createHash('sha256').update(copy).digest('hex'));
      const stored = formatStoredWalFileName({ file, hash, compression: 'none' });
      return { stored, bytes: copy.length, stream: Readable.from([copy]) };
    }
    const found = store.locate(file);
    if (found === null) return null;
    const { size: bytes } = await stat(found.path);
    const stream = createReadStream(found.path);
    return { stored: formatStoredWalFileName(found.stored), bytes, stream };
  },
});
