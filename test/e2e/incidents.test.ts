/** Tests incidents in which every node is up, but applications could not work. */
import { expect } from 'chai';
import { Client } from 'pg';
import { OPERATOR_SERVICE } from '../../src/core/base/names';
import { type ServerActivity } from '../../src/core/model/protocol';
import { eventually } from '../support/eventually';
import { Writer } from '../support/writer';
import { Deployment } from './deployment';
import { formatClusterFile } from './edited-cluster';

const CLUSTER = 'incidents';
const ENDPOINT = 'endpoint: { port: 6432, readOnlyPort: 6433, pooling: none }';

describe('incidents on running nodes', function () {
  this.timeout(600_000);
  let deployment: Deployment;
  let login: string;

  const uriOf = (node: string, port: number): string =>
    `${login}@${deployment.lab.address(node)}:${port}/app`;

  async function connect(port: number): Promise<Client> {
    const client = new Client({
      connectionString: uriOf('n1', port),
      connectionTimeoutMillis: 3000,
    });
    await client.connect();
    return client;
  }

  async function valueAt(port: number, text: string): Promise<unknown> {
    const client = await connect(port);
    const { rows } = await client
      .query<unknown[]>({ text, rowMode: 'array' })
      .finally(() => client.end());
    return rows[0]?.[0];
  }

  /** Kills operators until the leader runs next to the standby. */
  async function leadFromStandby(): Promise<void> {
    while ((await deployment.leaderNode()) !== 'n2') {
      await deployment.killLeader();
      await eventually(async () => {
        expect(await deployment.containers(OPERATOR_SERVICE)).to.have.length(3);
      });
    }
    await deployment.ready(CLUSTER, 'pg1');
  }

  before(async () => {
    deployment = await Deployment.open();
    const file = formatClusterFile(CLUSTER, 'pg1', 'pg1@n1 pg2@n2', [ENDPOINT]);
    await deployment.mustPgswarm(
      'apply',
      '-f',
      deployment.directFile('incidents.yaml', file),
      '--wait',
    );
    await deployment.ready(CLUSTER, 'pg1');
    login = (await deployment.mustPgswarm('connect', CLUSTER, '--with-password')).replace(
      /@[^]*/,
      '',
    );
  });

  after(async () => {
    await deployment.lab.heal('n2');
    await deployment.clear();
  });

  it('shows who blocks whom, and query text only in `top`', async () => {
    const [holder, waiter] = [await connect(6432), await connect(6432)];
    await holder.query('create table locked (id int)');
    await holder.query('begin; lock table locked');
    const waiting = waiter.query("select 'a secret' from locked");
    await eventually(async () => {
      const json = await deployment.mustPgswarm('top', CLUSTER, '-o', 'json');
      const [first, second] = (JSON.parse(json) as ServerActivity).sessions;
      expect(first).to.include({ role: 'app', state: 'idle in transaction' });
      expect(second).to.deep.include({
        blockedBy: [first?.pid],
        query: "select 'a secret' from locked",
      });
    });
    expect(await deployment.mustPgswarm('top', CLUSTER, 'pg2')).to.match(
      /^pg2: \d+ connections? [^]*No transaction is open/,
    );
    await holder.end();
    await waiting;
    await waiter.end();
  });

  it('restarts a hung HAProxy', async () => {
    await deployment.lab.exec('n1', ['pkill', '-STOP', '-x', 'haproxy']);
    expect(await valueAt(6432, 'select 1').catch(String)).to.include('timeout');
    await eventually(async () => expect(await valueAt(6432, 'select 1')).to.equal(1));
  });

  it('probes the servers without log noise', async () => {
    const log = await deployment.logs(`pgswarm-${CLUSTER}-pg1`);
    const noise = log
      .split('\n')
      .filter((line) => /startup packet|SSL connection|GSSAPI/.test(line));
    expect(noise, noise.join('\n')).to.deep.equal([]);
  });

  it('never shows a healthy cluster as unavailable because of a new leader', async () => {
    await deployment.ready(CLUSTER, 'pg1');
    const readySince = async (): Promise<string | undefined> =>
      (await deployment.status(CLUSTER))?.conditions.find(({ type }) => type === 'Ready')?.since;
    const since = await readySince();
    await eventually(async () => {
      expect(JSON.stringify(await deployment.record('pgswarm.transitions'))).to.include(since);
    });
    await deployment.killLeader();
    const json = await deployment.mustPgswarm('status', CLUSTER, '-o', 'json');
    expect(JSON.parse(json)).not.to.include({ phase: 'Unavailable' });
    expect(await readySince()).to.equal(since);
  });

  for (const [name, cut, lost] of [
    ['all packets', {}, 'all packets from n2 to n1 and n3'],
    ['large packets', { large: true }, 'full-size packets from n1 to n2, and from n2 to n1 and n3'],
  ] as const) {
    it(`keeps the primary if the overlay loses ${name} on the node of the leader and the standby`, async () => {
      await leadFromStandby();
      const { term } = await deployment.until(CLUSTER, 'a peer', ({ lease }) => lease !== null);
      const writer = new Writer(uriOf('n1', 6432));
      await writer.start();
      const sinceMs = writer.now();
      await deployment.lab.cutOverlay('n2', cut);
      await deployment.until(CLUSTER, 'the warning', ({ warnings }) =>
        warnings.some(({ message }) => message.includes(lost)),
      );
      const doctor = await deployment.pgswarm('doctor');
      expect(doctor.stdout.replaceAll(/\s+/g, ' ')).to.include(lost);
      await eventually(async () => {
        expect(await valueAt(6433, 'select pg_is_in_recovery()')).to.equal(false);
      });
      await writer.waitForWrites(10);
      await deployment.lab.heal('n2');
      expect(await deployment.ready(CLUSTER, 'pg1')).to.include({ term });
      await writer.stop();
      console.log(`      longest pause: ${writer.longestGap(sinceMs).durationMs.toFixed(0)} ms`);
      expect(await writer.missingOnPrimary()).to.deep.equal([]);
    });
  }
});
