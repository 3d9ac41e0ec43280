/**
 * Tests recovery targets that have no later commit or do not exist. PostgreSQL stops at the first
 * commit after a target time. Regression: without such a commit, recovery failed with "recovery
 * ended before configured recovery target was reached" after production had already been stopped.
 */
import { expect } from 'chai';
import { findBinDirectory, runAs } from './support/instance-process';
import { CLOCK, RestoringServer } from './support/restoring-server';

const ROWS = 'select n from numbers order by n';

describe('a restore of an idle database', function () {
  const binDirectory = findBinDirectory();
  let server: RestoringServer;
  const cleanUp: (() => Promise<void>)[] = [];
  /** A time between the inserts of rows 2 and 3. */
  let between = '';
  let quiet = '';
  let quietLsn = '';
  let third = '';

  before(async function () {
    if (binDirectory === null || runAs() === null) this.skip();
    server = await RestoringServer.begin(binDirectory);
    cleanUp.push(async () => await server.end());
    const { pg1 } = server;
    await pg1.sql('create table numbers (n int)');
    await pg1.sql('insert into numbers values (1)');
    await server.backUp();
    await pg1.sql("select pg_create_restore_point('deploy')");
    await pg1.sql('insert into numbers values (2)');
    await pg1.sql("select pg_create_restore_point('deploy')");
    between = await pg1.sql(CLOCK);
    await pg1.sql("select pg_create_restore_point('before three')");
    third = await pg1.sql('insert into numbers values (3) returning pg_current_xact_id()');
    quiet = await pg1.sql(CLOCK);
    quietLsn = await pg1.sql('select pg_current_wal_lsn()');
  });

  after(async () => {
    for (const step of cleanUp) await step();
  });

  const refusals: readonly {
    readonly name: string;
    readonly target: () => Parameters<RestoringServer['wish']>[0];
    readonly words: RegExp;
  }[] = [
    {
      name: 'a mistyped year',
      target: () => ({ time: quiet.replace('20', '21') }),
      words: /is in the future \(the current server time is 20.* starts at .* and ends at 0\//,
    },
    {
      name: 'a nonexistent transaction',
      target: () => ({ xid: '4000000' }),
      words: /transaction 4000000 was not found in the WAL/,
    },
    {
      name: 'a nonexistent restore point',
      target: () => ({ name: 'before four' }),
      words:
        /restore point "before four" was not found in the WAL.* recovery window on timeline 1 starts at/,
    },
    {
      name: 'an LSN beyond the end of the WAL',
      target: () => ({ lsn: 'FF/0' }),
      words: /\(LSN FF\/0\) is unreachable/,
    },
  ];
  for (const { name, target, words } of refusals) {
    it(`rejects ${name} before stopping the server, and reports the recovery window`, async () => {
      const feasibility = await server.ask(server.wish(target()));
      expect(feasibility.isPossible, feasibility.words).to.equal(false);
      expect(feasibility.words).to.match(words);
      expect(await server.rows(ROWS)).to.equal('1 2 3');
    });
  }

  const points: readonly {
    readonly name: string;
    readonly target: () => Parameters<RestoringServer['wish']>[0];
    readonly rows: string;
  }[] = [
    { name: 'a time after the last commit', target: () => ({ time: quiet }), rows: '1 2 3' },
    {
      name: 'a time after the last commit, exclusive',
      target: () => ({ time: quiet, exclusive: true }),
      rows: '1 2 3',
    },
    { name: 'the last LSN', target: () => ({ lsn: quietLsn }), rows: '1 2 3' },
    { name: 'a time between two commits', target: () => ({ time: between }), rows: '1 2' },
    { name: 'a restore point', target: () => ({ name: 'before three' }), rows: '1 2' },
    { name: 'the last use of a name', target: () => ({ name: 'deploy' }), rows: '1 2' },
    { name: 'a transaction', target: () => ({ xid: third }), rows: '1 2 3' },
    {
      name: 'just before a transaction',
      target: () => ({ xid: third, exclusive: true }),
      rows: '1 2',
    },
  ];
  for (const { name, target, rows } of points) {
    it(`recovers to ${name}`, async () => {
      const wish = server.wish(target());
      const feasibility = await server.ask(wish);
      expect(feasibility.isPossible, feasibility.words).to.equal(true);
      const { restored } = await server.restore(wish);
      expect(restored).to.include({ state: 'reached' });
      expect(await server.rows(ROWS)).to.equal(rows);
      await server.lead();
      expect(await server.rows(ROWS)).to.equal('1 2 3');
    });
  }
});
