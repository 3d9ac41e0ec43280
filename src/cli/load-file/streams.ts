/** Converts the bytes of a dump file as they are read. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { createGunzip } from 'node:zlib';
import { createLoadError } from '../../adapters/postgres/load/client';
import { errorMessage } from '../../core/base/errors';

export type Bytes = AsyncIterable<Buffer>;

export const createReencodedError = (evidence: string): Error =>
  createLoadError(
    `it has ${evidence}, so an editor or a redirection in PowerShell has re-encoded it, which can garble characters outside ASCII; dump again with pg_dump's option -f`,
  );

/** Reads up to `size` bytes. `bytes` yields the whole stream, including those. */
export async function peek(
  stream: Bytes,
  size: number,
): Promise<{ readonly head: Buffer; readonly bytes: Bytes }> {
  const iterator = stream[Symbol.asyncIterator]();
  const chunks: Buffer[] = [];
  for (let length = 0; length < size;) {
    const next = await iterator.next();
    if (next.done === true) break;
    chunks.push(next.value);
    length += next.value.length;
  }
  async function* bytes(): Bytes {
    yield* chunks.splice(0);
    yield* { [Symbol.asyncIterator]: () => iterator };
  }
  return { head: Buffer.concat(chunks).subarray(0, size), bytes: bytes() };
}

/** Fails before the stream exceeds `maxBytes`. */
export async function* limit(bytes: Bytes, maxBytes: number, createError: () => Error): Bytes {
  let total = 0;
  for await (const chunk of bytes) {
    total += chunk.length;
    if (total > maxBytes) throw createError();
    yield chunk;
  }
}

export async function* gunzip(bytes: Bytes): Bytes {
  const output = createGunzip();
  pipeline(bytes, output).catch((error: unknown) => output.destroy(new Error(errorMessage(error))));
  try {
    yield* output as Bytes;
  } catch (error) {
    throw createLoadError(`it is truncated or damaged (gzip: ${errorMessage(error)})`);
  }
}

/** Node has no decoder for these formats, so `program` must be installed. */
export async function* decompress(bytes: Bytes, program: string): Bytes {
  const child = spawn(program, ['-dc']);
  await once(child, 'spawn').catch((error: unknown) => {
    throw createLoadError(
      `it is compressed with ${program}, which could not be started; install it (${errorMessage(error)})`,
    );
  });
  const ended = Promise.all([text(child.stderr), once(child, 'close')]);
  const written = pipeline(bytes, child.stdin).then(() => null, errorMessage);
  try {
    yield* child.stdout as Bytes;
    const [stderr] = await ended;
    const problem = child.exitCode === 0 ? await written : stderr.trim() || program;
    if (problem !== null) throw createLoadError(`it is truncated or damaged (${problem})`);
  } finally {
    child.kill();
  }
}

/** How the code pages of a Windows console show Latin and Cyrillic letters that are in UTF-8. */
const GARBLED_LETTER = /[├╨][^\p{ASCII}─]/u;

/**
 * Reverses the conversion of every line feed, which also affected values and function bodies. pg_dump
 * on Windows converts only those, but PowerShell 7.3 and earlier also re-encodes, without adding a BOM.
 */
export async function* restoreLineFeeds(bytes: Bytes): Bytes {
  let held = '';
  for await (const chunk of bytes) {
    const [garbled] = GARBLED_LETTER.exec(chunk.toString()) ?? [];
    if (garbled !== undefined) {
      throw createReencodedError(`Windows line ends and the text ${garbled}`);
    }
    const all = held + chunk.toString('latin1');
    held = all.endsWith('\r') ? '\r' : '';
    yield Buffer.from(all.slice(0, all.length - held.length).replaceAll('\r\n', '\n'), 'latin1');
  }
  yield Buffer.from(held);
}
