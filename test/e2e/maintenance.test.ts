/**
 * Tests maintenance under write load: scaling, fencing, recloning, pausing, restarting and draining
 * a node. No acknowledged write may be lost.
 */
import { expect } from 'chai';
import { eventually } from '../support/eventually';
import { Writer } from '../support/writer';
import { Deployment } from './deployment';

const CLUSTER = 'upkeep';

interface Shape {
  readonly servers?: readonly string[];
  readonly primary?: string;
  readonly more?: string;
  /** Extra server fields that make pg3 a delayed standby. */
  readonly late?: string;
}

const THREE = ['pg1', 'pg2', 'pg3'];
const REQUIRED = '  replication: { synchronous: { number: 1, durability: required } }\n';

const server = (name: string, late: string | undefined): string => {
  const more = name === 'pg3' && late !== undefined ? `, ${late}` : '';
  return `    - { name: ${name}, node: { hostname: n${name.slice(2)} }, port: 5450${more} }`;
};

const spec = ({ servers = THREE, primary = 'pg1', more = REQUIRED, late }: Shape = {}): string => `
apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata: { name: ${CLUSTER} }
spec:
  postgres: { version: 17 }
  network: { subnet: 10.0.220.0/24 }
${more}  primary: ${primary}
  servers:
${servers.map((name) => server(name, late)).join('\n')}
`;

describe('maintenance of three servers', function () {
  this.timeout(300_000);
  let deployment: Deployment;
  let writer: Writer;

  const apply = async (shape: Shape = {}): Promise<void> => {
    const file = deployment.directFile('upkeep.yaml', spec(shape));
    await deployment.mustPgswarm('apply', '-f', file, '--wait=120');
  };
  const must = async (...args: readonly string[]): Promise<string> =>
    deployment.mustPgswarm(...args);
  const postmaster = async (server: string): Promise<string> =>
    deployment.asSuperuser(CLUSTER, server, 'select pg_postmaster_start_time()');
  const slots = async (server: string): Promise<string[]> =>
    (
      await deployment.asSuperuser(
        CLUSTER,
        server,
        'select slot_name from pg_replication_slots order by 1',
      )
    ).split('\n');

  before(async function () {
    this.timeout(900_000);
    deployment = await Deployment.open();
    await apply({ servers: ['pg1', 'pg2'] });
    const uri = (await must('connect', CLUSTER, '--with-password')).trim();
    writer = new Writer(uri);
    await writer.start();
  });

  afterEach(async function () {
    if (this.currentTest?.state === 'failed') await deployment.keepLogs(CLUSTER, 'maintenance');
  });

  after(async () => {
    await writer.stop();
    await must('delete', CLUSTER, '--volumes', '--yes');
  });

  /** Checks that writes continue after a maintenance operation. */
  const expectWritesContinue = async (): Promise<void> => writer.waitForWrites(20, 120_000);

  it('adds a third server as a synchronous standby with a slot on every other server', async () => {
    await apply();
    await deployment.until(CLUSTER, 'three in the guarantee', ({ synchronous }) =>
      JSON.stringify(synchronous).includes('pg3'),
    );
    expect(await slots('pg1')).to.deep.equal(['pgswarm_pg2', 'pgswarm_pg3']);
    expect(await slots('pg2')).to.include('pgswarm_pg3');
    await expectWritesContinue();
  });

  it('runs psql with channel binding, as the owner and as a superuser', async () => {
    const show = ['--', '-Atc', '\\getenv mode PGCHANNELBINDING', '-c', '\\echo :mode'];
    for (const options of [[], ['--superuser']]) {
      expect((await must('psql', CLUSTER, ...options, ...show)).trim()).to.equal('require');
    }
  });

  it('keeps a fenced server stopped until it is unfenced', async () => {
    await must('fence', CLUSTER, 'pg3');
    await deployment.until(CLUSTER, 'pg3 stopped', ({ servers }) =>
      servers.some(({ name, state }) => name === 'pg3' && state.startsWith('stopped')),
    );
    const { because } = (await deployment.status(CLUSTER))!.servers[2]!;
    expect(because).to.match(/fence/);
    await must('unfence', CLUSTER, 'pg3');
    await deployment.ready(CLUSTER, 'pg1');
    await expectWritesContinue();
  });

  it('reclones a standby while writes continue', async () => {
    await must('reclone', CLUSTER, 'pg3', '--replace-data', '--yes');
    await eventually(async () => {
      expect(await must('events', CLUSTER)).to.include('pg3 was recloned and is replicating');
    });
    await expectWritesContinue();
    const rowsOn = async (name: string): Promise<number> => {
      const count = ['-d', 'app', '-qAtc', 'select count(*) from pgswarm_writer'];
      const psql = ['psql', '-h', '/run/pgswarm', '-U', 'postgres', ...count];
      return Number(await deployment.inside(`pgswarm-${CLUSTER}-${name}`, psql));
    };
    const written = await rowsOn('pg1');
    await eventually(async () => {
      expect(await rowsOn('pg3'))
        .to.be.at.least(written)
        .and.above(0);
    });
  });

  it('makes no changes while paused, even if the spec changes', async () => {
    await must('pause', CLUSTER);
    const file = deployment.directFile('upkeep.yaml', spec({ primary: 'pg2' }));
    await must('apply', '-f', file);
    await deployment.until(
      CLUSTER,
      'a decision that names the deferred switchover',
      ({ decision }) => /pending: pg2 should replace pg1 as primary/.test(decision.because),
    );
    await must('resume', CLUSTER);
    await deployment.ready(CLUSTER, 'pg2');
    await apply({ primary: 'pg1' });
    await expectWritesContinue();
  });

  it('restarts every server, the primary last', async () => {
    const before = await Promise.all(THREE.map(postmaster));
    await must('restart', CLUSTER);
    await deployment.ready(CLUSTER, 'pg1');
    const after = await Promise.all(THREE.map(postmaster));
    after.forEach((time, index) => expect(time).to.not.equal(before[index]));
    const times = after.map((time) => Date.parse(time));
    expect(Math.max(...times)).to.equal(times[0]);
    await expectWritesContinue();
  });

  it('moves the primary off a drained node and does not fail back automatically', async () => {
    await deployment.docker(['node', 'update', '--availability', 'drain', 'n1']);
    const { primary, lastChange, conditions } = await deployment
      .until(
        CLUSTER,
        'another primary',
        ({ primary: now, phase }) => now !== 'pg1' && phase === 'Degraded',
      )
      .finally(() => deployment.docker(['node', 'update', '--availability', 'active', 'n1']));
    expect(lastChange).to.include({ kind: 'switchover', from: 'pg1', lostBytes: 0 });
    expect(conditions.map(({ reason }) => reason)).to.include('PrimaryDiverged');
    await deployment.until(CLUSTER, 'pg1 streaming again', ({ servers }) =>
      servers.some(({ name, state }) => name === 'pg1' && state === 'streaming'),
    );
    expect((await deployment.status(CLUSTER))!.primary).to.equal(primary);
    await must('promote', CLUSTER, 'pg1');
    await deployment.ready(CLUSTER, 'pg1');
    await expectWritesContinue();
  });

  it('changes a standby to archive-only, then delayed, then normal replication', async () => {
    const pg3Is = async (words: string): Promise<unknown> =>
      deployment.until(CLUSTER, `pg3 ${words}`, ({ servers }) =>
        servers.some(({ name, state }) => name === 'pg3' && state === words),
      );
    const onPg3 = async (query: string): Promise<string> =>
      deployment.asSuperuser(CLUSTER, 'pg3', query);
    const mark = async (name: string): Promise<string> => {
      await deployment.asSuperuser(CLUSTER, 'pg1', `create table ${name} ()`);
      return deployment.asSuperuser(CLUSTER, 'pg1', 'select pg_switch_wal()');
    };
    const has = async (name: string): Promise<string> =>
      onPg3(`select to_regclass('${name}') is not null`);

    await apply({ late: 'replication: archive' });
    await pg3Is('from the archive');
    await mark('shipped');
    await eventually(async () => expect(await has('shipped')).to.equal('t'));
    expect(await onPg3('select count(*) from pg_stat_wal_receiver')).to.equal('0');
    await expectWritesContinue();

    await apply({ late: 'applyDelay: 1h' });
    await pg3Is('streaming, delayed by 1h on purpose');
    await eventually(async () =>
      expect(await onPg3('show recovery_min_apply_delay')).to.equal('1h'),
    );
    const lsn = await mark('delayed');
    await eventually(async () =>
      expect(await onPg3(`select pg_last_wal_receive_lsn() >= '${lsn}'`)).to.equal('t'),
    );
    expect(await has('delayed')).to.equal('f');
    const refused = await deployment.pgswarm('promote', CLUSTER, 'pg3');
    expect(refused.stderr).to.match(/delay|late/);

    await apply();
    await pg3Is('streaming');
    await eventually(async () => expect(await has('delayed')).to.equal('t'));
    await expectWritesContinue();
  });

  it('removes the service and slot of a removed server but keeps its volume', async () => {
    await apply({ servers: ['pg1', 'pg2'] });
    // The cluster becomes ready before the service is removed.
    const filter = ['--filter', `name=pgswarm-${CLUSTER}-pg3`];
    await eventually(async () => {
      expect(await deployment.docker(['service', 'ls', '-q', ...filter])).to.equal('');
    });
    const { stdout } = await deployment.lab.exec('n3', ['docker', 'volume', 'ls', '-q']);
    expect(stdout).to.include(`pgswarm.${CLUSTER}.pg3.data`);
    await eventually(async () => {
      expect(await slots('pg1')).to.deep.equal(['pgswarm_pg2']);
    });
    await expectWritesContinue();
  });

  it('loses no acknowledged writes', async () => {
    await writer.stop();
    expect(await writer.missingOnPrimary()).to.deep.equal([]);
  });
});
