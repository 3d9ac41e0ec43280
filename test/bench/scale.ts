/**
 * `npm run bench:scale`: measures one operator's resource use with many clusters. It runs the real
 * operator against a fake Docker API and servers that send real heartbeats without PostgreSQL.
 */
import { type ChildProcess } from 'node:child_process';
import { Command } from 'commander';
import { note, seconds } from '../lab/progress';
import { pairs, ROOT_KEY } from './scale/clusters';
import { DockerStandIn } from './scale/docker';
import * as programs from './scale/programs';
import { type Round, type Watched } from './scale/programs';
import { head, row, type Figures, type FullRound } from './scale/report';
import { prepareOperatorEnvironment, rerunInNamespaces } from './scale/namespaces';

interface Options {
  readonly n: readonly number[];
  readonly seconds: number;
  readonly rounds: number;
  readonly profile?: string;
}

const DOCKER_SOCKET = '/run/docker.sock';
/** The timeout for the operator's first decision on all clusters. */
const START_MAX_MS = 120_000;

async function measure(clusters: number, options: Options): Promise<Figures> {
  const docker = new DockerStandIn(pairs(clusters));
  await docker.listen(DOCKER_SOCKET);
  const fleet = programs.startPart('fleet', clusters);
  const children = [fleet];
  const started = (child: ChildProcess): ChildProcess => {
    children.push(child);
    return child;
  };
  try {
    const bare = started(programs.startPart('bare', clusters));
    await programs.waitForMessage(fleet);
    const baseline = await programs.watch(bare, options.seconds);
    await programs.end(bare);
    const operator = started(
      programs.startOperator(clusters, {
        dockerSocket: DOCKER_SOCKET,
        nodeFlags: profiling(options.profile),
      }),
    );
    const { wallMs: startMs } = (await programs.waitForMessage(operator, START_MAX_MS)) as Round;
    note(`${clusters} clusters: decided after ${seconds(startMs)}`);
    await programs.watch(operator, options.seconds);
    const [steady, rounds]: [Watched[], FullRound[]] = [[], []];
    while (rounds.length < options.rounds) {
      steady.push(await programs.watch(operator, options.seconds));
      rounds.push(await fullRound(operator, docker));
    }
    return { clusters, startMs, baseline, steady, rounds };
  } finally {
    // Stop the servers first, because they would otherwise search for a new operator leader.
    for (const child of children) await programs.end(child);
    docker.close();
  }
}

const profiling = (folder: string | undefined): readonly string[] =>
  folder === undefined ? [] : ['--cpu-prof', `--cpu-prof-dir=${folder}`];

/** Announces a node change, which makes the operator observe and reconcile every cluster. */
async function fullRound(operator: ChildProcess, docker: DockerStandIn): Promise<FullRound> {
  const armed = programs.waitForMessage(operator);
  operator.send('count from now');
  await armed;
  const before = docker.requests;
  const over = programs.waitForMessage(operator);
  docker.announce('node', 'n1');
  const round = (await over) as Round;
  return { ...round, requests: docker.requests - before };
}

async function main(): Promise<void> {
  const options = new Command('bench:scale')
    .option(
      '-n <counts>',
      'comma-separated cluster counts',
      (text) => text.split(',').map(Number),
      [1, 10, 100, 500],
    )
    .option('--seconds <count>', 'duration of each measurement', Number, 20)
    .option('--rounds <count>', 'number of measurements', Number, 3)
    .option('--profile <folder>', 'write a CPU profile of the operator for Chromium DevTools')
    .parse()
    .opts<Options>();
  const alone = rerunInNamespaces();
  if (alone !== null) {
    process.exitCode = alone;
    return;
  }
  prepareOperatorEnvironment(ROOT_KEY);
  console.log(head);
  for (const clusters of options.n) console.log(row(await measure(clusters, options)));
}

main().then(
  () => process.exit(),
  (error: unknown) => {
    console.error(error);
    process.exit(1);
  },
);
