/** An external PostgreSQL server that publishes a table to the cluster. */
import { execFileSync, spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { chownSync, existsSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { AS_POSTGRES } from './container';
import { EXTERNAL } from './network';
import { POSTGRES } from './swarm';

/** The publisher's socket directory inside the cluster's containers. */
export const OUTSIDE = '/run/outside';

/** The publisher needs logical decoding, but does not need to survive a host crash. */
const SETTINGS = ['wal_level=logical', 'fsync=off', 'shared_buffers=16MB'];
const HBA = 'local all all trust\nhost all all 127.0.0.0/8 scram-sha-256\n';

export class Outside {
  readonly socket: string;
  readonly #process: ChildProcess;

  private constructor(process: ChildProcess, run: string) {
    this.#process = process;
    this.socket = join(run, '.s.PGSQL.5432');
  }

  /** Starts the publisher, and initializes `data` first if it does not exist. */
  static start(data: string, run: string, address: string): Outside {
    mkdirSync(run, { recursive: true });
    chownSync(run, POSTGRES, POSTGRES);
    const [command = '', ...options] = AS_POSTGRES;
    if (!existsSync(data)) {
      const initdb = ['initdb', '-D', data, '-U', 'postgres', '--auth=trust', '--no-sync'];
      execFileSync(command, [...options, ...initdb], { cwd: '/', stdio: 'ignore' });
      writeFileSync(join(data, 'pg_hba.conf'), HBA);
    }
    // The subscription created by hand connects to the socket of the default port.
    symlinkSync(`.s.PGSQL.${EXTERNAL.publisherPort}`, join(run, '.s.PGSQL.5432'));
    const settings = SETTINGS.flatMap((each) => ['-c', each]);
    const tcp = ['-h', address, '-p', String(EXTERNAL.publisherPort)];
    const postgres = ['postgres', '-D', data, '-k', run, ...tcp, ...settings];
    return new Outside(
      spawn(command, [...options, ...postgres], { cwd: '/', stdio: 'ignore' }),
      run,
    );
  }

  async stop(signal: 'SIGINT' | 'SIGQUIT'): Promise<void> {
    if (this.#process.exitCode !== null || this.#process.signalCode !== null) return;
    const ended = once(this.#process, 'exit');
    this.#process.kill(signal);
    await ended;
  }
}
