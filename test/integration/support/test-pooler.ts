/** Controls a `Pooler` in a child process. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { chownSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TlsFiles } from '../../../src/adapters/tls/certificates';
import { type PoolerPeer } from '../../../src/core/swarm/endpoint/status';
import { type EndpointStatus } from '../../../src/core/model/types/endpoint';
import { freePort } from '../../support/free-port';
import { LOADER } from '../../support/loader';
import { runAs } from './instance-process';
import { type PoolerCommand } from './pooler-main';

type Status = EndpointStatus & { readonly peer: Omit<PoolerPeer, 'address'> };

export interface TestPooler {
  readonly port: number;
  /** Sends a command, if any, and returns the status. */
  send(command?: PoolerCommand): Promise<Status>;
  remove(): Promise<void>;
}

export async function startPooler(tls: TlsFiles): Promise<TestPooler> {
  const directory = mkdtempSync(join(tmpdir(), 'pgswarm-pooler-'));
  const identity = runAs() ?? {};
  chownSync(directory, identity.uid ?? -1, identity.gid ?? -1);
  const port = await freePort();
  const options = { directory, port, tls, login: { role: 'postgres', password: 'secret' } };
  const child = fork(join(__dirname, 'pooler-main.ts'), [JSON.stringify(options)], {
    ...identity,
    // glibc overwrites freed memory, so that a use after free in PgBouncer fails every time.
    env: { ...process.env, GLIBC_TUNABLES: 'glibc.malloc.perturb=85:glibc.malloc.tcache_count=0' },
    execArgv: [...LOADER],
    stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
  });
  await once(child, 'message');
  return {
    port,
    send: async (command = {}) => {
      child.send(command);
      return ((await once(child, 'message')) as [Status])[0];
    },
    remove: async () => {
      child.disconnect();
      await once(child, 'exit');
      rmSync(directory, { recursive: true });
    },
  };
}
