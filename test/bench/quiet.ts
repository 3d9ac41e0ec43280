/**
 * `npm run bench:quiet`: performs routine work on the cluster from `pgswarm init`, and lists every
 * alert and notification. There should be none.
 */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { type AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import { Command, Option } from 'commander';
import { dump, load } from 'js-yaml';
import { type Notification } from '../../src/core/reporting/notifications/types';
import { deployPrometheus, removePrometheus } from '../e2e/deploy-prometheus';
import { type Deployment } from '../e2e/deployment';
import { findPrometheus } from '../integration/support/prometheus';
import { note, step } from '../lab/progress';
import { LabError, pause } from '../lab/shell';
import { openLab, type LabChoice } from '../matrix/open';
import { WritingClient } from '../support/client';

interface Options extends LabChoice {
  readonly minutes: number;
  readonly rest: number;
}

interface ClusterFile {
  readonly spec: {
    primary: string;
    readonly postgres: { readonly parameters: Record<string, string | number> };
    readonly servers: { readonly name: string; readonly node: object; readonly port: number }[];
  };
}

type Task = readonly [name: string, perform: () => Promise<unknown>];

/** The volumes of a removed server outlast its cluster, so each run needs its own name. */
const CLUSTER = `quiet-${Date.now().toString(36)}`;
const SECRET = 'quiet-notify';

const program = new Command('bench:quiet')
  .option('--lab <name>', 'use this lab, and leave it up', 'bench')
  .option('--minutes <count>', 'how long to work', Number, 60)
  .option('--rest <seconds>', 'pause after each task', Number, 90)
  .addOption(new Option('--image <source>').choices(['build', 'existing']).default('build'));

function listTasks(deployment: Deployment, file: ClusterFile): readonly Task[] {
  const { spec } = file;
  const { parameters } = spec.postgres;
  const run = (command: string) => async () => await deployment.mustPgswarm(command, CLUSTER);
  const edit = (change: () => unknown) => async () => {
    change();
    await apply(deployment, file);
  };
  const other = (): string => (spec.primary === 'pg1' ? 'pg2' : 'pg1');
  const node = spec.servers[2]!.node;
  let count = 0;
  return [
    ['backup', run('backup')],
    ['switchover', edit(() => (spec.primary = other()))],
    ['drill', run('drill')],
    [
      'adding a server',
      edit(() => spec.servers.push({ name: `extra${++count}`, node, port: 5440 })),
    ],
    ['restart of the operator leader', async () => await deployment.killLeader()],
    ['removing a server', edit(() => spec.servers.pop())],
    ['rolling update', edit(() => (parameters['max_connections'] = 100 + count))],
    ['reload', edit(() => (parameters['work_mem'] = `${4 + count}MB`))],
  ];
}

async function apply(deployment: Deployment, file: ClusterFile): Promise<void> {
  const path = deployment.directFile(`${CLUSTER}.yaml`, dump(file));
  await deployment.mustPgswarm('apply', '-f', path, '--wait', '600');
}

async function main(options: Options): Promise<void> {
  const programs = findPrometheus();
  if (programs === null) throw new LabError('Prometheus is not installed; run npm test first');
  const deployment = await openLab(options);
  const received: string[] = [];
  let heartbeats = 0;
  const receiver = createServer((request, response) => {
    if (request.method === 'GET') heartbeats += 1;
    else {
      void json(request).then((body) => {
        const { notifications } = body as { readonly notifications: readonly Notification[] };
        received.push(
          ...notifications.map(({ at, summary, message }) => `${at} ${summary}: ${message}`),
        );
      });
    }
    response.end();
  });
  const address = deployment.addressForNodes();
  await once(receiver.listen(0, address).unref(), 'listening');
  const url = `http://${address}:${(receiver.address() as AddressInfo).port}`;
  await deployment.secret(SECRET, `json ${url}\nheartbeat ${url}\n`);
  await deployment.mustPgswarm('install', '--notify', SECRET);
  const prometheus = await deployPrometheus(deployment, programs, '15s');
  // Prometheus keeps the series of earlier runs in its volume.
  const startMs = performance.now();
  const range = (): string => `[${Math.ceil(performance.now() - startMs)}ms]`;
  const file = load(await deployment.mustPgswarm('init', CLUSTER)) as ClusterFile;
  await step('creating the cluster', () => apply(deployment, file));
  const uri = (await deployment.mustPgswarm('connect', CLUSTER, '--with-password')).trim();
  const client = new WritingClient({ uri, table: 'quiet', writers: 1, stubborn: null });
  await client.start();
  const tasks = listTasks(deployment, file);
  const endMs = performance.now() + options.minutes * 60_000;
  const listAlerts = async (): Promise<readonly string[]> =>
    (await prometheus.query(`count_over_time(ALERTS{alertstate="firing"}${range()})`)).map(
      (series) => JSON.stringify(series),
    );
  let done = 0;
  for (; performance.now() < endMs; done += 1) {
    await step(...tasks[done % tasks.length]!);
    await pause(options.rest * 1000);
    note(`alarms so far: ${[...(await listAlerts()), ...received].join('; ') || 'none'}`);
  }
  await client.stop();
  const { acknowledged, lost } = await client.judge();
  const alarms = [...(await listAlerts()), ...received];
  console.log(`${done} tasks, ${heartbeats} heartbeats, ${acknowledged} writes, ${lost} lost`);
  console.log([`${alarms.length} alerts and notifications`, ...alarms].join('\n'));
  await deployment.clear();
  await removePrometheus(deployment);
  await deployment.mustPgswarm('install', '--no-notify');
  if (alarms.length > 0 || lost > 0 || heartbeats === 0) process.exitCode = 1;
}

main(program.parse().opts<Options>()).catch((error: unknown) => {
  console.error(error instanceof LabError ? error.message : error);
  process.exit(1);
});
