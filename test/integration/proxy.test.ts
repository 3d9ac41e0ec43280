/** Real HAProxy under the endpoint's control, in front of two PostgreSQL servers. */
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { Socket } from 'node:net';
import { expect } from 'chai';
import { Client } from 'pg';
import { deriveProxyAccess } from '../../src/core/swarm/endpoint/proxy-access';
import { type ServerRoutingReport } from '../../src/core/swarm/endpoint/route';
import { REPLICATION_ROLE } from '../../src/core/base/names';
import { findBinDirectory, runAs } from './support/instance-process';
import { ALLOW_ALL, ProxiedServer, PROXY_ADDRESS } from './support/proxied-server';
import { HAPROXY, startProxy, type TestProxy } from './support/test-proxy';
import fc from '../support/properties';

interface Login {
  readonly port: number;
  readonly from?: string;
  readonly user?: string;
  readonly database?: string;
  readonly isTls?: boolean;
}

function createClient({ port, from = '127.0.0.1', isTls = false, ...names }: Login): Client {
  const socket = new Socket();
  const connect = socket.connect.bind(socket);
  socket.connect = () => connect({ host: '127.0.0.1', port, localAddress: from });
  const client = new Client({
    user: 'web',
    database: 'postgres',
    password: 'secret',
    ...names,
    stream: () => socket,
    ssl: isTls && { rejectUnauthorized: false },
  });
  // The tests observe lost connections through failed queries.
  return client.on('error', () => undefined);
}

async function serverOf(client: Client): Promise<string | undefined> {
  const { rows } = await client.query<{ cluster_name: string }>('show cluster_name');
  return rows[0]?.cluster_name;
}

/** Whether a login succeeds. Throws if it fails for any reason other than an access rule. */
async function isAdmitted(login: Login): Promise<boolean> {
  const client = createClient(login);
  try {
    await client.connect();
    await client.end();
    return true;
  } catch (error) {
    if (/pg_hba\.conf|ECONNRESET|EPIPE|terminated unexpectedly/.test(String(error))) return false;
    throw error;
  }
}

describe('a transparent endpoint', () => {
  const servers: ProxiedServer[] = [];
  const clients: Client[] = [];
  let pg1: ServerRoutingReport;
  let pg2: ServerRoutingReport;
  let proxy: TestProxy;

  async function open(from = '127.0.0.1'): Promise<Client> {
    const client = createClient({ port: proxy.port, from });
    clients.push(client);
    await client.connect();
    return client;
  }

  before(async function () {
    const bin = findBinDirectory();
    if (bin === null || runAs() === null || !existsSync(HAPROXY)) this.skip();
    for (const name of ['pg1', 'pg2']) {
      const started = await ProxiedServer.start(bin, name);
      servers.push(started);
      started.server.sql('create database shop');
      started.server.sql('create role staff');
      for (const role of ['web', 'ada in role staff', REPLICATION_ROLE]) {
        started.server.sql(`create user ${role} password 'secret'`);
      }
    }
  });

  beforeEach(async () => {
    [pg1, pg2] = [
      await servers[0]!.configure([ALLOW_ALL]),
      await servers[1]!.configure([ALLOW_ALL]),
    ];
    proxy = await startProxy();
  });

  afterEach(async () => {
    for (const client of clients.splice(0)) await client.end();
    await proxy.remove();
  });

  after(async () => {
    for (const each of servers) await each.remove();
  });

  it('tells which client is behind each of its connections', async () => {
    await proxy.route({ kind: 'open', to: [pg1] });
    const expected = [];
    for (const address of ['127.0.0.5', '127.0.0.6']) {
      const sql = "select host(inet_client_addr()) || ':' || inet_client_port() as via";
      const { rows } = await (await open(address)).query<{ via: string }>(sql);
      expected.push({ address, via: rows[0]!.via });
    }
    expect(await proxy.listClients()).to.have.deep.members(expected);
  });

  it('makes new connections wait until there is a primary', async () => {
    const early = open();
    await proxy.route({ kind: 'held', because: 'test' });
    await proxy.route({ kind: 'open', to: [pg1] });
    expect(await serverOf(await early)).to.equal('pg1');
    await proxy.route({ kind: 'held', because: 'test', closesSessions: true });
    const waiting = createClient({ port: proxy.port });
    clients.push(waiting);
    const connected = waiting.connect();
    await once(waiting.connection.stream, 'connect');
    expect(await serverOf(await early)).to.equal('pg1');
    await proxy.route({ kind: 'open', to: [pg2] });
    await connected;
    expect(await serverOf(waiting)).to.equal('pg2');
  });

  const replacements = {
    'a new primary is found': () => ({ kind: 'open', to: [pg2] }) as const,
    'a later term is seen': () => ({ kind: 'held', because: 'test', isDeposed: true }) as const,
  };
  for (const [when, route] of Object.entries(replacements)) {
    it(`closes the sessions on a former primary as soon as ${when}`, async () => {
      await proxy.route({ kind: 'open', to: [pg1] });
      const client = await open();
      await proxy.route(route());
      const outcome = await serverOf(client).catch(() => 'closed');
      expect(outcome).to.equal('closed');
    });
  }

  it('keeps the sessions on one standby when another leaves and returns', async () => {
    await proxy.route({ kind: 'open', to: [pg1, pg2] });
    const addresses = Array.from({ length: 12 }, (_, index) => `127.0.${index}.5`);
    const sessions = await Promise.all(addresses.map(open));
    const before = await Promise.all(sessions.map(serverOf));
    expect(new Set(before)).to.deep.equal(new Set(['pg1', 'pg2']));
    await proxy.route({ kind: 'open', to: [pg2] });
    const after = await Promise.all(sessions.map((each) => serverOf(each).catch(() => 'closed')));
    expect(after).to.deep.equal(before.map((name) => (name === 'pg2' ? name : 'closed')));
    // A cancel request from these addresses must reach the standby that now has their sessions.
    await Promise.all(addresses.map(open));
    await proxy.route({ kind: 'open', to: [pg1, pg2] });
    const later = await Promise.all(
      addresses.map(async (each) => await serverOf(await open(each))),
    );
    expect(new Set(later)).to.deep.equal(new Set(['pg2']));
  });

  it('makes clients beyond maxClients wait', async () => {
    await proxy.remove();
    proxy = await startProxy(1);
    await proxy.route({ kind: 'open', to: [pg1] });
    const first = await open();
    const events: string[] = [];
    const second = open().finally(() => events.push('second connected'));
    await first.query('select pg_sleep(0.3)');
    events.push('first ended');
    await first.end();
    expect(await serverOf(await second)).to.equal('pg1');
    expect(events).to.deep.equal(['first ended', 'second connected']);
  });

  it('admits exactly the clients that PostgreSQL admits directly', async () => {
    const line = fc
      .tuple(
        fc.constantFrom('host', 'host', 'hostssl', 'hostnossl'),
        fc.constantFrom('all', 'all', 'shop', 'postgres, shop', '"all"'),
        fc.constantFrom('all', 'all', 'web', '+staff'),
        fc.constantFrom(
          ...['all', '0.0.0.0/0', '::/0', '127.1.0.0/16', '127.1.1.9/24', '127.1.1.1/32'],
          ...['127.2.0.0 255.255.0.0', `${PROXY_ADDRESS}/32`],
        ),
        fc.constantFrom('scram-sha-256', 'scram-sha-256', 'reject'),
      )
      .map((columns) => columns.join(' '));
    const files = fc
      .array(line, { minLength: 1, maxLength: 4 })
      .filter((hba) => 'access' in deriveProxyAccess(hba));
    const login = fc.record({
      from: fc.constantFrom('127.1.1.1', '127.1.1.2', '127.1.2.1', '127.2.0.1', '127.3.0.1'),
      user: fc.constantFrom('web', 'ada', 'postgres', REPLICATION_ROLE),
      database: fc.constantFrom('postgres', 'shop'),
      isTls: fc.boolean(),
    });
    const outcomes = new Set<boolean>();
    const logins = fc.array(login, { minLength: 10, maxLength: 10 });
    const property = fc.asyncProperty(files, logins, async (hba, attempts) => {
      await proxy.route({ kind: 'open', to: [await servers[0]!.configure(hba)] });
      for (const attempt of attempts) {
        const direct = await isAdmitted({ ...attempt, port: pg1.port });
        outcomes.add(direct);
        const proxied = await isAdmitted({ ...attempt, port: proxy.port });
        expect(proxied, JSON.stringify(attempt)).to.equal(direct);
      }
    });
    await fc.assert(property, { numRuns: 30, endOnFailure: true });
    expect(outcomes.size).to.equal(2);
  });

  it('rejects an address while any server in the route rejects it', async () => {
    const to = [
      await servers[0]!.configure(['host all all all scram-sha-256']),
      await servers[1]!.configure(['host all all 127.1.0.0/16 scram-sha-256']),
    ];
    await proxy.route({ kind: 'open', to });
    expect(await isAdmitted({ from: '127.1.1.1', port: proxy.port })).to.equal(true);
    expect(await isAdmitted({ from: '127.2.0.1', port: proxy.port })).to.equal(false);
  });
});
