/** Runs real instance managers on a volume fixture, either to create it or to verify it. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { chmodSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type InstanceSettings, type AssignedTask } from '../../../src/core/protocol';
import { FakeLeader } from '../../integration/support/fake-leader';
import { findBinDirectory, InstanceProcess } from '../../integration/support/instance-process';
import { eventually } from '../../support/eventually';
import { recordFolder } from '../recorded';
import { toggleKeystream } from './keystream';

const FOLDERS = ['off-site', 'archive', 'shared'];
const KEY = Buffer.alloc(32, 'fixture');

export const BACKUP_ID = '20261121T010000Z';
export const PRIMARY: AssignedTask = {
  kind: 'primary',
  slots: [],
  checkpointFor: null,
  contract: null,
  sync: null,
  restartFor: null,
};
export const SETTINGS: InstanceSettings = {
  parameters: { shared_buffers: '32MB', autovacuum: 'off', wal_recycle: 'off' },
  hba: [],
  subnet: '10.0.200.0/24',
  database: 'postgres',
  owner: 'app',
  archive: { compression: 'zstd', timeoutMs: 0, remote: { secret: 'key', volume: 'off-site' } },
  retention: { keep: null, maxAgeMs: null },
};

export interface Server {
  readonly leader: FakeLeader;
  readonly instance: InstanceProcess;
}

export class Site {
  readonly #root = mkdtempSync(join(tmpdir(), 'pgswarm-fixture-'));
  readonly #servers: Server[] = [];

  /** Starts with the fixture of the given release, or with empty folders. */
  constructor(version?: string) {
    chmodSync(this.#root, 0o755);
    for (const folder of [...FOLDERS, 'shared/pg1', 'shared/pg2']) mkdirSync(this.path(folder));
    if (version !== undefined) {
      this.#tar(['-xf', tarFile(version)]);
      toggleKeystream(this.path('off-site'), KEY);
    }
    execFileSync('chown', ['-R', 'postgres:', this.#root]);
  }

  path(name: string): string {
    return join(this.#root, name);
  }

  /** A server of the cluster `orders`, which keeps its data on shared storage. */
  async startShared(server: 'pg1' | 'pg2'): Promise<Server> {
    return await this.start('orders', server, {
      PGSWARM_SHARED_DIR: this.path('shared'),
      PGSWARM_DATA_DIR: this.path(`shared/${server}`),
      ...(server === 'pg1' ? { PGSWARM_ARCHIVE_DIR: this.path('archive') } : {}),
    });
  }

  async start(
    cluster: string,
    server: string,
    variables: Readonly<Record<string, string>> = {},
  ): Promise<Server> {
    const root = this.path(cluster);
    mkdirSync(root, { recursive: true });
    const leader = new FakeLeader(cluster, KEY, SETTINGS);
    const instance = new InstanceProcess({
      root,
      cluster,
      server,
      key: KEY,
      leaderPort: await leader.listen(),
      binDirectory: findBinDirectory()!,
    });
    this.#servers.push({ leader, instance });
    instance.variables = { PGSWARM_REMOTE_DIR: this.path('off-site'), ...variables };
    writeFileSync(join(instance.home, 'secrets/remote'), `encryption-key = ${KEY.toString('hex')}`);
    await instance.start();
    return { leader, instance };
  }

  /** Waits for an off-site object whose name matches the regular expression. */
  async uploaded(pattern: string): Promise<void> {
    await eventually(async () => {
      const names = await readdir(this.path('off-site'), { recursive: true });
      assert.match(names.join('\n'), new RegExp(pattern, 'm'));
    });
  }

  save(version: string): void {
    toggleKeystream(this.path('off-site'), KEY);
    this.#tar(['-cf', tarFile(version), ...FOLDERS]);
  }

  async close(): Promise<void> {
    for (const { instance, leader } of this.#servers) {
      await instance.die();
      leader.close();
    }
    rmSync(this.#root, { recursive: true });
  }

  #tar(options: readonly string[]): void {
    execFileSync('tar', ['-I', 'zstd -19 --long', ...options], { cwd: this.#root });
  }
}

const tarFile = (version: string): string => join(recordFolder(version), 'volumes.tar.zst');
