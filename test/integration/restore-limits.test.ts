/**
 * Restores in place to a time when the server had higher limits and background workers.
 * Regressions: replay paused indefinitely because of `max_connections`, and a subscription in the
 * restored copy advanced its publisher's slot, so rows were missing after `--undo`.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { expect } from 'chai';
import { until } from './support/bare-server';
import { findBinDirectory, runAs } from './support/instance-process';
import { CLOCK, RestoringServer } from './support/restoring-server';

const PARAMETERS = { shared_buffers: '32MB', wal_level: 'logical' };
const HIGH = {
  ...PARAMETERS,
  max_connections: '60',
  max_locks_per_transaction: '100',
  max_prepared_transactions: '10',
  max_worker_processes: '12',
};
/** A contrib library with a background worker, standing in for a job scheduler. */
const LIBRARY = { shared_preload_libraries: 'pg_prewarm' };
const WORKERS = ['autoprewarm leader', 'logical replication launcher'];

describe('an in-place restore to a time with different settings', function () {
  this.timeout(180_000);

  const binDirectory = findBinDirectory();
  let server: RestoringServer;
  const cleanUp: (() => Promise<void>)[] = [];
  let time = '';
  let prepared = '';

  before(async function () {
    if (binDirectory === null || runAs() === null) this.skip();
    server = await RestoringServer.begin(binDirectory, {
      parameters: { ...PARAMETERS, ...LIBRARY },
    });
    cleanUp.push(async () => await server.end());
    const { pg1 } = server;
    await pg1.sql('create table numbers (n int)');
    await pg1.sql('insert into numbers values (1)');
    await server.backUp();
    // Raise the limits temporarily after the backup.
    await restartWith({ ...HIGH, ...LIBRARY });
    await pg1.sql("begin; insert into numbers values (2); prepare transaction 'two'");
    prepared = await pg1.sql(CLOCK);
    await pg1.sql("commit prepared 'two'");
    time = await pg1.sql(CLOCK);
    await restartWith({ ...PARAMETERS, ...LIBRARY });
    await pg1.sql('insert into numbers values (3)');
  });

  after(async () => {
    for (const step of cleanUp) await step();
  });

  /** Lists the running background workers that could contact other systems. */
  function workers(): readonly string[] {
    const titles = readdirSync('/proc').flatMap((pid) => {
      if (!/^\d+$/.test(pid)) return [];
      try {
        const [, parent] =
          /^PPid:\s+(\d+)$/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8')) ?? [];
        const isOurs = Number(parent) === server.pg1.postmasterPid;
        return isOurs ? [readFileSync(`/proc/${pid}/cmdline`, 'utf8')] : [];
      } catch {
        // The process has just exited.
        return [];
      }
    });
    return WORKERS.filter((worker) => titles.some((title) => title.includes(worker)));
  }

  async function restartWith(parameters: Readonly<Record<string, string>>): Promise<void> {
    server.settings = { parameters };
    const requestId = `restart-${JSON.stringify(parameters).length}`;
    await server.lead({ restartFor: requestId });
    await server.leader.until(
      'pg1',
      ({ restartedFor, postgres }) => restartedFor === requestId && postgres.state === 'primary',
    );
  }

  it('completes with the data from that time and starts no background workers', async () => {
    await until(() => workers().length === WORKERS.length);
    const wish = server.wish({ time });
    expect((await server.ask(wish)).isPossible).to.equal(true);
    expect((await server.restore(wish)).restored).to.include({ state: 'reached' });
    expect(await server.rows('select n from numbers order by n')).to.equal('1 2');
    expect(workers()).to.deep.equal([]);
    await server.lead();
    expect(await server.rows('select n from numbers order by n')).to.equal('1 2 3');
  });

  it('keeps prepared transactions, which can be committed after the restore is accepted', async () => {
    const wish = server.wish({ time: prepared });
    expect((await server.ask(wish)).isPossible).to.equal(true);
    expect((await server.restore(wish)).restored).to.include({ state: 'reached' });
    expect(await server.rows('select n from numbers order by n')).to.equal('1');
    await server.accept(wish);
    await server.pg1.sql("commit prepared 'two'");
    expect(await server.rows('select n from numbers order by n')).to.equal('1 2');
    expect(await server.pg1.sql('show max_worker_processes')).to.equal('8');
    await until(() => workers().length === WORKERS.length);
  });
});
