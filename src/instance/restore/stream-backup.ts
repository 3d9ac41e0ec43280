/** Extracts a tar backup straight from the off-site store, without storing its archives. */
import { symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { removeLargeTree } from '../../adapters/files/remove-tree';
import { RetryWindow } from '../../adapters/retry-window';
import { parseTarArchivePath } from '../../core/backups/tar-archives';
import { OperatingError } from '../../core/base/errors';
import { type UploadPart } from '../../core/backups/off-site/parts';
import { readBackupFileList } from '../backup/catalogue';
import { createTarExtractor } from '../backup/extract-tar';
import { EXTRACTED_LINK } from '../backup/unpack';
import { unpackBackupStream } from '../off-site/packed-backup';
import { type OffSiteStoreReader } from './store-reader';

const PARTS_AHEAD = 8;

/** Yields the parts in order. An outage is waited out, because an extraction cannot resume. */
export async function* readPartsAhead(
  reader: Pick<OffSiteStoreReader, 'readPart'>,
  parts: readonly UploadPart[],
  { signal, onPart }: { readonly signal: AbortSignal; readonly onPart: () => void },
): AsyncGenerator<Buffer> {
  const retries = new RetryWindow();
  const start = (part: UploadPart) => Promise.allSettled([reader.readPart(part)]);
  const ahead = parts.slice(0, PARTS_AHEAD).map(start);
  for (const [index, part] of parts.entries()) {
    let [result] = await (ahead.shift() ?? start(part));
    while (result.status === 'rejected') {
      const error: unknown = result.reason;
      const isOutage =
        error instanceof OperatingError &&
        error.kind === 'transient' &&
        error.code !== 'RemoteGone';
      if (!isOutage || !(await retries.wait(signal))) throw error;
      [result] = await start(part);
    }
    ahead.push(...parts.slice(index + PARTS_AHEAD, index + PARTS_AHEAD + 1).map(start));
    retries.recordProgress();
    onPart();
    yield result.value;
  }
}

/** Writes the contents of the archives to `extractTo`, and the backup's other files to `directory`. */
export async function extractBackupStream(
  chunks: AsyncIterable<Buffer>,
  { id, directory, extractTo }: Readonly<Record<'id' | 'directory' | 'extractTo', string>>,
  signal: AbortSignal,
): Promise<void> {
  const failure = new AbortController();
  const extract = createTarExtractor({ signal: AbortSignal.any([signal, failure.signal]) });
  const checksums = new Map<string, Promise<string>>();
  try {
    await unpackBackupStream(chunks, directory, (path, content) => {
      if (parseTarArchivePath(path) === null) return null;
      const checksum = extract(path, extractTo, content);
      checksums.set(path, checksum);
      return checksum.then(() => undefined);
    });
    for (const { path, sha256 } of (await readBackupFileList(directory, id)).files) {
      if (parseTarArchivePath(path) === null || (await checksums.get(path)) === sha256) continue;
      throw new OperatingError(
        'refused',
        'RemoteDamaged',
        `backups/${id} is damaged: ${path} does not match its checksum`,
      );
    }
    await symlink(extractTo, join(directory, EXTRACTED_LINK));
  } catch (error) {
    failure.abort();
    await Promise.allSettled(checksums.values());
    await removeLargeTree(extractTo);
    throw error;
  }
}
