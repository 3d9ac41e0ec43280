/**
 * Tests an in-place restore with real PostgreSQL: drop a table, restore to just before the drop,
 * undo, restore to a different target, accept, and then restore across timelines.
 */
import { randomBytes } from 'node:crypto';
import { chmodSync, existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { type Report } from '../../src/core/model/protocol';
import { type InPlaceRestoreRequest, type RestorePoint } from '../../src/core/model/types/restore';
import { eventually } from '../support/eventually';
import { FakeLeader } from './support/fake-leader';
import { findBinDirectory, InstanceProcess, runAs } from './support/instance-process';
import { isPrimary } from './support/reports';
import { primaryWith, settingsWith } from './support/assignments';

const CLUSTER = 'orders';
const SETTINGS = settingsWith();
const ISOLATED = { settings: { ...SETTINGS, isIsolated: true } } as const;

describe('an in-place restore with PostgreSQL', function () {
  const binDirectory = findBinDirectory();
  const identity = runAs();
  let root: string | undefined;
  let leader: FakeLeader;
  let pg1: InstanceProcess;
  let orders = 0;

  const orderTo = (point: RestorePoint, changes: Partial<InPlaceRestoreRequest['target']> = {}) => {
    orders += 1;
    const target = { point, isExclusive: false, timeline: 'latest', action: 'pause', ...changes };
    return {
      id: `r${orders}`,
      target,
      backup: null,
      by: 'ann',
      at: now(),
    } as InPlaceRestoreRequest;
  };
  const now = (): string => new Date().toISOString();
  /** Asks the primary whether a recovery target is reachable, without changing any data. */
  const ask = async (order: InPlaceRestoreRequest) => {
    leader.assign('pg1', primaryWith(), { plannedRestore: order });
    const { report } = await leader.until(
      'pg1',
      ({ restoreFeasibility: feasibility }) => feasibility?.id === order.id,
    );
    return report.restoreFeasibility!;
  };
  const restore = async (order: InPlaceRestoreRequest): Promise<Report> => {
    leader.assign('pg1', { kind: 'restored', order }, ISOLATED);
    const { report } = await leader.until(
      'pg1',
      ({ restored }) => restored?.id === order.id && restored.state !== 'replaying',
      60_000,
    );
    return report;
  };
  const goBack = async (): Promise<void> => {
    leader.assign('pg1', primaryWith());
    await leader.until('pg1', (report) => isPrimary(report) && report.restored === null);
  };
  const accept = async ({ id }: InPlaceRestoreRequest): Promise<void> => {
    leader.nextTerm();
    leader.assign('pg1', primaryWith({ accepted: id }));
    await leader.until('pg1', (report) => isPrimary(report) && report.restored === null);
  };
  const rows = async (): Promise<string> =>
    await pg1.sql("select string_agg(what, ' ' order by n) from history");
  const write = async (what: string): Promise<string> => {
    await pg1.sql(`insert into history (what) values ('${what}')`);
    // Use microsecond precision, so that the next row is committed after this timestamp.
    return await pg1.sql(
      `select to_char(clock_timestamp() at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.USZ')`,
    );
  };
  const time = (text: string): RestorePoint => ({ kind: 'time', time: text });

  let beforeDrop = '';
  let afterFirst = '';

  before(async function () {
    if (binDirectory === null || identity === null) this.skip();
    root = mkdtempSync(join(tmpdir(), 'pgswarm-restore-'));
    chmodSync(root, 0o755);
    leader = new FakeLeader(CLUSTER, randomBytes(32), SETTINGS);
    const { key } = leader;
    const leaderPort = await leader.listen();
    pg1 = new InstanceProcess({
      root,
      cluster: CLUSTER,
      server: 'pg1',
      key,
      leaderPort,
      binDirectory,
    });
    await pg1.start();
    leader.assign('pg1', { kind: 'initialise', volumeId: 'v1' });
    await leader.until('pg1', ({ volume }) => volume.kind === 'tagged');
    leader.assign('pg1', primaryWith());
    await leader.until('pg1', isPrimary);
    await pg1.sql('create table history (n serial primary key, what text)');
  });

  after(async () => {
    if (root === undefined) return;
    await pg1.die();
    leader.close();
    if (process.env['KEEP'] === undefined) rmSync(root, { recursive: true });
  });

  it('is rejected without side effects if there is no backup', async () => {
    const feasibility = await ask(orderTo({ kind: 'latest' }));
    expect(feasibility.isPossible, feasibility.words).to.equal(false);
    expect(leader.last('pg1')?.postgres.state).to.equal('primary');
  });

  it('can reach a very recent target by archiving the open segment first', async () => {
    const order = { id: '20260101T000000Z', method: 'base', format: 'tar', compression: 'zstd' };
    const backup = { ...order, parent: null, bytesPerSecondMax: null, because: 'test', spec: null };
    leader.assign('pg1', primaryWith(), { backup: backup as never });
    const done = await leader.until(
      'pg1',
      ({ backup: work }) => work?.state !== 'running' && work !== null,
      60_000,
    );
    expect(done.report.backup).to.include({ state: 'done' });
    afterFirst = await write('first');
    beforeDrop = await write('second');
    await pg1.sql('drop table history');
    const feasibility = await ask(orderTo(time(beforeDrop)));
    expect(feasibility).to.include({ isPossible: true });
    expect(feasibility.words).to.match(/from backup 20260101T000000Z on timeline 1/);
    const early = await ask(orderTo(time('2020-01-01T00:00:00Z')));
    expect(early.isPossible).to.equal(false);
    expect(early.words).to.match(/recovery window on timeline 1 starts at/);
  });

  it('allows only superuser access, and can be undone without data loss', async () => {
    const { restored, postgres } = await restore(orderTo(time(beforeDrop)));
    expect(restored).to.include({ state: 'reached' });
    expect(restored!.lastCommitAt! <= beforeDrop).to.equal(true);
    expect(postgres.state).to.equal('primary');
    expect(await pg1.sql("select count(*) from pg_hba_file_rules where type = 'local'")).to.equal(
      '1',
    );
    expect(await rows()).to.equal('first second');
    expect(existsSync(join(pg1.volume, 'pgdata.before-restore'))).to.equal(true);
    await goBack();
    expect(await pg1.sql("select count(*) from pg_class where relname = 'history'")).to.equal('0');
    expect(existsSync(join(pg1.volume, 'pgdata.before-restore'))).to.equal(false);
  });

  it('leaves nothing in the archive after it is undone', async () => {
    const { archive } = leader.last('pg1')!;
    expect(archive!.last!.file.slice(0, 8)).to.equal('00000001');
    expect((await ask(orderTo({ kind: 'latest' }))).words).to.match(
      /from backup \S+ on timeline 1/,
    );
  });

  it('can switch to a different target before it is accepted', async () => {
    expect((await restore(orderTo(time(beforeDrop)))).restored).to.include({ state: 'reached' });
    const first = orderTo(time(afterFirst));
    expect((await restore(first)).restored).to.include({ state: 'reached' });
    expect(await rows()).to.equal('first');
  });

  it('resumes after the instance manager is killed', async () => {
    const id = `r${orders}`;
    const { bootId } = leader.last('pg1')!;
    await pg1.die();
    await pg1.start();
    await leader.until(
      'pg1',
      (report) =>
        report.bootId !== bootId &&
        report.restored?.id === id &&
        report.restored.state === 'reached',
    );
    expect(await rows()).to.equal('first');
  });

  it('starts a new timeline and admits clients once accepted', async () => {
    await accept({ id: `r${orders}` } as InPlaceRestoreRequest);
    expect(existsSync(join(pg1.volume, 'pgdata.before-restore'))).to.equal(false);
    await write('third');
    expect(await rows()).to.equal('first third');
    const { postgres } = leader.last('pg1')!;
    expect(postgres).to.include({ state: 'primary', timeline: 2 });
    await eventually(async () =>
      expect(
        await pg1.sql("select count(*) from pg_hba_file_rules where type = 'host'"),
      ).to.not.equal('0'),
    );
    expect(await pg1.sql('select count(*) from pg_settings where pending_restart')).to.equal('0');
    expect(leader.last('pg1')!.postgres).to.deep.include({ pendingRestart: [] });
  });

  it('can target both the new timeline and the abandoned timeline', async () => {
    const here = await write('fourth');
    await write('fifth');
    const point = orderTo(time(here));
    const feasibility = await ask(point);
    expect(feasibility.words).to.match(/from backup \S+ on timeline 2/);
    await restore(point);
    expect(await rows()).to.equal('first third fourth');
    const left = orderTo(time(beforeDrop), { timeline: 1 });
    await restore(left);
    expect(await rows()).to.equal('first second');
    await accept(left);
    expect(await rows()).to.equal('first second');
    expect(leader.last('pg1')!.postgres).to.include({ state: 'primary', timeline: 3 });
  });

  it('skips the timeline IDs that an unfinished promotion has reserved', async () => {
    const before = await rows();
    const order = orderTo({ kind: 'latest' });
    leader.assign('pg1', { kind: 'restored', order, reservedTimeline: 7 }, ISOLATED);
    await leader.until(
      'pg1',
      ({ restored }) => restored?.id === order.id && restored.state === 'reached',
      60_000,
    );
    await accept(order);
    expect(leader.last('pg1')?.postgres).to.include({ timeline: 8 });
    expect(await rows()).to.equal(before);
    await write('skipped');
    await restore(orderTo({ kind: 'latest' }));
    expect(await rows()).to.equal(`${before} skipped`);
    await goBack();
  });

  it('waits for a restarting primary instead of advising to give up its latest commits', async () => {
    const first = orderTo({ kind: 'latest' });
    await ask(first);
    await restore(first);
    await accept(first);
    await pg1.sql('create table latest_commit ()');
    await pg1.die();
    const asked = ask(orderTo({ kind: 'latest' }));
    await pg1.start();
    const feasibility = await asked;
    expect(feasibility.isPossible, feasibility.words).to.equal(true);
  });
});
