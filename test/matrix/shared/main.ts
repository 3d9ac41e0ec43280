/**
 * Injects faults into several shared-storage clusters at once (`npm run test:shared-storage`).
 * Exits with code 1 on split-brain or if an acknowledged row is missing.
 */
import { Command, Option } from 'commander';
import { summarise } from '../../bench/statistics';
import { table } from '../../bench/table';
import { SharedDisk } from '../../e2e/shared-disk';
import { type Deployment } from '../../e2e/deployment';
import { errorMessage } from '../../../src/core/base/errors';
import { note, step } from '../../lab/progress';
import { LabError, waitFor } from '../../lab/shell';
import { openLab } from '../open';
import { randomOf } from '../random';
import { nodeOf, SharedCluster } from './cluster';
import { gapSince, lateWrites } from './judge';

interface Options {
  readonly rounds: number;
  readonly clusters: number;
  readonly minutes: number;
  readonly seed: number;
  readonly lab: string;
  readonly image: 'build' | 'existing';
  readonly keep?: boolean;
}

interface World {
  readonly deployment: Deployment;
  readonly disk: SharedDisk;
}

/** A cluster whose primary is on the affected node. */
interface Hit {
  readonly cluster: SharedCluster;
  readonly primary: string;
}

interface Fault {
  /** The old primary stays reachable for a while, so only a new timeline proves a promotion. */
  readonly mayGoOn?: true;
  readonly strike: (node: string, world: World, hits: readonly Hit[]) => Promise<unknown>;
  /** Runs once all clusters accept writes again. */
  readonly repair: (node: string, world: World) => Promise<unknown>;
}

const nothing = async (): Promise<void> => await Promise.resolve();
const SERVER_COUNT = 3;
const nextServer = (server: string): string => `pg${(Number(server.slice(2)) % SERVER_COUNT) + 1}`;

const FAULTS: Readonly<Record<string, Fault>> = {
  'node switched off': {
    strike: async (node, { deployment }) => await deployment.lab.kill(node),
    repair: async (node, { deployment, disk }) => {
      await deployment.lab.start(node);
      await disk.mount(node);
    },
  },
  'node frozen': {
    strike: async (node, { deployment }) => await deployment.lab.freeze(node),
    repair: async (node, { deployment }) => await deployment.lab.thaw(node),
  },
  'node cut off': {
    strike: async (node, { deployment }) => await deployment.lab.cut(node),
    repair: async (node, { deployment }) => await deployment.lab.heal(node),
  },
  'node cut off from the others only': {
    mayGoOn: true,
    strike: async (node, { deployment: { lab } }) => {
      for (const other of lab.nodes()) if (other !== node) await lab.cut(node, { from: other });
    },
    repair: async (node, { deployment }) => await deployment.lab.heal(node),
  },
  'container killed': {
    strike: async (_node, _world, hits) =>
      await Promise.all(hits.map(({ cluster, primary }) => cluster.killPrimary(primary))),
    repair: nothing,
  },
  switchover: {
    mayGoOn: true,
    strike: async (_node, _world, hits) =>
      await Promise.all(hits.map(({ cluster, primary }) => cluster.promote(nextServer(primary)))),
    repair: nothing,
  },
};

const program = new Command('test:shared-storage')
  .option('--rounds <count>', 'number of rounds, each with a fault on one node', Number, 40)
  .option('--clusters <count>', 'number of concurrent clusters', Number, 5)
  .option('--minutes <count>', 'time limit for starting new rounds', Number, 60)
  .option('--seed <number>', 'seed for the order of the faults', Number, 1)
  .option('--lab <name>', 'name of the lab', 'matrix')
  .addOption(
    new Option('--image <how>', 'whether to build the product image or use the existing one')
      .choices(['build', 'existing'])
      .default('build'),
  )
  .option('--keep', 'leave the lab running');

async function main(options: Options): Promise<void> {
  const deployment = await openLab(options);
  const disk = await SharedDisk.create(deployment.lab);
  if (disk === null) throw new LabError('mkfs.xfs or losetup is missing on this machine.');
  const world = { deployment, disk };
  const clusters = Array.from(
    { length: options.clusters },
    (_, index) => new SharedCluster(deployment, index + 1),
  );
  const gaps = new Map<string, number[]>();
  let wrong = 0;
  try {
    for (const cluster of clusters) await step(`creating ${cluster.name}`, () => cluster.create());
    const random = randomOf(options.seed);
    const endMs = performance.now() + options.minutes * 60_000;
    for (let round = 0; round < options.rounds && performance.now() < endMs; round += 1) {
      const names = Object.keys(FAULTS);
      const name = names[random() % names.length] ?? '';
      const found = await oneRound(world, clusters, FAULTS[name]);
      gaps.set(name, [...(gaps.get(name) ?? []), ...found.gaps]);
      wrong += found.problems.length;
      const seconds = found.gaps.map((ms) => (ms / 1000).toFixed(1)).join(' ');
      note(`${round + 1}. ${name}: ${seconds} s of write downtime${found.problems.join('')}`);
    }
    for (const cluster of clusters) await cluster.ready();
  } catch (error) {
    wrong += 1;
    note(`FAILED: ${errorMessage(error)}`);
  } finally {
    for (const cluster of clusters) await cluster.stopWriters();
    await deployment.lab.repair();
    for (const cluster of clusters) await cluster.remove();
    await disk.remove();
    if (options.keep !== true) await deployment.lab.down();
  }
  const rows = [...gaps].map(([name, values]) => {
    const { n = 0, median = NaN, min = NaN, max = NaN } = summarise(values) ?? {};
    return [name, String(n), ...[median, min, max].map((ms) => (ms / 1000).toFixed(1))];
  });
  console.log(table(['fault', 'n', 'median write downtime (s)', 'min', 'max'], rows));
  console.log(wrong === 0 ? 'No data loss or split-brain was detected.' : `${wrong} failures`);
  if (wrong > 0) process.exitCode = 1;
}

async function oneRound(
  world: World,
  clusters: readonly SharedCluster[],
  fault: Fault | undefined,
): Promise<{ readonly gaps: readonly number[]; readonly problems: readonly string[] }> {
  if (fault === undefined) throw new Error('unknown fault');
  const all = await Promise.all(
    clusters.map(async (cluster) => ({ cluster, primary: await cluster.ready() })),
  );
  const node = nodeOf(mostFrequent(all.map(({ primary }) => primary)));
  const hits = all.filter(({ primary }) => nodeOf(primary) === node);
  const sinceMs = performance.now();
  const before = hits.map(({ cluster }) => cluster.timelineSince(0) ?? 0);
  await fault.strike(node, world, hits);
  const struckMs = performance.now();
  const isWritten = ({ cluster }: Hit, index: number): boolean =>
    (cluster.timelineSince(struckMs) ?? 0) > (fault.mayGoOn ? (before[index] ?? 0) : 0);
  await waitFor(
    'writes to every cluster',
    180_000,
    async () => await Promise.resolve(hits.every(isWritten) ? true : undefined),
  );
  const gaps = hits.map(({ cluster }) =>
    gapSince(cluster.acknowledged, sinceMs, performance.now()),
  );
  await fault.repair(node, world);
  // Restore all managers first, or the next fault could cause a loss of quorum.
  await world.deployment.lab.repair();
  const problems: string[] = [];
  for (const { cluster } of all) {
    await cluster.ready();
    const [late, missing] = [lateWrites(cluster.acknowledged).length, await cluster.missing()];
    if (late > 0) {
      problems.push(`\n   FAILED: ${cluster.name}: split-brain affected ${late} writes`);
    }
    if (missing > 0) problems.push(`\n   FAILED: ${cluster.name}: ${missing} rows are missing`);
  }
  return { gaps, problems };
}

function mostFrequent(values: readonly string[]): string {
  const countOf = (value: string): number => values.filter((each) => each === value).length;
  return values.toSorted((a, b) => countOf(b) - countOf(a))[0] ?? '';
}

main(program.parse().opts<Options>()).catch((error: unknown) => {
  if (error instanceof LabError) process.stderr.write(`${error.message}\n`);
  else console.error(error);
  process.exitCode = 1;
});
