/** A temporary copy must load the cluster's libraries, but must not run their jobs. */
import { execFileSync } from 'node:child_process';
import { expect } from 'chai';
import { DRILL_RECOVERY_TARGET } from '../../src/core/backups/restore/scratch-restore';
import { eventually } from '../support/eventually';
import { primaryWith, settingsWith } from './support/assignments';
import { findBinDirectory, runAs } from './support/instance-process';
import { RestoringServer } from './support/restoring-server';

const PRELOADED = {
  shared_preload_libraries: 'pg_stat_statements',
  'app.tenant': 'north',
  TimeZone: 'Asia/Kolkata',
  search_path: 'shop, public',
  lc_monetary: 'en_GB.UTF-8',
};

describe('a drill of a cluster with preloaded libraries', function () {
  this.timeout(300_000);
  let server: RestoringServer;
  const cleanUp: (() => Promise<void>)[] = [];

  before(async function () {
    const binDirectory = findBinDirectory();
    if (binDirectory === null || runAs() === null) this.skip();
    execFileSync('localedef', ['-i', 'en_GB', '-f', 'UTF-8', 'en_GB.UTF-8']);
    server = await RestoringServer.begin(binDirectory, { parameters: PRELOADED });
    cleanUp.push(() => server.end());
    await eventually(() =>
      server.pg1.sql('create extension pg_stat_statements', { database: 'app' }),
    );
    await server.backUp();
  });

  after(async () => {
    for (const step of cleanUp) await step();
  });

  async function drill(id: string, query: string): Promise<void> {
    server.leader.assign('pg1', primaryWith(), {
      settings: settingsWith({ parameters: PRELOADED }),
      scratchRestore: {
        id,
        kind: 'drill',
        isRemote: false,
        upgrade: null,
        isForDump: false,
        target: DRILL_RECOVERY_TARGET,
        backup: null,
        query,
      },
    });
    const { report } = await server.leader.until(
      'pg1',
      ({ scratchRestore }) => scratchRestore?.id === id && scratchRestore.state === 'ended',
      240_000,
    );
    expect(report.scratchRestore?.outcome?.problem, report.scratchRestore?.words).to.equal(null);
  }

  it('has the libraries and their parameters, but no background workers', async () => {
    await drill(
      'libraries',
      `select count(*) > 0 and current_setting('app.tenant', true) = 'north'
         and current_setting('max_worker_processes') = '0' from pg_stat_statements`,
    );
  });

  it('reads and prints values as the primary does', async () => {
    await drill(
      'values',
      `select 1.5::money::text = '£1.50' and '2026-01-01 05:30'::timestamptz = '2026-01-01 00:00Z'
         and current_setting('search_path') = 'shop, public'`,
    );
  });

  it('is matched by the server that verifies a dump', async () => {
    await server.pg1.sql('create table fees as select 1.5::money', { database: 'app' });
    await server.backUp('dump');
  });

  it('replays WAL that needs a higher limit than the backup has', async () => {
    const { pg1 } = server;
    server.settings = { parameters: { ...PRELOADED, max_prepared_transactions: '2' } };
    await server.lead();
    await server.lead({ restartFor: 'limit' });
    await eventually(async () =>
      expect(await pg1.sql('show max_prepared_transactions')).to.equal('2'),
    );
    await pg1.sql("begin; create table late as select 7 as n; prepare transaction 'late'", {
      database: 'app',
    });
    await pg1.sql("commit prepared 'late'", { database: 'app' });
    await drill('limit', 'select n = 7 from late');
  });
});
