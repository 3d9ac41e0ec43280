/**
 * Tests how an instance manager detects collation version mismatches, and objects that a new
 * primary would lack, in a real PostgreSQL server.
 */
import { expect } from 'chai';
import {
  describeUnreplicatedObjects,
  buildCollationRepairSql,
} from '../../src/core/postgres/contents';
import { spawnSync } from 'node:child_process';
import { buildFileCheck, findMissingFile } from '../../src/core/swarm/services/image-requirements';
import { slotName } from '../../src/core/base/names';
import { type DatabaseWarningsReport } from '../../src/core/postgres/types';
import { findBinDirectory, runAs } from './support/instance-process';
import { Pair } from './support/pair';
import { primaryWith, settingsWith } from './support/assignments';
import { POSTGRES_VERSION } from './support/postgres-version';

describe('database inspection', function () {
  this.timeout(400_000);

  let pair: Pair | null = null;

  before(async function () {
    const binDirectory = findBinDirectory();
    if (binDirectory === null || runAs() === null) {
      console.log('    skipped: needs PostgreSQL under /usr/lib/postgresql and the user postgres');
      this.skip();
    }
    const parameters = { shared_buffers: '32MB', max_connections: '40', wal_level: 'logical' };
    pair = new Pair(binDirectory, settingsWith({ parameters }));
    await pair.start();
  });

  after(async () => await pair?.end());

  const there = (): Pair => {
    if (pair === null) throw new Error('the servers were not started');
    return pair;
  };

  async function contentsOf(
    server: 'pg1' | 'pg2',
    isSo: (contents: DatabaseWarningsReport) => boolean,
  ): Promise<DatabaseWarningsReport> {
    const { report } = await there().leader.until(
      server,
      ({ contents }) => contents !== undefined && isSo(contents),
      150_000,
    );
    if (report.contents === undefined) throw new Error(`${server} did not report its contents`);
    return report.contents;
  }

  it('reports the declared database as missing until it exists', () => {
    const said = there().leader.history.flatMap(({ report: { server, postgres } }) =>
      server === 'pg1' && postgres.state === 'primary' ? [postgres.isProvided] : [],
    );
    expect(said[0]).to.equal(false);
    expect(said.at(-1)).not.to.equal(false);
    expect(said.lastIndexOf(false)).to.be.below(said.findIndex((each) => each !== false));
  });

  it('reports indexes with an outdated collation version on every server until they are rebuilt', async () => {
    const { primary, primaryName, standbyName } = there();
    await primary.sql('create table item (name text collate "de-x-icu", plain text collate "C")');
    await primary.sql("insert into item select 'name ' || g, g from generate_series(1, 100) g");
    await primary.sql('create index item_name on item (name)');
    await primary.sql('create index item_plain on item (plain)');
    // Simulate indexes that were built with a different image.
    await primary.sql(
      "update pg_collation set collversion = '1.2.3' where collname in ('de-x-icu', 'fr-x-icu')",
    );
    const isFound = ({ collations }: DatabaseWarningsReport): boolean => collations.length > 0;
    const found = await contentsOf(primaryName, isFound);
    expect((await contentsOf(standbyName, isFound)).collations).to.deep.equal(found.collations);
    const [seen] = found.collations;
    expect(seen?.database).to.equal('postgres');
    expect(seen?.changed.map(({ recorded }) => recorded)).to.deep.equal(['1.2.3']);
    expect(seen?.indexes).to.deep.equal({ count: 1, names: ['public.item_name'] });

    const repair = seen === undefined ? '' : buildCollationRepairSql(seen);
    expect(repair).to.match(/^REINDEX .*public\.item_name; ALTER COLLATION .* REFRESH VERSION;$/);
    for (const statement of repair.split(/(?<=;) /)) await primary.sql(statement);
    const isWell = ({ collations }: DatabaseWarningsReport): boolean => collations.length === 0;
    await contentsOf(primaryName, isWell);
    await contentsOf(standbyName, isWell);
  });

  it('reports the collation libraries of indexes, as the image check finds them', async () => {
    const { primary, primaryName } = there();
    await primary.sql('drop table if exists item');
    await primary.sql('create table word (plain text primary key, sorted text collate "es-x-icu")');
    await contentsOf(primaryName, ({ collationLibraries }) => collationLibraries?.length === 0);
    await primary.sql('create index on word (sorted)');
    const { collationLibraries: used = [] } = await contentsOf(
      primaryName,
      ({ collationLibraries }) => collationLibraries?.length === 1,
    );
    const glibc = spawnSync('getconf', ['GNU_LIBC_VERSION'], { encoding: 'utf8' }).stdout.trim();
    for (const other of ['libicui18n.so.7', 'glibc 2.3']) {
      const files = [`${findBinDirectory() ?? ''}/postgres`, ...used, glibc, other];
      const { status } = spawnSync('sh', [...buildFileCheck(files).Command.slice(1), ...files]);
      expect(findMissingFile({ files, error: `non-zero exit (${status})` })).to.equal(other);
    }
    await primary.sql('drop table word');
  });

  it('reports an outdated default collation of a database', async () => {
    const { primary, primaryName } = there();
    await primary.sql(
      "create database sorted template template0 locale_provider icu icu_locale 'de-DE'",
    );
    await primary.sql("update pg_database set datcollversion = '1.2.3' where datname = 'sorted'");
    const isFound = ({ collations }: DatabaseWarningsReport): boolean => collations.length > 0;
    const [seen] = (await contentsOf(primaryName, isFound)).collations;
    expect(seen?.changed.map(({ collation, recorded }) => [collation, recorded])).to.deep.equal([
      [null, '1.2.3'],
    ]);
    expect(seen === undefined ? '' : buildCollationRepairSql(seen)).to.equal(
      'ALTER DATABASE sorted REFRESH COLLATION VERSION;',
    );
    await primary.sql('drop database sorted');
  });

  it('reports a new unlogged table with the checkpoint of a switchover', async () => {
    const { primary, primaryName, standbyName, leader } = there();
    await contentsOf(primaryName, ({ unlogged }) => unlogged.count === 0);
    await primary.sql('create unlogged table recent (id int)');
    const slots = [slotName(standbyName)];
    leader.assign(primaryName, primaryWith({ slots, checkpointFor: '1.1', isAboutToStop: true }));
    const { report } = await leader.until(
      primaryName,
      (each) => each.checkpointedFor === '1.1',
      60_000,
    );
    expect(report.contents?.unlogged.names).to.deep.equal(['postgres: public.recent']);
    leader.assign(primaryName, primaryWith({ slots }));
    await primary.sql('drop table recent');
  });

  it('lists the unlogged tables and logical slots that a new primary would lack', async () => {
    const { primary, standby, primaryName } = there();
    await primary.sql('create unlogged table session as select generate_series(1, 50) id');
    await primary.sql('create table kept as select generate_series(1, 50) id');
    await primary.sql("select pg_create_logical_replication_slot('feed', 'test_decoding')");
    await primary.sql('insert into kept values (51), (52)');
    const contents = await contentsOf(primaryName, ({ slots }) => slots.length > 0);
    expect(describeUnreplicatedObjects(contents)).to.deep.equal([
      'Changing the primary will empty an unlogged table (postgres: public.session).',
      'Some logical replication slots will not exist on the new primary (feed). Their consumers will fail until the slots are recreated.',
    ]);
    await there().switchover();
    expect(
      await standby.sql('select count(*) from pg_replication_slots where slot_type = $$logical$$'),
    ).to.equal('0');
    const rows = 'select (select count(*) from session), (select count(*) from kept)';
    expect(await standby.sql(rows)).to.equal('0|52');
    // Unconsumed changes can still be read from the old primary, if a standby can decode them.
    if (POSTGRES_VERSION < 16) return;
    const changes = "select count(*) from pg_logical_slot_peek_changes('feed', null, null)";
    expect(await primary.sql(`${changes} where data like '%INSERT%'`)).to.equal('2');
  });
});
