/** Downloads one file of a peer's backup, resuming where a broken connection left off. */
import { createHash, type Hash } from 'node:crypto';
import { open, type FileHandle } from 'node:fs/promises';
import { addAbortSignal, type Readable } from 'node:stream';
import { type RetryWindow } from '../../adapters/retry-window';
import { type BackupFileEntry } from '../../core/backups/file-list';
import { errorMessage, OperatingError } from '../../core/base/errors';

export interface FileDownload {
  /** Opens the file on the peer, starting at `offset`. */
  readonly openSource: (offset: number, signal: AbortSignal) => Promise<Readable>;
  /** Shared by all files of one backup. */
  readonly retries: RetryWindow;
  readonly signal: AbortSignal;
  /** Called for every chunk, and while waiting to retry. */
  readonly onProgress: () => void;
}

/** Applies to downloads with the wrong content, and to consecutive attempts that receive nothing. */
const ATTEMPTS_MAX = 3;
const IDLE_TIMEOUT_MS = 2 * 60_000;

interface Received {
  readonly target: FileHandle;
  readonly hash: Hash;
  bytes: number;
}

/** Writes and syncs a file. Throws unless its size and checksum match `file`. */
export async function downloadFile(
  path: string,
  file: BackupFileEntry,
  download: FileDownload,
): Promise<void> {
  for (let attempt = 1; attempt <= ATTEMPTS_MAX; attempt += 1) {
    const received = { target: await open(path, 'w', 0o600), hash: createHash('sha256'), bytes: 0 };
    try {
      await receiveWithRetries(received, file, download);
      if (received.bytes !== file.bytes || received.hash.digest('hex') !== file.sha256) continue;
      await received.target.sync();
      return;
    } finally {
      await received.target.close();
    }
  }
  const message = `the downloaded file ${file.path} does not match its recorded size or checksum`;
  throw new OperatingError('refused', 'CopyDamaged', message);
}

async function receiveWithRetries(
  received: Received,
  file: BackupFileEntry,
  download: FileDownload,
): Promise<void> {
  const { signal, retries, onProgress } = download;
  for (let failures = 0; ;) {
    const before = received.bytes;
    try {
      await receive(received, file, download);
      return;
    } catch (error) {
      signal.throwIfAborted();
      failures = received.bytes > before ? 1 : failures + 1;
      if (isLocalDiskError(error)) throw error;
      if (failures < ATTEMPTS_MAX) continue;
      if (!(await retries.wait(signal))) throw error;
      onProgress();
    }
  }
}

/** Appends the rest of the file. Stops early if the peer sends more than expected. */
async function receive(
  received: Received,
  file: BackupFileEntry,
  { openSource, retries, signal, onProgress }: FileDownload,
): Promise<void> {
  signal.throwIfAborted();
  const attempt = new AbortController();
  const onAbort = (): void => attempt.abort(signal.reason);
  const onIdle = (): void =>
    attempt.abort(new Error(`received no data for ${IDLE_TIMEOUT_MS / 1000} s`));
  const idle = setTimeout(onIdle, IDLE_TIMEOUT_MS);
  signal.addEventListener('abort', onAbort, { once: true });
  try {
    const stream = await openSource(received.bytes, attempt.signal);
    for await (const chunk of addAbortSignal(attempt.signal, stream) as AsyncIterable<Buffer>) {
      if (received.bytes + chunk.length <= file.bytes) await write(received, chunk);
      received.bytes += chunk.length;
      if (received.bytes > file.bytes) return;
      received.hash.update(chunk);
      idle.refresh();
      retries.recordProgress();
      onProgress();
    }
    retries.recordProgress();
  } finally {
    clearTimeout(idle);
    signal.removeEventListener('abort', onAbort);
  }
}

/** Writes at an explicit position, so that a retry overwrites the remains of a failed write. */
async function write({ target, bytes }: Received, chunk: Buffer): Promise<void> {
  for (let done = 0; done < chunk.length;) {
    done += (await target.write(chunk, done, chunk.length - done, bytes + done)).bytesWritten;
  }
}

/** Whether the error comes from the local disk, in which case retrying the download is pointless. */
const isLocalDiskError = (error: unknown): boolean =>
  ['ENOSPC', 'EDQUOT', 'EROFS', 'EIO'].includes((error as NodeJS.ErrnoException).code ?? '') ||
  /no space left/i.test(errorMessage(error));
