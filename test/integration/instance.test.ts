/** Tests two local instance managers with real PostgreSQL, controlled by a fake leader. */
import { randomBytes } from 'node:crypto';
import { chmodSync, existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { compareLsn } from '../../src/core/postgres/lsn';
import { slotName } from '../../src/core/base/names';
import {
  type InstanceSettings,
  type Report,
  type AssignedTask,
} from '../../src/core/model/protocol';
import { FakeLeader } from './support/fake-leader';
import { findBinDirectory, InstanceProcess, runAs } from './support/instance-process';
import { listOpenFiles } from './support/open-files';
import { isFollowing, isPrimary, isStreaming } from './support/reports';
import { settingsWith } from './support/assignments';
import { connect } from 'node:net';
import { once } from 'node:events';

const CLUSTER = 'orders';
const SETTINGS = settingsWith({ archive: { compression: 'zstd', timeoutMs: 300_000 } });

const isStopped = ({ postgres, currentAssignment }: Report): boolean =>
  postgres.state === 'stopped' && currentAssignment?.task === 'stop';

/** The fields of a standby task other than its upstream. */
const STANDBY = { slots: [], sync: null, restartFor: null } as const;

describe('an instance manager with PostgreSQL', () => {
  const binDirectory = findBinDirectory();
  const identity = runAs();
  let root: string;
  let leader: FakeLeader;
  let leaderPort: number;
  let pg1: InstanceProcess;
  let pg2: InstanceProcess;
  let systemIdentifier = '';

  const instances: InstanceProcess[] = [];
  const instance = (server: string): InstanceProcess => {
    const { key } = leader;
    const directory = binDirectory ?? '';
    const options = { root, cluster: CLUSTER, server, key, leaderPort, binDirectory: directory };
    instances.push(new InstanceProcess(options));
    return instances.at(-1)!;
  };
  const primary = (
    checkpointFor: string | null = null,
    slots: readonly string[] = [],
  ): AssignedTask => ({
    kind: 'primary',
    slots: slots.map(slotName),
    checkpointFor,
    contract: null,
    sync: null,
    restartFor: null,
  });
  const upstream = (own: string, from: InstanceProcess, server: string) => ({
    server,
    host: '127.0.0.1',
    port: from.port,
    slot: slotName(own),
    systemIdentifier,
  });
  const note = (what: string, ms: number): void =>
    console.log(`      ${what}: ${ms.toFixed(0)} ms`);

  before(async function () {
    if (binDirectory === null || identity === null) {
      console.log('    skipped: needs PostgreSQL under /usr/lib/postgresql and the user postgres');
      this.skip();
    }
    root = mkdtempSync(join(tmpdir(), 'pgswarm-instance-'));
    chmodSync(root, 0o755);
    leader = new FakeLeader(CLUSTER, randomBytes(32), SETTINGS);
    leaderPort = await leader.listen();
    pg1 = instance('pg1');
    pg2 = instance('pg2');
    await pg1.start();
    await pg2.start();
  });

  after(async function () {
    if (binDirectory === null || identity === null) return;
    for (const each of instances) await each.die();
    leader.close();
    if (this.currentTest?.isFailed() !== true && process.env['KEEP'] === undefined) {
      rmSync(root, { recursive: true, force: true });
    }
  });

  it('reports an empty volume and waits for an assignment', async () => {
    leader.assign('pg1', { kind: 'wait', because: 'test' });
    leader.assign('pg2', { kind: 'wait', because: 'test' });
    const { report } = await leader.until(
      'pg1',
      ({ currentAssignment }) => currentAssignment?.task === 'wait',
    );
    expect(report.volume.kind).to.equal('empty');
    expect(report.postgres).to.deep.equal({
      state: 'stopped',
      control: null,
      standbySignal: false,
    });
  });

  it('initialises, and then starts as primary with roles, database and slots', async () => {
    const beganAtMs = performance.now();
    leader.assign('pg1', { kind: 'initialise', volumeId: 'v1' });
    const filled = await leader.until('pg1', ({ volume }) => volume.kind === 'tagged');
    note('initialise', filled.atMs - beganAtMs);
    const { volume, postgres } = filled.report;
    if (volume.kind !== 'tagged' || postgres.state !== 'stopped') {
      throw new Error('the volume was not initialised');
    }
    systemIdentifier = volume.tag.systemIdentifier;
    expect(volume.tag).to.include({ cluster: CLUSTER, server: 'pg1', volumeId: 'v1' });
    expect(postgres.control?.systemIdentifier).to.equal(systemIdentifier);

    const startedAtMs = performance.now();
    leader.assign('pg1', primary(null, ['pg2']));
    const running = await leader.until('pg1', isPrimary);
    note('start as primary', running.atMs - startedAtMs);
    await eventually(
      async () => (await pg1.sql("select count(*) from pg_database where datname = 'app'")) === '1',
    );
    await eventually(
      async () => (await pg1.sql('select slot_name from pg_replication_slots')) === 'pgswarm_pg2',
    );
    await pg1.sql('create table numbers (n int primary key, at timestamptz default now())');
  });

  it('clones into an empty volume, and streams', async () => {
    // Simulate a new primary that accepts writes but has not configured its roles yet.
    const password = await pg1.sql(
      "select rolpassword from pg_authid where rolname = 'pgswarm_replication'",
    );
    await pg1.sql("alter role pgswarm_replication password 'not yet'");
    const beganAtMs = performance.now();
    leader.assign('pg2', { kind: 'clone', volumeId: 'v2', from: upstream('pg2', pg1, 'pg1') });
    await eventually(async () => await Promise.resolve(/authentication failed/.test(pg1.log)));
    await pg1.sql(`alter role pgswarm_replication password '${password}'`);
    const filled = await leader.until('pg2', ({ volume }) => volume.kind === 'tagged');
    note('clone', filled.atMs - beganAtMs);
    expect(pg2.log, 'a transient login failure must not be logged').not.to.match(/Action failed/);
    const startedAtMs = performance.now();
    leader.assign('pg2', { kind: 'standby', upstream: upstream('pg2', pg1, 'pg1'), ...STANDBY });
    const streaming = await leader.until('pg2', isStreaming);
    note('start as standby until streaming', streaming.atMs - startedAtMs);
    const { report } = await leader.until(
      'pg1',
      ({ postgres }) => postgres.state === 'primary' && postgres.standbys.length === 1,
    );
    if (report.postgres.state === 'primary') {
      expect(report.postgres.standbys[0]?.server).to.equal('pg2');
    }
  });

  it('switches over and back, with the standby replaying exactly to the end of the WAL', async () => {
    for (const round of [1, 2, 3, 4]) {
      const [from, to] = round % 2 === 1 ? (['pg1', 'pg2'] as const) : (['pg2', 'pg1'] as const);
      await switchover(from, to, round);
    }
  });

  async function switchover(from: string, to: string, round: number): Promise<void> {
    const byName = { pg1, pg2 } as Record<string, InstanceProcess>;
    const [old, next] = [byName[from]!, byName[to]!];
    await old.sql(
      `insert into numbers select generate_series(${round * 1000}, ${round * 1000 + 99})`,
    );
    leader.assign(from, primary(`change-${round}`, [to]), { reportEveryMs: 100 });
    await leader.until(from, ({ checkpointedFor }) => checkpointedFor === `change-${round}`);
    const fast = { reportEveryMs: 10 };
    leader.assign(to, { kind: 'standby', upstream: upstream(to, old, from), ...STANDBY }, fast);

    const stopAtMs = performance.now();
    leader.assign(from, { kind: 'stop', because: 'switchover' });
    const stopped = await leader.until(from, isStopped);
    const { postgres } = stopped.report;
    if (postgres.state !== 'stopped' || postgres.control === null) throw new Error('not stopped');
    expect(postgres.control.clusterState).to.equal('shut down');
    const { endLsn, checkpointLsn } = postgres.control;
    const replayed = await leader.until(
      to,
      ({ postgres: standby }) =>
        standby.state === 'standby' && compareLsn(standby.replayedLsn, endLsn) >= 0,
    );
    // The LSNs must be equal, because no WAL follows the shutdown checkpoint.
    if (replayed.report.postgres.state === 'standby') {
      expect(replayed.report.postgres.replayedLsn).to.equal(endLsn);
    }
    expect(compareLsn(endLsn, checkpointLsn)).to.be.greaterThan(0);

    const promoteAtMs = performance.now();
    leader.nextTerm();
    leader.assign(to, primary(null, [from]), fast);
    const promoted = await leader.until(to, isPrimary);
    const standbyAtMs = performance.now();
    leader.assign(from, { kind: 'standby', upstream: upstream(from, next, to), ...STANDBY });
    const rejoined = await leader.until(from, isFollowing(promoted.report));
    note(`round ${round}: stop`, stopped.atMs - stopAtMs);
    note('  replayed', Math.max(replayed.atMs - stopAtMs, 0));
    note('  promote', promoted.atMs - promoteAtMs);
    note('  total write downtime', promoted.atMs - stopAtMs);
    note('  rejoin', rejoined.atMs - standbyAtMs);
    leader.assign(to, primary(null, [from]));
    await eventually(
      async () =>
        (await old.sql(`select count(*) from numbers where n >= ${round * 1000}`)) === '100',
    );
  }

  it('passes the volume lock on to PostgreSQL', () => {
    expect(listOpenFiles(pg1.postmasterPid)).to.include(join(pg1.volume, '.lock'));
  });

  it('shows its role to load balancers', async () => {
    expect((await pg1.get('/healthz')).status).to.equal(200);
    expect((await pg1.get('/primary')).status).to.equal(200);
    expect((await pg1.get('/replica')).status).to.equal(503);
    const replica = await pg2.get('/replica?lag=1000000');
    expect(replica.body['reason']).to.equal('streaming standby');
    expect(replica.status).to.equal(200);
    expect((await pg2.get('/primary')).body['reason']).to.equal('PostgreSQL: standby');
    // That field lists the names of roles.
    const status = JSON.stringify((await pg1.get('/status')).body).replace(
      '"passwordsChanged":[]',
      '',
    );
    expect(status).not.to.match(/password|passfile/);
  });

  it('keeps clear-text passwords out of its log and of every command line', () => {
    for (const each of [pg1, pg2]) expect(each.log).not.to.match(/(replication|owner)-password/);
  });

  it("reports PostgreSQL's minor version", async () => {
    const [, version] = (await pg1.sql('select version()')).split(' ');
    const { report } = await leader.until('pg1', ({ postgres }) => 'version' in postgres);
    expect(report.postgres).to.have.property('version', version);
  });

  it('reloads changed settings and reports those that need a restart', async () => {
    const parameters = { ...SETTINGS.parameters, work_mem: '5MB', max_connections: '41' };
    leader.assign('pg1', primary(null, ['pg2']), { settings: { ...SETTINGS, parameters } });
    const { report } = await leader.until(
      'pg1',
      ({ postgres }) => postgres.state === 'primary' && postgres.pendingRestart.length > 0,
    );
    expect(report.postgres).to.have.deep.property('pendingRestart', ['max_connections']);
    expect(await pg1.sql('show work_mem')).to.equal('5MB');
    leader.assign('pg1', primary(null, ['pg2']));
    await leader.until(
      'pg1',
      ({ postgres }) => postgres.state === 'primary' && postgres.pendingRestart.length === 0,
    );
  });

  it('drops the slots of removed servers', async () => {
    leader.assign('pg1', primary(null, ['pg2', 'pg3']));
    const slots = async (): Promise<string> =>
      await pg1.sql("select string_agg(slot_name, ' ' order by 1) from pg_replication_slots");
    await eventually(async () => (await slots()) === 'pgswarm_pg2 pgswarm_pg3');
    leader.assign('pg1', primary(null, ['pg2']));
    await eventually(async () => (await slots()) === 'pgswarm_pg2');
  });

  it('kills orphaned backends after a postmaster crash and restarts in place', async () => {
    // A busy backend never waits, so it does not notice that the postmaster has died.
    void pg1.sql('do $$ begin loop end loop; end $$').catch(() => undefined);
    const busy = "select pid from pg_stat_activity where query like 'do %' and state = 'active'";
    await eventually(async () => (await pg1.sql(busy)) !== '');
    const backend = Number(await pg1.sql(busy));
    const postmaster = pg1.postmasterPid;
    const killedAtMs = performance.now();
    process.kill(postmaster, 'SIGKILL');
    const running = await leader.until(
      'pg1',
      (report) => isPrimary(report) && pg1.postmasterPid !== postmaster,
    );
    note('crash until it accepts writes again', running.atMs - killedAtMs);
    expect(pg1.log).to.include('automatic recovery in progress');
    expect(isAlive(backend)).to.equal(false);
    await leader.until('pg2', isStreaming);
  });

  it('reports every unexpected termination', async () => {
    const told = async (reason: string): Promise<string> => {
      const last = ({ interruptions }: Report) => interruptions?.at(-1);
      const { report } = await leader.until('pg1', (each) => last(each)?.reason === reason);
      await leader.until('pg1', isPrimary);
      return last(report)?.message ?? '';
    };
    void pg1.sql('select pg_sleep(600)').catch(() => undefined);
    const asleep = "select pid from pg_stat_activity where query like '%pg_sleep(600)' limit 1";
    await eventually(async () => (await pg1.sql(asleep)) !== '');
    process.kill(Number(await pg1.sql(asleep)), 'SIGKILL');
    expect(await told('SessionsEnded')).to.match(/^terminated all sessions: .*signal 9/);
    process.kill(pg1.postmasterPid, 'SIGKILL');
    expect(await told('Crashed')).to.equal('exited unexpectedly: signal SIGKILL');
    await pg1.die();
    leader.forget('pg1');
    await pg1.start();
    // A former primary starts only after it receives an assignment.
    leader.assign('pg1', primary(null, ['pg2']));
    expect(await told('NotShutDown')).to.include('its container or node stopped unexpectedly');
    pg1.signal('SIGTERM');
    await pg1.ended();
    leader.forget('pg1');
    await pg1.start();
    leader.assign('pg1', primary(null, ['pg2']));
    const { report } = await leader.until('pg1', isPrimary);
    expect(report.interruptions).to.equal(undefined);
    await leader.until('pg2', isStreaming);
  });

  it('validates settings and pg_hba.conf before applying them, so restarts still work', async () => {
    const bad: readonly { readonly settings: InstanceSettings; readonly reason: string }[] = [
      { settings: { ...SETTINGS, parameters: { work_mam: '4MB' } }, reason: 'ParameterRefused' },
      { settings: { ...SETTINGS, hba: ['host all all 10.0.0.0/99 md5'] }, reason: 'HbaRefused' },
    ];
    for (const { settings, reason } of bad) {
      leader.assign('pg1', primary(null, ['pg2']), { settings });
      const { report } = await leader.until('pg1', ({ problem }) => problem?.reason === reason);
      console.log(`      ${report.problem?.message ?? ''}`);
      const postmaster = pg1.postmasterPid;
      process.kill(postmaster, 'SIGKILL');
      await leader.until('pg1', (each) => isPrimary(each) && pg1.postmasterPid !== postmaster);
    }
    leader.assign('pg1', primary(null, ['pg2']));
    await leader.until('pg1', ({ problem }) => problem === null);
    await leader.until('pg2', isStreaming);
  });

  it('stops PostgreSQL cleanly on SIGTERM and restarts a standby without an assignment', async () => {
    // This peer has sent only the first byte of a TLS handshake.
    const peer = connect(pg2.peerPort, '127.0.0.1');
    await once(peer, 'connect');
    peer.write(Buffer.of(22));
    const beganAtMs = performance.now();
    pg2.signal('SIGTERM');
    pg2.signal('SIGTERM');
    expect(await pg2.ended()).to.equal(0);
    peer.destroy();
    note('SIGTERM until exit', performance.now() - beganAtMs);
    expect(leader.last('pg2')?.postgres.state).to.equal('stopped');
    expect(await pg2.controlData()).to.match(/cluster state: +shut down in recovery/);
    leader.forget('pg2');
    await pg2.start();
    const { report } = await leader.until(
      'pg2',
      ({ currentAssignment, postgres }) =>
        currentAssignment === null && postgres.state === 'standby',
    );
    expect(report.volume.kind).to.equal('tagged');
    leader.assign('pg2', { kind: 'standby', upstream: upstream('pg2', pg1, 'pg1'), ...STANDBY });
    await leader.until('pg2', isStreaming);
  });

  it('handles an upstream assignment that arrives during startup', async () => {
    for (let round = 1; round <= 3; round += 1) {
      pg2.signal('SIGTERM');
      await pg2.ended();
      leader.forget('pg2');
      leader.assign('pg2', { kind: 'standby', upstream: upstream('pg2', pg1, 'pg1'), ...STANDBY });
      const loggedBefore = pg2.log.length;
      await pg2.start();
      await leader.until('pg2', isStreaming);
      expect(pg2.log.slice(loggedBefore)).not.to.include('PostgreSQL exited unexpectedly');
    }
  });

  it('reports why a standby is not streaming', async () => {
    const from = { ...upstream('pg2', pg1, 'pg1'), slot: 'pgswarm_absent' };
    leader.assign('pg2', { kind: 'standby', upstream: from, ...STANDBY });
    const { report } = await leader.until('pg2', ({ problem }) => problem !== null);
    console.log(`      ${report.problem?.message ?? ''}`);
    expect(report.problem?.reason).to.equal('SlotMissing');
    leader.assign('pg2', { kind: 'standby', upstream: upstream('pg2', pg1, 'pg1'), ...STANDBY });
    await leader.until('pg2', (each) => isStreaming(each) && each.problem === null);
  });

  it('does not start a former primary until it is assigned a role', async () => {
    pg1.signal('SIGTERM');
    expect(await pg1.ended()).to.equal(0);
    const loggedBefore = pg1.log.length;
    expect(await pg1.controlData()).to.match(/cluster state: +shut down\n/);
    leader.forget('pg1');
    await pg1.start();
    await leader.until('pg1', ({ currentAssignment }) => currentAssignment === null);
    leader.assign('pg1', { kind: 'wait', because: 'test' });
    const { report } = await leader.until(
      'pg1',
      ({ currentAssignment }) => currentAssignment?.task === 'wait',
    );
    expect(report.postgres.state).to.equal('stopped');
    leader.assign('pg1', primary(null, ['pg2']));
    await leader.until('pg1', isPrimary);
    expect(pg1.log.slice(loggedBefore)).not.to.include('automatic recovery in progress');
    await leader.until('pg2', isStreaming);
  });

  it('ignores an assignment from an older term', async () => {
    leader.assign('pg2', { kind: 'stop', because: 'late' }, { term: 0 });
    await eventually(() => Promise.resolve(pg2.log.includes('Ignored an assignment')));
    expect((await pg2.get('/healthz')).body['state']).to.equal('standby');
    leader.assign('pg2', { kind: 'standby', upstream: upstream('pg2', pg1, 'pg1'), ...STANDBY });
  });

  it('leaves an empty volume if killed during a clone', async () => {
    const pg3 = instance('pg3');
    await pg3.start();
    leader.assign('pg3', { kind: 'clone', volumeId: 'v3', from: upstream('pg3', pg1, 'pg1') });
    await eventually(() => Promise.resolve(existsSync(join(pg3.volume, 'pgdata.new/base'))));
    await pg3.die();
    leader.forget('pg3');
    await pg3.start();
    const { report } = await leader.until(
      'pg3',
      ({ currentAssignment, volume }) => currentAssignment === null && volume.kind !== 'tagged',
    );
    expect(report.volume.kind).to.equal('empty');
    expect(existsSync(join(pg3.volume, 'pgdata.new'))).to.equal(false);
    pg3.signal('SIGTERM');
    await pg3.ended();
  });

  it('reports why a clone failed and leaves the volume unchanged', async () => {
    const pg3 = instance('pg3');
    await pg3.start();
    const from = upstream('pg3', pg1, 'pg1');
    const rows = [
      { from: { ...from, systemIdentifier: '1' }, reason: 'UpstreamForeign' },
      { from: { ...from, port: 1 }, reason: 'UpstreamUnreachable' },
    ];
    for (const row of rows) {
      leader.assign('pg3', { kind: 'clone', volumeId: row.reason, from: row.from });
      const { report } = await leader.until('pg3', ({ problem }) => problem?.reason === row.reason);
      console.log(`      ${report.problem?.message ?? ''}`);
      expect(report.volume.kind).to.equal('empty');
    }
    leader.assign(
      'pg3',
      { kind: 'initialise', volumeId: 'v3' },
      { settings: { ...SETTINGS, version: 9 } },
    );
    const { report } = await leader.until(
      'pg3',
      (each) => each.problem?.reason === 'VersionMismatch',
    );
    expect(report.problem?.message).to.match(/requires PostgreSQL 9, .* --postgres 9/);
    expect(report.volume.kind).to.equal('empty');
    pg3.signal('SIGTERM');
    await pg3.ended();
  });

  it('rejects a volume that belongs to a different server', async () => {
    const pg4 = instance('pg4');
    pg4.place('pgswarm.json', readFileSync(join(pg2.volume, 'pgswarm.json'), 'utf8'));
    pg4.placeDirectory('pgdata');
    await pg4.start();
    leader.assign('pg4', { kind: 'initialise', volumeId: 'v4' });
    const { report } = await leader.until('pg4', ({ problem }) => problem !== null);
    console.log(`      ${report.problem?.message ?? ''}`);
    expect(report.problem?.reason).to.equal('VolumeForeign');
    expect(report.problem?.message).to.include(
      'the volume belongs to server pg2 of cluster orders',
    );
    pg4.signal('SIGTERM');
    await pg4.ended();
  });

  it('uses less than 300 MB, even if it has to compile its sources', () => {
    for (const each of [pg1, pg2]) expect(each.residentMegabytes()).to.be.within(1, 300);
  });
});

/** A zombie process does not count as alive. */
function isAlive(pid: number): boolean {
  try {
    return !/^State:\s+Z/m.test(readFileSync(`/proc/${pid}/status`, 'utf8'));
  } catch {
    return false;
  }
}

async function eventually(isSo: () => Promise<boolean>, timeoutMs = 60_000): Promise<void> {
  for (const deadline = Date.now() + timeoutMs; ;) {
    if (await isSo().catch(() => false)) return;
    if (Date.now() > deadline) {
      throw new Error(`timed out after ${timeoutMs} ms waiting for: ${String(isSo)}`);
    }
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
}
