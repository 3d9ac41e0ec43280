/** The endpoint's connection budget and cancel forwarding, with real PgBouncer and PostgreSQL. */
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { connect as connectSocket } from 'node:net';
import { expect } from 'chai';
import { Client } from 'pg';
import { type ServerRoutingReport } from '../../src/core/swarm/endpoint/route';
import { type EndpointSettings } from '../../src/core/model/types/endpoint';
import { eventually } from '../support/eventually';
import { findBinDirectory, runAs } from './support/instance-process';
import { ALLOW_ALL, ProxiedServer } from './support/proxied-server';
import { startPooler, type TestPooler } from './support/test-pooler';

const BUDGET = 16;
const DATABASES = ['one', 'two', 'the "third"'] as const;
const CANCEL_REQUEST_CODE = 80_877_102;

describe('a pooling endpoint', () => {
  let postgres: ProxiedServer | undefined;
  let report: ServerRoutingReport;
  let poolers: TestPooler[] = [];
  let clients: Client[] = [];

  async function route(pooler: TestPooler, changes: Partial<EndpointSettings>): Promise<void> {
    const settings = { ...report.settings, connectionsMax: BUDGET, databaseCount: 3, ...changes };
    await pooler.send({ route: { kind: 'open', to: [{ ...report, database: 'one', settings }] } });
    await eventually(async () => expect((await pooler.send()).servers).to.deep.equal(['pg1']));
  }

  async function start(changes: Partial<EndpointSettings> | null = {}): Promise<TestPooler> {
    const pooler = await startPooler(postgres!.tls);
    poolers.push(pooler);
    if (changes !== null) await route(pooler, changes);
    return pooler;
  }

  async function connect(
    { port }: TestPooler,
    database: string,
    user = 'web',
    password = 'secret',
  ): Promise<Client> {
    const client = new Client({ host: '127.0.0.1', port, database, user, password });
    // The tests close connections that are still waiting. Their queries report the error.
    client.on('error', () => undefined);
    clients.push(client);
    await client.connect();
    return client;
  }

  /** Opens sessions that each want a server connection. Returns those that have received one. */
  async function occupy(pooler: TestPooler, database: string, count: number): Promise<Client[]> {
    const served: Client[] = [];
    for (let index = 0; index < count; index += 1) {
      const client = await connect(pooler, database);
      void Promise.allSettled([client.query('begin').then(() => served.push(client))]);
    }
    return served;
  }

  const untilLoad = async (pooler: TestPooler, load: object): Promise<unknown> =>
    await eventually(async () => expect((await pooler.send()).load).to.include(load));

  const backends = (): number =>
    Number(postgres!.server.sql("select count(*) from pg_stat_activity where usename = 'web'"));

  before(async function () {
    const binDirectory = findBinDirectory();
    if (binDirectory === null || runAs() === null || !existsSync('/usr/sbin/pgbouncer')) {
      this.skip();
    }
    postgres = await ProxiedServer.start(binDirectory, 'pg1');
    postgres.server.sql("create user web password 'secret'");
    postgres.server.sql("create user limited password 'secret' connection limit 4");
    for (const name of DATABASES) {
      postgres.server.sql(`create database "${name.replaceAll('"', '""')}"`);
    }
    report = await postgres.configure([ALLOW_ALL], 'session');
  });

  afterEach(async () => {
    for (const client of clients) client.connection.stream.destroy();
    await Promise.all(poolers.map(async (pooler) => await pooler.remove()));
    [poolers, clients] = [[], []];
  });

  after(async () => await postgres?.remove());

  it('gives the whole budget to a single database, and queues further clients', async () => {
    const pooler = await start({ databaseCount: 1 });
    const served = await occupy(pooler, 'one', BUDGET + 3);
    await untilLoad(pooler, { waiting: 3, connections: BUDGET, connectionsMax: BUDGET });
    await eventually(async () => await Promise.resolve(expect(served).to.have.length(BUDGET)));
    expect(backends()).to.equal(BUDGET);
  });

  it('does not report a route whose configuration PgBouncer rejected', async () => {
    const pooler = await start();
    const settings = { ...report.settings, pooling: 'invalid' as never };
    await pooler.send({ route: { kind: 'open', to: [{ ...report, server: 'pg2', settings }] } });
    await eventually(async () => expect((await pooler.send()).servers).to.deep.equal([]));
    await route(pooler, {});
    const { rows } = await (await connect(pooler, 'one')).query('select current_user');
    expect(rows).to.deep.equal([{ current_user: 'web' }]);
  });

  it('serves other databases while the first one is full, within the budget', async () => {
    const pooler = await start();
    const served = await occupy(pooler, 'one', 20);
    await untilLoad(pooler, { waiting: 6, connections: 14 });
    for (const name of DATABASES.slice(1)) {
      const { rows } = await (await connect(pooler, name)).query('select current_database()');
      expect(rows).to.deep.equal([{ current_database: name }]);
    }
    expect(backends()).to.equal(BUDGET);
    for (const client of served) await client.query('commit');
  });

  it('moves the connections of ended sessions to a database that needs them', async () => {
    const pooler = await start();
    const first = await occupy(pooler, 'one', 30);
    await untilLoad(pooler, { connections: 14 });
    const third = await occupy(pooler, DATABASES[2], 5);
    await eventually(async () => {
      const client = first.shift();
      await client?.query('commit');
      await client?.end();
      // Keep the first database's queue from running empty.
      void (await connect(pooler, 'one')).query('begin').catch(String);
      expect((await pooler.send()).load?.connections).to.be.at.most(BUDGET);
      expect(third).to.have.length(5);
    });
  });

  it('shares the budget among busy databases in transaction pooling without errors', async () => {
    const pooler = await start({ pooling: 'transaction' });
    const count = `select count(*)::int, count(*) filter (where datname = current_database())::int as own,
      pg_sleep(0.05) from pg_stat_activity where usename = 'web'`;
    const most = new Map<string, number>();
    let [isRunning, total] = [true, 0];
    const work = async (database: string): Promise<void> => {
      const client = await connect(pooler, database);
      while (isRunning) {
        const { rows } = await client.query<{ count: number; own: number }>(count);
        total = Math.max(total, rows[0]!.count);
        most.set(database, Math.max(most.get(database) ?? 0, rows[0]!.own));
      }
    };
    const workers: Promise<void>[] = [];
    for (const database of DATABASES) {
      workers.push(...Array.from({ length: 20 }, async () => await work(database)));
      await eventually(
        async () => await Promise.resolve(expect(most.get(database)).to.be.at.least(5)),
      );
    }
    isRunning = false;
    await Promise.all(workers);
    // A closed connection's backend may still be exiting while its replacement starts.
    expect(total).to.be.within(BUDGET - 2, BUDGET + 2);
  });

  it('leaves room for the connections of the other kind of endpoint', async () => {
    const pooler = await start({ databaseCount: 1 });
    await pooler.send({ neighbors: { peers: [], sharedConnections: 10 } });
    await occupy(pooler, 'one', 8);
    await untilLoad(pooler, { waiting: 2, connections: 6, connectionsMax: 6 });
  });

  it("queues clients at the endpoint's share of a role's limit, until the limit is removed", async () => {
    const pooler = await start({ pooling: 'transaction', roleLimits: { limited: 2 } });
    const sessions = await Promise.all(
      [1, 2, 3, 4].map(async () => await connect(pooler, 'one', 'limited')),
    );
    const begun = sessions.map(async (client) => await client.query('begin'));
    await untilLoad(pooler, { waiting: 2, connections: 2 });
    await route(pooler, { pooling: 'transaction' });
    await Promise.all(begun);
    await untilLoad(pooler, { waiting: 0, connections: 4 });
  });

  it('forwards a cancel request to the endpoint that has the session', async () => {
    const [one, other] = [await start(), await start()];
    const peers = await Promise.all(
      poolers.map(async (each) => ({ ...(await each.send()).peer, address: '127.0.0.1' })),
    );
    await other.send({ neighbors: { peers, sharedConnections: 0 } });
    const client = (await connect(one, 'one')) as Client & { processID: number; secretKey: number };
    let outcome = 'running';
    void client.query('select pg_sleep(600)').catch((error: unknown) => (outcome = String(error)));
    const request = Buffer.alloc(16);
    [16, CANCEL_REQUEST_CODE, client.processID, client.secretKey].forEach((value, index) =>
      request.writeInt32BE(value, 4 * index),
    );
    await eventually(async () => {
      const socket = connectSocket(other.port, '127.0.0.1');
      socket.write(request);
      await once(socket.resume(), 'close');
      expect(outcome).to.include('canceling statement due to user request');
    });
  });

  it('reports that passwords cannot be looked up, until a lookup succeeds', async () => {
    const pooler = await start();
    const login = async (database: string, user?: string): Promise<string> =>
      await connect(pooler, database, user).then(() => 'admitted', String);
    postgres!.server.sql('alter database one allow_connections false');
    try {
      await eventually(async () => {
        expect(await login('two')).to.include('not currently accepting connections');
        expect((await pooler.send()).problem).to.match(
          /^could not look up passwords: .*database "one" is not currently accepting/,
        );
      });
    } finally {
      postgres!.server.sql('alter database one allow_connections true');
    }
    await eventually(async () => expect(await login('two')).to.equal('admitted'));
    expect(await login('two', 'unknown')).not.to.equal('admitted');
    await eventually(async () => expect(await pooler.send()).not.to.have.property('problem'));
  });

  for (const pooling of ['session', 'transaction'] as const) {
    for (const change of ["valid until '2020-01-01'", 'password null']) {
      it(`refuses every password after ${change}, with ${pooling} pooling`, async () => {
        const user = 'former';
        postgres!.server.sql(`drop role if exists ${user}; create user ${user} password 'secret'`);
        // With a limit, the role is also listed in PgBouncer's configuration.
        const pooler = await start({ pooling, roleLimits: { [user]: 4 } });
        // A client that gets this idle server connection is not authenticated by PostgreSQL.
        const application = await connect(pooler, 'one', user);
        await application.query('select');
        await application.end();
        postgres!.server.sql(`alter role ${user} ${change}`);
        for (const password of ['md5', 'secret']) {
          const login = await connect(pooler, 'one', user, password).then(() => 'admitted', String);
          expect(login, password).to.include('SASL authentication failed');
        }
      });
    }
  }

  it('admits exactly maxClients, so that the status shows when the limit is reached', async () => {
    const pooler = await start({ clientsMax: 3 });
    for (let count = 0; count < 3; count += 1) await connect(pooler, 'one');
    expect(await connect(pooler, 'one').catch(String)).to.include('max_client_conn');
    await untilLoad(pooler, { clients: 3 });
  });

  it('queues clients that arrive before the first route', async () => {
    const pooler = await start(null);
    const connecting = [1, 2, 3].map(async () => await connect(pooler, 'one'));
    await untilLoad(pooler, { waiting: 3 });
    await route(pooler, {});
    for (const client of await Promise.all(connecting)) {
      expect((await client.query('select 1 as n')).rows).to.deep.equal([{ n: 1 }]);
    }
  });

  it('rejects such a client if it lacks TLS and the route requires it', async () => {
    const pooler = await start(null);
    const failure = connect(pooler, 'one').then(() => 'admitted', String);
    await untilLoad(pooler, { waiting: 1 });
    await route(pooler, { isTlsRequired: true });
    expect(await failure).to.include('SSL required');
  });
});
