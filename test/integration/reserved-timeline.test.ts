/** pg2 is promoted and commits unseen. Another server then takes over at the same LSN. */
import { expect } from 'chai';
import { eventually } from './support/local-cluster';
import { NAMES, PROMOTE_AND_COMMIT, withCluster } from './support/manual-runs';

const CASES = [
  ['a standby skips the reserved ID', 'pg3', { reservedTimeline: 2 }, 3],
  ['the stopped primary skips the reserved ID', 'pg1', { reservedTimeline: 2, forkAbove: 1 }, 3],
  ['an earlier operator reserves no ID', 'pg3', {}, 2],
] as const;

describe('a second promotion at one LSN', function () {
  this.timeout(300_000);

  for (const [title, successor, fields, timeline] of CASES) {
    it(`leaves the same rows on every server if ${title}`, async function () {
      await withCluster(this, async (servers) => {
        await servers.write(10);
        await servers.leader.stopFor('pg2', 'pg1');
        await servers.promote('pg2');
        await servers.write(20);
        await servers.at('pg2').die();

        await servers.promote(successor, fields);
        await servers.write(2000);
        expect(servers.leader.last(successor)?.postgres).to.include({ timeline });
        servers.tellToFollow('pg2');
        await servers.at('pg2').start();
        for (const name of NAMES.filter((each) => each !== successor)) {
          await servers.follow(name);
          await servers.expectSameRows(name);
        }
        expect(await servers.at('pg2').sql('select count(*) from numbers')).to.equal('2010');
        expect(servers.leader.last('pg2')?.divergence?.transactions).to.be.at.least(1);

        await servers.leader.stopFor('pg2', successor);
        await servers.promote('pg2');
        await servers.write(5);
        await servers.follow(successor);
        await servers.expectSameRows(successor);
        const unarchived =
          "select count(*) from pg_ls_archive_statusdir() where name like '%.ready'";
        for (const name of NAMES) {
          await eventually(async () => (await servers.at(name).sql(unarchived)) === '0');
        }
      });
    });
  }
});

describe('a standby that was promoted by hand at the LSN of a later failover', function () {
  this.timeout(300_000);

  for (const isLeft of [false, true]) {
    it(`saves its commits and rejoins if the cluster ${isLeft ? 'has left' : 'is on'} that timeline ID`, async function () {
      await withCluster(this, async (servers) => {
        const pg2 = servers.at('pg2');
        await servers.write(10);
        await servers.leader.stopFor('pg2', 'pg1');
        await pg2.sql(PROMOTE_AND_COMMIT);
        await servers.stop('pg2');
        expect(servers.leader.last('pg2')?.postgres).to.include({ manualTimeline: 2 });

        await servers.promote('pg3');
        await servers.write(1);
        if (isLeft) {
          await servers.follow('pg1');
          await servers.leader.stopFor('pg1', 'pg3');
          await servers.promote('pg1');
        }
        await servers.follow('pg2');
        await servers.expectSameRows('pg2');
        expect(await pg2.sql('select count(*) from numbers')).to.equal('11');
        const { divergence } = servers.leader.last('pg2')!;
        expect(divergence).to.include({ transactions: 1, timeline: 1, isManual: true });
      });
    });
  }
});

describe('the rewind of a standby that was promoted by hand', function () {
  this.timeout(300_000);

  for (const isAhead of [false, true]) {
    it(`leaves none of its timeline, and ${isAhead ? 'counts replicated commits as lost in the failover' : 'reports its commit'}`, async function () {
      await withCluster(this, async (servers) => {
        const pg2 = servers.at('pg2');
        await servers.write(10);
        await servers.expectSameRows('pg3');
        if (isAhead) {
          await servers.at('pg3').die();
          await servers.write(1);
        }
        await servers.expectSameRows('pg2');
        await pg2.sql(PROMOTE_AND_COMMIT);
        await servers.stop('pg2');
        if (isAhead) {
          await servers.stop('pg1');
          await servers.at('pg3').start();
          await servers.until('pg3', ({ postgres }) => postgres.state === 'standby');
          await servers.promote('pg3', { reservedTimeline: 2 });
        }
        await servers.write(1);
        await servers.follow('pg2');
        await servers.expectSameRows('pg2');
        const left = "select count(*) from pg_ls_waldir() where name ~ '^00000002.{16}$'";
        expect(await pg2.sql(left)).to.equal('0');
        const { divergence } = servers.leader.last('pg2')!;
        expect(divergence?.transactions).to.be.at.least(1);
        expect([divergence?.isManual, divergence?.wasSyncOverridden]).to.deep.equal(
          isAhead ? [undefined, true] : [true, undefined],
        );
      });
    });
  }
});

describe('the forced promotion of a stopped standby that was promoted by hand', function () {
  this.timeout(300_000);

  it('starts a new timeline with its commits', async function () {
    await withCluster(this, async (servers) => {
      await servers.leader.stopFor('pg2', 'pg1');
      await servers.at('pg2').sql(PROMOTE_AND_COMMIT);
      await servers.stop('pg2');
      await servers.promote('pg2', { forkAbove: 2 });
      expect(servers.leader.last('pg2')?.postgres).to.include({ timeline: 3 });
      await servers.follow('pg3');
      await servers.expectSameRows('pg3');
      expect(await servers.at('pg3').sql('select count(*) from numbers')).to.equal('500');
    });
  });
});
