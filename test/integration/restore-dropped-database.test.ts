/**
 * Regression: `DROP DATABASE` marks a database as invalid and removes its files before it commits.
 * Recovery that stopped just before the commit had replayed both steps, so the database could not
 * be opened.
 */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { expect } from 'chai';
import { findBinDirectory, runAs } from './support/instance-process';
import { CLOCK, RestoringServer } from './support/restoring-server';

const SHOP = { name: 'shop', owner: 'app', connectionLimit: -1, extensions: [] };
const COUNT = 'select count(*) from goods';

describe('a restore to just before DROP DATABASE', function () {
  const binDirectory = findBinDirectory() ?? '';
  let server: RestoringServer;
  const cleanUp: (() => Promise<void>)[] = [];
  let time = '';
  let lsn = '';
  let xid = '';
  let reportedLsn = '';

  const inShop = (text: string): string =>
    execFileSync(
      join(binDirectory, 'psql'),
      [
        ...['-X', '-A', '-t', '-q', '-v', 'ON_ERROR_STOP=1', '-U', 'postgres', '-d', 'shop'],
        ...['-h', join(server.pg1.home, 'run'), '-p', String(server.pg1.port), '-c', text],
      ],
      { ...runAs(), cwd: '/', encoding: 'utf8', stdio: 'pipe' },
    ).trim();

  before(async function () {
    if (binDirectory === '' || runAs() === null) this.skip();
    server = await RestoringServer.begin(binDirectory, { databases: [SHOP] });
    cleanUp.push(async () => await server.end());
    const { pg1 } = server;
    await pg1.sql('create extension pg_walinspect');
    await pg1.sql('create table other (n int)');
    await server.leader.until('pg1', ({ declared }) => declared?.isDone === true);
    inShop('create table goods as select generate_series(1, 1000) as n');
    await server.backUp();
    inShop('insert into goods select generate_series(1001, 2000)');
    await pg1.sql('insert into other values (1)');
    time = await pg1.sql(CLOCK);
    const before = await pg1.sql('select pg_current_wal_insert_lsn()');
    // The next transaction ID will be used by DROP DATABASE.
    xid = await pg1.sql("select split_part(pg_current_snapshot()::text, ':', 2)");
    await pg1.sql('drop database shop');
    lsn = await pg1.sql(
      `select start_lsn from pg_get_wal_records_info('${before}', pg_current_wal_flush_lsn())
        where resource_manager = 'Heap' and record_type = 'INPLACE' order by 1 limit 1`,
    );
    await pg1.sql('insert into other values (2)');
    const { report } = await server.leader.until(
      'pg1',
      ({ declared }) => declared?.missingDatabases !== undefined,
    );
    reportedLsn = report.declared?.missingDatabases?.[0]?.dropLsn ?? '';
  });

  after(async () => {
    for (const step of cleanUp) await step();
  });

  for (const { name, target } of [
    { name: 'a time', target: () => ({ time }) },
    { name: 'an LSN', target: () => ({ lsn }) },
    { name: 'the LSN in the status', target: () => ({ lsn: reportedLsn, exclusive: true }) },
    { name: 'the transaction itself', target: () => ({ xid, exclusive: true }) },
  ]) {
    it(`recovers all rows when the target is ${name}`, async () => {
      const wish = server.wish(target());
      const feasibility = await server.ask(wish);
      expect(feasibility.words).to.match(/a DROP DATABASE was in progress at the recovery target/);
      const { restored } = await server.restore(wish);
      expect(restored).to.include({ state: 'reached' });
      expect(restored?.remark).to.match(/^a DROP DATABASE was in progress at the recovery target/);
      expect(inShop(COUNT)).to.equal('2000');
      expect(await server.rows('select n from other order by n')).to.equal('1');
      await server.lead();
      expect(await server.rows("select count(*) from pg_database where datname = 'shop'")).to.equal(
        '0',
      );
    });
  }
});
