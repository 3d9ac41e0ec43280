/** Things that applications do. Each behaviour returns a value that can be compared between routes. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Client, type ClientConfig } from 'pg';
import { until } from './bare-server';

export interface Route {
  readonly port: number;
  readonly binDirectory: string;
  /** The certificate of the authority that signed the server's certificate. */
  readonly authority: string;
  /** Runs SQL as the superuser, without using the route. */
  readonly sql: (text: string) => string;
}

type Behaviour = (route: Route) => Promise<unknown>;

async function withClient<T>(
  { port }: Route,
  work: (client: Client) => Promise<T>,
  config: ClientConfig = {},
): Promise<T> {
  const login = { user: 'web', password: 'secret', database: 'shop' };
  const client = new Client({ host: '127.0.0.1', port, ...login, ...config });
  // A lost connection also fails the query that is being compared.
  client.on('error', () => undefined);
  await client.connect();
  return await work(client).finally(async () => await client.end());
}

async function firstValue(client: Client, text: string): Promise<unknown> {
  const { rows } = await client.query<unknown[]>({ text, rowMode: 'array' });
  return rows[0]?.[0];
}

const query =
  (text: string, config: ClientConfig = {}): Behaviour =>
  async (route) =>
    await withClient(route, async (client) => await firstValue(client, text), config);

/** Runs `last` after `first`, while another client is in a transaction. */
const acrossTransactions =
  (first: string, last: string): Behaviour =>
  async (route) =>
    await withClient(route, async (client) => {
      await client.query(first);
      return await withClient(route, async (other) => {
        await other.query('begin');
        return await firstValue(client, last).finally(async () => await other.query('rollback'));
      });
    });

function start(route: Route, program: string, options: readonly string[], parameters = '') {
  const target = `host=localhost hostaddr=127.0.0.1 port=${route.port} user=web password=secret dbname=shop ${parameters}`;

  return promisify(execFile)(join(route.binDirectory, program), ['-d', target, ...options]);
}

const psql =
  (text: string, parameters = ''): Behaviour =>
  async (route) =>
    (await start(route, 'psql', ['-XqAt', '-c', text], parameters)).stdout;

const SLEEPING = "from pg_stat_activity where wait_event = 'PgSleep'";
const untilSleeping = async ({ sql }: Route): Promise<void> =>
  await until(() => sql(`select count(*) ${SLEEPING}`) === '1');

export const SCHEMA = `create schema s; create table s.marker as select 'in s' as place;
  create table items as select generate_series(1, 1000) id`;

export const BEHAVIOURS: Readonly<Record<string, Behaviour>> = {
  'a simple query': query('select sum(id) from items'),
  'several statements in one query': psql('select 1; select 2'),
  'a large result': query("select repeat('x', 3000000)"),
  'an error with its position': query('select nothing'),
  'a notice': async (route) =>
    await withClient(route, async (client) => {
      const notice = once(client, 'notice') as Promise<{ message: string }[]>;
      await client.query("do $$ begin raise notice 'hello'; end $$");
      return (await notice)[0]?.message;
    }),
  'binary parameters': async (route) =>
    await withClient(route, async (client) => {
      const { rows } = await client.query('select md5($1::bytea)', [Buffer.alloc(2 ** 20, 200)]);
      return rows as unknown;
    }),
  'a named prepared statement': async (route) =>
    await withClient(route, async (client) => {
      const statement = { name: 'double', text: 'select $1::int * 2 as n' };
      await client.query({ ...statement, values: [1] });
      return (await client.query({ ...statement, values: [21] })).rows as unknown;
    }),
  'COPY TO': psql('copy (select * from items order by id) to stdout'),
  'COPY FROM': async (route) => {
    const commands = ['begin', 'copy items from stdin', 'select max(id) from items', 'rollback'];
    const running = start(route, 'psql', ['-XqAt', ...commands.flatMap((each) => ['-c', each])]);
    running.child.stdin?.end('5000\n');
    return (await running).stdout;
  },
  'a large object': acrossTransactions(
    "select lo_from_bytea(77777, 'abc')",
    'select lo_get(77777), lo_unlink(77777)',
  ),
  'two-phase commit': acrossTransactions("begin; prepare transaction 'p'", "commit prepared 'p'"),
  application_name: query('show application_name', { application_name: 'till' }),
  client_encoding: psql('show client_encoding', 'client_encoding=LATIN1'),
  'the startup parameter statement_timeout': query('show statement_timeout', {
    statement_timeout: 1234,
  }),
  'the startup option search_path': query('table marker', { options: '-c search_path=s' }),
  'the startup option default_transaction_read_only': query('show transaction_read_only', {
    options: '-c default_transaction_read_only=on',
  }),
  target_session_attrs: psql('select 1', 'target_session_attrs=read-write'),
  'verify-full': async (route) =>
    await psql('select 1', `sslmode=verify-full sslrootcert=${route.authority}`)(route),
  'channel binding': psql('select 1', 'sslmode=require channel_binding=require'),
  'a wrong password': query('select 1', { password: 'wrong' }),
  'an unknown database': query('select 1', { database: 'missing' }),
  'a logical replication connection': async (route) =>
    String(await psql('IDENTIFY_SYSTEM', 'replication=database')(route)).split('|')[3],
  'a cancel request': async (route) => {
    const running = start(route, 'psql', ['-X', '-c', 'select pg_sleep(20)']);
    await untilSleeping(route);
    running.child.kill('SIGINT');
    return await running.then(
      () => 'completed',
      (error: unknown) => /canceling statement.*/.exec(String(error))?.[0],
    );
  },
  pg_terminate_backend: async (route) => {
    const terminated = untilSleeping(route).then(() =>
      route.sql(`select pg_terminate_backend(pid, 10000) ${SLEEPING}`),
    );
    return await query('select pg_sleep(20)')(route).finally(async () => await terminated);
  },
  'the process ID sent at login': async (route) =>
    await withClient(route, async (client) => {
      const { processID } = client as unknown as { processID: number };
      return processID === (await firstValue(client, 'select pg_backend_pid()'));
    }),
  SET: acrossTransactions("set work_mem = '7MB'", 'show work_mem'),
  PREPARE: acrossTransactions('prepare answer as select 42', 'execute answer'),
  'a temporary table': acrossTransactions('create temp table t as select 1', 'table t'),
  'a cursor WITH HOLD': acrossTransactions('declare c cursor with hold for select 1', 'fetch c'),
  'a session advisory lock': acrossTransactions(
    'select pg_advisory_lock_shared(1)',
    'select pg_advisory_unlock_shared(1)',
  ),
  LISTEN: async (route) =>
    await withClient(route, async (client) => {
      const payloads: unknown[] = [];
      client.on('notification', ({ payload }) => payloads.push(payload));
      await client.query('listen news');
      await withClient(route, async (other) => await other.query("notify news, 'hello'"));
      await client.query('select pg_sleep(0.1)');
      return payloads;
    }),
  pg_dump: async (route) => {
    const { stdout } = await start(route, 'pg_dump', ['--table=items']);
    return stdout.replaceAll(/^\\(un)?restrict .*$/gm, '');
  },
  'DROP DATABASE after use': async (route) => {
    route.sql('drop database if exists scratch with (force)');
    await query('create database scratch')(route);
    await query('select 1', { database: 'scratch' })(route);
    return await query('drop database scratch')(route);
  },
};
