/**
 * Tests how an old primary rejoins, using real instance managers and a fake leader. It must rejoin
 * automatically by the cheapest correct method and end up with the primary's data. Diverged WAL
 * must be saved and its transactions counted.
 */
import { execFile, execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import {
  chmodSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual, promisify } from 'node:util';
import { expect } from 'chai';
import { lagBytes } from '../support/wal-distance';
import { slotName } from '../../src/core/base/names';
import { type WalDivergence, type Report, type AssignedTask } from '../../src/core/model/protocol';
import { type Upstream } from '../../src/core/postgres/replication-types';
import { FakeLeader, type TimedReport } from './support/fake-leader';
import { findBinDirectory, InstanceProcess, runAs } from './support/instance-process';
import { isPrimary, isStreaming } from './support/reports';
import { settingsWith } from './support/assignments';

const CLUSTER = 'orders';
/** Autovacuum is off because its commits would count as lost transactions. WAL is removed early. */
const SETTINGS = settingsWith({
  parameters: {
    shared_buffers: '32MB',
    autovacuum: 'off',
    wal_keep_size: '48MB',
    max_slot_wal_keep_size: '48MB',
    min_wal_size: '32MB',
    max_wal_size: '64MB',
  },
  hba: [],
});
const NAMES = ['pg1', 'pg2', 'pg3'] as const;
const MEGABYTE = 1024 * 1024;
/** The timeout allows for a busy machine. Timings are printed but not asserted. */
const PATIENCE_MS = 100_000;

/** The actions that are part of rejoining, as opposed to routine maintenance. */
const WAY: readonly string[] = ['stop', 'compare', 'start-standby', 'rewind', 'reclone'];

type Name = (typeof NAMES)[number];

describe('a rejoining server', function () {
  this.timeout(600_000);

  const binDirectory = findBinDirectory();
  const identity = runAs();
  const figures = new Map<string, number[]>();
  let root: string;
  let leader: FakeLeader;
  let servers: Readonly<Record<Name, InstanceProcess>>;
  let systemIdentifier = '';
  let primary: Name = 'pg1';
  /** The start of the current scenario. Earlier reports are ignored. */
  let beganAtMs = 0;

  before(async function () {
    if (binDirectory === null || identity === null) {
      console.log('    skipped: needs PostgreSQL under /usr/lib/postgresql and the user postgres');
      this.skip();
    }
    root = mkdtempSync(join(tmpdir(), 'pgswarm-rejoin-'));
    chmodSync(root, 0o755);
    leader = new FakeLeader(CLUSTER, randomBytes(32), SETTINGS);
    const leaderPort = await leader.listen();
    const instance = (server: string): InstanceProcess =>
      new InstanceProcess({
        ...{ root, cluster: CLUSTER, server, key: leader.key, leaderPort, binDirectory },
      });
    servers = { pg1: instance('pg1'), pg2: instance('pg2'), pg3: instance('pg3') };
    for (const name of NAMES) await servers[name].start();
    await initialise();
  });

  after(async function () {
    if (binDirectory === null || identity === null) return;
    for (const name of NAMES) await servers[name].die();
    leader.close();
    for (const [what, times] of figures) note(what, times);
    if (process.env['KEEP'] === undefined) rmSync(root, { recursive: true, force: true });
    else console.log(`      kept: ${root}`);
  });

  beforeEach(() => {
    beganAtMs = performance.now();
  });

  it('starts without a rewind after a clean switchover', async () => {
    for (let round = 1; round <= 3; round += 1) {
      const [old, next] = [primary, other(primary)];
      await leader.stopFor(next, old, PATIENCE_MS);
      await promote(next);
      await comesBack(old, 'no rewind, clean shutdown');
      expect(actionsOf(old)).to.deep.equal(['stop', 'compare', 'start-standby']);
      beganAtMs = performance.now();
    }
  });

  it('starts without a rewind after a crash that lost no data', async () => {
    for (let round = 1; round <= 3; round += 1) {
      const [old, next] = [primary, other(primary)];
      await write(old, 5);
      await untilReplayed(next, old);
      await crash(old);
      await promote(next);
      await comesBack(old, 'no rewind, crashed');
      expect(leader.last(old)?.losslessTerm).to.equal(termOf(old));
      expect(divergenceOf(old)).to.equal(null);
      expect(actionsOf(old)).to.deep.equal(['compare', 'start-standby']);
      beganAtMs = performance.now();
    }
  });

  it('is rewound after a crash with data loss, and the lost transactions are saved and counted', async () => {
    for (const transactions of [17, 1]) {
      const old = await crashWithLosses(transactions);
      await comesBack(old, 'rewind, crashed');
      expect(actionsOf(old)).to.include('rewind').and.not.to.include('reclone');
      const divergence = divergenceOf(old);
      expectLoss(old, divergence, transactions);
      expect(divergence?.term).to.equal(termOf(old));
      expect(leader.last(old)?.losslessTerm).to.equal(undefined);
      expect(await commitsIn(old, divergence)).to.equal(transactions);
      expect(busyWordsOf(old).join('\n')).to.match(
        /^rewinding the data directory to follow pg[123]: the local WAL extends past/m,
      );
      expect(readFileSync(join(dataOf(old), 'postgresql.auto.conf'), 'utf8')).to.equal('');
      beganAtMs = performance.now();
    }
  });

  it('reports that the lost transactions passed an overridden synchronous_standby_names', async () => {
    const earlier = leader.last(other(primary))?.divergence;
    expect(earlier).to.include({ transactions: 1 }).and.not.to.have.property('wasSyncOverridden');
    const term = leader.last(primary)?.currentAssignment?.term;
    const old = await crashWithLosses(1, {
      afterCrash: async (name) => {
        writeFileSync(join(dataOf(name), 'pgswarm-sync-override'), `${term}\n`);
        await restart(name);
      },
    });
    await comesBack(old, 'rewind, crashed');
    expect(divergenceOf(old)).to.include({ term, wasSyncOverridden: true });
    expect(leader.last(old)?.syncOverride).to.equal(undefined);
  });

  it('ignores an override that the server inherited from the primary of an earlier term', async () => {
    const term = leader.last(primary)!.currentAssignment!.term;
    const old = await crashWithLosses(1, {
      afterCrash: async (name) => {
        writeFileSync(join(dataOf(name), 'pgswarm-sync-override'), `${term - 1}\n`);
        await restart(name);
      },
    });
    await comesBack(old, 'rewind, crashed');
    expect(divergenceOf(old)).to.include({ term }).and.not.to.have.property('wasSyncOverridden');
  });

  it('still reports the data loss after the instance manager restarts', async () => {
    const name = other(primary);
    const before = leader.last(name)?.divergence;
    expect(before?.transactions).to.equal(1);
    await restart(name);
    await streams(name);
    expect(leader.last(name)?.divergence).to.deep.equal(before);
  });

  it("replays from the last common checkpoint, not from the new primary's older restartpoint", async () => {
    const checkpoint = 'select redo_lsn from pg_control_checkpoint()';
    const [old, next] = [primary, other(primary)];
    // Dirty buffers make the checkpoint that follows the promotion take minutes.
    await fill(old, 10);
    await untilReplayed(next, old);
    await servers[old].sql('checkpoint');
    const common = await servers[old].sql(checkpoint);
    await write(old, 1);
    await untilReplayed(next, old);
    await cutOff(next);
    await write(old, 1);
    await crash(old);
    await promote(next);
    expect(lagBytes(common, await servers[next].sql(checkpoint))).to.be.greaterThan(MEGABYTE);
    await comesBack(old, null);
    const label = readFileSync(join(dataOf(old), 'backup_label.old'), 'utf8');
    expect(label).to.include(`START WAL LOCATION: ${common} `);
  });

  describe('while the checkpointer of the new primary is stopped', () => {
    let beforeCrash: () => void;
    let resume: () => void;
    beforeEach(async () => {
      const query = "select pid from pg_stat_activity where backend_type = 'checkpointer'";
      const pid = Number(await servers[other(primary)].sql(query));
      beforeCrash = () => process.kill(pid, 'SIGSTOP');
      resume = () => process.kill(pid, 'SIGCONT');
    });
    afterEach(() => resume());

    it('reports that it is waiting for a checkpoint', async () => {
      const old = await crashWithLosses(1, { beforeCrash });
      const expected = `waiting for a checkpoint on ${primary} before a rewind`;
      await until(old, ({ busy }) => busy === expected);
      resume();
      await comesBack(old, null);
      expect(actionsOf(old)).to.include('rewind').and.not.to.include('reclone');
    });

    it('is rewound at once if it is not permitted to request a checkpoint', async function () {
      // Before PostgreSQL 16, pg_rewind depends on the checkpoint.
      if (Number(await servers[primary].sql('show server_version_num')) < 160_000) this.skip();
      // The instance manager restores a missing membership, but not its INHERIT option.
      const grant = 'grant pg_checkpoint to pgswarm_replication with inherit';
      await servers[primary].sql(`${grant} false`);
      const old = await crashWithLosses(1, { beforeCrash });
      await comesBack(old, null);
      expect(actionsOf(old)).to.include('rewind').and.not.to.include('reclone');
      await servers[primary].sql(`${grant} true`);
    });
  });

  it('is rewound without data loss if only its shutdown came after the divergence point', async () => {
    const [old, next] = [primary, other(primary)];
    const known = leader.last(old)?.divergence ?? null;
    await cutOff(next);
    await stop(old);
    await promote(next);
    await comesBack(old, 'rewind, clean shutdown');
    expect(actionsOf(old)).to.include('rewind');
    expect(leader.last(old)?.divergence ?? null).to.deep.equal(known);
    expect(leader.last(old)?.losslessTerm).to.equal(termOf(old));
  });

  it('is rewound if it is a standby that received more WAL than the new primary', async () => {
    await join3();
    const [old, next] = [primary, other(primary)];
    await cutOff(next);
    await write(old, 9);
    await untilReplayed('pg3', old);
    await crash(old);
    await promote(next, [old, 'pg3']);
    assignStandby('pg3');
    await until('pg3', ({ busy }) => busy !== null);
    await comesBack(old, 'rewind, crashed');
    await streams('pg3');
    expect(actionsOf('pg3')).to.include('rewind').and.not.to.include('reclone');
    expectLoss('pg3', divergenceOf('pg3'), 9);
    expectLoss(old, divergenceOf(old), 9);
    await sameRows('pg3');
  });

  it('is rewound if it is a stopped standby whose data files are too far ahead to start', async () => {
    const [old, next] = [primary, other(primary)];
    await cutOff(next);
    await write(old, 4);
    await untilReplayed('pg3', old);
    await stop('pg3');
    await crash(old);
    await promote(next, [old, 'pg3']);
    await supplyHistory('pg3');
    assignStandby('pg3');
    await until('pg3', ({ busy }) => /^rewinding/.test(busy ?? ''));
    await comesBack(old, 'rewind, crashed');
    await streams('pg3');
    expect(actionsOf('pg3')).to.include('rewind').and.not.to.include('reclone');
    expectLoss('pg3', divergenceOf('pg3'), 4);
    await sameRows('pg3');
  });

  for (const isReachable of [true, false]) {
    it(`does not open with discarded rows, with the primary ${isReachable ? 'up' : 'unreachable'}`, async () => {
      await join3();
      const [old, next] = [primary, other(primary)];
      await cutOff(next);
      await write(old, 4);
      await untilReplayed('pg3', old);
      await stop('pg3');
      await crash(old);
      await promote(next, [old, 'pg3']);
      const logStart = servers.pg3.log.length;
      if (!isReachable) {
        const timeline = 'select timeline_id from pg_control_checkpoint()';
        await servers[next].sql('checkpoint');
        const task = standbyTask('pg3');
        const readsFromTimeline = Number(await servers[next].sql(timeline));
        leader.assign('pg3', {
          ...task,
          upstream: { ...task.upstream, port: 1 },
          readsFromTimeline,
        });
        await refuses('pg3', 'UpstreamUnreachable', /rows that a restore discarded/);
      }
      assignStandby('pg3');
      await until('pg3', ({ busy }) => /^rewinding/.test(busy ?? ''));
      const [beforeRewind] = servers.pg3.log.slice(logStart).split('"action":"rewind"');
      expect(beforeRewind).not.to.include('ready to accept read-only connections');
      await comesBack(old, null);
      await streams('pg3');
      expectLoss('pg3', divergenceOf('pg3'), 4);
      await sameRows('pg3');
    });
  }

  /** Leaves pg3 stopped, with four commits beyond the fork that its control file does not record. */
  async function forkBehindStandby(primaryIs: string): Promise<void> {
    const [old, next] = [primary, other(primary)];
    const controlFile = join(dataOf('pg3'), 'global/pg_control');
    const control = readFileSync(controlFile);
    await write(old, 1);
    await untilReplayed(next, old);
    await cutOff(next);
    await write(old, 3);
    if (primaryIs !== 'two timelines ahead') await servers[old].sql('select pg_switch_wal()');
    await write(old, 1);
    await untilReplayed('pg3', old);
    await crash('pg3');
    // The control file can lag behind the replay position.
    writeFileSync(controlFile, control);
    await crash(old);
    await promote(next, [old, 'pg3']);
    for (let count = 0; count < (primaryIs === 'ahead' ? 2 : 0); count += 1) {
      await write(next, 1);
      await servers[next].sql('select pg_switch_wal()');
    }
    if (primaryIs === 'two timelines ahead') {
      await fill(next, 1);
      await comesBack(old, null);
      await leader.stopFor(old, next, PATIENCE_MS);
      await promote(old, [next, 'pg3']);
    }
  }

  it('stops replaying at the fork if it can query the primary at startup', async () => {
    const [old, next] = [primary, other(primary)];
    await write(old, 1);
    await untilReplayed(next, old);
    await cutOff(next);
    await servers.pg3.sql('select pg_wal_replay_pause()');
    await eventually(
      async () => (await servers.pg3.sql('select pg_get_wal_replay_pause_state()')) === 'paused',
    );
    await write(old, 3);
    await servers[old].sql('select pg_switch_wal()');
    await write(old, 1);
    const end = await servers[old].sql('select pg_current_wal_flush_lsn()');
    await eventually(
      async () => (await servers.pg3.sql(`select pg_last_wal_receive_lsn() >= '${end}'`)) === 't',
    );
    await crash('pg3');
    await crash(old);
    await promote(next, [old, 'pg3']);
    await supplyHistory('pg3');
    assignStandby('pg3');
    await comesBack(other(primary), null);
    await streams('pg3');
    expect(actionsOf('pg3')).not.to.include('rewind').and.not.to.include('reclone');
    expectLoss('pg3', divergenceOf('pg3'), 4);
    await sameRows('pg3');
  });

  for (const primaryIs of ['behind', 'ahead', 'two timelines ahead']) {
    it(`rejoins if it replays past the fork at startup, with the primary ${primaryIs}`, async () => {
      await forkBehindStandby(primaryIs);
      const timeline = await supplyHistory('pg3');
      const known = leader.last('pg3')?.divergence ?? null;
      // Without a connection to the primary, the instance manager cannot know the fork.
      await cutOff('pg3');
      await until('pg3', ({ postgres }) => postgres.state === 'standby');
      assignStandby('pg3');
      const { report } = await until(
        'pg3',
        ({ divergence, postgres }) =>
          !isDeepStrictEqual(divergence ?? null, known) ||
          (postgres.state === 'standby' && postgres.timeline === timeline),
      );
      // The server may report the new timeline only after it has saved its diverged WAL.
      expect(report.divergence ?? null).not.to.deep.equal(known);
      await comesBack(other(primary), null);
      await streams('pg3');
      // If the records of both timelines line up, PostgreSQL crashes. The server is then recloned,
      // or restarted at the fork if it has not yet written a later page to its data files.
      if (primaryIs !== 'ahead') expect(actionsOf('pg3')).not.to.include('reclone');
      expectLoss('pg3', divergenceOf('pg3'), 4);
      await sameRows('pg3');
    });
  }

  it('recovers if its rewind source is replaced before it becomes consistent', async () => {
    const [old, next] = [primary, other(primary)];
    // Cut off pg3 first, so that it cannot receive WAL that the next primary lacks.
    await cutOff('pg3');
    await untilReplayed(next, old);
    await cutOff(next);
    await write(old, 2);
    await crash(old);
    // The old primary gets no slot, so it cannot receive the WAL written during its rewind.
    await promote(next, ['pg3']);
    assignStandby('pg3');
    // The WAL receiver may still be between two timelines when its upstream changes.
    await streams('pg3');
    await cutOff('pg3');
    assignStandby(old);
    await until(old, ({ busy }) => /rewind/.test(busy ?? ''));
    while (/rewind/.test(leader.last(old)?.busy ?? '')) await fill(next, 20);
    await until(old, ({ postgres }) => postgres.state === 'starting');
    await crash(next);

    await promote('pg3', [old, next]);
    await comesBack(old, 'after a rewind to a server that was lost');
    expect(actionsOf(old).filter((action) => action === 'rewind')).to.have.length(2);
    await comesBack(next, null);
    await stop('pg3');
    await promote(next, [old, 'pg3']);
    for (const name of [old, 'pg3'] as const) await comesBack(name, null);
  });

  it('is recloned if its slot and WAL are lost', async () => {
    const name = 'pg3';
    await servers[name].die();
    await outrun(primary);
    await servers[name].start();
    const atMs = performance.now();
    const { report } = await until(name, ({ busy }) => /^cloning from/.test(busy ?? ''));
    expect(report.busy, report.busy!).to.match(/has already removed WAL segment [0-9A-F]{24}/);
    await settled(name, 'reclone, measured from startup', atMs);
    await sameRows(name);
    leader.assign(name, { kind: 'stop', because: 'test' });
    leader.assign(primary, primaryTask([other(primary)]));
  });

  it('is rewound with archived WAL if pg_wal lacks the last common checkpoint', async () => {
    const old = await crashWithLosses(3, { inOrder: true, damageOlderWal: rmSync });
    await comesBack(old, 'rewind with archived WAL');
    expect(actionsOf(old)).to.include('rewind').and.not.include('reclone');
    expectLoss(old, divergenceOf(old), 3);
  });

  it('is recloned if pg_rewind cannot read WAL, and removes the old data once it is streaming', async () => {
    const damageOlderWal = (path: string): void =>
      writeFileSync(path, Buffer.alloc(readFileSync(path).length));
    const old = await crashWithLosses(3, { inOrder: true, damageOlderWal });
    const { report } = await until(old, ({ busy }) => /^cloning from/.test(busy ?? ''));
    expect(report.busy).to.match(/extends past .*; could not run pg_rewind against pg\d .*/);
    expect(existsSync(join(dataOf(old), 'PG_VERSION'))).to.equal(true);
    await comesBack(old, 'reclone after a failed rewind');
    expectLoss(old, divergenceOf(old), 3);
    await eventually(() => !existsSync(join(servers[old].volume, 'pgdata.old')));
    expect(volumeOf(old)).not.to.include('rewinding');
  });

  it('is recloned after an interrupted rewind, without starting on the old data', async () => {
    const old = await crashWithLosses(2);
    await servers[old].die();
    servers[old].place('rewinding', 'test\n');
    await servers[old].start();
    await comesBack(old, 'reclone after an interrupted rewind');
    expect(actionsOf(old)).to.deep.equal(['reclone', 'start-standby']);
    await eventually(() => !existsSync(join(servers[old].volume, 'pgdata.old')));
  });

  it('recovers after being killed at any stage of a rewind', async () => {
    await fill(primary, 60);
    for (const moment of [
      (name: Name) => existsSync(join(servers[name].volume, 'diverged/unfinished')),
      (name: Name) => existsSync(join(servers[name].volume, 'rewinding')),
      (name: Name) => /^rewinding the data directory to .* MB/.test(leader.last(name)?.busy ?? ''),
      (name: Name) => existsSync(join(dataOf(name), 'backup_label')),
    ]) {
      await untilKilledAt(String(moment), async () => {
        const old = await crashWithLosses(4);
        const isReached = await restartWhen(old, () => moment(old));
        await comesBack(old, null);
        expectLoss(old, divergenceOf(old), 4);
        return isReached;
      });
    }
  });

  it('recovers after being killed at any stage of a reclone', async () => {
    for (const name of ['pgdata.new/base', 'pgdata.new/pg_wal/archive_status', 'pgdata.old']) {
      await untilKilledAt(name, async () => {
        const old = await crashWithLosses(2);
        await servers[old].die();
        servers[old].place('rewinding', 'test\n');
        await servers[old].start();
        const isReached = await restartWhen(old, () => existsSync(join(servers[old].volume, name)));
        await comesBack(old, null);
        await eventually(() => !volumeOf(old).some((each) => /^pgdata\./.test(each)));
        return isReached;
      });
    }
  });

  it('completes an interrupted data directory swap', async () => {
    const name = other(primary);
    for (const old of ['pgdata', 'pgdata.old']) {
      await servers[name].die();
      const path = (each: string): string => join(servers[name].volume, each);
      execFileSync('cp', ['-a', path('pgdata'), path('pgdata.next')]);
      if (old !== 'pgdata') renameSync(path('pgdata'), path(old));
      leader.forget(name);
      assignStandby(name);
      await servers[name].start();
      await streams(name);
      await eventually(() => !volumeOf(name).some((each) => /^pgdata\./.test(each)));
    }
  });

  it('reports insufficient disk space without changing anything, and resumes once space is free', async () => {
    const name = other(primary);
    const free = join(root, 'free');
    servers[name].variables = {
      NODE_OPTIONS: `--require ${resolve(__dirname, 'support/little-room.cjs')}`,
      PGSWARM_TEST_FREE_BYTES: free,
    };
    await restart(name);
    await streams(name);
    await promoteCleanly(name);
    const old = await crashWithLosses(3, {
      // Reducing the free space any earlier would block the writes.
      beforeCrash: () => writeFileSync(free, String(10 * MEGABYTE)),
    });
    expect(old).to.equal(name);
    await refuses(old, 'NoRoomToKeepWal', /10 MB free/);
    expect(volumeOf(old)).not.to.include.members(['pgdata.new', 'rewinding']);
    writeFileSync(free, String(90 * MEGABYTE));
    await refuses(
      old,
      'NoRoomToRewind',
      /could not rewind the data directory to follow pg\d: .*about \d+ MB required, 90 MB free/,
    );
    await servers[old].die();
    servers[old].place('rewinding', 'test\n');
    await servers[old].start();
    await refuses(old, 'NoRoomToReclone', /pgswarm reclone orders pg\d/);
    expect(existsSync(join(dataOf(old), 'PG_VERSION'))).to.equal(true);
    rmSync(free);
    await comesBack(old, null);
    expectLoss(old, divergenceOf(old), 3);
  });

  it('cancels a reclone when its upstream changes', async () => {
    const old = await crashWithLosses(2);
    await servers[old].die();
    servers[old].place('rewinding', 'test\n');
    const elsewhere = { ...upstream(old), server: 'pg9' };
    leader.forget(old);
    leader.assign(old, { ...standbyTask(old), upstream: elsewhere });
    await servers[old].start();
    await until(old, ({ busy }) => /^cloning from pg9/.test(busy ?? ''));
    assignStandby(old);
    await comesBack(old, null);
    expect(servers[old].log).to.include('Action aborted');
  });

  it('is recloned exactly once on request, regardless of its state', async () => {
    const name = other(primary);
    const left = join(dataOf(name), 'left-behind');
    writeFileSync(left, 'test\n');
    leader.assign(name, { ...standbyTask(name), recloneFor: 'r7' });
    await until(name, (report) => report.reclonedFor === 'r7' && isStreaming(report));
    expect(existsSync(left)).to.equal(false);
    await write(primary, 1);
    await sameRows(name);
    await eventually(() => !existsSync(join(servers[name].volume, 'pgdata.old')));

    beganAtMs = performance.now();
    await restart(name);
    await until(name, (report) => report.reclonedFor === 'r7' && isStreaming(report));
    expect(actionsOf(name)).to.not.include('reclone');
    assignStandby(name);
  });

  it('reports a corrupt control file without starting, and is recloned on request', async () => {
    const name = other(primary);
    await servers[name].die();
    truncateSync(join(dataOf(name), 'global/pg_control'));
    await servers[name].start();
    await refuses(name, 'ControlDataUnreadable', /pg_control/);
    expect(actionsOf(name)).to.not.include('start-standby');
    leader.assign(name, { ...standbyTask(name), recloneFor: 'r8' });
    await until(name, (report) => report.reclonedFor === 'r8' && isStreaming(report));
    await comesBack(name, null);
  });

  // ── the cluster ────────────────────────────────────────────────────────────────────────────

  async function initialise(): Promise<void> {
    leader.assign('pg1', { kind: 'initialise', volumeId: 'v1' });
    const { report } = await until('pg1', ({ volume }) => volume.kind === 'tagged');
    if (report.volume.kind === 'tagged') systemIdentifier = report.volume.tag.systemIdentifier;
    leader.assign('pg1', primaryTask(['pg2']));
    await until('pg1', isPrimary);
    await servers.pg1.sql('create table numbers (n bigserial primary key, filler text)');
    leader.assign('pg2', { kind: 'clone', volumeId: 'v2', from: upstream('pg2') });
    await until('pg2', ({ volume }) => volume.kind === 'tagged');
    assignStandby('pg2');
    await streams('pg2');
  }

  async function join3(): Promise<void> {
    leader.assign(primary, primaryTask([other(primary), 'pg3']));
    leader.assign('pg3', { kind: 'clone', volumeId: 'v3', from: upstream('pg3') });
    await until('pg3', ({ volume }) => volume.kind === 'tagged');
    assignStandby('pg3');
    await streams('pg3');
  }

  /** Supplies the primary's history file as an archive would, and returns its timeline. */
  async function supplyHistory(name: Name): Promise<number> {
    const segment = await servers[primary].sql('select pg_walfile_name(pg_current_wal_lsn())');
    const file = `pg_wal/${segment.slice(0, 8)}.history`;
    servers[name].place(`pgdata/${file}`, readFileSync(join(dataOf(primary), file), 'utf8'));
    return Number.parseInt(segment.slice(0, 8), 16);
  }

  function primaryTask(standbys: readonly Name[]): AssignedTask {
    return {
      ...{ kind: 'primary', slots: standbys.map(slotName), checkpointFor: null, contract: null },
      ...{ sync: null, restartFor: null },
    };
  }

  function standbyTask(name: Name): Extract<AssignedTask, { kind: 'standby' }> {
    const rest = { slots: [], sync: null, restartFor: null };
    return { kind: 'standby', upstream: upstream(name), ...rest };
  }

  function upstream(name: Name): Upstream {
    const { port } = servers[primary];
    return { server: primary, host: '127.0.0.1', port, slot: slotName(name), systemIdentifier };
  }

  function assignStandby(name: Name): void {
    leader.assign(name, standbyTask(name));
  }

  async function promote(name: Name, standbys: readonly Name[] = [other(name)]): Promise<void> {
    leader.nextTerm();
    primary = name;
    leader.assign(name, primaryTask(standbys));
    await until(name, isPrimary);
  }

  async function promoteCleanly(name: Name): Promise<void> {
    const old = primary;
    await leader.stopFor(name, old, PATIENCE_MS);
    await promote(name);
    await comesBack(old, null);
    beganAtMs = performance.now();
  }

  async function stop(name: Name): Promise<void> {
    leader.assign(name, { kind: 'stop', because: 'test' });
    await until(
      name,
      ({ postgres, currentAssignment }) =>
        postgres.state === 'stopped' && currentAssignment?.task === 'stop',
    );
  }

  /** Kills PostgreSQL and leaves it stopped, as after a failover. */
  async function crash(name: Name): Promise<void> {
    leader.assign(name, { kind: 'wait', because: 'test' });
    await until(name, ({ currentAssignment }) => currentAssignment?.task === 'wait');
    process.kill(servers[name].postmasterPid, 'SIGKILL');
    await until(name, ({ postgres }) => postgres.state === 'stopped');
  }

  async function restart(name: Name): Promise<void> {
    await servers[name].die();
    const bootBefore = leader.last(name)?.bootId;
    await servers[name].start();
    await until(name, ({ bootId }) => bootId !== bootBefore);
  }

  /** Restarts the server at a stage of its rejoin. Returns false if the rejoin finished first. */
  async function restartWhen(name: Name, isAtStage: () => boolean): Promise<boolean> {
    let isReached = false;
    await eventually(() => (isReached = isAtStage()) || isDone(name));
    await restart(name);
    return isReached;
  }

  /** Repeats a scenario until it reaches its stage, because polling can miss a short one. */
  async function untilKilledAt(stage: string, scenario: () => Promise<boolean>): Promise<void> {
    for (let attempt = 1; attempt <= 4; attempt += 1) {
      const isReached = await scenario();
      beganAtMs = performance.now();
      if (isReached) return;
    }
    expect.fail(`the rejoin never reached this stage: ${stage}`);
  }

  /** Points the standby at a closed port, so that it stops receiving WAL. */
  async function cutOff(name: Name): Promise<void> {
    const task = standbyTask(name);
    leader.assign(name, { ...task, upstream: { ...task.upstream, port: 1 } });
    const senders = `select count(*) from pg_stat_replication where application_name = '${name}'`;
    await eventually(async () => (await servers[primary].sql(senders)) === '0');
  }

  /** Commits the given number of separate transactions. */
  async function write(name: Name, transactions: number): Promise<void> {
    await servers[name].sql(
      `do $$ begin for i in 1..${transactions} loop ` +
        "insert into numbers (filler) values ('x'); commit; end loop; end $$",
    );
  }

  async function fill(name: Name, megabytes: number): Promise<void> {
    await servers[name].sql(
      'insert into numbers (filler) ' +
        `select repeat(md5(n::text), 30) from generate_series(1, ${megabytes * 1000}) n`,
    );
  }

  /** Commits unreplicated transactions, crashes the primary and promotes the standby. */
  async function crashWithLosses(
    transactions: number,
    options: {
      readonly inOrder?: boolean;
      readonly damageOlderWal?: (path: string) => void;
      readonly beforeCrash?: () => void;
      readonly afterCrash?: (name: Name) => Promise<void>;
    } = {},
  ): Promise<Name> {
    const [old, next] = [primary, other(primary)];
    await streams(next);
    await servers[old].sql('checkpoint');
    if (options.damageOlderWal !== undefined) await servers[old].sql('select pg_switch_wal()');
    await write(old, 1);
    await untilReplayed(next, old);
    await cutOff(next);
    await write(old, transactions);
    const current = await servers[old].sql('select pg_walfile_name(pg_current_wal_lsn())');
    options.beforeCrash?.();
    await (options.inOrder === true ? stop(old) : crash(old));
    await options.afterCrash?.(old);
    for (const path of listSegmentsBefore(old, current)) options.damageOlderWal?.(path);
    await promote(next);
    await write(next, 2);
    assignStandby(old);
    return old;
  }

  function listSegmentsBefore(name: Name, current: string): readonly string[] {
    const wal = join(dataOf(name), 'pg_wal');
    const segments = readdirSync(wal).filter((each) => /^[0-9A-F]{24}$/.test(each));
    return segments.filter((each) => each < current).map((each) => join(wal, each));
  }

  /** Writes enough WAL to invalidate the slots of offline standbys. */
  async function outrun(name: Name): Promise<void> {
    for (let round = 1; round <= 8; round += 1) {
      await servers[name].sql('create table if not exists ballast (t text)');
      await servers[name].sql(
        "insert into ballast select repeat('x', 1000) from generate_series(1, 8000)",
      );
      await servers[name].sql('select pg_switch_wal()');
    }
    await servers[name].sql('checkpoint');
    await servers[name].sql('checkpoint');
  }

  async function untilReplayed(name: Name, from: Name): Promise<void> {
    const lsn = await servers[from].sql('select pg_current_wal_flush_lsn()');
    await eventually(
      async () =>
        (await servers[name].sql(`select pg_last_wal_replay_lsn() >= '${lsn}'::pg_lsn`)) === 't',
    );
  }

  async function until(name: Name, isSo: (report: Report) => boolean): Promise<TimedReport> {
    return await leader.until(name, isSo, PATIENCE_MS);
  }

  // ── what is expected ───────────────────────────────────────────────────────────────────────

  async function streams(name: Name): Promise<TimedReport> {
    return await until(name, isStreaming);
  }

  /** Asserts that the server finishes rejoining, is streaming and has the primary's rows. */
  async function comesBack(name: Name, figure: string | null): Promise<void> {
    const atMs = performance.now();
    assignStandby(name);
    await settled(name, figure, atMs);
    await write(primary, 1);
    await sameRows(name);
    expect(await servers[name].sql('select pg_is_in_recovery()')).to.equal('t');
    expect(existsSync(join(dataOf(name), 'standby.signal'))).to.equal(true);
    expect(await servers[name].sql('show cluster_name')).to.equal(name);
  }

  async function settled(name: Name, figure: string | null, sinceMs: number): Promise<void> {
    const { atMs } = await streams(name);
    if (figure !== null) figures.set(figure, [...(figures.get(figure) ?? []), atMs - sinceMs]);
    await until(name, ({ busy, problem }) => busy === null && problem === null);
  }

  async function refuses(name: Name, reason: string, words: RegExp): Promise<void> {
    const { report } = await until(name, ({ problem }) => problem?.reason === reason);
    console.log(`      ${report.problem?.message ?? ''}`);
    expect(report.problem?.message).to.match(words);
  }

  async function sameRows(name: Name): Promise<void> {
    const digest = 'select count(*), sum(n), max(n) from numbers';
    await untilReplayed(name, primary);
    expect(await servers[name].sql(digest)).to.equal(await servers[primary].sql(digest));
  }

  function expectLoss(name: Name, divergence: WalDivergence | null, transactions: number): void {
    if (divergence === null) throw new Error(`${name} reports no divergence`);
    expect(divergence.transactions).to.equal(transactions);
    expect(divergence.bytes).to.equal(lagBytes(divergence.toLsn, divergence.fromLsn));
    expect(divergence.bytes).to.be.greaterThan(transactions * 50);
    const [first, last] = [divergence.firstCommitAt ?? '', divergence.lastCommitAt ?? ''];
    expect(Date.parse(last)).to.be.at.least(Date.parse(first));
    expect(Date.parse(last)).to.be.within(performance.timeOrigin, Date.now());
    const folder = join(servers[name].volume, divergence.keptIn);
    const written = JSON.parse(readFileSync(join(folder, 'loss.json'), 'utf8')) as object;
    expect(written).to.deep.include(divergence);
  }

  /** Counts the commits in the saved WAL with pg_waldump. */
  async function commitsIn(name: Name, divergence: WalDivergence | null): Promise<number> {
    if (divergence === null) return 0;
    const folder = join(servers[name].volume, divergence.keptIn);
    const { fromLsn, timeline } = divergence;
    const read = promisify(execFile)(
      join(binDirectory ?? '', 'pg_waldump'),
      [`--path=${folder}`, `--start=${fromLsn}`, `--timeline=${timeline}`],
      { ...identity, cwd: '/' },
    );
    const output = await read.catch((error: unknown) => error as { stdout: string });
    return output.stdout.match(/desc: COMMIT /g)?.length ?? 0;
  }

  const other = (name: Name): Name => (name === 'pg1' ? 'pg2' : 'pg1');
  const dataOf = (name: Name): string => join(servers[name].volume, 'pgdata');
  const volumeOf = (name: Name): readonly string[] => readdirSync(servers[name].volume);
  const isDone = (name: Name): boolean => {
    const last = leader.last(name);
    return last !== null && last.currentAssignment?.task === 'standby' && isStreaming(last);
  };

  function reportsOf(name: Name): readonly Report[] {
    return leader.history
      .filter(({ report, atMs }) => report.server === name && atMs >= beganAtMs)
      .map(({ report }) => report);
  }

  function divergenceOf(name: Name): WalDivergence | null {
    return reportsOf(name).at(-1)?.divergence ?? null;
  }

  function busyWordsOf(name: Name): readonly string[] {
    return reportsOf(name).flatMap(({ busy }) => (busy === null ? [] : [busy]));
  }

  function termOf(name: Name): number {
    return (reportsOf(name).at(-1)?.currentAssignment?.term ?? 0) - 1;
  }

  /** Returns the actions started in this scenario. The log uses wall-clock timestamps. */
  function actionsOf(name: Name): readonly string[] {
    const since = Date.now() - (performance.now() - beganAtMs);
    return servers[name].log
      .split('\n')
      .filter((line) => line.includes('Action started'))
      .map((line) => JSON.parse(line) as { action: string; timestamp: string })
      .filter(({ timestamp }) => Date.parse(timestamp) >= since)
      .map(({ action }) => action)
      .filter((action) => WAY.includes(action));
  }

  function note(what: string, times: readonly number[]): void {
    const sorted = times.toSorted((a, b) => a - b);
    const [least, median, most] = [0, Math.floor(sorted.length / 2), sorted.length - 1].map((at) =>
      (sorted[at] ?? NaN).toFixed(0),
    );
    console.log(`      ${what}: ${median} ms (${least}–${most}, n = ${sorted.length})`);
  }
});

async function eventually(isSo: () => boolean | Promise<boolean>): Promise<void> {
  for (const deadlineMs = performance.now() + PATIENCE_MS; ;) {
    if (await isSo()) return;
    if (performance.now() > deadlineMs) throw new Error(`timed out waiting for: ${String(isSo)}`);
    await sleep(5);
  }
}
