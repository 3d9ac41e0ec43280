/**
 * Runs a PostgreSQL server that is not a member of the cluster, such as the server of a drill, a dump
 * verification, an import or an upgrade rehearsal. The caller writes its configuration.
 */
import { mkdir, rm } from 'node:fs/promises';
import { createCheckpointerProbe } from '../../adapters/postgres/checkpointer';
import { readControlFields } from '../../adapters/postgres/control-data';
import { type LogEntry } from '../../adapters/postgres/log-line';
import { Postmaster } from '../../adapters/postgres/postmaster';
import { OperatingError } from '../../core/base/errors';
import { type Reason } from '../../core/base/reasons';
import { awaitWhileProgressing } from './checkpoint-progress';

export interface TemporaryServerOptions {
  readonly directory: string;
  readonly binDirectory: string;
  /** Created at the start and removed at the end. Socket paths are limited to 107 bytes. */
  readonly socketDirectory: string;
  /** Names the server in error messages, as in "could not start PostgreSQL 18". */
  readonly description: string;
  /** The code of the error that is thrown if the server cannot start or shut down. */
  readonly errorCode: Reason;
  readonly isLowPriority?: boolean;
  readonly onLog?: (entry: LogEntry) => void;
}

const LOG_LINES_KEPT = 3;
const STOP_MAX_MS = 3000;
/** How long the shutdown checkpoint may make no progress. */
const CLEAN_SHUTDOWN_STALL_MS = 10 * 60_000;

export class TemporaryServer {
  readonly postmaster: Postmaster;
  readonly #options: TemporaryServerOptions;
  #output: readonly string[] = [];

  private constructor(options: TemporaryServerOptions) {
    const { directory, binDirectory, isLowPriority = false } = options;
    const onLog = (entry: LogEntry): void => {
      this.#output = [...this.#output, entry.message].slice(-LOG_LINES_KEPT);
      options.onLog?.(entry);
    };
    this.#options = options;
    this.postmaster = new Postmaster({ directory, binDirectory, isLowPriority, onLog });
  }

  /** Starts the postmaster without waiting for it. The caller must call `stop`. */
  static async start(options: TemporaryServerOptions): Promise<TemporaryServer> {
    await rm(options.socketDirectory, { recursive: true, force: true });
    await mkdir(options.socketDirectory, { recursive: true, mode: 0o700 });
    return new TemporaryServer(options);
  }

  /** Runs `use` once the server accepts connections, and stops the server afterwards. */
  static async use<T>(
    options: TemporaryServerOptions,
    signal: AbortSignal,
    use: (server: TemporaryServer) => Promise<T>,
  ): Promise<T> {
    const server = await TemporaryServer.start(options);
    try {
      return await server.untilAborted(signal, async () => {
        if ((await server.postmaster.ready(false)) !== null) return await use(server);
        signal.throwIfAborted();
        throw server.#failure('start');
      });
    } finally {
      await server.stop();
    }
  }

  /** Runs `work`, and ends the server if `signal` is aborted, which interrupts any wait for it. */
  async untilAborted<T>(signal: AbortSignal, work: () => Promise<T>): Promise<T> {
    signal.throwIfAborted();
    const onAbort = (): void => void this.#end();
    signal.addEventListener('abort', onAbort, { once: true });
    try {
      return await work();
    } finally {
      signal.removeEventListener('abort', onAbort);
    }
  }

  /** Shuts the server down cleanly, so that its data directory can be used elsewhere. */
  async shutDown(): Promise<void> {
    const { directory, binDirectory } = this.#options;
    this.postmaster.signal('SIGINT');
    const monitor = {
      hasProgressed: createCheckpointerProbe(directory),
      onSample: () => undefined,
    };
    await awaitWhileProgressing(this.postmaster.exited, monitor, {
      stallMs: CLEAN_SHUTDOWN_STALL_MS,
    });
    await this.stop();
    const { clusterState } = await readControlFields(directory, binDirectory);
    if (clusterState !== 'shut down') throw this.#failure('shut down');
  }

  /** Stops the server without a checkpoint, and waits for all its processes to exit. */
  async stop(): Promise<void> {
    await this.#end();
    await rm(this.#options.socketDirectory, { recursive: true, force: true });
  }

  async #end(): Promise<void> {
    // An immediate shutdown frees the shared memory, which SIGKILL would leave allocated.
    this.postmaster.signal('SIGQUIT');
    if (!(await this.postmaster.exitsWithin(STOP_MAX_MS))) await this.postmaster.kill();
  }

  #failure(attempted: string): OperatingError {
    const { description, errorCode } = this.#options;
    const message = `could not ${attempted} ${description}: ${this.#output.join('; ')}`;
    return new OperatingError('transient', errorCode, message);
  }
}
