/**
 * `npm run bench:idle`: measures the CPU time and memory of clusters without clients. The baselines are
 * the previous release, and Patroni with etcd.
 */
import { Command, Option } from 'commander';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Deployment, ROOT } from '../e2e/deployment';
import { buildRelease, deployRelease } from '../e2e/earlier-release';
import { pause, run } from '../lab/shell';
import { hostsOf, measureIdle, type Host, type Idle } from './idle';
import { Installation } from './installation';
import { PeerPair } from './peers/pair';
import { summarise } from './statistics';
import { table } from './table';

interface Options {
  readonly lab: string;
  readonly n: number;
  readonly seconds: number;
  readonly settle: number;
  readonly only: readonly string[];
}

type Measure = (hosts?: readonly Host[]) => Promise<void>;

async function createFromInit(deployment: Deployment, checkout: string): Promise<void> {
  const env = { ...process.env, DOCKER_HOST: await deployment.manager() };
  const cli = [process.execPath, join(checkout, 'dist/main.js')];
  const file = deployment.file('idle.yaml', await run([...cli, 'init', 'idle'], { env }));
  await run([...cli, 'apply', '-f', file], { env });
  await deployment.ready('idle');
}

async function createPairs(deployment: Deployment, count: number): Promise<void> {
  const example = readFileSync(join(ROOT, 'examples/pair.yaml'), 'utf8');
  for (let index = 0; index < count; index += 1) {
    const text = example
      .replaceAll('orders', `idle${index}`)
      .replaceAll('} }', `}, port: ${5500 + index} }`);
    await deployment.mustPgswarm('apply', '-f', deployment.directFile('idle.yaml', text));
    await deployment.ready(`idle${index}`);
  }
}

/** The release comes last, because it replaces the operators. */
const SUBJECTS: Record<string, (deployment: Deployment, measure: Measure) => Promise<void>> = {
  init: (deployment, measure) => createFromInit(deployment, ROOT).then(() => measure()),
  pair: (deployment, measure) => createPairs(deployment, 1).then(() => measure()),
  'ten-pairs': (deployment, measure) => createPairs(deployment, 10).then(() => measure()),
  patroni: async ({ lab }, measure) => {
    const pair = await PeerPair.start((await Installation.find(lab.name)).place, 'patroni');
    await measure([pair.host]).finally(() => pair.remove());
  },
  'init-previous': async (deployment, measure) => {
    const checkout = await buildRelease();
    if (checkout === null) throw new Error('this clone lacks the previous release');
    await deployRelease(deployment, checkout);
    await createFromInit(deployment, checkout);
    await measure();
  },
};

function formatRow(
  name: string,
  samples: readonly Idle[][],
  counts: (each: Idle) => boolean,
): string[] {
  const cells = (['processorPercent', 'proportionalMb'] as const).map((field) => {
    const sums = samples.map((all) =>
      all.filter(counts).reduce((sum, each) => sum + each[field], 0),
    );
    const { median, min, max } = summarise(sums)!;
    return `${median.toFixed(1)} (${min.toFixed(1)}–${max.toFixed(1)})`;
  });
  return [name, String(samples.length), ...cells];
}

async function main({ lab, n, seconds, settle, only }: Options): Promise<void> {
  const deployment = await Deployment.open(lab);
  for (const [name, subject] of Object.entries(SUBJECTS).filter(([each]) => only.includes(each))) {
    await deployment.clear();
    await subject(deployment, async (hosts = hostsOf(deployment.lab)) => {
      await pause(settle * 1000);
      const samples: Idle[][] = [];
      while (samples.length < n) samples.push(await measureIdle(hosts, seconds));
      const programs = [...new Set(samples.flat().map(({ program }) => program))].toSorted();
      const rows = [
        ...programs.map((each) => formatRow(each, samples, ({ program }) => program === each)),
        formatRow('all except Docker', samples, ({ program }) => program !== 'Docker'),
      ];
      console.log(table([name, 'n', 'CPU, % of a core', 'PSS, MB'], rows));
    });
  }
}

const names = Object.keys(SUBJECTS);
const command = new Command('bench:idle')
  .requiredOption('--lab <name>', 'the lab to use; its clusters are deleted')
  .option('-n <count>', 'samples for each subject', Number, 3)
  .option('--seconds <count>', 'the length of a sample', Number, 20)
  .option('--settle <seconds>', 'the wait before the first sample', Number, 60)
  .addOption(new Option('--only <names...>', 'measure only these').choices(names).default(names));

main(command.parse().opts<Options>()).catch((error: unknown) => {
  console.error(error);
  process.exitCode = 1;
});
