/** Creates tar archives as streams. */
import { type Readable } from 'node:stream';
import { pack, type Pack } from 'tar-stream';

export interface TarEntry {
  /** The path within the archive, using forward slashes as separators. */
  readonly path: string;
  /** The file content, or null for a directory. */
  readonly content: Buffer | null;
  readonly mode: number;
  readonly modifiedAt: Date;
}

export function createTarStream(entries: Iterable<TarEntry> | AsyncIterable<TarEntry>): Readable {
  const tar = pack();
  fill(tar, entries).then(
    () => tar.finalize(),
    (error: unknown) => tar.destroy(error as Error),
  );
  return tar;
}

/** Writes the entries one at a time, respecting backpressure. */
async function fill(
  tar: Pack,
  entries: Iterable<TarEntry> | AsyncIterable<TarEntry>,
): Promise<void> {
  for await (const { path, content, mode, modifiedAt: mtime } of entries) {
    const [name, type] =
      content === null ? [`${path}/`, 'directory' as const] : [path, 'file' as const];
    await new Promise<void>((resolve, reject) => {
      tar.entry({ name, type, mode, mtime }, content ?? Buffer.alloc(0), (error) =>
        error == null ? resolve() : reject(error),
      );
    });
  }
}
