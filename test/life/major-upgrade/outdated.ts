/** Scenarios in which a server returns with outdated data, or with WAL of a discarded timeline. */
import { execFile } from 'node:child_process';
import { rename, rm } from 'node:fs/promises';
import { promisify } from 'node:util';
import { expect } from 'chai';
import { archiveVolumeName, dataVolumeName } from '../../../src/core/base/names';
import { WAIT } from '../life';
import { CLUSTER } from '../place/place';
import { PAIR, type Scenario } from './scenarios';
import { patiently, type UpgradeLife } from './upgrade-life';

const SYNCHRONOUS = { replication: { synchronous: { number: 1, durability: 'required' } } };

/** Returns a function that restores the snapshot. The server must be down at that time. */
async function snapshot(life: UpgradeLife, server: string): Promise<() => Promise<void>> {
  const { swarm } = life.place;
  const paths = [dataVolumeName, archiveVolumeName].map((of) => swarm.volume(of(CLUSTER, server)));
  const restart = await swarm.takeDown(server);
  for (const path of paths) await promisify(execFile)('cp', ['-a', path, `${path}.snapshot`]);
  restart();
  await life.expectData(17);
  return async () => {
    for (const path of paths) {
      await rm(path, { recursive: true });
      await rename(`${path}.snapshot`, path);
    }
  };
}

async function writeSegment(life: UpgradeLife): Promise<void> {
  await life.write();
  await life.sql('app', 'select pg_switch_wal()');
  await life.write();
}

async function standbySnapshot(life: UpgradeLife): Promise<void> {
  const { place } = life;
  const restore = await snapshot(life, 'pg2');
  await writeSegment(life);
  const sinceMs = performance.now();
  await life.expectData(17);
  await life.until(
    'a report of the commits',
    () => place.reportsSince(sinceMs + 2000).length === 2,
  );
  const [startStandby, startPrimary] = await Promise.all([
    place.swarm.takeDown('pg2'),
    place.swarm.takeDown('pg1'),
  ]);
  await restore();
  startStandby();
  await life.until(
    'a decision about the failover',
    (status) => status.primary !== 'pg1' || status.decision.because.includes('lost WAL'),
  );
  expect(life.primary).to.equal('pg1');
  startPrimary();
  await life.expectData(17);
}

async function holderSnapshot(life: UpgradeLife): Promise<void> {
  const restore = await snapshot(life, 'pg2');
  await writeSegment(life);
  await life.declare();
  await life.majorUpgrade();
  await life.expectData(18);
  life.say('losing the undo copy of the primary');
  await life.place.swarm
    .container('pg1')
    .run('rm', '-r', '/var/lib/pgswarm/data/pgdata.undo/pg_wal');
  const restart = await life.place.swarm.takeDown('pg2');
  await restore();
  restart();
  await life.expectData(18);
  await life.until('the loss to be reported', ({ majorUpgrade }) =>
    majorUpgrade!.message.includes('cannot be undone'),
  );
  const { code, text } = await life.place.type(
    'major-upgrade',
    CLUSTER,
    '--undo',
    '--yes',
    ...WAIT,
  );
  expect(text).to.include('no responding server has both the complete old data');
  expect(code, text).to.equal(1);
  await life.expectData(18);
}

/** The standby has WAL beyond the fork of a restore, and has replayed it only if `replays` is true. */
const restorePastStandby =
  (replays: boolean) =>
  async (life: UpgradeLife): Promise<void> => {
    const { place } = life;
    const count = async (): Promise<unknown> =>
      (await place.sessions.query('pg2', 'app', 'select count(*)::int from items'))[0]?.['count'];
    await life.type('backup', CLUSTER, '--server', 'pg1', ...WAIT);
    await life.sql('app', 'select pg_switch_wal()');
    await patiently(async () => expect(await count()).to.equal(20_000));
    await life.write();
    await life.sql('app', "select pg_create_restore_point('good')");
    await life.sql('app', 'delete from items');
    if (replays) {
      await life.sql('app', 'select pg_switch_wal()');
      await patiently(async () => expect(await count()).to.equal(0));
    } else {
      const received =
        'select flush_lsn = pg_current_wal_flush_lsn() as is from pg_stat_replication';
      await patiently(async () =>
        expect(await life.sql('app', received)).to.deep.equal([{ is: true }]),
      );
    }
    const restart = await place.swarm.takeDown('pg2');
    await place.sessions.close();
    await life.type('restore', CLUSTER, '--name', 'good', '--yes', ...WAIT);
    await life.type('restore', CLUSTER, '--accept', '--yes', ...WAIT);
    await life.write();
    await life.sql('app', 'select pg_switch_wal()');
    restart();
    const last = `select from orders where id = ${[...life.acknowledged.keys()].at(-1)}`;
    await patiently(async () => {
      expect(await place.sessions.query('pg2', 'app', last)).to.have.length(1);
    });
    await life.expectRows(place, 'pg2', 17);
    if (!replays) expect(life.hasRewound('pg2'), 'a rewind').to.equal(false);
  };

const withStandby = (more: object): Scenario['wanted'] => {
  const servers = [
    { name: 'pg1', node: { hostname: 'n1' } },
    { name: 'pg2', node: { hostname: 'n2' }, ...more },
  ];
  return { ...PAIR, more: { servers } };
};

export const OUTDATED_SCENARIOS: Readonly<Record<string, Scenario>> = {
  'standby-snapshot': { wanted: { ...PAIR, more: SYNCHRONOUS }, run: standbySnapshot },
  'holder-snapshot': { wanted: { ...PAIR, more: SYNCHRONOUS }, run: holderSnapshot },
  'restore-delayed': { wanted: withStandby({ applyDelay: '20s' }), run: restorePastStandby(false) },
  'restore-log-shipping': {
    wanted: withStandby({ replication: 'archive' }),
    run: restorePastStandby(true),
  },
};
