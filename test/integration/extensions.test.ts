/** Declaring pg_cron or pgvector is enough for it to work in the default image. */
import { expect } from 'chai';
import { DRILL_RECOVERY_TARGET } from '../../src/core/backups/restore/scratch-restore';
import { withPreloadedExtensions } from '../../src/core/databases/preloading';
import { eventually } from '../support/eventually';
import { primaryWith, settingsWith } from './support/assignments';
import { findBinDirectory, runAs, type InstanceProcess } from './support/instance-process';
import { Pair } from './support/pair';
import { RestoringServer } from './support/restoring-server';

const databases = [
  { name: 'shop', owner: 'app', connectionLimit: -1, extensions: ['vector', 'pg_cron'] },
];
const parameters = withPreloadedExtensions(settingsWith().parameters, databases);

const SCHEMA = `
create table items (id int, embedding vector(2));
create index on items using hnsw (embedding vector_l2_ops);
insert into items select n, array[n, 1] from generate_series(1, 100) n;
create table ticks (role name default current_user, port int default current_setting('port')::int);
select cron.schedule('tick', '1 seconds', 'insert into ticks default values')`;

const asOwner = (server: InstanceProcess, text: string): Promise<string> =>
  server.sql(`set session authorization app; ${text}`, { database: 'shop' });

const expectJobToRun = (server: InstanceProcess): Promise<unknown> =>
  eventually(async () =>
    expect(
      await asOwner(server, `select distinct role from ticks where port = ${server.port}`),
    ).to.equal('app'),
  );

async function createSchema(server: InstanceProcess): Promise<void> {
  await eventually(() => asOwner(server, 'select from cron.job'));
  await asOwner(server, SCHEMA);
}

describe('pg_cron and pgvector', function () {
  this.timeout(300_000);
  let binDirectory: string;
  const cleanUp: (() => Promise<void>)[] = [];

  before(function () {
    const found = findBinDirectory();
    if (found === null || runAs() === null) this.skip();
    binDirectory = found;
  });

  afterEach(async () => {
    for (const step of cleanUp.splice(0)) await step();
  });

  it("work for the database's owner, before and after a failover", async () => {
    const pair = new Pair(binDirectory, settingsWith({ parameters, databases }));
    cleanUp.push(() => pair.end());
    await pair.start();
    await createSchema(pair.primary);
    await expectJobToRun(pair.primary);
    await pair.untilReplayed();
    await pair.failover();
    await expectJobToRun(pair.primary);
    const nearest = "select id from items order by embedding <-> '[41.2,1]' limit 1";
    expect(await asOwner(pair.primary, nearest)).to.equal('41');
    const launchers = "select count(*) from pg_stat_activity where backend_type ~ 'pg_cron'";
    expect(await pair.standby.sql(launchers)).to.equal('0');
  });

  it('run no jobs in a drill', async () => {
    const server = await RestoringServer.begin(binDirectory, { parameters, databases });
    cleanUp.push(() => server.end());
    await createSchema(server.pg1);
    await expectJobToRun(server.pg1);
    await server.backUp();
    server.leader.assign('pg1', primaryWith(), {
      settings: settingsWith({ parameters, databases }),
      scratchRestore: {
        ...{ id: 'drill', kind: 'drill', isRemote: false, upgrade: null, isForDump: false },
        ...{ target: DRILL_RECOVERY_TARGET, backup: null },
        query: `select current_setting('max_worker_processes') = '0'`,
      },
    });
    const { report } = await server.leader.until(
      'pg1',
      ({ scratchRestore }) => scratchRestore?.state === 'ended',
      240_000,
    );
    expect(report.scratchRestore?.outcome?.problem, report.scratchRestore?.words).to.equal(null);
  });
});
