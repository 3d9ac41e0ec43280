/** Scenarios for standbys that link their own files, and for the work that follows an upgrade. */
import { type ClusterStatus } from '../../../src/core/reporting/status';
import { expect } from 'chai';
import { untilRestorable } from '../checks/off-site-claims';
import { claimsWritable } from '../checks/writable';
import { WAIT } from '../life';
import { CLUSTER } from '../place/place';
import {
  expectOffSiteRestore,
  PAIR,
  undo,
  untilFile,
  upgradeWhileWriting,
  type Scenario,
} from './scenarios';
import { patiently, type UpgradeLife } from './upgrade-life';

const REQUIRED = { replication: { synchronous: { number: 1, durability: 'required' } } };
const DATA = '/var/lib/pgswarm/data';

async function valueOf(life: UpgradeLife, database: string, query: string): Promise<unknown> {
  return (await life.sql(database, `select (${query})::text as value`))[0]?.['value'];
}

/** Lists the servers whose file of the table `items` is shared with their old data directory. */
async function listLinked(life: UpgradeLife): Promise<readonly string[]> {
  const path = String(await valueOf(life, 'app', "pg_relation_filepath('items')"));
  const linked: string[] = [];
  for (const server of life.wanted.servers) {
    const links = await life.place.swarm
      .container(server)
      .run('stat', '--format=%h', `${DATA}/pgdata/${path}`);
    if (Number(links) > 1) linked.push(server);
  }
  return linked;
}

async function expectIntact(life: UpgradeLife): Promise<void> {
  const { place, primary } = life;
  await place.program(
    primary,
    'pg_amcheck',
    '--install-missing',
    '--heapallindexed',
    '--parent-check',
    'app',
  );
  const wrongBits = `select count(*) from pg_class c, lateral (
    select from pg_check_visible(c.oid) union all select from pg_check_frozen(c.oid)) wrong where relkind = 'r'`;
  expect(await valueOf(life, 'app', wrongBits)).to.equal('0');
  expect(await valueOf(life, 'app', 'select sum(n) from thinned')).to.equal('25000000');
  // A base backup verifies the checksum of every page.
  await life.until('the backup', ({ backupUnderWay }) => backupUnderWay === null);
  await life.type('backup', CLUSTER, '--server', primary, ...WAIT);
}

/** Swapping bytes damages the undo copies' WAL, and swapping them again repairs it. */
async function expectWalDamageNoticed(life: UpgradeLife): Promise<void> {
  const script = `cd ${DATA}/pgdata.undo/pg_wal; for name in $(ls | grep -xE '[0-9A-F]{24}'); do
    dd if=$name of=$name conv=swab,notrunc bs=1M count=1 status=none; done`;
  for (const expected of ['cannot be undone at present', 'To return to version 17']) {
    for (const server of life.wanted.servers) {
      await life.place.swarm.container(server).run('sh', '-ec', script);
    }
    await life.until(
      expected,
      ({ majorUpgrade }) => majorUpgrade?.message.includes(expected) === true,
    );
  }
}

async function linkedStandbys(life: UpgradeLife): Promise<void> {
  const { place, wanted } = life;
  for (const server of wanted.servers) {
    await place.swarm.container(server).run('mkdir', '-p', `${DATA}/tablespaces/fast`);
  }
  for (const statement of [
    `create tablespace fast location '${DATA}/tablespaces/fast'`,
    'alter table items set tablespace fast',
    'create extension pg_visibility',
    'create unlogged table cache (id serial primary key)',
    'create table thinned (n int primary key); insert into thinned select generate_series(1, 10000)',
    'vacuum freeze',
    'delete from thinned where n % 2 = 0',
  ]) {
    await life.sql('app', statement);
  }
  await life.declare();
  await life.sql('app', 'insert into cache default values');
  await upgradeWhileWriting(life);
  expect(await listLinked(life)).to.deep.equal(wanted.servers);
  expect(await life.sql('app', 'table cache')).to.deep.equal([{ id: 1 }]);

  await life.until('the backup', ({ backupUnderWay }) => backupUnderWay === null);
  expect(place.status()!.lastBackup).to.include({ problem: null });
  await life.type('backup', CLUSTER, '--server', 'pg3', ...WAIT);

  await life.until('automatic failover', ({ lease }) => lease?.peers.length === 2);
  life.startWriting();
  const restart = await place.swarm.takeDown('pg1');
  await life.until('a failover', (status) => status.primary !== 'pg1' && claimsWritable(status));
  restart();
  await life.apply({ primary: life.primary });
  await life.expectData(18);
  await life.sql('app', 'insert into cache default values');
  await expectIntact(life);

  await expectWalDamageNoticed(life);
  await undo(life);
  await life.expectData(17);
  await expectIntact(life);
  expect(
    await valueOf(
      life,
      'app',
      "select pg_tablespace_location(oid) from pg_tablespace where spcname = 'fast'",
    ),
  ).to.equal(`${DATA}/tablespaces/fast`);
}

/** The standby has received every commit, but its files lack the last ones. */
async function unreplayedStandby(life: UpgradeLife): Promise<void> {
  await life.declare();
  life.startWriting();
  const command = life.majorUpgrade();
  await untilFile(life, 'pg1', 'pgdata.new');
  await life.place.sessions.query('pg2', 'app', 'select pg_wal_replay_pause()');
  expect(await command).to.include('Writes were stopped for');
  await life.expectData(18);
  expect(await listLinked(life)).to.deep.equal(['pg1']);
  await undo(life);
  await life.expectData(17);
}

/** Both upgrades archive their last WAL, so each version is restored with all of its rows. */
async function twice(life: UpgradeLife): Promise<void> {
  await life.declare();
  await upgradeWhileWriting(life);
  await life.majorUpgrade('--accept');
  await patiently(() => expect(life.hasFile('pg1', 'pgdata.undo')).to.equal(false));
  await life.declare('--wait=240', 19);
  const backup = life.place.status()!.backups.at(-1)!.id;
  life.startWriting();
  life.say(await life.majorUpgrade());
  await life.expectData(19);
  expect(await listLinked(life)).to.deep.equal(life.wanted.servers);
  await life.apply({ primary: 'pg2' });
  await life.expectData(19);
  await untilRestorable(life, Date.now());
  await expectOffSiteRestore(life, { version: 19 });
  await expectOffSiteRestore(life, { version: 18, backup });
}

const PLACES = `
create extension pg_trgm;
create table place (name text, words tsvector generated always as (to_tsvector('english', name)) stored);
insert into place select unnest(array['İzmir', 'ΒΟΛΟΣ', 'added']) from generate_series(1, 50);
create index place_trigrams on place using gin (name gin_trgm_ops);
create index place_words on place using gin (to_tsvector('english', name));
create index place_names on place (length(name));
alter database shop set enable_seqscan = off; set enable_seqscan = off`;
const INDEXED = [
  "name like '%İzmir%'",
  ...['ΒΟΛΟΣ', 'added'].map(
    (word) => `to_tsvector('english', name) @@ to_tsquery('english', '${word}')`,
  ),
];
const STORED = "words @@ to_tsquery('english', 'added')";

async function expectSearchesRepaired(life: UpgradeLife): Promise<void> {
  const count = (predicate: string): Promise<unknown> =>
    valueOf(life, 'shop', `select count(*) from place where ${predicate}`);
  await life.until('the indexes to be rebuilt', ({ conditions }) =>
    conditions.some(({ reason }) => reason === 'ColumnsOutdated'),
  );
  for (const predicate of INDEXED) expect(await count(predicate), predicate).to.equal('50');
  expect(await count(STORED)).to.equal('0');
  await life.sql('shop', 'update place set name = name');
  expect(await count(STORED)).to.equal('50');
  await life.majorUpgrade('--recomputed');
  await life.until('the condition to clear', ({ conditions }) =>
    conditions.some(({ type, status }) => type === 'Collations' && status === 'True'),
  );
}

const collationsOf = ({ conditions }: ClusterStatus) =>
  conditions.find(({ type }) => type === 'Collations')!;

async function aftermath(life: UpgradeLife): Promise<void> {
  const { place } = life;
  await life.sql(
    'app',
    "create database shop template template0 locale_provider icu icu_locale 'de-DE'",
  );
  await life.sql('shop', PLACES);
  await life.sql('shop', 'create table saved as select words from place');
  await life.type('backup', CLUSTER, '--method', 'dump', ...WAIT);
  const dump = place.status()!.backups.at(-1)!.id;
  await life.declare();
  expect(place.status()!.majorUpgrade!.warnings.join())
    .to.match(/place_trigrams, shop: public.place_words.*place\.words/)
    .and.not.include('place_names');
  const oldBackup = place.status()!.backups.findLast(({ method }) => method === 'base')!.id;
  await upgradeWhileWriting(life);
  expect(collationsOf(place.status()!).status).to.equal('False');
  await expectSearchesRepaired(life);

  life.say('deleting the cluster before the decision, and applying it again');
  await life.until('the backup', ({ backupUnderWay }) => backupUnderWay === null);
  await life.type('delete', CLUSTER, '--yes');
  await place.untilDeleted();
  await life.apply({ primary: 'pg1' });
  await life.majorUpgrade('--accept');
  await patiently(() => expect(life.hasFile('pg1', 'pgdata.undo')).to.equal(false));

  expect(await life.type('backups', CLUSTER)).to.match(new RegExp(`${dump} +dump +17\\.`));
  await life.sql('shop', 'truncate place');
  await life.type('load', CLUSTER, dump, '--database', 'shop', '--replace', '--yes', ...WAIT);
  expect(await valueOf(life, 'shop', 'select count(*) from place')).to.equal('150');
  await life.until('the loaded column to be reported', (status) =>
    collationsOf(status).message.includes('shop: public.saved.words'),
  );

  life.say('bringing outdated values back after the confirmation, by an undo and by a newer dump');
  await life.type('backup', CLUSTER, '--method', 'dump', ...WAIT);
  const unconfirmed = place.status()!.backups.at(-1)!.id;
  for (const [options, expected] of [
    [['--undo'], /shop: public.saved.words/],
    [[unconfirmed, '--database', 'shop', '--replace'], /\(shop: public.saved.words\)/],
  ] as const) {
    await life.majorUpgrade('--recomputed');
    await life.until('the condition to clear', (status) => collationsOf(status).status === 'True');
    await life.type('load', CLUSTER, ...options, '--yes', ...WAIT);
    await life.until('the column', (status) => expected.test(collationsOf(status).message));
  }

  life.say('restoring to a point before the confirmation');
  await life.sql('app', "select pg_create_restore_point('loaded')");
  await life.majorUpgrade('--recomputed');
  await life.until('the condition to clear', (status) => collationsOf(status).status === 'True');
  await place.sessions.close();
  await life.type('restore', CLUSTER, '--name', 'loaded', '--yes', ...WAIT);
  await life.type('restore', CLUSTER, '--accept', '--yes', ...WAIT);
  await life.until(
    'the column again',
    (status) => collationsOf(status).reason === 'ColumnsOutdated',
  );
  await life.until('the backup', ({ backupUnderWay }) => backupUnderWay === null);

  await untilRestorable(life, Date.now());
  await expectOffSiteRestore(life, { version: 17, refusal: 'Set spec.postgres.version to 18' });
  await expectOffSiteRestore(life, { version: 18 });
  await expectOffSiteRestore(life, { version: 17, backup: oldBackup });
  await life.apply({ more: { ...life.wanted.more, backup: { retention: { keep: 1 } } } });
  await life.type('archive', 'expire', CLUSTER, '--yes');
  await life.type('backup', CLUSTER, '--method', 'dump', ...WAIT);
  await patiently(() => expect(life.offSiteSystems()).to.have.length(1));
}

export const LINKED_SCENARIOS: Readonly<Record<string, Scenario>> = {
  'linked-standbys': {
    wanted: { ...PAIR, servers: ['pg1', 'pg2', 'pg3'], more: REQUIRED },
    run: linkedStandbys,
  },
  'unreplayed-standby': { wanted: { ...PAIR, more: REQUIRED }, run: unreplayedStandby },
  twice: { wanted: { ...PAIR, more: REQUIRED, keys: [1] }, run: twice },
  aftermath: { wanted: { ...PAIR, servers: ['pg1'], keys: [1] }, run: aftermath },
};
