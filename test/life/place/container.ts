/**
 * A container without Docker: the entrypoint of the image, in namespaces of its own for processes and
 * mounts, so that each server has its volumes at the same paths as in a Swarm.
 */
import { execFile, spawn, type ChildProcess } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { createWriteStream, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { resolve } from 'node:path';
import { promisify } from 'node:util';
import { eventually } from '../../support/eventually';

const repository = resolve(__dirname, '../../..');
export const AS_POSTGRES: readonly string[] = [
  'setpriv',
  '--reuid=postgres',
  '--regid=postgres',
  '--clear-groups',
];
/** V8 does not detect changed source code, so the cache lasts for a single run. */
const CODE_CACHE = resolve(tmpdir(), `life-code-${randomUUID()}`);
process.once('exit', () => rmSync(CODE_CACHE, { force: true }));
const ALONE = ['--mount', '--pid', '--ipc', '--uts', '--fork', '--kill-child', '--mount-proc'];

export interface ContainerOptions {
  readonly environment: Readonly<Record<string, string>>;
  /** From a path in the container to a folder of this machine. */
  readonly mounts: Readonly<Record<string, string>>;
  /** The paths among `mounts` that are read-only. */
  readonly readOnly: readonly string[];
  /** `/etc/hosts`: libpq looks names up there. */
  readonly hosts: string;
  readonly log: string;
  /** The built program that it runs. */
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
    // Shared memory of its own, that goes with it.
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
        LIFE_CODE_CACHE: CODE_CACHE,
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

  /** As Docker stops it. */
  async terminate(): Promise<void> {
    await this.#signal('SIGTERM');
  }

  /** Every process in it dies with the first one. */
  async kill(): Promise<void> {
    await this.#signal('SIGKILL');
  }

  /** A program in it, as the user postgres; what it prints. */
  async run(program: string, ...options: readonly string[]): Promise<string> {
    if (!this.isRunning) throw new Error(`could not run ${program}: the container has exited`);
    const within = ['--target', String(await this.#first()), '--mount', '--pid', '--ipc', '--'];
    const all = [...within, ...AS_POSTGRES, program, ...options];
    const { stdout } = await promisify(execFile)('nsenter', all, {
      encoding: 'utf8',
      maxBuffer: 64 * 1024 ** 2,
    });
    return stdout.trim();
  }

  async #signal(signal: NodeJS.Signals): Promise<void> {
    if (!this.isRunning) return;
    try {
      process.kill(await this.#first(), signal);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
    }
  }

  /** The process that is number 1 in it, by its number out here. */
  async #first(): Promise<number> {
    const pid = this.#process.pid ?? 0;
    return await eventually(() => {
      const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').trim();
      if (children !== '') return Promise.resolve(Number(children.split(' ')[0]));
      return Promise.reject(new Error('the container has no process yet'));
    });
  }
}
