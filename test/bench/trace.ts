/**
 * `npm run trace:switchover`: breaks down the duration of one switchover. It shows the operator,
 * server and PostgreSQL logs and the CPU use per program, from the last write on the old primary to
 * the first write on the new primary.
 */
import { Command } from 'commander';
import { join } from 'node:path';
import { LabError, run } from '../lab/shell';
import { repository } from '../lab/stage';
import { PlainClient } from '../support/plain-client';
import { Writer } from '../support/writer';
import { type Gap } from '../support/writes';
import { useRealtimePriority } from './realtime-priority';
import { Installation } from './installation';
import { ManagedPair } from './managed-pair';
import { CpuTimeSampler } from './cpu-time';
import { table } from './table';

interface Options {
  readonly lab: string;
  readonly file: string;
  readonly before: number;
  readonly after: number;
  readonly clients: number;
}

interface Line {
  readonly atMs: number;
  readonly who: string;
  readonly what: string;
}

const SETTLED_WRITES = 200;
const SETTLED_ROWS = 20;
const TABLE = 'pgswarm_trace';
/** Clients pause between inserts so that they do not saturate the CPUs. */
const PAUSE_MS = 50;
const MAX_LINE_WIDTH = 140;
const SHOWN_FROM_MS = 20;

const program = new Command('trace:switchover')
  .requiredOption('--lab <name>', 'a running lab with the operator installed')
  .option('-f, --file <file>', 'cluster file', join(repository, 'examples/pair.yaml'))
  .option('--before <ms>', 'time to show before the last write to the old primary', Number, 300)
  .option('--after <ms>', 'time to show after the first write to the new primary', Number, 300)
  .option(
    '--clients <count>',
    'number of endpoint clients; requires an endpoint in the cluster file',
    Number,
    0,
  );

async function main({ lab, file, before, after, clients: count }: Options): Promise<void> {
  await useRealtimePriority();
  const installation = await Installation.find(lab);
  const pair = new ManagedPair(installation, file);
  await pair.create();
  const uri = await pair.uri();
  const direct = await installation.pgswarm('connect', pair.cluster, '--with-password', '--direct');
  const writer = new Writer(direct);
  await writer.start();
  const clients = Array.from(
    { length: count },
    (_, index) => new PlainClient({ uri, table: TABLE, name: `c${index}`, pauseMs: PAUSE_MS }),
  );
  if (count > 0) {
    const create = `create table if not exists ${TABLE} (client text, id int)`;
    await installation.pgswarm('psql', pair.cluster, '--', '-qc', create);
  }
  for (const client of clients) client.start();
  await Promise.all(clients.map(async (client) => await client.untilWritten(SETTLED_ROWS)));
  await writer.waitForWrites(SETTLED_WRITES);
  const sinceMs = writer.now();
  const time = new CpuTimeSampler();
  // Delay status polling, because spawning the CLI would stall the clients in this process.
  const isOver = writer
    .waitForOtherServer(writer.server)
    .then(async () => await Promise.all(clients.map(async (each) => await each.untilWritten(2))));
  await pair.switchOver(isOver);
  time.end();
  const gap = writer.longestGap(sinceMs);
  await Promise.all([writer.stop(), ...clients.map(async (client) => await client.stop())]);
  const window = { fromMs: clock(gap.fromMs) - before, toMs: clock(gap.toMs) + after };
  const lines = await logged(installation, pair.cluster, window.fromMs);
  const shown = [...lines, ...writesOf(gap), ...clients.flatMap((each) => waitOf(each, gap))]
    .filter(({ atMs }) => atMs >= window.fromMs && atMs <= window.toMs)
    .toSorted((a, b) => a.atMs - b.atMs);
  for (const { atMs, who, what } of shown) {
    const ms = (atMs - clock(gap.fromMs)).toFixed(0).padStart(6);
    console.log(`${ms}  ${who.padEnd(14)}  ${what.slice(0, MAX_LINE_WIDTH)}`);
  }
  const [stoppedMs, writableMs] = [clock(gap.fromMs), clock(gap.toMs)];
  const spans = [
    time.between(window.fromMs, stoppedMs),
    time.between(stoppedMs, writableMs),
    time.between(writableMs, window.toMs),
  ];
  const names = new Set(spans.flatMap((span) => [...span.keys()]));
  const rows = [...names]
    .map((name) => [name, ...spans.map((span) => (span.get(name) ?? 0).toFixed(0))])
    .filter(([, ...values]) => values.some((ms) => Number(ms) >= SHOWN_FROM_MS))
    .toSorted((a, b) => Number(b[2]) - Number(a[2]));
  console.log(table(['CPU time, ms', 'before', 'during', 'after'], rows));
  await pair.restore();
}

const writesOf = ({ fromMs, toMs, durationMs }: Gap): readonly Line[] => [
  { atMs: clock(fromMs), who: 'client', what: '── last write to the old primary ──' },
  {
    atMs: clock(toMs),
    who: 'client',
    what: `── first write to the new primary, after ${durationMs.toFixed(0)} ms ──`,
  },
];

function waitOf(client: PlainClient, { fromMs }: Gap): readonly Line[] {
  const longest = client.longestWait(fromMs);
  if (longest === null) return [];
  const what = `an endpoint client received a response after ${longest.waitMs.toFixed(0)} ms`;
  return [{ atMs: clock(longest.atMs), who: 'client', what }];
}

/** All containers in a lab share the host's clock. */
const clock = (ms: number): number => performance.timeOrigin + ms;

async function logged(
  installation: Installation,
  cluster: string,
  sinceMs: number,
): Promise<readonly Line[]> {
  const manager = await installation.lab.manager();
  const env = { ...process.env, DOCKER_HOST: manager ?? '' };
  const docker = async (...args: readonly string[]): Promise<readonly string[]> =>
    (await run(['docker', ...args], { env })).split('\n');
  const services = await docker('service', 'ls', '--format', '{{.Name}}');
  const since = new Date(sinceMs).toISOString();
  const wanted = services.filter(
    (name) => name === 'pgswarm_operator' || name.startsWith(`pgswarm-${cluster}-`),
  );
  const lines = await Promise.all(
    wanted.map(async (name) => {
      const who = name.replace(/^pgswarm[-_]/, '').replace(`${cluster}-`, '');
      const texts = await docker('service', 'logs', '--raw', '--since', since, name);
      return texts.flatMap((text) => lineOf(who, text));
    }),
  );
  return lines.flat();
}

/** These log fields appear on every line or are already shown in a separate column. */
const LEFT_OUT = ['level', 'timestamp', 'cluster', 'component', 'server', 'node', 'message', 'pid'];

function lineOf(who: string, text: string): readonly Line[] {
  if (!text.startsWith('{')) return [];
  const fields = JSON.parse(text) as Readonly<Record<string, unknown>>;
  const rest = Object.entries(fields)
    .filter(([name]) => !LEFT_OUT.includes(name))
    .map(([name, value]) => `${name}=${typeof value === 'string' ? value : JSON.stringify(value)}`);
  const what = [String(fields['message']), ...rest].join('  ');
  return [{ atMs: Date.parse(String(fields['timestamp'])), who, what }];
}

main(program.parse().opts<Options>()).catch((error: unknown) => {
  if (error instanceof LabError) process.stderr.write(`${error.message}\n`);
  else console.error(error);
  process.exitCode = 1;
});
