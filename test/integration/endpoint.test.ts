/** Real PgBouncer with the endpoint's configuration, compared with a direct connection. */
import { appendFileSync, existsSync, writeFileSync } from 'node:fs';
import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import { Client, DatabaseError } from 'pg';
import { renderPgBouncerConfig } from '../../src/core/swarm/endpoint/pgbouncer';
import { buildEndpointSettings } from '../../src/core/swarm/endpoint/settings';
import { eventually } from '../support/eventually';
import { freePort } from '../support/free-port';
import { spec } from '../support/world';
import { BareServer, signal, until } from './support/bare-server';
import { findBinDirectory, runAs } from './support/instance-process';

const PGBOUNCER = '/usr/sbin/pgbouncer';
const ROLES = ['web', 'replication', 'sameuser', 'all', 'a #  "b'];
const ENDPOINT = {
  port: 6432,
  readOnlyPort: null,
  pooling: 'session',
  clientsMax: 100,
  networks: [],
} as const;
const ALLOW = 'host all all all scram-sha-256';
const HAS_IPV6 = networkInterfaces()['lo']?.some(({ address }) => address === '::1') === true;

describe('PgBouncer in front of PostgreSQL', () => {
  let server: BareServer;
  let isStarted = false;
  let port: number;
  const file = (name: string): string => join(server.directory, name);

  async function connect(options: {
    port: number;
    user: string;
    host?: string;
    database?: string;
  }): Promise<Client> {
    const client = new Client({
      host: '127.0.0.1',
      database: 'postgres',
      password: 'secret',
      ...options,
    });
    await client.connect();
    return client;
  }

  /** PgBouncer connects through the socket, so PostgreSQL does not filter its clients again. */
  function writeConfiguration(hba: readonly string[]): void {
    const settings = buildEndpointSettings(
      spec({ postgres: { ...spec().postgres, hba } }),
      ENDPOINT,
    );
    const files = {
      directory: server.directory,
      users: file('users'),
      hba: file('hba'),
      tls: null,
    };
    const route = {
      server: 'pg1',
      servers: ['pg1'],
      term: 1,
      serves: 'writes',
      isEnding: false,
      address: server.directory,
      port: server.address.port,
      database: 'postgres',
      settings,
    } as const;
    const ini = renderPgBouncerConfig([route], {
      port,
      role: 'postgres',
      files,
      version: [1, 24],
      lookupDatabase: 'lookup',
      peerId: 1,
    });
    writeFileSync(
      file('pgbouncer.ini'),
      `${ini}listen_addr = 127.0.0.1,::1\nadmin_users = postgres\n`,
    );
    writeFileSync(files.users, '"postgres" "secret"\n');
    writeFileSync(files.hba, ['local all all trust', ...(settings.hba ?? [])].join('\n'));
    writeFileSync(file('pg_hba.conf'), ['local all all trust', ...hba].join('\n'));
  }

  async function configure(hba: readonly string[]): Promise<void> {
    writeConfiguration(hba);
    const loadedAt = server.sql('select pg_conf_load_time()');
    signal(server.postmasterPid, 'SIGHUP');
    await until(() => server.sql('select pg_conf_load_time()') !== loadedAt);
    const admin = await eventually(() =>
      connect({ host: server.directory, port, user: 'postgres', database: 'pgbouncer' }),
    );
    await admin.query('RELOAD');
    await admin.end();
  }

  async function rejectedRoles(address: { host: string; port: number }): Promise<string[]> {
    const rejected: string[] = [];
    for (const user of ROLES) {
      try {
        await (await connect({ ...address, user })).end();
      } catch (error) {
        if (!(error instanceof DatabaseError) || !error.message.includes('reject')) throw error;
        rejected.push(user);
      }
    }
    return rejected;
  }

  before(async function () {
    const binDirectory = findBinDirectory();
    if (binDirectory === null || runAs() === null || !existsSync(PGBOUNCER)) this.skip();
    server = await BareServer.create(binDirectory);
    appendFileSync(file('postgresql.conf'), "\nlisten_addresses = '127.0.0.1,::1'\n");
    await server.start();
    isStarted = true;
    for (const role of ROLES) {
      server.sql(`create user "${role.replaceAll('"', '""')}" password 'secret'`);
    }
    port = await freePort();
    writeConfiguration([ALLOW]);
    server.help(PGBOUNCER, [file('pgbouncer.ini')]);
  });

  after(async () => {
    if (!isStarted) return;
    await server.quiet();
    await server.gone();
    server.remove();
  });

  const CASES: readonly (readonly [line: string, rejected: readonly string[], host?: string])[] = [
    ['host all web 127.0.0.9/8 reject', ['web']],
    ['host all web 127.0.0.9/29 reject', []],
    ['host all web 127.0.0.9 255.255.255.0 reject', ['web']],
    ['host all web 127.000.000.017/28 reject', ['web']],
    ['host all web ::9/64 reject', ['web'], '::1'],
    ['host all web ::9 ffff:: reject', ['web'], '::1'],
    ['host all web ::9/125 reject', [], '::1'],
    ['host all web all reject', ['web'], '::1'],
    ['host all replication,sameuser all reject', ['replication', 'sameuser']],
    ['host all "all" all reject', ['all']],
    ['host all "a #  ""b" all reject # comment', ['a #  "b']],
    ['host +other,postgres ,x,,w"eb" all reject', ['web']],
    ['host app, postgres web,\t"all" all reject', ['web', 'all']],
    ['"host" all "",web "127.0.0.0/8" "reject",', ['web']],
    ['host replication,sameuser all all reject', []],
    ['hostnogssenc all all all reject', ROLES],
  ];
  for (const [line, rejected, host = '127.0.0.1'] of CASES) {
    it(`rejects the same roles from ${host} with: ${line}`, async function () {
      if (host === '::1' && !HAS_IPV6) this.skip();
      await configure([line, ALLOW]);
      expect({
        direct: await rejectedRoles({ host, port: server.address.port }),
        endpoint: await rejectedRoles({ host, port }),
      }).to.deep.equal({ direct: rejected, endpoint: rejected });
    });
  }

  it('delivers every row to a client that stops reading for 15 seconds', async () => {
    await configure([ALLOW]);
    const client = await connect({ port, user: 'web' });
    client.connection.stream.pause();
    const [{ rows }] = await Promise.all([
      client.query<{ n: number }>("select n, repeat('x', 10000) from generate_series(0, 2999) n"),
      sleep(15_000).then(() => client.connection.stream.resume()),
    ]);
    await client.end();
    expect(rows.map(({ n }) => n)).to.deep.equal([...Array(3000).keys()]);
  });
});
