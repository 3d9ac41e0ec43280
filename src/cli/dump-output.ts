/** Writes a dump so that a file has its final name only when it is complete and durable. */
import { randomBytes } from 'node:crypto';
import { open, realpath, rename, rm, stat, writeFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { fallbackIfNotFound } from '../adapters/files/missing';
import { syncDirectory } from '../adapters/postgres/durable-files';

/** The path `-` stands for standard output. An unusable path fails before any chunk is requested. */
export async function writeDumpOutput(path: string, chunks: AsyncIterable<Buffer>): Promise<void> {
  if (path === '-' || path === '/dev/stdout') {
    await writeStandardOutput(chunks);
    return;
  }
  const existing = await stat(path).catch(fallbackIfNotFound(null));
  // A device or a pipe must not be replaced.
  if (existing?.isFile() === false) await writeFile(path, chunks);
  else await replaceFile(existing === null ? path : await realpath(path), chunks);
}

async function replaceFile(target: string, chunks: AsyncIterable<Buffer>): Promise<void> {
  const partial = `${target}.${randomBytes(3).toString('hex')}.partial`;
  const file = await open(partial, 'wx', 0o600);
  try {
    await writeFile(file, chunks);
    await file.sync();
    await rename(partial, target);
    await syncDirectory(dirname(target));
  } finally {
    await file.close();
    await rm(partial, { force: true });
  }
}

async function writeStandardOutput(chunks: AsyncIterable<Buffer>): Promise<void> {
  // Other commands succeed if their reader stops early. Here, the write's callback reports the error.
  process.stdout.removeAllListeners('error').on('error', () => undefined);
  for await (const chunk of chunks) {
    await new Promise<void>((resolve, reject) => {
      process.stdout.write(chunk, (error) => (error == null ? resolve() : reject(error)));
    });
  }
}
