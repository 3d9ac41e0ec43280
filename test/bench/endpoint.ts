/**
 * `npm run bench:endpoint`: compares the downtime of endpoint clients during a change of primary
 * with that of a client that connects directly to the servers.
 */
import { Command, Option } from 'commander';
import { mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { LabError } from '../lab/shell';
import { repository } from '../lab/stage';
import { PlainClient } from '../support/plain-client';
import { Writer } from '../support/writer';
import { useRealtimePriority } from './realtime-priority';
import { Installation } from './installation';
import { ManagedPair } from './managed-pair';
import { compareProxyThroughput } from './proxy-throughput';
import { summarise } from './statistics';
import { table } from './table';

interface Options {
  readonly lab?: string;
  readonly throughput?: true;
  readonly n: number;
  readonly clients: number;
  readonly pause: number;
  readonly pooling: 'transaction' | 'session' | 'none';
  readonly change: 'switchover' | 'kill';
  readonly image: 'build' | 'existing';
}

interface Seen {
  /** The downtime of the directly connected writer. */
  readonly directMs: number;
  /** The longest period in which no endpoint client received a response. */
  readonly addressMs: number;
  /** The longest wait of any single endpoint client. */
  readonly endpointMs: number;
  readonly errors: number;
}

const OWN_LAB = 'bench';
const SETTLED_ROWS = 20;
const WAIT_MAX_MS = 60_000;

const program = new Command('bench:endpoint')
  .option('--lab <name>', 'use this lab, with its operator, and leave it up')
  .option('--throughput', 'instead compare the throughput of pooling: none with a plain HAProxy')
  .option('-n <count>', 'changes of the primary, or rounds of --throughput', Number, 20)
  .option('--clients <count>', 'number of endpoint clients', Number, 16)
  .option('--pause <ms>', "pause between each client's inserts", Number, 50)
  .addOption(
    new Option('--pooling <mode>')
      .choices(['transaction', 'session', 'none'])
      .default('transaction'),
  )
  .addOption(
    new Option('--change <what>', 'how to change the primary')
      .choices(['switchover', 'kill'])
      .default('switchover'),
  )
  .addOption(
    new Option('--image <how>', 'the product image, unless --lab is given')
      .choices(['build', 'existing'])
      .default('build'),
  );

async function main(options: Options): Promise<void> {
  const installation =
    options.lab === undefined
      ? await Installation.create(OWN_LAB, options.image)
      : await Installation.find(options.lab);
  try {
    console.log(
      options.throughput === true
        ? await compareProxyThroughput(installation.lab.name, options.n)
        : report(await measure(installation, options)),
    );
  } finally {
    if (options.lab === undefined) await installation.lab.down();
  }
}

async function measure(installation: Installation, options: Options): Promise<readonly Seen[]> {
  await useRealtimePriority();
  const pair = new ManagedPair(installation, fileWith(options.pooling));
  await pair.create();
  const uri = await pair.uri();
  const direct = await installation.pgswarm('connect', pair.cluster, '--with-password', '--direct');
  const writer = new Writer(direct);
  await writer.start();
  const name = 'pgswarm_endpoint_bench';
  await installation.pgswarm(
    ...[
      'psql',
      pair.cluster,
      '--',
      '-qc',
      `create table if not exists ${name} (client text, id int)`,
    ],
  );
  const clients = Array.from(
    { length: options.clients },
    (_, index) => new PlainClient({ uri, table: name, name: `c${index}`, pauseMs: options.pause }),
  );
  for (const client of clients) client.start();
  const seen: Seen[] = [];
  try {
    for (let count = 0; count < options.n; count += 1) {
      await Promise.all(clients.map(async (client) => await client.untilWritten(SETTLED_ROWS)));
      seen.push(await changePrimary(pair, options.change, { writer, clients }));
    }
  } finally {
    await Promise.all([...clients.map(async (client) => await client.stop()), writer.stop()]);
  }
  await pair.restore();
  return seen;
}

interface Writing {
  readonly writer: Writer;
  readonly clients: readonly PlainClient[];
}

async function changePrimary(
  pair: ManagedPair,
  change: Options['change'],
  { writer, clients }: Writing,
): Promise<Seen> {
  const sinceMs = performance.now();
  const errorsBefore = errorsOf(clients);
  const { server } = writer;
  if (server === null) throw new Error('the writer is not connected');
  const isOver = writer
    .waitForOtherServer(server, WAIT_MAX_MS)
    .then(async () => await Promise.all(clients.map(async (each) => await each.untilWritten(2))));
  if (change === 'kill') await pair.killPrimary(isOver);
  else await pair.switchOver(isOver);
  return {
    directMs: writer.longestGap(sinceMs).durationMs,
    addressMs: longestSilenceMs(clients, sinceMs),
    endpointMs: Math.max(...clients.map((client) => client.longestWait(sinceMs)?.waitMs ?? 0)),
    errors: errorsOf(clients) - errorsBefore,
  };
}

/** Returns the longest period in which no client received a response. */
function longestSilenceMs(clients: readonly PlainClient[], sinceMs: number): number {
  const times = clients
    .flatMap(({ answers }) => answers.map(({ atMs }) => atMs))
    .filter((atMs) => atMs > sinceMs)
    .toSorted((a, b) => a - b);
  return Math.max(...times.slice(1).map((atMs, index) => atMs - times[index]!));
}

const errorsOf = (clients: readonly PlainClient[]): number =>
  clients.reduce((sum, { errors }) => sum + errors.length, 0);

function fileWith(pooling: Options['pooling']): string {
  const text = readFileSync(join(repository, 'examples/pair.yaml'), 'utf8');
  const file = join(mkdtempSync(join(tmpdir(), 'pgswarm-bench-')), 'pair.yaml');
  writeFileSync(file, `${text}  endpoint: { pooling: ${pooling} }\n`);
  return file;
}

function report(seen: readonly Seen[]): string {
  const row = (name: string, values: readonly number[]): readonly string[] => {
    const { n, median, min, max } = summarise(values)!;
    return [name, String(n), ...[median, min, max].map((ms) => ms.toFixed(0))];
  };
  const rows = [
    row(
      'directly connected writer',
      seen.map(({ directMs }) => directMs),
    ),
    row(
      'all clients of the endpoint',
      seen.map(({ addressMs }) => addressMs),
    ),
    row(
      'the difference',
      seen.map(({ addressMs, directMs }) => addressMs - directMs),
    ),
    row(
      'the slowest client of the endpoint',
      seen.map(({ endpointMs }) => endpointMs),
    ),
    row(
      'the difference',
      seen.map(({ endpointMs, directMs }) => endpointMs - directMs),
    ),
  ];
  const errors = seen.reduce((sum, each) => sum + each.errors, 0);
  const head = ['downtime, ms', 'n', 'median', 'min', 'max'];
  return `${table(head, rows)}\nendpoint client errors: ${errors}`;
}

main(program.parse().opts<Options>()).catch((error: unknown) => {
  if (error instanceof LabError) process.stderr.write(`${error.message}\n`);
  else console.error(error);
  process.exitCode = 1;
});
