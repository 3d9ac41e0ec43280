/** The major upgrade scenarios. Each starts with a new PostgreSQL 17 cluster. */
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { expect } from 'chai';
import { untilRestorable } from '../checks/off-site-claims';
import { claimsWritable } from '../checks/writable';
import { archiveSpec, document, TIMEOUT_MS, WAIT, type Wanted } from '../life';
import { CLUSTER, Place } from '../place/place';
import { patiently, type UpgradeLife } from './upgrade-life';

export interface Scenario {
  readonly wanted: Wanted;
  readonly run: (life: UpgradeLife) => Promise<void>;
}

export const PAIR: Wanted = {
  primary: 'pg1',
  servers: ['pg1', 'pg2'],
  parameters: { shared_buffers: '16MB', max_connections: 40, max_prepared_transactions: 2 },
};

const newestBackup = ({ place }: UpgradeLife): string => place.status()!.backups.at(-1)!.id;

export async function expectRefusal(
  answer: Promise<{ readonly code: number; readonly text: string }>,
  message: string,
): Promise<void> {
  const { code, text } = await answer;
  expect(text.replaceAll(/\s+/g, ' ')).to.include(message);
  expect(code).to.not.equal(0);
}

interface OffSiteRestore {
  readonly version: number;
  readonly backup?: string;
  readonly target?: object;
  readonly refusal?: string;
}

export async function expectOffSiteRestore(
  life: UpgradeLife,
  { version, refusal, ...choice }: OffSiteRestore,
  source = life.place,
): Promise<void> {
  life.say(`restoring PostgreSQL ${version} from off site: ${JSON.stringify(choice)}`);
  const objects = new Map(source.bucket.objects);
  const place = await Place.open(life.place.build, { cluster: 'restored', objects });
  const restore = { from: CLUSTER, remote: true, target: { latest: true }, ...choice };
  const spec = {
    postgres: { version, parameters: PAIR.parameters },
    primary: 'pg1',
    servers: [{ name: 'pg1', node: { hostname: 'n1' } }],
    bootstrap: { restore },
    ...archiveSpec([1]),
  };
  const file = { ...(document(PAIR) as object), metadata: { name: 'restored' }, spec };
  try {
    const { code, text } = await place.apply(file, ...WAIT);
    expect(code, text).to.equal(refusal === undefined ? 0 : 1);
    if (refusal === undefined) await life.expectRows(place, 'pg1', version);
    else expect(text.replaceAll(/\s+/g, ' ')).to.include(refusal).and.not.include('Timed out');
  } finally {
    await place.close(join(life.place.root, 'logs', `restored-${version}`));
  }
}

export async function upgradeWhileWriting(life: UpgradeLife): Promise<void> {
  life.startWriting();
  life.say(await life.majorUpgrade());
  await life.expectData(18);
}

export async function undo(life: UpgradeLife, ...options: readonly string[]): Promise<void> {
  expect(await life.majorUpgrade('--undo', ...options)).to.match(/All writes .* will be discarded/);
  life.forgetVersion18();
}

async function undoAndRepeat(life: UpgradeLife): Promise<void> {
  // A second timeline must not confuse the new version, which starts on timeline 1.
  await life.apply({ primary: 'pg2' });
  await life.type('backup', CLUSTER);
  const planned = await life.plan({ version: 18, more: { image: 'pgswarm:both' } });
  expect(planned).to.include('first copies its data for an undo');
  life.startWriting();
  await life.declare();
  await life.expectData(17);
  await upgradeWhileWriting(life);
  await expectRefusal(
    life.place.apply(document({ ...life.wanted, version: 17 })),
    'the major version cannot be lowered',
  );
  await expectRefusal(life.place.type('restore', CLUSTER, '--latest', '--yes'), 'major upgrade');
  await undo(life);
  await life.expectData(17);
  await life.until('the backup', ({ backupUnderWay }) => backupUnderWay === null);
  const oldBackup = newestBackup(life);
  await untilRestorable(life, Date.now());

  await life.majorUpgrade();
  await life.expectData(18);
  const failed = life.primary;
  await life.until('automatic failover', ({ lease }) => (lease?.peers.length ?? 0) > 0);
  const restart = await life.place.swarm.takeDown(failed);
  await life.until('a failover', (status) => status.primary !== failed && claimsWritable(status));
  await patiently(async () => await life.write());
  restart();
  await life.apply({});
  await life.expectData(18);
  await life.until('the backup', ({ backupUnderWay }) => backupUnderWay === null);
  await life.type('backup', CLUSTER);
  await life.majorUpgrade('--accept');
  await patiently(() => {
    for (const server of life.wanted.servers) {
      expect(life.hasFile(server, 'pgdata.before-upgrade'), server).to.equal(false);
    }
  });
  await untilRestorable(life, Date.now());
  await life.until('the uploads', ({ offSite }) => offSite?.waiting === 0);
  await life.type('drill', CLUSTER, '--remote');
  await expectOffSiteRestore(life, { version: 18 });
  await expectOffSiteRestore(life, { version: 17, backup: oldBackup });

  expect(life.archivedSystems('pg1')).to.have.length(3);
  await life.apply({ more: { ...life.wanted.more, backup: { retention: { keep: 1 } } } });
  await life.type('archive', 'expire', CLUSTER, '--yes');
  await patiently(() => {
    expect(life.offSiteSystems()).to.have.length(1);
    for (const server of life.wanted.servers) {
      expect(life.archivedSystems(server)).to.deep.equal(life.offSiteSystems());
    }
  });
  await life.expectData(18);
}

async function obstacles(life: UpgradeLife): Promise<void> {
  const command = (...options: string[]): ReturnType<Place['type']> =>
    life.place.type('major-upgrade', CLUSTER, '--yes', ...options, ...WAIT);
  // A database that is read-only by default is not an obstacle.
  await life.sql('app', 'create database frozen');
  await life.sql('app', 'create unlogged table cache as select 7 as value');
  await life.sql('app', 'alter database frozen set default_transaction_read_only = on');
  await life.sql('app', 'create table handlers (handler regproc)');
  const declared = { ...life.wanted, version: 18, more: { image: 'pgswarm:both' } };
  await expectRefusal(life.place.apply(document(declared), ...WAIT), 'public.handlers.handler');
  life.wanted = declared;
  await life.sql('app', 'drop table handlers');
  await life.majorUpgrade('--rehearse');

  life.say('an obstacle that appears after the rehearsal');
  await life.sql('app', 'create table handlers (handler regproc)');
  const startTime = 'select pg_postmaster_start_time()::text';
  const started = await life.sql('app', startTime);
  await expectRefusal(command(), 'public.handlers.handler');
  expect(await life.sql('app', startTime)).to.deep.equal(started);
  await life.sql('app', 'drop table handlers');

  life.say('a failure of pg_upgrade itself');
  const refused = command();
  await untilFile(life, 'pg1', 'upgrade.json');
  await life.place.swarm.container('pg1').run('rm', '/var/lib/pgswarm/data/pgdata.new/PG_VERSION');
  await expectRefusal(refused, 'pg_upgrade failed');
  await life.expectData(17);

  await upgradeWhileWriting(life);
  await undo(life);
  await life.expectData(17);
  expect(await life.sql('app', 'table cache')).to.deep.equal([{ value: 7 }]);
  await life.apply({ version: 17 });
  expect(life.place.status()!.majorUpgrade).to.equal(undefined);
  expect(life.hasFile('pg1', 'upgrade.json')).to.equal(false);
}

/** Polls quickly, because some files exist only briefly. */
async function untilTrue(goal: string, isTrue: () => boolean): Promise<void> {
  const deadlineMs = performance.now() + TIMEOUT_MS;
  while (!isTrue()) {
    if (performance.now() > deadlineMs) throw new Error(`timed out waiting for ${goal}`);
    await pause(2);
  }
}

export const untilFile = (life: UpgradeLife, server: string, path: string): Promise<void> =>
  untilTrue(`${path} on ${server}`, () => life.hasFile(server, path));

/** Begins an upgrade, and kills a server as soon as `path` exists on it. */
async function killAt(life: UpgradeLife, server: string, path: string): Promise<number> {
  life.say(`killing ${server} at ${path}`);
  life.startWriting();
  const command = life.place.type('major-upgrade', CLUSTER, '--yes', ...WAIT);
  await untilFile(life, server, path);
  (await life.place.swarm.takeDown(server))();
  const { code, text } = await command;
  life.say(text);
  return code;
}

async function crashes(life: UpgradeLife): Promise<void> {
  await life.declare();
  for (const path of [
    'pgdata.undo/base',
    'pgdata.new/PG_VERSION',
    'pgdata/global/pg_control.old',
  ]) {
    expect(await killAt(life, life.primary, path)).to.not.equal(0);
    await life.until('writes', claimsWritable);
    await life.apply({});
    await life.expectData(17);
    await untilTrue('the undo copies to be deleted', () =>
      life.wanted.servers.every((each) => !life.hasFile(each, 'pgdata.undo')),
    );
  }
  // From here on, the upgrade is complete on disk, so it resumes if the primary returns in time.
  const [standby = ''] = life.standbys;
  const upgrading = killAt(life, life.primary, 'pgdata.before-upgrade');
  for (const path of ['pgdata.undo/base', 'pgdata.new/base', 'pgdata.before-upgrade']) {
    await untilFile(life, standby, path);
    life.say(`killing ${standby} at ${path}`);
    (await life.place.swarm.takeDown(standby))();
  }
  expect(await upgrading).to.equal(0);
  await life.expectData(18);

  life.say('losing the primary for good');
  const restart = await life.place.swarm.takeDown(life.primary);
  await life.until('a failover', (status) => status.primary === standby);
  await life.until('the promotion', ({ phase }) => phase !== 'Failover');
  await killDuring(life, standby, undo(life).finally(restart));
  await life.apply({});
  await life.expectData(17);

  await life.majorUpgrade();
  await life.expectData(18);
  await killDuring(life, life.primary, life.majorUpgrade('--accept'));
  await life.apply({});
  await life.expectData(18);
  await untilTrue('the old data to be deleted', () =>
    life.wanted.servers.every((each) => !life.hasFile(each, 'upgrade.json')),
  );
}

/** Kills a server as soon as an undo or an acceptance has begun to delete its linked old directory. */
async function killDuring(
  life: UpgradeLife,
  server: string,
  command: Promise<unknown>,
): Promise<void> {
  const kill = async (): Promise<void> => {
    await untilTrue(
      'the deletion',
      () => !life.hasFile(server, 'pgdata.before-upgrade/base/1/1259'),
    );
    life.say(`killing ${server}`);
    (await life.place.swarm.takeDown(server))();
  };
  await Promise.all([command, kill()]);
}

async function lostPrimary(life: UpgradeLife): Promise<void> {
  await life.declare();
  life.startWriting();
  // If the primary is lost before its first commit, the command waits until the undo.
  const command = life.place.type('major-upgrade', CLUSTER, '--yes', ...WAIT);
  // A standby without an undo copy must be cloned.
  await untilFile(life, 'pg1', 'upgrade.json');
  for (const server of life.standbys) {
    // The server may still be adding WAL, so the copy is renamed first.
    await life.place.swarm
      .container(server)
      .run('sh', '-c', 'mv "$0" "$0.lost" && rm -r "$0.lost"', '/var/lib/pgswarm/data/pgdata.undo');
  }
  await untilFile(life, 'pg2', 'pgdata.new');
  const restart = await life.place.swarm.takeDown('pg1');
  await life.stopWriting();
  await life.until('the loss to be reported', ({ conditions }) =>
    conditions.some(({ type, status }) => type === 'Ready' && status === 'False'),
  );
  expect(life.primary).to.equal('pg1');
  await undo(life, '--primary-is-dead');
  await command;
  expect(life.primary).to.not.equal('pg1');
  restart();
  await life.apply({});
  await life.expectData(17);
}

/** The primary has converted its data, but stays down before any operator has learned of the result. */
async function slowRestart(life: UpgradeLife): Promise<void> {
  await life.declare();
  life.startWriting();
  const command = life.place.type('major-upgrade', CLUSTER, '--yes', ...WAIT);
  await untilFile(life, 'pg1', 'pgdata/global/pg_control.old');
  let restart = (): void => expect.fail('pg1 was not taken down');
  await life.place.replaceLeader(async () => {
    await untilFile(life, 'pg1', 'pgdata.before-upgrade');
    restart = await life.place.swarm.takeDown('pg1');
  });
  await life.until('a failover', ({ primary }) => primary === 'pg2');
  restart();
  const { code, text } = await command;
  life.say(text);
  expect(code).to.not.equal(0);
  await life.until('writes', claimsWritable);
  await life.apply({});
  await life.expectData(17);

  await upgradeWhileWriting(life);
}

/** A delayed standby lacks the latest rows, so the primary must keep the old data itself. */
async function delayedStandby(life: UpgradeLife): Promise<void> {
  await life.declare();
  await upgradeWhileWriting(life);
  expect(life.hasFile('pg1', 'pgdata.undo/global/pg_control')).to.equal(true);
  expect(
    await life.place.sessions.query('pg2', 'app', 'show recovery_min_apply_delay'),
  ).to.deep.equal([{ recovery_min_apply_delay: '5s' }]);
  await undo(life);
  await life.expectData(17);
  expect(life.primary).to.equal('pg1');
}

const WITH_DELAYED_STANDBY = [
  { name: 'pg1', node: { hostname: 'n1' } },
  { name: 'pg2', node: { hostname: 'n2' }, applyDelay: '5s' },
];

export const SCENARIOS: Readonly<Record<string, Scenario>> = {
  'undo-and-repeat': { wanted: { ...PAIR, keys: [1] }, run: undoAndRepeat },
  obstacles: { wanted: { ...PAIR, servers: ['pg1'] }, run: obstacles },
  crashes: {
    wanted: {
      ...PAIR,
      more: { replication: { synchronous: { number: 1, durability: 'required' } } },
    },
    run: crashes,
  },
  'delayed-standby': {
    wanted: { ...PAIR, more: { servers: WITH_DELAYED_STANDBY } },
    run: delayedStandby,
  },
  'slow-restart': { wanted: PAIR, run: slowRestart },
  'lost-primary': { wanted: { ...PAIR, servers: ['pg1', 'pg2', 'pg3'] }, run: lostPrimary },
};
