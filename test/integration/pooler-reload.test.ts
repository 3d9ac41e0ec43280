/** Reloads real PgBouncer while it has a TLS handshake with PostgreSQL in progress. */
import assert from 'node:assert';
import { randomBytes, X509Certificate } from 'node:crypto';
import { EventEmitter, once } from 'node:events';
import { chownSync, existsSync, readFileSync, writeFileSync } from 'node:fs';
import { connect as connectSocket, createServer, type AddressInfo, type Server } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { TLSSocket } from 'node:tls';
import { expect } from 'chai';
import { Client } from 'pg';
import { generateKeyAndCertificate } from '../../src/adapters/tls/certificates';
import { type ServerRoutingReport } from '../../src/core/swarm/endpoint/route';
import { type EndpointSettings } from '../../src/core/model/types/endpoint';
import { eventually } from '../support/eventually';
import { findBinDirectory, runAs } from './support/instance-process';
import { ALLOW_ALL, ProxiedServer } from './support/proxied-server';
import { startPooler, type TestPooler } from './support/test-pooler';

const TLS_HANDSHAKE_RECORD = 0x16;

describe('reloading a pooling endpoint', () => {
  let postgres: ProxiedServer | undefined;
  let relay: Server | undefined;
  let report: ServerRoutingReport;
  let pooler: TestPooler;
  let clients: Client[] = [];
  let routes = 0;
  const handshakes = new EventEmitter();

  /** Relays connections to PostgreSQL. A handshake is suspended if a test is waiting for one. */
  const createRelay = (port: number): Server =>
    createServer((front) => {
      const back = connectSocket(port, '127.0.0.1');
      // PgBouncer may reset its connections, which only closes the other side.
      pipeline(front, back, front, () => back.destroy());
      front.on('data', (bytes) => {
        if (bytes[0] !== TLS_HANDSHAKE_RECORD) return;
        if (handshakes.emit('begin', () => back.resume())) back.pause();
      });
    });

  async function route(changes: Partial<EndpointSettings>): Promise<void> {
    routes += 1;
    const server = `pg${routes}`;
    const settings = { ...report.settings, connectionsMax: 16, databaseCount: 1, ...changes };
    await pooler.send({ route: { kind: 'open', to: [{ ...report, server, settings }] } });
    await eventually(async () => expect((await pooler.send()).servers).to.deep.equal([server]));
  }

  async function connect({ usesTls = true } = {}): Promise<Client> {
    const login = { database: 'postgres', user: 'web', password: 'secret' };
    const ssl = usesTls && { rejectUnauthorized: false };
    const client = new Client({ host: '127.0.0.1', port: pooler.port, ...login, ssl });
    // Queries report a lost connection.
    client.on('error', () => undefined);
    clients.push(client);
    await client.connect();
    return client;
  }

  /** Makes a change while one client has an open transaction and another waits for a handshake. */
  async function changeDuringHandshake(change: () => Promise<unknown>): Promise<void> {
    const [open, waiting] = [await connect(), await connect()];
    await open.query("begin; insert into notes values ('open')");
    const suspended = once(handshakes, 'begin');
    const inserted = waiting.query("insert into notes values ('waiting')");
    const [resume] = (await suspended) as [() => void];
    await Promise.all([change().then(resume), inserted]);
    await open.query('commit');
    const { rows } = await waiting.query(
      'select note, ssl from notes, pg_stat_ssl where pid = pg_backend_pid() order by note',
    );
    expect(rows).to.deep.equal(['open', 'waiting'].map((note) => ({ note, ssl: true })));
  }

  before(async function () {
    const binDirectory = findBinDirectory();
    if (binDirectory === null || runAs() === null || !existsSync('/usr/sbin/pgbouncer')) {
      this.skip();
    }
    postgres = await ProxiedServer.start(binDirectory, 'pg1');
    postgres.server.sql("create user web password 'secret'");
    postgres.server.sql('create table notes (note text); grant all on notes to web');
    const direct = await postgres.configure([ALLOW_ALL], 'transaction');
    const rules = 'local all all trust\nhostssl all all 127.0.0.1/32 trust\n';
    writeFileSync(join(postgres.server.directory, 'pg_hba.conf'), rules);
    postgres.server.sql('select pg_reload_conf()');
    relay = createRelay(direct.port).listen(0, '127.0.0.1');
    await once(relay, 'listening');
    report = { ...direct, address: '127.0.0.1', port: (relay.address() as AddressInfo).port };
  });

  beforeEach(async () => {
    postgres!.server.sql('delete from notes');
    pooler = await startPooler(postgres!.tls);
    await route({});
  });

  afterEach(async () => {
    for (const client of clients) client.connection.stream.destroy();
    clients = [];
    await pooler.remove();
  });

  after(async () => {
    relay?.close();
    await postgres?.remove();
  });

  it('changes a limit without losing clients', async () => {
    await changeDuringHandshake(async () => await route({ connectionsMax: 20 }));
  });

  it('starts to require TLS without losing clients, and keeps it required until told otherwise', async () => {
    await changeDuringHandshake(async () => await route({ isTlsRequired: true }));
    await route({ isTlsRequired: true, connectionsMax: 20 });
    expect(await connect({ usesTls: false }).catch(String)).to.include('SSL required');
    await route({});
    const { rows } = await (await connect({ usesTls: false })).query('select current_user');
    expect(rows).to.deep.equal([{ current_user: 'web' }]);
  });

  it('loads a renewed certificate without losing clients', async () => {
    const { key, certificate } = await generateKeyAndCertificate({
      cluster: 'orders',
      secret: randomBytes(32),
      names: ['renewed'],
      directory: postgres!.server.directory,
    });
    for (const file of [key, certificate]) chownSync(file, runAs()?.uid ?? -1, -1);
    await changeDuringHandshake(async () => {
      await pooler.send({ reloadsCertificate: true });
      await route({});
    });
    const socket = (await connect()).connection.stream;
    assert(socket instanceof TLSSocket);
    const { fingerprint256 } = new X509Certificate(readFileSync(certificate));
    expect(socket.getPeerCertificate().fingerprint256).to.equal(fingerprint256);
  });

  /** Leaves two idle clients, and a suspended server login that neither of them needs any longer. */
  async function suspendLogin(): Promise<{ readonly client: Client; readonly resume: () => void }> {
    const [client, waiting] = [await connect(), await connect()];
    await client.query('begin');
    const suspended = once(handshakes, 'begin');
    const inserted = waiting.query("insert into notes values ('before')");
    const [resume] = (await suspended) as [() => void];
    await Promise.all([client.query('commit'), inserted]);
    return { client, resume };
  }

  for (const outcome of ['finishes', 'hangs']) {
    it(`serves the first client after a planned hold during a server login that ${outcome}`, async () => {
      const { client, resume } = await suspendLogin();
      await pooler.send({ route: { kind: 'held', because: 'switchover', closesSessions: true } });
      await pooler.send();
      if (outcome === 'finishes') resume();
      await eventually(async () => expect((await pooler.send()).servers).to.deep.equal([]));
      await route({});
      expect((await client.query('table notes')).rows).to.deep.equal([{ note: 'before' }]);
    });
  }

  it('serves existing and new clients after a TLS change during a server login that hangs', async () => {
    const { client } = await suspendLogin();
    await route({ isTlsRequired: true });
    const added = await connect();
    for (const each of [client, added]) {
      expect((await each.query('table notes')).rows).to.deep.equal([{ note: 'before' }]);
    }
  });

  it('keeps sessions open in session pooling when the TLS settings change', async () => {
    await route({ pooling: 'session' });
    const client = await connect();
    await client.query("create temp table own as select 'kept' as note");
    await route({ pooling: 'session', isTlsRequired: true });
    expect((await client.query('table own')).rows).to.deep.equal([{ note: 'kept' }]);
  });
});
