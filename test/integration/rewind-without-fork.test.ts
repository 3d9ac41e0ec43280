import { readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { settingsWith } from './support/assignments';
import { findBinDirectory, runAs } from './support/instance-process';
import { Pair } from './support/pair';

describe("a former primary whose successor has lost the new timeline's first segment", () => {
  let pair: Pair | undefined;
  after(async () => await pair?.end());

  it('rejoins without replaying its abandoned WAL', async function () {
    const binDirectory = findBinDirectory();
    if (binDirectory === null || runAs() === null) this.skip();
    pair = new Pair(binDirectory, settingsWith({}));
    await pair.start();
    const { primary: old, standby: next } = pair;
    await old.sql("create table marks as select 'common' as name");
    await old.sql('checkpoint');
    await pair.untilReplayed();
    await next.die();
    await old.sql("insert into marks values ('abandoned')");
    await old.sql('select pg_switch_wal()');
    await old.sql("insert into marks values ('abandoned')");
    await old.die();
    await next.start();
    await pair.failover(async () => {
      await next.sql("insert into marks values ('new')");
      const first = await next.sql('select pg_walfile_name(pg_switch_wal())');
      await next.sql('checkpoint');
      const wal = join(await next.sql('show data_directory'), 'pg_wal');
      for (const name of readdirSync(wal)) {
        if (name.slice(8).startsWith(first.slice(8))) rmSync(join(wal, name));
      }
    });
    await pair.untilReplayed();
    expect(await old.sql("select string_agg(name, ',' order by name) from marks")).to.equal(
      'common,new',
    );
  }).timeout(300_000);
});
