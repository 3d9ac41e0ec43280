/** A primary and a standby with real PostgreSQL, controlled by a fake leader. */
import { randomBytes } from 'node:crypto';
import { chmodSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { slotName } from '../../../src/core/base/names';
import {
  type Assignment,
  type InstanceSettings,
  type Report,
  type AssignedTask,
} from '../../../src/core/model/protocol';
import { type BackupInstruction } from '../../../src/core/model/types/backup';
import { type Upstream } from '../../../src/core/postgres/replication-types';
import { eventually } from '../../support/eventually';
import { FakeLeader } from './fake-leader';
import { InstanceProcess } from './instance-process';
import { isFollowing, isPrimary, isStreaming } from './reports';
import { primaryWith } from './assignments';

const CLUSTER = 'orders';
const PATIENCE_MS = 100_000;

const isFilled = ({ volume }: Report): boolean => volume.kind === 'tagged';

export type PairName = 'pg1' | 'pg2';
const other = (name: PairName): PairName => (name === 'pg1' ? 'pg2' : 'pg1');

export class Pair {
  readonly leader: FakeLeader;
  readonly #root = mkdtempSync(join(tmpdir(), 'pgswarm-pair-'));
  readonly #binDirectory: string;
  #servers: Readonly<Record<PairName, InstanceProcess>> | null = null;
  #systemIdentifier = '';
  #primary: PairName = 'pg1';
  /** Whether there are failover slots whose subscribers must wait for the standby. */
  isSubscribed = false;

  constructor(binDirectory: string, settings: InstanceSettings) {
    chmodSync(this.#root, 0o755);
    this.#binDirectory = binDirectory;
    this.leader = new FakeLeader(CLUSTER, randomBytes(32), settings);
  }

  get primary(): InstanceProcess {
    return this.server(this.#primary);
  }

  get standby(): InstanceProcess {
    return this.server(other(this.#primary));
  }

  get primaryName(): PairName {
    return this.#primary;
  }

  get standbyName(): PairName {
    return other(this.#primary);
  }

  server(name: PairName): InstanceProcess {
    if (this.#servers === null) throw new Error('the pair was not started');
    return this.#servers[name];
  }

  async start(variables: InstanceProcess['variables'] = {}): Promise<void> {
    const leaderPort = await this.leader.listen();
    const instance = (server: string): InstanceProcess =>
      new InstanceProcess({
        ...{ root: this.#root, cluster: CLUSTER, server, key: this.leader.key, leaderPort },
        binDirectory: this.#binDirectory,
      });
    this.#servers = { pg1: instance('pg1'), pg2: instance('pg2') };
    for (const server of Object.values(this.#servers)) server.variables = variables;
    await Promise.all([this.#servers.pg1.start(), this.#servers.pg2.start()]);
    this.leader.assign('pg1', { kind: 'initialise', volumeId: 'v1' });
    const { report } = await this.leader.until('pg1', isFilled, PATIENCE_MS);
    if (report.volume.kind === 'tagged') {
      this.#systemIdentifier = report.volume.tag.systemIdentifier;
    }
    this.leader.assign('pg1', this.#primaryTask());
    await this.leader.until('pg1', isPrimary, PATIENCE_MS);
    this.leader.assign('pg2', { kind: 'clone', volumeId: 'v2', from: this.#upstream() });
    await this.leader.until('pg2', isFilled, PATIENCE_MS);
    this.leader.assign('pg2', this.#standbyTask());
    await this.leader.until('pg2', isStreaming, PATIENCE_MS);
  }

  /** Switches over and waits until the old primary is streaming from the new primary. */
  async switchover(): Promise<void> {
    const [old, next] = [this.#primary, other(this.#primary)];
    await this.leader.stopFor(next, old, PATIENCE_MS);
    this.leader.nextTerm();
    this.#primary = next;
    this.leader.assign(next, this.#primaryTask());
    const { report } = await this.leader.until(next, isPrimary, PATIENCE_MS);
    this.leader.assign(old, this.#standbyTask());
    await this.leader.until(old, isFollowing(report), PATIENCE_MS);
  }

  /** Kills the primary, promotes the standby, and waits until the old primary has rejoined. */
  async failover(beforeRejoin?: () => Promise<void>): Promise<void> {
    const [old, next] = [this.#primary, other(this.#primary)];
    await this.server(old).die();
    this.leader.nextTerm();
    this.#primary = next;
    this.leader.assign(next, this.#primaryTask());
    const { report } = await this.leader.until(next, isPrimary, PATIENCE_MS);
    await beforeRejoin?.();
    this.leader.assign(old, this.#standbyTask());
    await this.server(old).start();
    await this.leader.until(old, isFollowing(report), PATIENCE_MS);
  }

  /** Waits until the standby has replayed all WAL written so far. */
  async untilReplayed(): Promise<void> {
    const lsn = await this.primary.sql('select pg_current_wal_flush_lsn()');
    const isSo = `select pg_last_wal_replay_lsn() >= '${lsn}'::pg_lsn`;
    await eventually(async () => expect(await this.standby.sql(isSo)).to.equal('t'));
  }

  async end(): Promise<void> {
    for (const server of Object.values(this.#servers ?? {})) await server.die();
    this.leader.close();
    if (process.env['KEEP'] === undefined) rmSync(this.#root, { recursive: true, force: true });
    else console.log(`      kept: ${this.#root}`);
  }

  /** Reassigns the current roles with additional task fields. The standby takes `backup`. */
  tell(
    primary: Partial<Extract<AssignedTask, { kind: 'primary' }>> = {},
    standby: Partial<Extract<AssignedTask, { kind: 'standby' }>> = {},
    backup: BackupInstruction | null = null,
  ): void {
    this.leader.assign(this.primaryName, { ...this.#primaryTask(), ...primary });
    this.leader.assign(this.standbyName, { ...this.#standbyTask(), ...standby }, { backup });
  }

  /** Adds an order, such as a backup, to a server's assignment. */
  order(name: PairName, order: Partial<Assignment>): void {
    const task = name === this.#primary ? this.#primaryTask() : this.#standbyTask();
    this.leader.assign(name, task, order);
  }

  #primaryTask(): Extract<AssignedTask, { kind: 'primary' }> {
    const slots = [slotName(this.standbyName)];
    return primaryWith({ slots, ...this.#awaiting(slots) });
  }

  #standbyTask(): Extract<AssignedTask, { kind: 'standby' }> {
    const slots = [slotName(this.#primary)];
    const upstream = this.#upstream();
    const rest = { sync: null, restartFor: null, ...this.#awaiting(slots) };
    return { kind: 'standby', upstream, slots, ...rest };
  }

  #awaiting(slots: readonly string[]): { readonly subscribersAwait?: readonly string[] } {
    return this.isSubscribed ? { subscribersAwait: slots } : {};
  }

  #upstream(): Upstream {
    const { port } = this.primary;
    const slot = slotName(this.standbyName);
    const systemIdentifier = this.#systemIdentifier;
    return { server: this.#primary, host: '127.0.0.1', port, slot, systemIdentifier };
  }
}
