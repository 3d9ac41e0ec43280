/**
 * `npm run clients -- --lab NAME`: tests common client libraries during a switchover and a primary
 * failure. Each writes through the endpoint with a plain URI and its documented configuration.
 */
import { spawn, type ChildProcess } from 'node:child_process';
import { text } from 'node:stream/consumers';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Command } from 'commander';
import { Installation } from '../bench/installation';
import { ManagedPair } from '../bench/managed-pair';
import { table } from '../bench/table';
import { attempt, hasProgram, run } from '../lab/shell';
import { repository } from '../lab/stage';

interface Client {
  readonly name: string;
  readonly command: readonly string[];
  readonly form: 'uri' | 'jdbc';
}

interface Seen {
  readonly acknowledged: readonly number[];
  readonly longestMs: number;
  readonly errors: readonly string[];
}

const HERE = join(repository, 'test/clients');
const MODULES = join(repository, '.build/clients');
const DRIVER = '/usr/share/java/postgresql.jar';
const TABLE = 'pgswarm_clients';
const NODE = ['node-postgres', 'postgres.js', 'Knex', 'Sequelize', 'TypeORM', 'Drizzle', 'Prisma'];
const PYTHON = ['psycopg', 'psycopg2', 'SQLAlchemy', 'asyncpg'];
/** Replication is synchronous, so a failover must not lose any acknowledged commit. */
const SETTINGS = `  endpoint: { pooling: transaction }
  replication: { synchronous: { number: 1 } }
`;
/** The time for which all clients write before and after each change of primary. */
const CALM_MS = 3000;

const { lab } = new Command('clients')
  .requiredOption('--lab <name>', 'a running lab with the operator installed')
  .parse()
  .opts<{ lab: string }>();

/** Returns the clients that are available on this machine. */
async function clients(): Promise<readonly Client[]> {
  mkdirSync(MODULES, { recursive: true });
  for (const file of ['package.json', 'node.mjs']) cpSync(join(HERE, file), join(MODULES, file));
  await run(['npm', 'install', '--silent', '--no-audit'], { cwd: MODULES });
  const python = join(HERE, 'python.py');
  const hasModule = async (name: string): Promise<boolean> =>
    (await attempt(['/usr/bin/python3', '-c', `import ${name.toLowerCase()}`])).code === 0;
  const there = await Promise.all(PYTHON.map(hasModule));
  const java = ['java', '-cp', DRIVER, join(HERE, 'Jdbc.java')];
  const hasJava = (await hasProgram('java')) && (await attempt(['test', '-e', DRIVER])).code === 0;
  return [
    ...NODE.map((name) => ({
      name,
      command: [process.execPath, join(MODULES, 'node.mjs')],
      form: 'uri' as const,
    })),
    ...PYTHON.filter((_, index) => there[index]).map((name) => ({
      name,
      command: ['/usr/bin/python3', python],
      form: 'uri' as const,
    })),
    ...(hasJava ? [{ name: 'JDBC', command: java, form: 'jdbc' as const }] : []),
  ];
}

/** The result is on the last line, because some libraries print their own messages. */
const lastLine = (said: string): Seen =>
  JSON.parse(said.trimEnd().split('\n').at(-1) ?? '') as Seen;

async function main(): Promise<void> {
  const installation = await Installation.find(lab);
  const file = join(mkdtempSync(join(tmpdir(), 'pgswarm-clients-')), 'pair.yaml');
  const pairFile = readFileSync(join(repository, 'examples/pair.yaml'), 'utf8');
  writeFileSync(file, pairFile + SETTINGS);
  const pair = new ManagedPair(installation, file);
  const { cluster } = pair;
  await pair.create();
  const query = async (sql: string): Promise<string> =>
    await installation.pgswarm('psql', cluster, '--', '-qAtc', sql);
  await query(`drop table if exists ${TABLE}; create table ${TABLE} (client text, id int)`);

  const uriAs = async (form: Client['form']): Promise<string> =>
    await installation.pgswarm('connect', cluster, '--with-password', '--format', form);
  const uris = { uri: await uriAs('uri'), jdbc: await uriAs('jdbc') };
  const all = await clients();
  const during = async (what: () => Promise<void>): Promise<ReadonlyMap<string, Seen>> => {
    const processes = new Map<string, ChildProcess>();
    for (const { name, command, form } of all) {
      const [program, ...rest] = [...command, name, uris[form], TABLE];
      processes.set(name, spawn(program, rest, { stdio: ['pipe', 'pipe', 'inherit'] }));
    }
    const output = [...processes].map(
      async ([name, { stdout }]) => [name, await text(stdout!)] as const,
    );
    for (const { name } of all) await untilWriting(name);
    await sleep(CALM_MS);
    await what();
    await sleep(CALM_MS);
    for (const { stdin } of processes.values()) stdin!.end('end');
    const seen = await Promise.all(output);
    return new Map(seen.map(([name, said]) => [name, lastLine(said)]));
  };
  const untilWriting = async (name: string): Promise<void> => {
    while ((await query(`select 1 from ${TABLE} where client = '${name}' limit 1`)) === '') {
      await sleep(200);
    }
  };
  const lostOf = async (name: string, { acknowledged }: Seen): Promise<number> => {
    const rows = await query(`select id from ${TABLE} where client = '${name}'`);
    const there = new Set(rows.split('\n').map(Number));
    return acknowledged.filter((id) => !there.has(id)).length;
  };
  const measure = async (what: () => Promise<void>): Promise<ReadonlyMap<string, string[]>> => {
    await query(`truncate ${TABLE}`);
    const cells = new Map<string, string[]>();
    for (const [name, seen] of await during(what)) {
      const [firstError = ''] = seen.errors;
      if (firstError !== '') console.log(`${name}: ${firstError}`);
      const seconds = (seen.longestMs / 1000).toFixed(1);
      cells.set(name, [String(seen.errors.length), seconds, String(await lostOf(name, seen))]);
    }
    return cells;
  };

  const moved = await measure(async () => {
    await pair.switchOver(Promise.resolve());
  });
  const before = await installation.status(cluster);
  const killed = await measure(async () => {
    await pair.kill(before!);
  });
  const head = ['client', 'errors', 'longest wait, s', 'lost rows', 'errors', 'wait', 'lost'];
  const rows = all.map(({ name }) => [
    name,
    ...(moved.get(name) ?? []),
    ...(killed.get(name) ?? []),
  ]);
  console.log(`A switchover, then a killed container:\n${table(head, rows)}`);
  await pair.restore();
}

void main();
