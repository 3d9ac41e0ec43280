/** Runs real instance managers on a volume fixture, either to create it or to verify it. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { chmodSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type InstanceSettings, type AssignedTask } from '../../../src/core/model/protocol';
import { FakeLeader } from '../../integration/support/fake-leader';
import { findBinDirectory, InstanceProcess } from '../../integration/support/instance-process';
import { eventually } from '../../support/eventually';
import { recordFolder } from '../recorded';
import { toggleKeystream } from './keystream';
import { listFiles, serveFolder, type ServedFolder, type StoreKind } from './stores';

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
const SETTINGS: InstanceSettings = {
  parameters: { shared_buffers: '32MB', autovacuum: 'off', wal_recycle: 'off' },
  hba: [],
  subnet: '10.0.200.0/24',
  database: 'postgres',
  owner: 'app',
  archive: { compression: 'zstd', timeoutMs: 0 },
  retention: { keep: null, maxAgeMs: null },
};

export interface Server {
  readonly leader: FakeLeader;
  readonly instance: InstanceProcess;
}

export class Site {
  readonly #root: string;
  readonly #kind: StoreKind;
  readonly #store: ServedFolder;
  readonly #servers: Server[] = [];

  private constructor(root: string, kind: StoreKind, store: ServedFolder) {
    this.#root = root;
    this.#kind = kind;
    this.#store = store;
  }

  /** Starts with the fixture of the given release, or with empty folders. */
  static async open(kind: StoreKind, version?: string): Promise<Site> {
    const root = mkdtempSync(join(tmpdir(), 'pgswarm-fixture-'));
    chmodSync(root, 0o755);
    for (const folder of [...FOLDERS, 'shared/pg1', 'shared/pg2', 'server']) {
      mkdirSync(join(root, folder));
    }
    if (version !== undefined) {
      tar(root, ['-xf', tarFile(version, kind)]);
      toggleObjects(root);
    }
    execFileSync('chown', ['-R', 'postgres:', root]);
    const store = await serveFolder(kind, join(root, 'off-site'), join(root, 'server'));
    return new Site(root, kind, store);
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
    const leader = new FakeLeader(cluster, KEY, {
      ...SETTINGS,
      archive: { ...SETTINGS.archive, remote: { secret: 'key', ...this.#store.location } },
    });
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
    const secret = `encryption-key = ${KEY.toString('hex')}\n${this.#store.credentials}`;
    writeFileSync(join(instance.home, 'secrets/remote'), secret);
    await instance.start();
    return { leader, instance };
  }

  /** Waits for an off-site object whose name matches the regular expression. */
  async uploaded(pattern: string): Promise<void> {
    await eventually(async () => {
      const names = await this.#store.list();
      assert.match(names.join('\n'), new RegExp(pattern, 'm'));
    });
  }

  async save(version: string): Promise<void> {
    await this.#store.download?.();
    toggleObjects(this.#root);
    tar(this.#root, ['-cf', tarFile(version, this.#kind), ...FOLDERS]);
  }

  async close(): Promise<void> {
    for (const { instance, leader } of this.#servers) {
      await instance.die();
      leader.close();
    }
    this.#store.close?.();
    rmSync(this.#root, { recursive: true, maxRetries: 3 });
  }
}

function tar(cwd: string, options: readonly string[]): void {
  execFileSync('tar', ['-I', 'zstd -19 --long', ...options], { cwd });
}

function toggleObjects(root: string): void {
  for (const name of listFiles(join(root, 'off-site'))) {
    const path = join(root, 'off-site', name);
    writeFileSync(path, toggleKeystream(readFileSync(path), KEY));
  }
}

const tarFile = (version: string, kind: StoreKind): string =>
  join(recordFolder(version), kind === 'volume' ? 'volumes.tar.zst' : `volumes-${kind}.tar.zst`);
