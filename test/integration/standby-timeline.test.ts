/**
 * A standby's control file keeps the previous timeline until the next restartpoint. The reported
 * timeline must not depend on it, nor on history files that the standby has merely fetched.
 */
import { randomBytes } from 'node:crypto';
import { chmodSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { readControlDataWithEndLsn } from '../../src/adapters/postgres/control-data';
import { readStandbyControlData } from '../../src/adapters/postgres/standby-timeline';
import { slotName } from '../../src/core/base/names';
import { lagBytes } from '../support/wal-distance';
import { type AssignedTask, type Report } from '../../src/core/model/protocol';
import { type Upstream } from '../../src/core/postgres/replication-types';
import { eventually } from '../support/eventually';
import { primaryWith, settingsWith } from './support/assignments';
import { FakeLeader } from './support/fake-leader';
import { findBinDirectory, InstanceProcess, runAs } from './support/instance-process';
import { isPrimary, isStreaming } from './support/reports';
import { WAL_SENDERS } from './support/wal-senders';

const CLUSTER = 'orders';
const NAMES = ['pg1', 'pg2', 'pg3'] as const;
const PATIENCE_MS = 100_000;
const CURRENT_TIMELINE =
  "select ('x' || substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8))::bit(32)::int";
type Name = (typeof NAMES)[number];

describe("a crashed standby's timeline", () => {
  const binDirectory = findBinDirectory() ?? '';
  let root = '';
  let systemIdentifier = '';
  let leader: FakeLeader;
  let servers: Record<Name, InstanceProcess>;

  const directoryOf = (name: Name): string => join(servers[name].volume, 'pgdata');
  const upstreamOf = (name: Name, server: Name): Upstream => ({
    server,
    host: '127.0.0.1',
    port: servers[server].port,
    slot: slotName(name),
    systemIdentifier,
  });
  const standbyTask = (name: Name, server: Name): AssignedTask => ({
    kind: 'standby',
    upstream: upstreamOf(name, server),
    slots: [],
    sync: null,
    restartFor: null,
  });
  const until = async (name: Name, matches: (report: Report) => boolean): Promise<Report> =>
    (await leader.until(name, matches, PATIENCE_MS)).report;
  const expectRows = async (name: Name, rows: number): Promise<unknown> =>
    await eventually(async () =>
      expect(await servers[name].sql('select count(*) from numbers')).to.equal(`${rows}`),
    );
  const insert = async (name: Name): Promise<string> =>
    await servers[name].sql('insert into numbers select generate_series(1, 100)');

  async function promote(name: Name): Promise<void> {
    leader.nextTerm();
    leader.assign(
      name,
      primaryWith({ slots: NAMES.filter((each) => each !== name).map(slotName) }),
    );
    await until(name, isPrimary);
  }

  async function follow(name: Name, primary: Name): Promise<void> {
    leader.assign(name, standbyTask(name, primary));
    await until(name, isStreaming);
  }

  /** Starts a crashed standby, and returns its timeline before and after PostgreSQL starts. */
  async function restart(name: Name): Promise<{ stopped: unknown; running: unknown }> {
    const before = leader.last(name)?.bootId;
    const stopped = (await readStandbyControlData(directoryOf(name), binDirectory)).timeline;
    await servers[name].start();
    const { postgres } = await until(
      name,
      (report) =>
        report.bootId !== before &&
        report.postgres.state === 'standby' &&
        report.postgres.receivedLsn !== null,
    );
    return { stopped, running: postgres.state === 'standby' ? postgres.timeline : null };
  }

  before(async function () {
    if (binDirectory === '' || runAs() === null) {
      console.log('    skipped: needs PostgreSQL under /usr/lib/postgresql and the user postgres');
      this.skip();
    }
    root = mkdtempSync(join(tmpdir(), 'pgswarm-timeline-'));
    chmodSync(root, 0o755);
    leader = new FakeLeader(CLUSTER, randomBytes(32), settingsWith());
    const leaderPort = await leader.listen();
    const create = (server: Name): InstanceProcess =>
      new InstanceProcess({
        root,
        cluster: CLUSTER,
        server,
        key: leader.key,
        leaderPort,
        binDirectory,
      });
    servers = { pg1: create('pg1'), pg2: create('pg2'), pg3: create('pg3') };
    await Promise.all(NAMES.map(async (name) => await servers[name].start()));
    leader.assign('pg1', { kind: 'initialise', volumeId: 'pg1' });
    const { volume } = await until('pg1', (report) => report.volume.kind === 'tagged');
    if (volume.kind === 'tagged') ({ systemIdentifier } = volume.tag);
    await promote('pg1');
    await servers.pg1.sql('create table numbers (n int)');
    for (const name of ['pg2', 'pg3'] as const) {
      leader.assign(name, { kind: 'clone', volumeId: name, from: upstreamOf(name, 'pg1') });
      await until(name, (report) => report.volume.kind === 'tagged');
      await follow(name, 'pg1');
    }
    await insert('pg1');
    await expectRows('pg3', 100);
    await servers.pg3.die();
    await leader.stopFor('pg2', 'pg1', PATIENCE_MS);
    await promote('pg2');
    await follow('pg1', 'pg2');
    await insert('pg2');
    await expectRows('pg1', 200);
    await servers.pg1.die();
    await servers.pg2.die();
  });

  after(async () => {
    if (root === '') return;
    for (const name of NAMES) await servers[name].die();
    leader.close();
    rmSync(root, { recursive: true, force: true });
  });

  it('is the old one if the standby has only the history file of the new one', async () => {
    const file = 'pg_wal/00000002.history';
    servers.pg3.place(`pgdata/${file}`, readFileSync(join(directoryOf('pg2'), file), 'utf8'));
    leader.assign('pg3', standbyTask('pg3', 'pg2'));
    expect(await restart('pg3')).to.deep.equal({ stopped: 1, running: 1 });
    await expectRows('pg3', 100);
  });

  it('is the new one if the standby has its WAL, although the control file is outdated', async () => {
    expect(await restart('pg1')).to.deep.equal({ stopped: 2, running: 2 });
    await expectRows('pg1', 200);
    expect(await readControlDataWithEndLsn(directoryOf('pg1'), binDirectory)).to.include({
      timeline: 1,
    });
  });

  it('is reported while PostgreSQL is stopped', async () => {
    const stopped = until('pg1', ({ postgres }) => postgres.state === 'stopped');
    process.kill(servers.pg1.postmasterPid, 'SIGKILL');
    expect((await stopped).postgres).to.have.nested.property('control.timeline', 2);
  });

  it('lets the standby count its lost commits and rejoin if that timeline is abandoned', async () => {
    await servers.pg1.die();
    await promote('pg3');
    await servers.pg3.sql('insert into numbers values (0)');
    leader.assign('pg1', standbyTask('pg1', 'pg3'));
    await servers.pg1.start();
    const { divergence } = await until('pg1', isStreaming);
    await expectRows('pg1', 101);
    expect(divergence?.transactions).to.be.at.least(1);
  });

  /** Leaves both standbys with the beginning of a long record, and crashes the primary. */
  async function crashWithinRecord(primary: Name): Promise<void> {
    const standbys = NAMES.filter((name) => name !== primary);
    const pidsOf = async (name: Name, view: string): Promise<number[]> =>
      (await servers[name].sql(`select pid from ${view}`)).split('\n').map(Number);
    const senders = await pidsOf(primary, WAL_SENDERS);
    const receivers = (
      await Promise.all(standbys.map((name) => pidsOf(name, 'pg_stat_wal_receiver')))
    ).flat();
    for (const pid of receivers) process.kill(pid, 'SIGSTOP');
    await servers[primary].sql("select pg_logical_emit_message(true, '', repeat('a', 14000000))");
    await eventually(async () =>
      expect(
        await servers[primary].sql(
          'select count(*) from pg_stat_replication where sent_lsn > flush_lsn + 200000',
        ),
      ).to.equal('2'),
    );
    for (const pid of senders) process.kill(pid, 'SIGSTOP');
    for (const pid of receivers) process.kill(pid, 'SIGCONT');
    for (const name of standbys) {
      await until(
        name,
        ({ postgres }) =>
          postgres.state === 'standby' &&
          lagBytes(postgres.receivedLsn ?? '0/0', postgres.replayedLsn) > 150_000,
      );
    }
    for (const pid of senders) process.kill(pid, 'SIGKILL');
    await servers[primary].die();
  }

  it('does not count an incomplete record of the old timeline as WAL of the new one', async () => {
    leader.assign('pg2', standbyTask('pg2', 'pg3'));
    await servers.pg2.start();
    await servers.pg3.sql('select pg_switch_wal()');
    await insert('pg3');
    await Promise.all([expectRows('pg1', 201), expectRows('pg2', 201)]);
    await until('pg2', isStreaming);
    await crashWithinRecord('pg3');
    await promote('pg1');
    const timeline = Number(await servers.pg1.sql(CURRENT_TIMELINE));
    leader.assign('pg2', standbyTask('pg2', 'pg1'));
    const { postgres } = await until(
      'pg2',
      (report) =>
        isStreaming(report) &&
        report.postgres.state === 'standby' &&
        report.postgres.timeline === timeline,
    );
    const received = postgres.state === 'standby' ? postgres.receivedLsn : null;
    const isReal = await servers.pg1.sql(`select '${received}' <= pg_current_wal_flush_lsn()`);
    // The hole would be in the standby's archive once that has the position that the standby reports.
    for (let count = 0; count < 3; count += 1) {
      const before = leader.last('pg2')?.sequence ?? 0;
      await until(
        'pg2',
        ({ sequence, archive }) => sequence > before + 1 && archive?.behindMs === 0,
      );
    }

    await insert('pg1');
    const [name = '', offset] = (
      await servers.pg1.sql('select * from pg_walfile_name_offset(pg_current_wal_flush_lsn())')
    ).split('|');
    const bytes = Number(offset);
    const path = join(servers.pg2.home, 'archive', systemIdentifier, 'open', name);
    const copy = await eventually(async () => {
      const content = await readFile(path);
      expect(content.length).to.be.at.least(bytes);
      return content.subarray(0, bytes);
    });
    const wal = readFileSync(join(directoryOf('pg1'), 'pg_wal', name)).subarray(0, bytes);
    expect({ isReal, isCopied: copy.equals(wal) }).to.deep.equal({ isReal: 't', isCopied: true });
  });

  it('is not the new one while replay waits for the rest of such a record in a later segment', async () => {
    leader.assign('pg3', standbyTask('pg3', 'pg1'));
    await servers.pg3.start();
    await until('pg3', isStreaming);
    // Page headers add 0.3%, so the long record begins about 100 kB before the end of the segment.
    await servers.pg1.sql('select pg_switch_wal()');
    await servers.pg1.sql("select pg_logical_emit_message(true, '', repeat('a', 16630000))");
    await insert('pg1');
    await Promise.all([expectRows('pg2', 401), expectRows('pg3', 401)]);
    const first = await servers.pg1.sql('select pg_walfile_name(pg_current_wal_lsn())');
    await crashWithinRecord('pg1');
    // A standby also ends at a segment boundary if it gets the last complete segment from an archive.
    const wal = join(directoryOf('pg3'), 'pg_wal');
    for (const name of readdirSync(wal)) {
      if (/^[0-9A-F]{24}$/.test(name) && name > first) rmSync(join(wal, name));
    }
    await promote('pg2');
    await insert('pg2');
    const timeline = Number(await servers.pg2.sql(CURRENT_TIMELINE));

    leader.assign('pg3', standbyTask('pg3', 'pg2'));
    const { postgres } = await until(
      'pg3',
      (report) => report.postgres.state === 'standby' && report.postgres.timeline === timeline,
    );
    const claimed = postgres.state === 'standby' ? postgres.receivedLsn : null;
    const isReal = `select '${claimed ?? '0/0'}' <= pg_current_wal_flush_lsn()`;
    expect(await servers.pg2.sql(isReal)).to.equal('t');
    await expectRows('pg3', 501);
    await until('pg3', isStreaming);
  });
});
