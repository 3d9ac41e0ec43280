/**
 * A primary and its standbys with real PostgreSQL, controlled by a fake leader. Replication is
 * verified by comparing rows, not just LSNs.
 */
import { randomBytes } from 'node:crypto';
import { chmodSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import { slotName } from '../../../src/core/base/names';
import {
  type Assignment,
  type InstanceSettings,
  type Report,
} from '../../../src/core/model/protocol';
import { type Upstream } from '../../../src/core/postgres/replication-types';
import { FakeLeader, type TimedReport } from './fake-leader';
import { InstanceProcess } from './instance-process';
import { isPrimary, isStreaming } from './reports';
import { primaryWith } from './assignments';

const CLUSTER = 'orders';
/** The timeout allows for a busy machine. */
const PATIENCE_MS = 100_000;

export class LocalCluster<Name extends string> {
  readonly leader: FakeLeader;
  readonly #root = mkdtempSync(join(tmpdir(), 'pgswarm-servers-'));
  readonly #binDirectory: string;
  readonly #names: readonly Name[];
  readonly #dataPath: string | undefined;
  readonly #instances = new Map<Name, InstanceProcess>();
  #systemIdentifier = '';
  #leaderPort = 0;
  #primary: Name;

  /** Starts a cluster whose first server is the primary. See `InstanceOptions` for `dataPath`. */
  static async create<Name extends string>(
    binDirectory: string,
    names: readonly [Name, ...Name[]],
    settings: InstanceSettings,
    dataPath?: string,
  ): Promise<LocalCluster<Name>> {
    const servers = new LocalCluster(binDirectory, names, settings, dataPath);
    await servers.#begin();
    return servers;
  }

  private constructor(
    binDirectory: string,
    names: readonly [Name, ...Name[]],
    settings: InstanceSettings,
    dataPath?: string,
  ) {
    chmodSync(this.#root, 0o755);
    this.#dataPath = dataPath;
    this.leader = new FakeLeader(CLUSTER, randomBytes(32), settings);
    this.#binDirectory = binDirectory;
    this.#names = names;
    this.#primary = names[0];
  }

  get primary(): Name {
    return this.#primary;
  }

  at(name: Name): InstanceProcess {
    const instance = this.#instances.get(name);
    if (instance === undefined) throw new Error(`there is no server ${name}`);
    return instance;
  }

  async end(): Promise<void> {
    for (const instance of this.#instances.values()) await instance.die();
    this.leader.close();
    if (process.env['KEEP'] === undefined) rmSync(this.#root, { recursive: true, force: true });
    else console.log(`      kept: ${this.#root}`);
  }

  /** Starts an instance manager without an assignment. */
  async add(
    name: Name,
    variables: Readonly<Record<string, string>> = {},
  ): Promise<InstanceProcess> {
    const instance = new InstanceProcess({
      ...{ root: this.#root, cluster: CLUSTER, server: name, key: this.leader.key },
      ...{ leaderPort: this.#leaderPort, binDirectory: this.#binDirectory },
      ...(this.#dataPath === undefined ? {} : { dataPath: this.#dataPath }),
    });
    instance.variables = variables;
    this.#instances.set(name, instance);
    await instance.start();
    return instance;
  }

  async write(rows: number): Promise<void> {
    await this.at(this.#primary).sql(
      `insert into numbers (filler) select md5(g::text) from generate_series(1, ${rows}) g`,
    );
  }

  async clone(name: Name): Promise<void> {
    this.leader.assign(name, {
      ...{ kind: 'clone', volumeId: `volume of ${name}`, from: this.upstreamOf(name) },
    });
    await this.until(name, ({ volume }) => volume.kind === 'tagged');
    await this.follow(name);
  }

  async follow(name: Name): Promise<void> {
    this.tellToFollow(name);
    await this.until(name, isStreaming);
  }

  tellToFollow(name: Name): void {
    const rest = { slots: [], sync: null, restartFor: null };
    this.leader.assign(name, { kind: 'standby', upstream: this.upstreamOf(name), ...rest });
  }

  async stop(name: Name): Promise<void> {
    this.leader.assign(name, { kind: 'stop', because: 'test' });
    await this.until(
      name,
      ({ postgres, currentAssignment }) =>
        postgres.state === 'stopped' && currentAssignment?.task === 'stop',
    );
  }

  /** Updates the primary's assignment without changing its role. */
  tell(options: Partial<Assignment>, changes: Parameters<typeof primaryWith>[0] = {}): void {
    const task = primaryWith({ slots: this.#slots(), ...changes });
    this.leader.assign(this.#primary, task, options);
  }

  async promote(name: Name, changes: Parameters<typeof primaryWith>[0] = {}): Promise<void> {
    this.leader.nextTerm();
    this.#primary = name;
    this.tell({}, changes);
    await this.until(name, isPrimary);
  }

  /** Waits for the standby to catch up and asserts that it has the same rows as the primary. */
  async expectSameRows(name: Name): Promise<void> {
    const rows = 'select count(*), min(n), max(n), md5(string_agg(n || filler, $$,$$ order by n))';
    const primary = this.at(this.#primary);
    const lsn = await primary.sql('select pg_current_wal_flush_lsn()');
    const hasReplayed = `select pg_last_wal_replay_lsn() >= '${lsn}'`;
    await eventually(async () => (await this.at(name).sql(hasReplayed)) === 't');
    const wanted = await primary.sql(`${rows} from numbers`);
    expect(await this.at(name).sql(`${rows} from numbers`)).to.equal(wanted);
  }

  async until(name: Name, isSo: (report: Report) => boolean): Promise<TimedReport> {
    return await this.leader.until(name, isSo, PATIENCE_MS);
  }

  upstreamOf(name: Name): Upstream {
    return {
      server: this.#primary,
      host: '127.0.0.1',
      port: this.at(this.#primary).port,
      slot: slotName(name),
      systemIdentifier: this.#systemIdentifier,
    };
  }

  #slots(): readonly string[] {
    return this.#names.filter((name) => name !== this.#primary).map(slotName);
  }

  async #begin(): Promise<void> {
    this.#leaderPort = await this.leader.listen();
    for (const name of this.#names) await this.add(name);
    const first = this.#primary;
    this.leader.assign(first, { kind: 'initialise', volumeId: `volume of ${first}` });
    const { report } = await this.until(first, ({ volume }) => volume.kind === 'tagged');
    if (report.volume.kind === 'tagged') {
      this.#systemIdentifier = report.volume.tag.systemIdentifier;
    }
    this.leader.assign(first, primaryWith({ slots: this.#slots() }));
    await this.until(first, isPrimary);
    await this.at(first).sql('create table numbers (n bigserial primary key, filler text)');
    for (const name of this.#names) if (name !== first) await this.clone(name);
  }
}

/** Polls for a condition that is not visible in reports. */
export async function eventually(isSo: () => boolean | Promise<boolean>): Promise<void> {
  for (const deadlineMs = performance.now() + PATIENCE_MS; ;) {
    if (await isSo()) return;
    if (performance.now() > deadlineMs) throw new Error(`timed out waiting for: ${String(isSo)}`);
    await sleep(5);
  }
}
