/** Builds an in-memory tar archive from small text files. */
import { buffer } from 'node:stream/consumers';
import { createTarStream } from '../../adapters/files/tar';

export interface TarFile {
  /** Path within the archive, using forward slashes as separators. */
  readonly path: string;
  readonly text: string;
}

export const createTarArchive = async (
  files: readonly TarFile[],
  modifiedAt: Date,
): Promise<Buffer> =>
  await buffer(
    createTarStream(
      files.map(({ path, text }) => ({
        path,
        content: Buffer.from(text),
        mode: 0o600,
        modifiedAt,
      })),
    ),
  );
