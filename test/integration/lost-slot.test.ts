/**
 * A standby whose slot and WAL were removed must be recloned. Regression: PostgreSQL 16 widened the
 * timeline column, so timeline 1 was not recognized and the standby never recovered.
 */
import { expect } from 'chai';
import { findBinDirectory, runAs } from './support/instance-process';
import { LocalCluster } from './support/local-cluster';
import { settingsWith } from './support/assignments';

/** These settings make PostgreSQL remove WAL early. */
const SETTINGS = settingsWith({
  parameters: {
    shared_buffers: '32MB',
    wal_keep_size: '32MB',
    max_slot_wal_keep_size: '32MB',
    min_wal_size: '32MB',
    max_wal_size: '32MB',
  },
});

describe('a standby that was offline for too long', function () {
  this.timeout(300_000);

  const binDirectory = findBinDirectory();
  let servers: LocalCluster<'pg1' | 'pg2'> | null = null;

  before(function () {
    if (binDirectory !== null && runAs() !== null) return;
    console.log('    skipped: needs PostgreSQL under /usr/lib/postgresql and the user postgres');
    this.skip();
  });

  after(async () => await servers?.end());

  it('is recloned automatically on timeline 1 and has all rows', async () => {
    servers = await LocalCluster.create(binDirectory ?? '', ['pg1', 'pg2'], SETTINGS);
    const [primary, standby] = [servers.at('pg1'), servers.at('pg2')];
    await servers.write(10);
    await standby.die();
    const segment = await primary.sql('select pg_walfile_name(pg_current_wal_insert_lsn())');
    // The WAL of a lost slot remains until it is archived, and would let the standby catch up.
    const isWalGone = `select wal_status = 'lost' and '${segment}' not in (select name from pg_ls_waldir())
      from pg_replication_slots where slot_name = 'pgswarm_pg2'`;
    for (let round = 1; (await primary.sql(isWalGone)) !== 't'; round += 1) {
      expect(round).to.be.lessThan(20);
      await servers.write(1000);
      await primary.sql('select pg_switch_wal()');
      await primary.sql('checkpoint');
    }
    expect(await primary.sql('select timeline_id from pg_control_checkpoint()')).to.equal('1');

    await standby.start();
    await servers.until('pg2', ({ busy }) => /^cloning from pg1/.test(busy ?? ''));
    await servers.follow('pg2');
    await servers.write(10);
    await servers.expectSameRows('pg2');
  });
});
