/**
 * Regression: a slot retains the xmin from its standby's last feedback. After a switchover, the old
 * primary kept that xmin indefinitely and sent it upstream, which stopped VACUUM from removing rows
 * on every server.
 */
import { expect } from 'chai';
import { eventually } from '../support/eventually';
import { findBinDirectory, runAs } from './support/instance-process';
import { Pair } from './support/pair';
import { settingsWith } from './support/assignments';

const SETTINGS = settingsWith({
  parameters: {
    shared_buffers: '32MB',
    autovacuum: 'off',
    hot_standby_feedback: 'on',
    wal_receiver_status_interval: '1s',
  },
});
const SLOTS = `select string_agg(slot_name || ' ' || coalesce(xmin::text, 'none'), ',')
  from pg_replication_slots`;

describe('hot_standby_feedback', function () {
  this.timeout(200_000);

  let pair: Pair | null = null;

  before(async function () {
    const binDirectory = findBinDirectory();
    if (binDirectory === null || runAs() === null) {
      console.log('    skipped: needs PostgreSQL under /usr/lib/postgresql and the user postgres');
      this.skip();
    }
    pair = new Pair(binDirectory, SETTINGS);
    await pair.start();
  });

  after(async () => await pair?.end());

  it('VACUUM removes rows after a switchover, and the slots keep their WAL', async () => {
    if (pair === null) throw new Error('the servers were not started');
    const { primary: old, standby: next } = pair;
    await old.sql('create table item as select generate_series(1, 5000) id');
    await eventually(async () => expect(await old.sql(SLOTS)).to.match(/^pgswarm_pg2 \d+$/));
    const restartLsn = await old.sql('select restart_lsn from pg_replication_slots');

    await pair.switchover();
    await next.sql('delete from item where id > 100');
    await eventually(async () => {
      await next.sql('vacuum item');
      const dead = "select n_dead_tup from pg_stat_user_tables where relname = 'item'";
      expect(await next.sql(dead), await next.sql(SLOTS)).to.equal('0');
    });

    expect(await next.sql('select count(*), sum(id) from item')).to.equal('100|5050');
    await pair.untilReplayed();
    expect(await old.sql('select count(*), sum(id) from item')).to.equal('100|5050');
    expect(await old.sql(SLOTS)).to.equal('pgswarm_pg2 none');
    const kept = `select restart_lsn >= '${restartLsn}' and restart_lsn <= pg_last_wal_replay_lsn()
      and wal_status = 'reserved' from pg_replication_slots`;
    expect(await old.sql(kept)).to.equal('t');
  });
});
