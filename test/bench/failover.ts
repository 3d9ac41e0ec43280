/**
 * `npm run bench:failover`: measures write downtime, time to restore redundancy and data loss after
 * a primary fails, for the main faults of the fault matrix. The baseline is a scripted, immediate
 * response to a crash, measured in the same run.
 */
import { Command, Option } from 'commander';
import { writeFileSync } from 'node:fs';
import { cpus } from 'node:os';
import { join } from 'node:path';
import { type Deployment } from '../e2e/deployment';
import { productImage } from '../lab/images';
import { resourceName } from '../lab/nodes';
import { note, step } from '../lab/progress';
import { LabError, pause } from '../lab/shell';
import { repository } from '../lab/stage';
import { cellsNamed } from '../matrix/cells';
import { MatrixCluster, shapesOf, syncOption, type SyncMode } from '../matrix/cluster';
import { openLab } from '../matrix/open';
import { violations } from '../matrix/result';
import { runMatrix, type Outcome } from '../matrix/run-matrix';
import { measureCrashLimit, type CrashLimit } from './crash-baseline';
import { hostsOf, measureIdle } from './idle';
import { failoverTable, failoverMarkdown } from './failover-report';

interface Options {
  readonly n: number;
  readonly cells: string;
  readonly servers?: string;
  readonly sync: SyncMode;
  readonly rest: number;
  readonly lab: string;
  readonly image: 'build' | 'existing';
  readonly markdown?: string;
  readonly keep?: boolean;
}

const mainCells = [
  'postmaster-kill',
  'container-kill',
  'manager-kill',
  'manager-freeze',
  'node-kill',
  'node-kill-operator-moved',
  'node-cut',
  'node-freeze',
  'node-kill-swarm-leader',
  'node-kill-lead-moved',
];

/** Used both as the settling time and as the measurement period. */
const steadySeconds = 30;

const program = new Command('bench:failover')
  .option('-n <count>', 'repetitions of each fault on each cluster', Number, 10)
  .option('--cells <names>', 'fault matrix cells to run', mainCells.join(','))
  .addOption(
    new Option('--servers <count>', 'measure only the cluster of this size').choices(['2', '3']),
  )
  .addOption(syncOption())
  .option('--rest <seconds>', 'pause before each fault', Number, 6)
  .option('--lab <name>', 'lab name', 'bench')
  .addOption(
    new Option('--image <how>', 'the product image')
      .choices(['build', 'existing'])
      .default('build'),
  )
  .option('--markdown <file>', 'also write the results to a Markdown file')
  .option('--keep', 'leave the lab up');

async function main(options: Options): Promise<void> {
  const deployment = await openLab(options);
  try {
    const limits = await step('measuring the baseline', () => limit(deployment, options.n));
    const steadyPercent = await step('measuring an idle cluster', () =>
      steady(deployment, options.sync),
    );
    const outcome = await runMatrix(deployment, {
      shapes: shapesOf(options),
      cells: cellsNamed(options.cells.split(',')),
      repeat: options.n,
      restMs: options.rest * 1000,
      logs: join(repository, '.build/bench-failover'),
      keepAll: false,
    });
    const figures = { limits, results: outcome.results, steadyPercent };
    console.log(failoverTable(figures));
    if (options.markdown !== undefined) {
      writeFileSync(options.markdown, failoverMarkdown(figures, circumstances(options)));
    }
    if (!isClean(outcome)) process.exitCode = 1;
  } finally {
    if (options.keep !== true) await deployment.lab.down();
  }
}

const limit = ({ lab }: Deployment, n: number): Promise<CrashLimit[]> => {
  const network = resourceName(lab.name);
  return measureCrashLimit({ daemon: lab.hostDocker, network, image: productImage }, n);
};

/** Measures the CPU use of heartbeats, leases and decisions in an idle three-server cluster. */
async function steady(deployment: Deployment, sync: SyncMode): Promise<number> {
  await (await MatrixCluster.create(deployment, { servers: 3, sync })).settled();
  await pause(steadySeconds * 1000);
  const idle = await measureIdle(hostsOf(deployment.lab), steadySeconds);
  return idle
    .filter(({ program }) => program === 'operator' || program === 'instance')
    .reduce((sum, { processorPercent }) => sum + processorPercent, 0);
}

/** Describes the command, date and hardware for readers of the report. */
const circumstances = ({ n, cells, servers, sync }: Options): string => {
  const chosen = cells === mainCells.join(',') ? '' : ` --cells ${cells}`;
  const size = servers === undefined ? '' : ` --servers ${servers}`;
  const mode = sync === 'default' ? '' : ` --sync ${sync}`;
  const cores = cpus();
  const date = new Date().toISOString().slice(0, 10);
  const machine = `${cores.length} cores (${cores[0]?.model.trim() ?? 'unknown'})`;
  return `\`npm run bench:failover -- -n ${n}${size}${mode}${chosen}\`, ${date}, three nodes on one machine with ${machine}`;
};

function isClean({ results, failures }: Outcome): boolean {
  const wrong = results.flatMap((result) =>
    violations(result).map((text) => `${result.cell.name} ${result.repetition}: ${text}`),
  );
  for (const text of [...failures, ...wrong]) note(text);
  return failures.length + wrong.length === 0;
}

main(program.parse().opts<Options>()).catch((error: unknown) => {
  if (error instanceof LabError) note(error.message);
  else console.error(error);
  process.exitCode = 1;
});
