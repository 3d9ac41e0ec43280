/** The WAL of pg2 has the same names as the cluster's, but different contents. */
import { existsSync } from 'node:fs';
import { expect } from 'chai';
import { compareLsn } from '../../src/core/postgres/lsn';
import { primaryWith } from './support/assignments';
import { eventually, type LocalCluster } from './support/local-cluster';
import {
  type NAMES,
  PROMOTE_AND_COMMIT,
  runInDataDirectory,
  withCluster,
} from './support/manual-runs';

const INTERRUPTIONS = {
  'without an interruption': ':',
  // pg_resetwal updates the control file before it writes the new segment.
  'after a crash within pg_resetwal': `echo "1 $(cut -f 2 pg_wal/00000002.history)" > pgswarm-manual-promotion
    postgres --single template0 < /dev/null 2>&1
    pg_resetwal -l 000000030000000000000000 .
    rm pg_wal/000000030*`,
};

describe('the forced promotion of a standby whose timeline ID the cluster has used', function () {
  this.timeout(300_000);

  for (const [title, script] of Object.entries(INTERRUPTIONS)) {
    it(`keeps its rows, and reports the cluster's as lost ${title}`, async function () {
      await withCluster(this, async (servers) => {
        const pg2 = servers.at('pg2');
        await servers.write(10);
        await pg2.sql("select pg_create_physical_replication_slot('before_gap', true)");
        await servers.leader.stopFor('pg2', 'pg1');
        await pg2.sql(PROMOTE_AND_COMMIT);
        await servers.stop('pg2');
        await servers.promote('pg3');
        await servers.write(3);
        await servers.write(4);
        await servers.stop('pg3');
        runInDataDirectory(pg2, script);

        await servers.promote('pg2', { forkAbove: 2, hasAmbiguousWal: true });
        expect(servers.leader.last('pg2')?.postgres).to.include({ timeline: 3 });
        expect(runInDataDirectory(pg2, 'cat pg_wal/*.history')).to.match(
          /^# This timeline ID is reserved.*\n1\t\S+\tpgswarm: WAL gap after a manual promotion\n$/,
        );
        expect(
          await pg2.sql("select count(*) from pg_replication_slots where slot_name = 'before_gap'"),
        ).to.equal('0');
        await servers.write(1);
        for (const name of ['pg1', 'pg3'] as const) {
          await servers.follow(name);
          await servers.expectSameRows(name);
        }
        expect(await pg2.sql('select count(*) from numbers')).to.equal('511');
        expect(servers.leader.last('pg3')?.divergence).to.include({ transactions: 2 });
        expect(servers.at('pg3').log).to.include('would have to replay across a gap');
      });
    });
  }
});

const asPrimary = (statement: string): string =>
  `rm -f postmaster.pid standby.signal; echo "${statement}" | postgres --single postgres 2>&1`;

async function untilPositionIsNoted(servers: LocalCluster<(typeof NAMES)[number]>): Promise<void> {
  const lsn = await servers.at(servers.primary).sql('select pg_current_wal_flush_lsn()');
  await eventually(() => {
    const noted = runInDataDirectory(servers.at('pg2'), 'cut -d " " -f 3 pgswarm-standby').trim();
    return noted.includes('/') && compareLsn(noted, lsn) >= 0;
  });
}

describe('the forced promotion of a crashed standby that was started by hand', function () {
  this.timeout(300_000);

  it("reports the primary's later commits as lost", async function () {
    await withCluster(this, async (servers) => {
      const [pg1, pg2] = [servers.at('pg1'), servers.at('pg2')];
      await servers.write(10);
      await untilPositionIsNoted(servers);
      await pg2.die();
      for (const rows of [1, 2, 3]) await servers.write(rows);
      await servers.stop('pg1');
      runInDataDirectory(pg2, asPrimary('select pg_switch_wal()'));
      await pg2.start();
      await servers.stop('pg2');

      await servers.promote('pg2', { forkAbove: 1, hasAmbiguousWal: true });
      await servers.follow('pg1');
      expect(servers.leader.last('pg1')?.divergence).to.include({ transactions: 3 });
      await servers.expectSameRows('pg1');
      expect(await pg1.sql('select count(*) from numbers')).to.equal('10');
    });
  });

  it('is refused if its data files are ahead of its readable WAL', async function () {
    await withCluster(this, async (servers) => {
      const [pg1, pg2] = [servers.at('pg1'), servers.at('pg2')];
      await servers.write(10);
      await pg1.sql('select pg_switch_wal()');
      await servers.write(10);
      const segment = await pg1.sql('select pg_walfile_name(pg_current_wal_insert_lsn())');
      await pg1.sql('select pg_switch_wal()');
      await servers.write(10);
      await servers.expectSameRows('pg2');
      await servers.stop('pg2');
      await pg2.die();
      runInDataDirectory(
        pg2,
        `rm pg_wal/${segment}; echo '1 0/1000000 unverified' > pgswarm-manual-promotion`,
      );
      await pg2.start();
      await servers.stop('pg2');

      servers.leader.nextTerm();
      servers.leader.assign('pg2', primaryWith({ forkAbove: 1, hasAmbiguousWal: true }));
      const { report } = await servers.until(
        'pg2',
        ({ problem, postgres }) => problem !== null || postgres.state === 'primary',
      );
      expect(report.problem?.message).to.include('so the data would be inconsistent');
      expect(await pg2.controlData()).to.include('shut down in recovery');
    });
  });
});

describe('a standby that is started by hand after a crash, before its control file has the new timeline', function () {
  this.timeout(300_000);

  for (const isForced of [true, false]) {
    it(
      isForced ? "is not credited with that timeline's commits" : 'saves its commit',
      async function () {
        await withCluster(this, async (servers) => {
          const pg2 = servers.at('pg2');
          await servers.leader.stopFor('pg3', 'pg1');
          await servers.promote('pg3');
          await servers.follow('pg2');
          for (const rows of [1, 2, 3]) await servers.write(rows);
          await untilPositionIsNoted(servers);
          await pg2.die();
          expect(await pg2.controlData()).to.match(/loc's timeline: +1\n/);
          runInDataDirectory(pg2, asPrimary('create table by_hand ()'));
          await pg2.start();
          await servers.stop('pg2');
          if (!isForced) {
            await servers.follow('pg2');
            expect(servers.leader.last('pg2')?.divergence).to.include({
              transactions: 1,
              isManual: true,
            });
            return;
          }
          await servers.stop('pg3');
          await servers.promote('pg2', {
            forkAbove: 1,
            reservedTimeline: 2,
            hasAmbiguousWal: true,
          });
          await servers.follow('pg3');
          expect(await pg2.sql('select count(*) from numbers')).to.equal('0');
          expect(servers.leader.last('pg3')?.divergence?.transactions).to.be.at.least(3);
        });
      },
    );
  }
});

describe('a stopped standby with WAL that its primary lacks', function () {
  this.timeout(300_000);

  it('is not started while it is ahead', async function () {
    await withCluster(this, async (servers) => {
      const restartPrimaryAfter = async (script: string): Promise<void> => {
        await servers.stop('pg1');
        // A primary is reported as stopped once it has written its shutdown checkpoint.
        await eventually(() => !existsSync(`${servers.at('pg1').volume}/pgdata/postmaster.pid`));
        runInDataDirectory(servers.at('pg1'), script);
        servers.tell({});
        await servers.until('pg1', ({ postgres }) => postgres.state === 'primary');
      };
      await servers.stop('pg3');
      await restartPrimaryAfter('cp -a . ../../copy');
      await servers.write(5000);
      await servers.expectSameRows('pg2');
      await servers.stop('pg2');
      await restartPrimaryAfter('find . -mindepth 1 -delete; cp -a ../../copy/. .');
      servers.tellToFollow('pg2');
      const { report } = await servers.until(
        'pg2',
        ({ problem, postgres }) => problem !== null || postgres.state === 'standby',
      );
      expect([report.problem?.reason, report.postgres.state]).to.deep.equal([
        'AheadOfUpstream',
        'stopped',
      ]);
    });
  });

  it('saves its commits and is recloned if the primary no longer has the page to compare', async function () {
    await withCluster(this, async (servers) => {
      const [pg1, pg2] = [servers.at('pg1'), servers.at('pg2')];
      await servers.stop('pg2');
      const segment = await pg1.sql('select pg_walfile_name(pg_current_wal_insert_lsn())');
      const start =
        'pg_ctl -l ../../by-hand.log -o "-c primary_conninfo= -c restore_command=false" -w start';
      runInDataDirectory(
        pg2,
        `rm standby.signal; ${start}
        psql -h "$(sed -n 5p postmaster.pid)" -p "$(sed -n 4p postmaster.pid)" -U postgres -c 'create table by_hand ()'
        pg_ctl stop -m immediate; touch standby.signal; ${start}; pg_ctl stop`,
      );
      for (let n = 0; n < 3; n += 1) {
        await servers.write(1000);
        await pg1.sql('select pg_switch_wal()');
      }
      await servers.expectSameRows('pg3');
      await pg1.sql('checkpoint');
      runInDataDirectory(pg1, `rm pg_wal/${segment}`);
      await servers.follow('pg2');
      await servers.expectSameRows('pg2');
      expect(servers.leader.last('pg2')?.divergence).to.include({
        isManual: true,
        transactions: 1,
      });
    });
  });
});
