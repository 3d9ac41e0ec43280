/**
 * `npm run bench:busy`: checks whether CPU contention alone causes a failover. Each busy process
 * runs in its own session, because Linux allocates CPU time by session. Meanwhile, clients write to
 * a pgswarm cluster, a plain PostgreSQL server and a Patroni cluster.
 */
import { Command, Option } from 'commander';
import { spawn } from 'node:child_process';
import { type Deployment } from '../e2e/deployment';
import { joinLabCgroup, rootGroup, setLabCpuWeight } from '../lab/host-docker';
import { productImage } from '../lab/images';
import { resourceName } from '../lab/nodes';
import { note, step } from '../lab/progress';
import { LabError, pause } from '../lab/shell';
import { MatrixCluster, syncOption, type SyncMode } from '../matrix/cluster';
import { openLab } from '../matrix/open';
import { WritingClient } from '../support/client';
import { UnmanagedPair } from './unmanaged-pair';
import { PeerPair } from './peers/pair';
import { table } from './table';

interface Options {
  readonly busy: string;
  readonly seconds: number;
  readonly rest: number;
  readonly sync: SyncMode;
  readonly patroni: boolean;
  readonly share?: number;
  readonly lab: string;
  readonly image: 'build' | 'existing';
  readonly keep?: boolean;
}

/** The time allowed for all busy processes to start. */
const STARTED_MS = 5000;

const program = new Command('bench:busy')
  .option('--busy <counts>', 'busy processes, one run for each number', '40,80')
  .option('--seconds <count>', 'length of each run', Number, 600)
  .option('--rest <seconds>', 'pause before each run', Number, 20)
  .option(
    '--share <sessions>',
    'CPU weight of the lab, in busy sessions; defaults to the number of busy processes',
    Number,
  )
  .addOption(syncOption())
  .option('--no-patroni', 'skip the Patroni cluster')
  .option('--lab <name>', 'lab name', 'bench')
  .addOption(
    new Option('--image <how>', 'the product image')
      .choices(['build', 'existing'])
      .default('build'),
  )
  .option('--keep', 'leave the lab up');

interface Row {
  readonly busy: number;
  readonly what: string;
  readonly longestMs: number;
  /** The number of write pauses longer than one second. */
  readonly pauses: number;
  readonly pausedMs: number;
  /** The number of times that the primary changed. */
  readonly changes: number;
  readonly acknowledged: number;
  readonly lost: number;
}

async function main(options: Options): Promise<void> {
  const deployment = await openLab(options);
  try {
    const cluster = await MatrixCluster.create(deployment, { servers: 2, sync: options.sync });
    const place = placeOf(deployment);
    const plain = await UnmanagedPair.start(place);
    const patroni = options.patroni ? await PeerPair.start(place, 'patroni') : null;
    const servers = [
      { what: 'pgswarm', uri: cluster.uri },
      { what: 'plain PostgreSQL', uri: plain.uri },
      ...(patroni === null ? [] : [{ what: 'Patroni', uri: patroni.uri }]),
    ];
    try {
      const rows: Row[] = [];
      for (const busy of options.busy.split(',').map(Number)) {
        await step(`${busy} busy processes for ${options.seconds} s`, async () => {
          // Give the lab half of the CPU time, as systemd does for system services.
          await setLabCpuWeight(options.share ?? busy);
          // A client starved of CPU time would report pauses that the servers did not cause.
          await joinLabCgroup();
          await cluster.settled();
          await pause(options.rest * 1000);
          rows.push(...(await run(busy, options.seconds, servers)));
        });
      }
      console.log(drawn(rows));
      const hasFailedOver = rows.some(({ what, changes }) => what === 'pgswarm' && changes > 0);
      if (hasFailedOver || rows.some(({ lost }) => lost > 0)) process.exitCode = 1;
    } finally {
      await patroni?.remove();
      await plain.remove();
    }
  } finally {
    if (options.keep !== true) await deployment.lab.down();
  }
}

async function run(
  busy: number,
  seconds: number,
  servers: readonly { readonly what: string; readonly uri: string }[],
): Promise<Row[]> {
  const suffix = `busy_${busy}_${Date.now()}`;
  const clients = servers.map(({ what, uri }) => ({ what, client: clientOf(uri, suffix) }));
  for (const { client } of clients) await client.start();
  const ended = Array.from({ length: busy }, () => beBusy(seconds));
  // Starting the busy processes delays this process's writes.
  await pause(STARTED_MS);
  const sinceMs = performance.now();
  await Promise.all(ended);
  const untilMs = performance.now();
  for (const { client } of clients) await client.stop();
  return Promise.all(
    clients.map(async ({ what, client }): Promise<Row> => {
      const pauses = client.gapsOver(1000, sinceMs, untilMs);
      const { acknowledged, lost } = await client.judge();
      return {
        ...{ busy, what, acknowledged, lost },
        longestMs: client.longestGap(sinceMs, untilMs).durationMs,
        pauses: pauses.length,
        pausedMs: pauses.reduce((sum, { durationMs }) => sum + durationMs, 0),
        changes: changesOf(client, sinceMs, untilMs),
      };
    }),
  );
}

/** Counts how often writes moved to a different server. */
const changesOf = (client: WritingClient, sinceMs: number, untilMs: number): number =>
  client
    .gapsOver(0, sinceMs, untilMs)
    .filter(({ fromServer, toServer }) => toServer !== null && fromServer !== toServer).length;

const clientOf = (uri: string, table: string): WritingClient =>
  new WritingClient({ uri, table, writers: 1, stubborn: null });

/** Runs a busy loop and resolves when it exits. */
async function beBusy(seconds: number): Promise<void> {
  const begin = `echo $$ > ${rootGroup}/cgroup.procs; while :; do :; done`;
  const loop = ['timeout', String(seconds), 'sh', '-c', begin] as const;
  const child = spawn(loop[0], loop.slice(1), { detached: true, stdio: 'ignore' });
  await new Promise((resolve) => child.once('exit', resolve));
}

const placeOf = ({ lab }: Deployment): Parameters<typeof UnmanagedPair.start>[0] => ({
  daemon: lab.hostDocker,
  network: resourceName(lab.name),
  image: productImage,
});

function drawn(rows: readonly Row[]): string {
  const seconds = (ms: number): string => (ms / 1000).toFixed(2);
  return table(
    ['busy', 'writes to', 'longest pause, s', 'over 1 s', 'total, s', 'changes', 'writes', 'lost'],
    rows.map((row) => [
      ...[String(row.busy), row.what, seconds(row.longestMs), String(row.pauses)],
      ...[seconds(row.pausedMs), String(row.changes), String(row.acknowledged), String(row.lost)],
    ]),
  );
}

main(program.parse().opts<Options>()).catch((error: unknown) => {
  if (error instanceof LabError) note(error.message);
  else console.error(error);
  process.exitCode = 1;
});
