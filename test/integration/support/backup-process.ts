/** Runs the instance manager's backup code in a child process that can be killed. */
import { fork, type ChildProcess } from 'node:child_process';
import { EventEmitter, once } from 'node:events';
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { type BackupInstruction } from '../../../src/core/model/types/backup';
import { type ServerEnvironment } from '../../../src/core/databases/settings';
import { signal } from './bare-server';
import { runAs } from './instance-process';
import { SERVER_LOADER, SERVER_VARIABLES } from '../../support/loader';

export interface BackupProcessOptions {
  readonly archive: string;
  readonly systemIdentifier: string;
  readonly machine: ServerEnvironment;
  readonly dataDirectory: string;
  readonly binDirectory: string;
}

/** The moments just before and after the rename that adds a backup to the catalogue. */
export type CommitPhase = 'written' | 'published';

export type Order =
  | { readonly kind: 'list' }
  | { readonly kind: 'take'; readonly order: BackupInstruction; readonly haltAt?: CommitPhase }
  | { readonly kind: 'verify' | 'remove'; readonly id: string }
  | {
      readonly kind: 'load';
      readonly id: string;
      readonly database: string;
      readonly replace?: boolean;
      readonly requiresAllRows?: true;
    }
  | { readonly kind: 'materialise'; readonly id: string; readonly destination: string };

export class Failure extends Error {
  readonly code: string;

  constructor(name: string, code: string, message: string) {
    super(message);
    this.name = name;
    this.code = code;
  }
}

interface Answer {
  readonly call?: number;
  readonly result?: unknown;
  readonly failure?: { readonly name: string; readonly code: string; readonly message: string };
  readonly progress?: number;
  readonly halted?: CommitPhase;
}

export class BackupProcess {
  readonly #child: ChildProcess;
  readonly #events = new EventEmitter();
  #calls = 0;

  /** Starts the process and waits until it has cleaned up after its predecessor. */
  static async begin(
    options: BackupProcessOptions,
    environment: Readonly<Record<string, string>> = {},
  ): Promise<BackupProcess> {
    const child = fork(resolve(__dirname, 'run-backups.ts'), [JSON.stringify(options)], {
      ...runAs(),
      cwd: resolve(__dirname, '../../..'),
      execArgv: [...SERVER_LOADER],
      env: { PATH: process.env['PATH'], ...SERVER_VARIABLES, ...environment },
      stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
    });
    await once(child, 'message');
    return new BackupProcess(child);
  }

  private constructor(child: ChildProcess) {
    this.#child = child;
    child.setMaxListeners(100);
    child.on('message', ({ call, result, failure, progress, halted }: Answer) => {
      if (halted !== undefined) this.#events.emit('halted');
      if (progress !== undefined) this.#events.emit('progress', progress);
      if (failure !== undefined) {
        this.#events.emit(
          `failed-${call}`,
          new Failure(failure.name, failure.code, failure.message),
        );
      } else if (call !== undefined) this.#events.emit(`done-${call}`, result);
    });
  }

  /** Starts an operation that can be aborted with `cancel`. */
  begin<T>(order: Order): { readonly done: Promise<T>; readonly cancel: () => void } {
    this.#calls += 1;
    const call = this.#calls;
    const done = new Promise<T>((fulfil, reject) => {
      this.#events.once(`done-${call}`, fulfil);
      this.#events.once(`failed-${call}`, reject);
      this.#child.once('exit', () =>
        reject(new Failure('Killed', 'Killed', 'the backup process exited')),
      );
    });
    this.#child.send({ call, order });
    return { done, cancel: () => void this.#child.send({ call }) };
  }

  async run<T>(order: Order): Promise<T> {
    return await this.begin<T>(order).done;
  }

  async progress(): Promise<number> {
    const [progress] = (await once(this.#events, 'progress')) as [number];
    return progress;
  }

  /** Waits until a backup has reached its `haltAt` phase, from which it never continues. */
  async halted(): Promise<void> {
    await once(this.#events, 'halted');
  }

  /** Kills the process and all its descendants, as when a container is killed. */
  async end(): Promise<void> {
    const isOver = this.#child.exitCode !== null || this.#child.signalCode !== null;
    if (this.#child.pid !== undefined && !isOver) killTree(this.#child.pid);
    if (!isOver) await once(this.#child, 'exit');
  }
}

function killTree(pid: number): void {
  // Stop the process first, so that it cannot start more children.
  signal(pid, 'SIGSTOP');
  const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').trim();
  children.split(' ').filter(Boolean).map(Number).forEach(killTree);
  signal(pid, 'SIGKILL');
}
