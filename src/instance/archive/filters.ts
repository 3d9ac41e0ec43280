/**
 * Compression and decompression of archived files. Both run in child processes, so that they use
 * another core and the instance manager stays responsive.
 */
import { once } from 'node:events';
import { type FileHandle } from 'node:fs/promises';
import { type ChildProcessHandle } from '../../adapters/child-process/child';
import { spawnChild } from '../../adapters/child-process/spawn';
import { type Compression } from '../../core/backups/archive/stored-files';
import { OperatingError } from '../../core/base/errors';

/** A command that reads standard input and writes standard output. */
export type CompressionCommand = readonly [program: string, ...programArguments: string[]];

/**
 * The command for each compression method. The fastest levels are used, so that the next segment is
 * not delayed. zstd runs single-threaded, because multithreading would use 25% more CPU on files
 * that compress quickly anyway.
 */
export const COMPRESS_COMMANDS: Readonly<Record<Compression, CompressionCommand | null>> = {
  none: null,
  gzip: ['gzip', '-1', '-c'],
  lz4: ['lz4', '-q', '-1', '-c'],
  zstd: ['zstd', '-q', '-1', '--single-thread', '-c'],
};

export const DECOMPRESS_COMMANDS: Readonly<Record<Compression, CompressionCommand | null>> = {
  none: null,
  gzip: ['gzip', '-d', '-c'],
  lz4: ['lz4', '-q', '-d', '-c'],
  zstd: ['zstd', '-q', '-d', '-c'],
};

let available: Promise<readonly Compression[]> | null = null;

/** The compression methods installed on this machine. The result is cached. */
export async function listAvailableCompressionMethods(): Promise<readonly Compression[]> {
  available ??= findAvailable();
  return await available;
}

/** Number of trailing stderr characters kept for the error message. */
const STDERR_MAX_LENGTH = 500;

/** A compression or decompression process whose output goes directly to a file. */
export class CompressionProcess {
  readonly #child: ChildProcessHandle;
  readonly #ended: Promise<number | NodeJS.Signals | Error>;
  readonly #name: string;
  #stderr = '';

  constructor([program, ...programArguments]: CompressionCommand, to: FileHandle) {
    this.#name = program;
    const stdio = ['pipe', to.fd, 'pipe'] as const;
    const child = spawnChild(program, programArguments, { stdio: [...stdio] });
    this.#child = child;
    this.#ended = new Promise((resolve) => {
      child.once('error', resolve);
      child.once('close', () => resolve(child.exitCode ?? child.signalCode ?? 'SIGKILL'));
    });
    child.stderr.setEncoding('utf8').on('data', (part: string) => {
      this.#stderr = `${this.#stderr}${part}`.slice(-STDERR_MAX_LENGTH);
    });
    // Ignore a broken pipe. It means that the filter exited early, and the exit status gives the
    // cause.
    child.stdin.on('error', () => undefined);
  }

  /** Writes a chunk to the process. Resolves when the chunk's buffer can be reused. */
  async write(chunk: Buffer): Promise<void> {
    const written = new Promise<void>((resolve) => {
      this.#child.stdin.write(chunk, () => resolve());
    });
    // The write callback never fires if the program could not be started.
    await Promise.race([written, this.#ended]);
  }

  /**
   * Ends the input and waits for a successful exit. Throws `FilterRefused` on a nonzero status, and
   * `FilterFailed` if the program could not start or was killed. Both errors include the end of stderr.
   */
  async finish(): Promise<void> {
    this.#child.stdin.end();
    const end = await this.#ended;
    if (end === 0) return;
    const detail =
      this.#stderr.trim() || (end instanceof Error ? end.message : `exited with status ${end}`);
    const code = typeof end === 'number' ? 'FilterRefused' : 'FilterFailed';
    throw new OperatingError('transient', code, `${this.#name}: ${detail}`);
  }

  kill(): void {
    this.#child.kill('SIGKILL');
  }
}

/** Whether a filter rejected its input or could not write its output. */
export const isCompressionProcessError = (error: unknown): boolean =>
  error instanceof OperatingError && error.code === 'FilterRefused';

async function findAvailable(): Promise<readonly Compression[]> {
  const all = Object.keys(COMPRESS_COMMANDS) as Compression[];
  const works = await Promise.all(all.map((each) => isAvailable(COMPRESS_COMMANDS[each])));
  return all.filter((_, index) => works[index]);
}

async function isAvailable(filter: CompressionCommand | null): Promise<boolean> {
  if (filter === null) return true;
  const child = spawnChild(filter[0], ['--version'], { stdio: ['ignore', 'ignore', 'ignore'] });
  // `once` rejects on an `error` event, e.g. if the program is not installed.
  return await once(child, 'close').then(
    ([code]) => code === 0,
    () => false,
  );
}
