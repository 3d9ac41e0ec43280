/** An instance manager with real PostgreSQL and a fake leader, for testing in-place restores. */
import { randomBytes } from 'node:crypto';
import { chmodSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type BackupInstruction } from '../../../src/core/model/types/backup';
import { type InstanceSettings, type Report } from '../../../src/core/model/protocol';
import {
  type InPlaceRestoreRequest,
  type RestoreFeasibility,
} from '../../../src/core/model/types/restore';
import {
  parseRecoveryTarget,
  type RecoveryTargetDocument,
} from '../../../src/core/backups/restore/target';
import { FakeLeader } from './fake-leader';
import { InstanceProcess } from './instance-process';
import { isPrimary } from './reports';
import { primaryWith, settingsWith } from './assignments';

const BACKUP: Omit<BackupInstruction, 'id'> = {
  method: 'base',
  parent: null,
  format: 'tar',
  compression: 'zstd',
  bytesPerSecondMax: null,
  because: 'test',
};

export class RestoringServer {
  readonly pg1: InstanceProcess;
  readonly leader: FakeLeader;
  readonly #root: string;
  #settings: InstanceSettings;
  #numbers = 0;

  /** Starts a newly initialised primary. */
  static async begin(
    binDirectory: string,
    changes: Partial<InstanceSettings> = {},
  ): Promise<RestoringServer> {
    const root = mkdtempSync(join(tmpdir(), 'pgswarm-restoring-'));
    chmodSync(root, 0o755);
    const settings = settingsWith(changes);
    const leader = new FakeLeader('orders', randomBytes(32), settings);
    const leaderPort = await leader.listen();
    const options = { root, cluster: 'orders', server: 'pg1', key: leader.key };
    const pg1 = new InstanceProcess({ ...options, leaderPort, binDirectory });
    const server = new RestoringServer({ root, settings, leader, pg1 });
    await pg1.start();
    leader.assign('pg1', { kind: 'initialise', volumeId: 'v1' });
    await leader.until('pg1', ({ volume }) => volume.kind === 'tagged');
    await server.lead();
    return server;
  }

  private constructor(parts: {
    readonly root: string;
    readonly settings: InstanceSettings;
    readonly leader: FakeLeader;
    readonly pg1: InstanceProcess;
  }) {
    this.#root = parts.root;
    this.#settings = parts.settings;
    this.leader = parts.leader;
    this.pg1 = parts.pg1;
  }

  async end(): Promise<void> {
    await this.pg1.die();
    this.leader.close();
    if (process.env['KEEP'] === undefined) rmSync(this.#root, { recursive: true });
  }

  /** The settings take effect with the next assignment. */
  set settings(changes: Partial<InstanceSettings>) {
    this.#settings = settingsWith(changes);
  }

  async lead(changes: Parameters<typeof primaryWith>[0] = {}): Promise<Report> {
    this.leader.assign('pg1', primaryWith(changes), { settings: this.#settings });
    const { report } = await this.leader.until(
      'pg1',
      (each) => isPrimary(each) && each.restored === null,
      60_000,
    );
    return report;
  }

  async backUp(method = BACKUP.method): Promise<string> {
    const id = `b${this.#next()}`;
    const told = { settings: this.#settings, backup: { id, ...BACKUP, method } };
    this.leader.assign('pg1', primaryWith(), told);
    const { report } = await this.leader.until(
      'pg1',
      ({ backup }) => backup?.id === id && backup.state !== 'running',
      60_000,
    );
    if (report.backup?.state !== 'done') throw new Error(report.backup?.words);
    return id;
  }

  wish(document: RecoveryTargetDocument): InPlaceRestoreRequest {
    const parsed = parseRecoveryTarget(document);
    if (parsed.kind === 'findings') throw new Error(JSON.stringify(parsed.findings));
    const { target } = parsed;
    return { id: `r${this.#next()}`, target, backup: null, by: 'ann', at: now() };
  }

  /** Asks the primary whether a recovery target is reachable, without changing any data. */
  async ask(order: InPlaceRestoreRequest): Promise<RestoreFeasibility> {
    const told = { settings: this.#settings, plannedRestore: order };
    const { task } = this.leader.last('pg1')?.currentAssignment ?? {};
    if (task === 'restored') {
      throw new Error('cannot check a recovery target while a restore is assigned');
    }
    this.leader.assign('pg1', primaryWith(), told);
    const { report } = await this.leader.until(
      'pg1',
      ({ restoreFeasibility: feasibility }) => feasibility?.id === order.id,
    );
    return report.restoreFeasibility!;
  }

  /** Restores in place and waits until recovery reaches the target or ends. */
  async restore(order: InPlaceRestoreRequest): Promise<Report> {
    const settings = { ...this.#settings, isIsolated: true } as const;
    this.leader.assign('pg1', { kind: 'restored', order }, { settings });
    const { report } = await this.leader.until(
      'pg1',
      ({ restored }) => restored?.id === order.id && restored.state !== 'replaying',
      60_000,
    );
    return report;
  }

  async accept({ id }: InPlaceRestoreRequest): Promise<Report> {
    this.leader.nextTerm();
    return await this.lead({ accepted: id });
  }

  /** Runs a query and returns its rows separated by spaces. */
  async rows(text: string): Promise<string> {
    return (await this.pg1.sql(text)).replaceAll('\n', ' ');
  }

  #next(): number {
    this.#numbers += 1;
    return this.#numbers;
  }
}

export const now = (): string => new Date().toISOString();

/** Selects the server's current time with microsecond precision. */
export const CLOCK = `select to_char(clock_timestamp() at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"')`;
