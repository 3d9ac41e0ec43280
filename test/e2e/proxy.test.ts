/** Tests `pooling: none` on a Swarm: adopting it, access rules, TLS and changes of primary. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { Client } from 'pg';
import { eventually } from '../support/eventually';
import { queryOnce, whileClientsWrite } from './clients-writing';
import { Deployment } from './deployment';

const CLUSTER = 'orders';
const PAIR = readFileSync(join(__dirname, '../../examples/pair.yaml'), 'utf8');
const ADMIT_ALL = 'host all all all scram-sha-256';

describe('a transparent endpoint', function () {
  this.timeout(600_000);
  let deployment: Deployment;
  let uri: string;

  function writeFile({ primary = 'pg1', pooling = 'none', hba = [ADMIT_ALL] }): string {
    const rules = JSON.stringify(hba);
    const text = `${PAIR.replace(/^( {2}primary: ).*$/m, `$1${primary}`).replace(
      /^ {2}postgres:.*\n( {4}.*\n)*/m,
      `  postgres: { version: 17, hba: ${rules} }\n`,
    )}  endpoint: { pooling: ${pooling}, readOnlyPort: 6433 }
  replication: { synchronous: { number: 1 } }
`;
    return deployment.directFile('p.yaml', text);
  }

  async function declare(changes: Parameters<typeof writeFile>[0]): Promise<void> {
    await deployment.mustPgswarm('apply', '-f', writeFile(changes), '--wait=400');
    await deployment.ready(CLUSTER, changes.primary ?? 'pg1');
  }

  async function expectPlanToNameSession(pooling: string): Promise<void> {
    const client = new Client({ connectionString: uri });
    await client.connect();
    try {
      const file = writeFile({ pooling, hba: ['host all all 192.0.2.0/24 scram-sha-256'] });
      expect((await deployment.mustPgswarm('plan', '-f', file)).replaceAll(/\s+/g, ' ')).to.include(
        `will lock out 1 session of role "app" in database "app" from ${deployment.addressForNodes()} (through an endpoint`,
      );
    } finally {
      await client.end();
    }
  }

  /** PgBouncer refuses this startup option. */
  const searchPath = async (address = uri): Promise<unknown> =>
    await queryOnce(`${address}?options=-c%20search_path%3Ds`, 'show search_path');

  const untilTransparent = async (address = uri): Promise<void> =>
    await eventually(async () => {
      expect(await searchPath(address)).to.deep.equal([{ search_path: 's' }]);
    });

  before(async function () {
    this.timeout(900_000);
    deployment = await Deployment.open();
    await declare({ pooling: 'session' });
    uri = (await deployment.mustPgswarm('connect', CLUSTER, '--with-password')).trim();
  });

  afterEach(async function () {
    if (this.currentTest?.isFailed() === true) await deployment.keepLogs(CLUSTER, 'proxy');
  });

  after(async () => await deployment.clear());

  it("exempts only PgBouncer's own addresses from the rules", async () => {
    await declare({
      pooling: 'session',
      hba: [`host all all ${deployment.addressForNodes()}/32 scram-sha-256`],
    });
    expect(await queryOnce(uri, 'select 1 as one')).to.deep.equal([{ one: 1 }]);
    const direct = ['psql', '--no-password', '-h', 'pg1', '-U', 'app', 'app'];
    const { node, id } = (await deployment.containers(`pgswarm-${CLUSTER}-pg2`))[0]!;
    const { stderr } = await deployment.lab.exec(node, ['docker', 'exec', id, ...direct]);
    expect(stderr).to.include('pg_hba.conf');
    await expectPlanToNameSession('session');
    await declare({ pooling: 'session' });
  });

  it('replaces PgBouncer while clients write', async () => {
    const writers = { cluster: CLUSTER, uri, table: 'adopting', count: 4 };
    await whileClientsWrite(deployment, writers, async () => {
      await declare({});
      await untilTransparent();
    });
  });

  it('passes verified TLS connections to the primary and to the standby', async () => {
    const ca = await deployment.mustPgswarm('connect', CLUSTER, '--ca');
    const query = 'select pg_is_in_recovery() as "isStandby"';
    const readOnly = uri.replace(':6432', ':6433');
    await untilTransparent(readOnly);
    expect(await queryOnce(uri, query, ca)).to.deep.equal([{ isStandby: false }]);
    expect(await queryOnce(readOnly, query, ca)).to.deep.equal([{ isStandby: true }]);
  });

  it("applies address rules to the client's own address", async () => {
    await expectPlanToNameSession('none');
    await declare({ hba: [`host all all ${deployment.addressForNodes()}/32 reject`, ADMIT_ALL] });
    const outcome = await searchPath().then(() => 'admitted', String);
    expect(outcome).to.match(/ECONNRESET|terminated unexpectedly/);
    await declare({});
    await untilTransparent();
  });

  it('never admits a login that both the old and the new rules reject', async () => {
    const otherRole = ['host all somebody all scram-sha-256'];
    const otherNetwork = ['host all all 192.0.2.0/24 scram-sha-256'];
    await declare({ hba: otherRole });
    const changed = new AbortController();
    const outcomes = new Set<string>();
    const probes = [uri, uri.replace(':6432', ':6433')].map(async (address) => {
      while (!changed.signal.aborted) {
        const outcome = await searchPath(address).then(() => 'admitted', String);
        outcomes.add(
          outcome
            .replace(/.*pg_hba\.conf.*/, 'rejected by PostgreSQL')
            .replace(/.*(ECONNRESET|EPIPE|terminated unexpectedly).*/, 'rejected by the endpoint'),
        );
      }
    });
    try {
      for (const hba of [otherNetwork, otherRole, otherNetwork]) await declare({ hba });
    } finally {
      changed.abort();
      await Promise.all(probes);
    }
    expect([...outcomes]).to.have.members(['rejected by PostgreSQL', 'rejected by the endpoint']);
    await declare({});
    await untilTransparent();
  });

  it('loses no write in a switchover and a failover', async () => {
    const writers = { cluster: CLUSTER, uri, table: 'changing', count: 4 };
    const clients = await whileClientsWrite(deployment, writers, async () => {
      await declare({ primary: 'pg2' });
      await deployment.ready(CLUSTER, 'pg2');
      await deployment.forceFailover(CLUSTER);
    });
    // New connections wait, so each change of primary costs a client only its open connection.
    expect(Math.max(...clients.map(({ errors }) => errors.length))).to.be.at.most(4);
  });

  it('removes the proxy network with the cluster', async () => {
    await deployment.clear();
    const names = await deployment.docker(['network', 'ls', '--format', '{{.Name}}']);
    expect(names).not.to.include('_proxy');
  });
});
