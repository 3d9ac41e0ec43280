/** Runs each client behaviour directly and through every pooling mode, and compares the results. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { expect } from 'chai';
import { renderPgBouncerConfig } from '../../src/core/swarm/endpoint/pgbouncer';
import { errorMessage } from '../../src/core/base/errors';
import { eventually } from '../support/eventually';
import { freePort } from '../support/free-port';
import { BEHAVIOURS, SCHEMA, type Route } from './support/client-behaviours';
import { findBinDirectory, runAs } from './support/instance-process';
import { ALLOW_ALL, ProxiedServer } from './support/proxied-server';
import { HAPROXY, startProxy } from './support/test-proxy';

const PGBOUNCER = '/usr/sbin/pgbouncer';
const MANUAL = readFileSync(join(__dirname, '../../docs/manual/connect.md'), 'utf8');

/** The behaviours that PgBouncer changes, each with the text that documents it in the manual. */
const SESSION_LIMITS = {
  'the startup parameter statement_timeout': 'unsupported startup parameter',
  'the startup option search_path': 'unsupported startup parameter',
  'the startup option default_transaction_read_only': 'unsupported startup parameter',
  'channel binding': 'server did not offer an authentication method that supports channel binding',
  'a wrong password': 'SASL authentication failed',
  'the process ID sent at login': 'pg_backend_pid()',
};
const LIMITS = {
  session: SESSION_LIMITS,
  transaction: {
    ...SESSION_LIMITS,
    SET: '`SET`',
    PREPARE: '`PREPARE`',
    'a temporary table': 'temporary tables',
    'a cursor WITH HOLD': '`WITH HOLD`',
    'a session advisory lock': 'advisory locks',
    LISTEN: '`LISTEN`',
  },
};

describe('client behaviours', () => {
  let postgres: ProxiedServer | undefined;
  let direct: Route;
  const expected = new Map<string, unknown>();

  const observe = async (name: string, port: number): Promise<unknown> =>
    await BEHAVIOURS[name]!({ ...direct, port }).catch((error: unknown) => ({
      error: errorMessage(error),
    }));

  /** Starts PgBouncer afresh for each behaviour, because session state outlives its client. */
  async function observePooled(name: string, pooling: keyof typeof LIMITS): Promise<unknown> {
    const { server, tls } = postgres!;
    const file = (base: string): string => join(server.directory, base);
    const port = await freePort();
    const files = { directory: server.directory, users: file('users'), hba: file('hba'), tls };
    const report = await postgres!.configure([ALLOW_ALL], pooling);
    const ini = renderPgBouncerConfig(
      [report],
      {
        port,
        role: 'postgres',
        files,
        version: [1, 24],
        lookupDatabase: 'lookup',
        peerId: 1,
      },
      { databases: new Map([['shop', 10]]), overLimit: [], roles: new Map(), peers: [] },
    );
    writeFileSync(file('pgbouncer.ini'), `${ini}listen_addr = 127.0.0.1\n`);
    writeFileSync(files.users, '"postgres" "secret"\n');
    const pooler = server.help(PGBOUNCER, [file('pgbouncer.ini')]);
    await eventually(async () => await BEHAVIOURS['a simple query']!({ ...direct, port }));
    return await observe(name, port).finally(() => pooler.kill('SIGQUIT'));
  }

  before(async function () {
    const binDirectory = findBinDirectory();
    const hasPrograms = [HAPROXY, PGBOUNCER].every(existsSync);
    if (binDirectory === null || runAs() === null || !hasPrograms) this.skip();
    postgres = await ProxiedServer.start(binDirectory, 'pg1');
    const { server, port, tls } = postgres;
    server.sql("create user web createdb replication password 'secret'");
    server.sql('create database shop owner web');
    server.sql(`set role web; ${SCHEMA}`, 'shop');
    await postgres.configure([ALLOW_ALL]);
    direct = { port, binDirectory, authority: tls.authority, sql: (text) => server.sql(text) };
    for (const name of Object.keys(BEHAVIOURS)) expected.set(name, await observe(name, port));
  });

  after(async () => await postgres?.remove());

  it('fail directly only where that is their purpose', () => {
    const failing = [...expected].filter(([, result]) => Object.hasOwn(result ?? {}, 'error'));
    expect(failing.map(([name]) => name)).to.deep.equal([
      'an error with its position',
      'a wrong password',
      'an unknown database',
      'pg_terminate_backend',
    ]);
  });

  it('are the same through pooling: none', async () => {
    const proxy = await startProxy();
    try {
      await proxy.route({ kind: 'open', to: [await postgres!.configure([ALLOW_ALL])] });
      for (const [name, result] of expected) {
        expect(await observe(name, proxy.port), name).to.deep.equal(result);
      }
    } finally {
      await proxy.remove();
    }
  });

  for (const pooling of ['session', 'transaction'] as const) {
    it(`differ only as documented through pooling: ${pooling}`, async () => {
      const different: Record<string, unknown> = {};
      for (const [name, result] of expected) {
        const observed = await observePooled(name, pooling);
        if (!isDeepStrictEqual(observed, result)) different[name] = observed;
      }
      expect(different, JSON.stringify(different)).to.have.all.keys(Object.keys(LIMITS[pooling]));
      for (const [name, text] of Object.entries(SESSION_LIMITS)) {
        if (different[name] !== false) expect(JSON.stringify(different[name])).to.include(text);
      }
      for (const text of Object.values(LIMITS[pooling])) expect(MANUAL).to.include(text);
    });
  }
});
