/** Tests that the endpoint hides switchovers from clients and limits errors during a failover. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { Client } from 'pg';
import { eventually } from '../support/eventually';
import { type PlainClient } from '../support/plain-client';
import { Deployment } from './deployment';
import { queryOnce, whileClientsWrite, type Writing } from './clients-writing';

const CLUSTER = 'orders';
const PAIR = readFileSync(join(__dirname, '../../examples/pair.yaml'), 'utf8');
const MORE = `  endpoint: { pooling: transaction, readOnlyPort: 6433 }
  replication: { synchronous: { number: 1 } }
`;
const ENDPOINT = 'pgswarm-orders-pg1_rw';
const CLIENTS = 16;
const SWITCHOVERS = 4;

describe('the endpoint of a pair', function () {
  this.timeout(300_000);
  let deployment: Deployment;
  let uri: string;

  const declare = async (primary: string, more = MORE): Promise<void> => {
    const text = PAIR.replace(/^( {2}primary: ).*$/m, `$1${primary}`) + more;
    await deployment.mustPgswarm(
      'apply',
      '-f',
      deployment.directFile('p.yaml', text),
      '--wait=120',
    );
  };

  before(async function () {
    this.timeout(900_000);
    deployment = await Deployment.open();
    await declare('pg1');
    await deployment.ready(CLUSTER, 'pg1');
    uri = (await deployment.mustPgswarm('connect', CLUSTER, '--with-password')).trim();
  });

  afterEach(async function () {
    if (this.currentTest?.isFailed() === true) await deployment.keepLogs(CLUSTER, 'endpoint');
  });

  after(async () => {
    await deployment.clear();
  });

  const whileWriting = async (table: string, what: Writing): Promise<readonly PlainClient[]> =>
    await whileClientsWrite(deployment, { cluster: CLUSTER, uri, table, count: CLIENTS }, what);

  it('provides one address for the primary and one for the standby', async () => {
    expect(uri).to.match(/^postgresql:\/\/app:[0-9a-f]+@[\d.]+:6432\/app$/);
    const query = 'select pg_is_in_recovery() as "isStandby"';
    expect(await queryOnce(uri, query)).to.deep.equal([{ isStandby: false }]);
    expect(await queryOnce(uri.replace(':6432', ':6433'), query)).to.deep.equal([
      { isStandby: true },
    ]);
  });

  it('offers TLS with a certificate that is valid for its address', async () => {
    const ca = await deployment.mustPgswarm('connect', CLUSTER, '--ca');
    const direct = await deployment.mustPgswarm('connect', CLUSTER, '--with-password', '--direct');
    const [server = ''] = direct
      .trim()
      .replace(/,[^/]*/, '')
      .split('?');
    for (const connectionString of [uri, server]) {
      const client = new Client({ connectionString, ssl: { ca } });
      await client.connect();
      const query = 'select version from pg_stat_ssl where pid = pg_backend_pid()';
      expect((await client.query(query)).rows).to.deep.equal([{ version: 'TLSv1.3' }]);
      await client.end();
    }
  });

  it('accepts new roles and changed passwords immediately', async () => {
    for (const [statement, password] of [
      ["create role reader login password 'one'", 'one'],
      ["alter role reader password 'two'", 'two'],
    ] as const) {
      await deployment.asSuperuser(CLUSTER, 'pg1', statement);
      const address = `postgresql://reader:${password}@${new URL(uri).host}/app`;
      expect(await queryOnce(address, 'select current_user as me')).to.deep.equal([
        { me: 'reader' },
      ]);
    }
  });

  it(`holds ${CLIENTS} clients during ${SWITCHOVERS} switchovers, without an error`, async () => {
    const clients = await whileWriting('planned', async (writing) => {
      for (let count = 1; count <= SWITCHOVERS; count += 1) {
        const primary = count % 2 === 1 ? 'pg2' : 'pg1';
        const sinceMs = performance.now();
        await declare(primary);
        await deployment.ready(CLUSTER, primary);
        const waits = writing.map((client) => client.longestWait(sinceMs)?.waitMs ?? 0);
        console.log(`      longest wait of a client: ${Math.max(...waits).toFixed(0)} ms`);
      }
    });
    expect(clients.flatMap(({ errors }) => errors)).to.deep.equal([]);
  });

  it('keeps sessions open if the servers are slow to answer one status query', async () => {
    await declare('pg1', MORE.replace('transaction', 'session'));
    await deployment.ready(CLUSTER, 'pg1');
    const clients = [uri, uri.replace(':6432', ':6433')].map((each) => new Client(each));
    const backends = async () =>
      await Promise.all(
        clients.map(async (each) => (await each.query<object>('select pg_backend_pid()')).rows),
      );
    const logs = async (): Promise<number> =>
      (await deployment.logs(ENDPOINT)).split('Pausing client').length;
    try {
      for (const client of clients) await client.on('error', () => undefined).connect();
      const [before, pauses] = [await backends(), await logs()];
      for (const server of ['pg1', 'pg2']) {
        const pids = "select pid from pg_stat_activity where application_name = 'pgswarm'";
        const list = (await deployment.asSuperuser(CLUSTER, server, pids)).replaceAll('\n', ' ');
        // The list can include a short-lived session that has already ended.
        const stop = `for pid in ${list}; do kill -STOP $pid && stopped="$stopped $pid"; done`;
        await deployment.inside(`pgswarm-orders-${server}`, [
          'sh',
          '-c',
          `${stop}; sleep 3.5; kill -CONT \${stopped:?no session was stopped}`,
        ]);
        await deployment.ready(CLUSTER, 'pg1');
      }
      expect(await logs()).to.be.above(pauses);
      expect(await backends()).to.deep.equal(before);
    } finally {
      await Promise.all(clients.map(async (each) => await each.end()));
      await declare('pg1');
    }
  });

  it('restarts a crashed PgBouncer without replacing the container', async () => {
    const logs = async (): Promise<number> =>
      (await deployment.logs(ENDPOINT)).split('Routing client connections').length;
    const [before, routes] = [await deployment.containers(ENDPOINT), await logs()];
    const crash =
      'for p in /proc/[0-9]*; do ! grep -qsx pgbouncer $p/comm || kill -SEGV ${p#/proc/}; done';
    await deployment.inside(ENDPOINT, ['sh', '-c', crash]);
    await eventually(async () => expect(await logs()).to.be.above(routes));
    expect(await deployment.logs(ENDPOINT)).to.contain('PgBouncer was terminated by SIGSEGV');
    await deployment.ready(CLUSTER, 'pg1');
    expect(await queryOnce(uri, 'select 1 as one')).to.deep.equal([{ one: 1 }]);
    expect(await deployment.containers(ENDPOINT)).to.deep.equal(before);
  });

  it('holds clients during a failover, and routes them to the new primary', async () => {
    await deployment.ready(CLUSTER, 'pg1');
    const beganAtMs = Date.now();
    const clients = await whileWriting('unplanned', async (writing) => {
      const sinceMs = performance.now();
      await deployment.forceFailover(CLUSTER);
      await Promise.all(writing.map(async (client) => await client.untilWritten(10)));
      const waits = writing.map((client) => client.longestWait(sinceMs)?.waitMs ?? 0);
      console.log(`      longest wait of a client: ${Math.max(...waits).toFixed(0)} ms`);
    });
    const errors = clients.map((client) => client.errors.length);
    console.log(`      errors of the clients: ${errors.join(' ')}`);
    // Every retry fails until the endpoint notices the failure. `npm run clients` counts those.
    const pauses = (await deployment.logs(ENDPOINT)).matchAll(
      /"(\S+ \S+) UTC \S+ LOG PAUSE command/g,
    );
    const pausedAtMs = [...pauses]
      .map(([, time]) => Date.parse(`${time}Z`))
      .find((atMs) => atMs > beganAtMs);
    expect(pausedAtMs, 'the time of the pause').to.be.a('number');
    // PgBouncer can report the last failed login to a client once more after it resumes.
    for (const { failedAttemptsAtMs, errors: messages } of clients) {
      const later = failedAttemptsAtMs.filter((atMs) => atMs > pausedAtMs!);
      expect(later, messages.join('; ')).to.have.lengthOf.at.most(1);
    }
  });
});
