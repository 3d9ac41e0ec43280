/** A standby that was stopped for a reclone still has its data, which may be the last copy. */
import { expect } from 'chai';
import { settingsWith } from './support/assignments';
import { findBinDirectory, runAs } from './support/instance-process';
import { LocalCluster } from './support/local-cluster';

/** WAL is removed early. */
const SETTINGS = settingsWith({
  parameters: {
    shared_buffers: '32MB',
    wal_keep_size: '0',
    max_slot_wal_keep_size: '16MB',
    min_wal_size: '32MB',
  },
});

describe('a standby whose primary is lost during a reclone', function () {
  this.timeout(300_000);

  const binDirectory = findBinDirectory();
  let servers: LocalCluster<'pg1' | 'pg2'>;

  before(async function () {
    if (binDirectory === null || runAs() === null) {
      console.log('    skipped: needs PostgreSQL under /usr/lib/postgresql and the user postgres');
      this.skip();
    }
    servers = await LocalCluster.create(binDirectory, ['pg1', 'pg2'], SETTINGS);
  });

  after(async () => await servers.end());

  it('says that it needs its upstream, and can be promoted with its rows', async () => {
    const pg1 = servers.at('pg1');
    await servers.write(10);
    await servers.expectSameRows('pg2');
    await servers.stop('pg2');
    const isRetained = 'select count(*) from pg_ls_waldir() where name = ';
    const needed = await pg1.sql('select pg_walfile_name(pg_current_wal_lsn())');
    do {
      await pg1.sql('select pg_switch_wal()');
      await servers.write(1);
      await pg1.sql('checkpoint');
    } while ((await pg1.sql(`${isRetained}'${needed}'`)) !== '0');
    // The clone then waits for its checkpoint.
    const checkpointer = await pg1.sql(
      "select pid from pg_stat_activity where backend_type = 'checkpointer'",
    );
    process.kill(Number(checkpointer), 'SIGSTOP');
    servers.tellToFollow('pg2');
    await servers.until('pg2', ({ busy }) => /^cloning from pg1.* removed WAL/.test(busy ?? ''));
    await pg1.die();

    await servers.until(
      'pg2',
      ({ needsUpstream, busy }) => needsUpstream === true && busy === null,
    );
    servers.leader.assign('pg2', { kind: 'stop', because: 'test', measuresWal: true });
    await servers.until('pg2', ({ walEndLsn }) => walEndLsn !== undefined);
    await servers.promote('pg2', { forkAbove: 1 });
    await servers.write(1);
    expect(await servers.at('pg2').sql('select count(*) from numbers')).to.equal('11');
  });
});
