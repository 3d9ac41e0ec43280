/**
 * Simulates a container without Docker. The image's entrypoint runs in separate PID and mount
 * namespaces, so that each server sees its volumes at the same paths as in a Swarm.
 */
import { execFile, spawn, type ChildProcess, type ExecFileException } from 'node:child_process';
import { once } from 'node:events';
import { createWriteStream, readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { resolve } from 'node:path';
import { promisify } from 'node:util';
import { fallbackIfNotFound } from '../../../src/adapters/files/missing';
import { eventually } from '../../support/eventually';
import { SERVER_VARIABLES } from '../../support/loader';

const repository = resolve(__dirname, '../../..');
export const AS_POSTGRES: readonly string[] = [
  'setpriv',
  '--reuid=postgres',
  '--regid=postgres',
  '--clear-groups',
];
const ALONE = ['--mount', '--pid', '--ipc', '--uts', '--fork', '--kill-child', '--mount-proc'];

export interface ContainerOptions {
  readonly environment: Readonly<Record<string, string>>;
  /** Maps container paths to host directories. */
  readonly mounts: Readonly<Record<string, string>>;
  /** The paths among `mounts` that are read-only. */
  readonly readOnly: readonly string[];
  /** The file to mount as `/etc/hosts`, which libpq uses to resolve names. */
  readonly hosts: string;
  readonly log: string;
  /** The path of the pgswarm build to run. */
  readonly program: string;
}

export class Container {
  readonly #process: ChildProcess;
  readonly ended: Promise<number>;

  constructor({ environment, mounts, readOnly, hosts, log, program }: ContainerOptions) {
    const binds = Object.entries(mounts).map(
      ([inside, outside]) =>
        `mkdir -p '${inside}' && mount --bind -o ${readOnly.includes(inside) ? 'ro' : 'rw'} '${outside}' '${inside}'`,
    );
    const entrypoint = resolve(repository, 'manifests/image/entrypoint.sh');
    const start = ['exec', ...AS_POSTGRES, 'tini', '--', 'bash', `'${entrypoint}'`, 'instance'];
    // A private /dev/shm ensures that shared memory is freed when the container exits.
    const others = [`mount --bind '${hosts}' /etc/hosts`, 'mount -t tmpfs tmpfs /dev/shm'];
    const script = [...binds, ...others, start.join(' ')].join(' && ');
    this.#process = spawn('unshare', [...ALONE, 'bash', '-c', script], {
      cwd: '/',
      stdio: ['ignore', 'pipe', 'pipe'],
      env: {
        ...environment,
        PATH: `${resolve(__dirname, 'bin')}:${process.env['PATH'] ?? ''}`,
        LANG: 'C.UTF-8',
        NODE_ENV: 'production',
        AWS_EC2_METADATA_DISABLED: 'true',
        LIFE_PROGRAM: program,
        ...SERVER_VARIABLES,
        PGSWARM_WAL_COMMAND: resolve(repository, 'manifests/image/wal-command.sh'),
      },
    });
    const file = createWriteStream(log, { flags: 'a' });
    this.#process.stdout?.pipe(file, { end: false });
    this.#process.stderr?.pipe(file, { end: false });
    this.ended = once(this.#process, 'exit').then(([code]) => {
      file.end();
      return (code as number | null) ?? 137;
    });
  }

  get isRunning(): boolean {
    return this.#process.exitCode === null && this.#process.signalCode === null;
  }

  /** Requests a graceful shutdown, as `docker stop` does. */
  async terminate(): Promise<void> {
    await this.#signal('SIGTERM');
  }

  /** Kills PID 1, which also kills every other process in the container. */
  async kill(): Promise<void> {
    await this.#signal('SIGKILL');
  }

  /** Runs a program in the container as the postgres user, and returns its output. */
  async run(program: string, ...options: readonly string[]): Promise<string> {
    if (!this.isRunning) throw new Error(`could not run ${program}: the container has exited`);
    const within = ['--target', String(await this.#first()), '--mount', '--pid', '--ipc', '--'];
    const all = [...within, ...AS_POSTGRES, program, ...options];
    const { stdout } = await promisify(execFile)('nsenter', all, {
      encoding: 'utf8',
      maxBuffer: 64 * 1024 ** 2,
    }).catch((thrown: unknown) => {
      const error = thrown as ExecFileException;
      // A program that is killed prints nothing, and Node.js does not mention the signal.
      const ending = error.signal ?? `status ${String(error.code)}`;
      const message = `${program} ended with ${ending}: ${error.message}`;
      throw Object.assign(new Error(message), { stdout: error.stdout });
    });
    return stdout.trim();
  }

  async #signal(signal: NodeJS.Signals): Promise<void> {
    if (!this.isRunning) return;
    try {
      const pid = await this.#first();
      if (signal !== 'SIGKILL') await this.#untilInitRuns(pid);
      process.kill(pid, signal);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
    }
  }

  /** The kernel drops a signal to PID 1 while the shell that mounts the volumes has no handler. */
  async #untilInitRuns(pid: number): Promise<void> {
    await eventually(async () => {
      const name = await readFile(`/proc/${pid}/comm`, 'utf8').catch(fallbackIfNotFound(null));
      if (name !== null && !name.startsWith('tini')) throw new Error('tini has not started yet');
    });
  }

  /** Returns the host PID of the container's init process. */
  async #first(): Promise<number> {
    const pid = this.#process.pid ?? 0;
    return await eventually(() => {
      const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').trim();
      if (children !== '') return Promise.resolve(Number(children.split(' ')[0]));
      return Promise.reject(new Error('the container has no process yet'));
    });
  }
}
