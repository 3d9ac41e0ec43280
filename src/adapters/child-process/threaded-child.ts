/**
 * A child process that is spawned from a worker thread. `spawn.ts` explains why a separate thread
 * is needed.
 */
import { EventEmitter } from 'node:events';
import { Readable, Writable } from 'node:stream';
import { MessageChannel, Worker, type MessagePort } from 'node:worker_threads';
import {
  type ChildProcessHandle,
  type ChildProcessCommand,
  type ChildProcessEvent,
  type ChildProcessOptions,
  type OutputStreamName,
  type SpawnRequest,
} from './child';
import { locateOwnProgram } from './own-program';

let thread: Worker | null = null;

/**
 * Returns the worker thread, starting it on first use. An uncaught error in that thread terminates
 * the process.
 */
function getThread(): Worker {
  const { path, execArgv } = locateOwnProgram(__dirname, 'spawn-thread');
  thread ??= new Worker(path, { execArgv });
  thread.unref();
  return thread;
}

export class ThreadedChildProcess extends EventEmitter implements ChildProcessHandle {
  pid: number | undefined;
  exitCode: number | null = null;
  signalCode: NodeJS.Signals | null = null;
  readonly stdout = this.#createOutput('stdout');
  readonly stderr = this.#createOutput('stderr');
  readonly stdin = new Writable({
    write: (chunk: Buffer, _, done) => {
      this.#onWritten = done;
      // Copy the chunk. Otherwise, its entire underlying buffer would be sent to the worker thread.
      this.#send({ kind: 'write', chunk: new Uint8Array(chunk) });
    },
    destroy: (error, done) => {
      this.#send({ kind: 'end' });
      done(error);
    },
  });
  readonly #port: MessagePort;
  readonly #pendingCommands: ChildProcessCommand[] = [];
  #pendingSignal: NodeJS.Signals | null = null;
  #onWritten: ((error: Error | null) => void) | null = null;

  constructor(program: string, args: readonly string[], { signal, ...rest }: ChildProcessOptions) {
    super();
    const { port1, port2: port } = new MessageChannel();
    this.#port = port1.on('message', (event: ChildProcessEvent) => this.#handle(event));
    const options = { env: { ...process.env }, ...rest };
    getThread().postMessage({ program, args, options, port } satisfies SpawnRequest, [port]);
    const abort = (): void => {
      this.kill('SIGTERM');
      if (this.listenerCount('error') > 0) this.emit('error', signal?.reason);
    };
    signal?.addEventListener('abort', abort, { once: true });
    this.once('close', () => signal?.removeEventListener('abort', abort));
  }

  /**
   * Signals the child process directly, because the worker thread may be blocked while spawning
   * another process.
   */
  kill(signal: NodeJS.Signals): void {
    if (this.exitCode !== null || this.signalCode !== null) return;
    try {
      if (this.pid === undefined) this.#pendingSignal = signal;
      else process.kill(this.pid, signal);
    } catch (error) {
      // ESRCH means that the process has already exited.
      if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
    }
  }

  #createOutput(name: OutputStreamName): Readable {
    return new Readable({
      read: () => this.#send({ kind: 'read', name }),
      destroy: (error, done) => {
        this.#send({ kind: 'destroy', name });
        done(error);
      },
    });
  }

  /**
   * Sends a command to the worker thread, or queues it until the child has started. If the child
   * was killed before it started, it must not receive any input: the caller may have closed the
   * output file, and the file descriptor may have been reused.
   */
  #send(command: ChildProcessCommand): void {
    if (this.pid === undefined) this.#pendingCommands.push(command);
    else this.#port.postMessage(command);
  }

  #handle(event: ChildProcessEvent): void {
    switch (event.kind) {
      case 'spawn':
        this.pid = event.pid;
        if (this.#pendingSignal !== null) this.kill(this.#pendingSignal);
        for (const command of this.#pendingCommands.splice(0)) this.#send(command);
        this.emit('spawn');
        return;
      case 'error':
        // Do not emit the error if the caller has already aborted and removed its listener.
        if (this.#pendingSignal !== null && this.listenerCount('error') === 0) return;
        this.emit('error', Object.assign(new Error(event.message), { code: event.code }));
        return;
      case 'written':
        this.#onWritten?.(event.error);
        return;
      case 'data':
        this[event.name].push(event.chunk);
        return;
      case 'close':
        this.#close(event.code, event.signal);
    }
  }

  #close(code: number | null, signal: NodeJS.Signals | null): void {
    this.exitCode = code;
    this.signalCode = signal;
    this.stdin.destroy();
    this.stdout.push(null);
    this.stderr.push(null);
    this.#port.close();
    // Let flowing streams deliver their remaining data first.
    setImmediate(() => this.emit('close', code, signal));
  }
}
