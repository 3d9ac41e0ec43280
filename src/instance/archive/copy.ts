/**
 * Copies and hashes files in chunks, optionally piping them through a compression or decompression
 * command (a filter). Memory use is independent of the file size, and buffers are reused.
 */
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { open, type FileHandle } from 'node:fs/promises';
import { spawnChild } from '../../adapters/child-process/spawn';
import { type Compression } from '../../core/backups/archive/stored-files';
import {
  DECOMPRESS_COMMANDS,
  CompressionProcess,
  isCompressionProcessError,
  type CompressionCommand,
} from './filters';

/**
 * The chunk size is large enough to amortize call overhead, but small enough not to block the event
 * loop.
 */
const CHUNK_BYTES = 1024 * 1024;
/** Size of the buffer pool, enough for peak concurrency. Additional buffers are freed. */
const BUFFER_POOL_SIZE = 4;

export interface FileDigest {
  /** The hex-encoded SHA-256 hash. */
  readonly sha256: string;
  readonly bytes: number;
}

export interface FileCopyOptions {
  readonly from: FileHandle;
  readonly to: FileHandle;
  /** The command to pipe the content through, or null to copy it unchanged. */
  readonly filter: CompressionCommand | null;
}

export async function computeFileDigest(file: FileHandle): Promise<FileDigest> {
  const digest = new DigestBuilder();
  for await (const chunk of readChunks(file)) digest.update(chunk);
  return digest.result;
}

/** `prepare` can modify each chunk before it is written and hashed. */
export async function copyAndHashInput(
  copying: FileCopyOptions,
  prepare?: ChunkHandler,
): Promise<FileDigest> {
  const digest = new DigestBuilder();
  await copy(copying, digest, prepare);
  return digest.result;
}

/** Copies a file and returns the digest of the output. `to` must also be open for reading. */
export async function copyAndHashOutput(copying: FileCopyOptions): Promise<FileDigest> {
  if (copying.filter === null) return await copyAndHashInput(copying);
  await copy(copying, null);
  return await computeFileDigest(copying.to);
}

/** Yields a part of a file. A chunk is valid only until the next one is requested. */
export async function* readFileRange(
  path: string,
  from = 0,
  to = Infinity,
): AsyncGenerator<Buffer> {
  const file = await open(path, 'r');
  try {
    yield* readChunks(file, from, to);
  } finally {
    await file.close();
  }
}

/** Yields a file's contents. They end early if the decompressor fails, so the caller must verify them. */
export async function* readDecompressed(
  path: string,
  compression: Compression,
): AsyncGenerator<Buffer> {
  const [program, ...options] = DECOMPRESS_COMMANDS[compression] ?? [];
  if (program === undefined) {
    yield* readFileRange(path);
    return;
  }
  const child = spawnChild(program, [...options, path], { stdio: ['ignore', 'pipe', 'ignore'] });
  await once(child, 'spawn');
  yield* child.stdout as AsyncIterable<Buffer>;
}

class DigestBuilder {
  readonly #hash = createHash('sha256');
  #bytes = 0;

  update(chunk: Buffer): void {
    this.#hash.update(chunk);
    this.#bytes += chunk.length;
  }

  get result(): FileDigest {
    return { sha256: this.#hash.digest('hex'), bytes: this.#bytes };
  }
}

type ChunkHandler = (chunk: Buffer) => void;

async function copy(
  { from, to, filter }: FileCopyOptions,
  digest: DigestBuilder | null,
  prepare?: ChunkHandler,
): Promise<void> {
  const process = filter === null ? null : new CompressionProcess(filter, to);
  try {
    for await (const chunk of readChunks(from)) {
      prepare?.(chunk);
      const written = process === null ? writeWhole(to, chunk) : process.write(chunk);
      digest?.update(chunk);
      await written;
    }
    await process?.finish();
  } catch (error) {
    process?.kill();
    if (isCompressionProcessError(error)) await assertWritable(to);
    throw error;
  }
}

/**
 * Attempts a write and throws if it fails. Used to get an errno after a filter has failed, because
 * the filter's exit status does not show whether the volume is full.
 */
async function assertWritable(to: FileHandle): Promise<void> {
  const chunk = acquireBuffer();
  await writeWhole(to, chunk).finally(() => bufferPool.push(chunk));
}

/**
 * Writes the entire chunk, continuing after short writes. Short writes are most likely on a nearly
 * full volume.
 */
async function writeWhole(to: FileHandle, chunk: Buffer): Promise<void> {
  for (let offset = 0; offset < chunk.length;) {
    offset += (await to.write(chunk, offset)).bytesWritten;
  }
}

const bufferPool: Buffer[] = [];

/**
 * Yields a file's chunks, reading one chunk ahead. A chunk is valid only until the
 * next one is requested.
 */
async function* readChunks(file: FileHandle, from = 0, to = Infinity): AsyncGenerator<Buffer> {
  let [ready, next] = [acquireBuffer(), acquireBuffer()];
  let position = from;
  const read = (into: Buffer): Promise<number> => {
    const length = Math.min(CHUNK_BYTES, to - position);
    const bytes = file.read(into, 0, length, position).then(({ bytesRead }) => bytesRead);
    // Avoid an unhandled rejection. The error is thrown when the chunk is requested.
    bytes.catch(() => undefined);
    return bytes;
  };
  let reading = read(ready);
  try {
    for (;;) {
      const bytes = await reading;
      if (bytes === 0) return;
      position += bytes;
      reading = read(next);
      yield ready.subarray(0, bytes);
      [ready, next] = [next, ready];
    }
  } finally {
    // The pending read must finish before its buffer is reused or the file is closed.
    await reading.catch(() => undefined);
    bufferPool.push(ready, next);
    bufferPool.length = Math.min(bufferPool.length, BUFFER_POOL_SIZE);
  }
}

const acquireBuffer = (): Buffer => bufferPool.pop() ?? Buffer.allocUnsafeSlow(CHUNK_BYTES);
