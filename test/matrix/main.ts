/**
 * Runs every fault on a real Swarm while clients record their writes (`npm run test:matrix`). Exits
 * with code 1 if an invariant is violated.
 */
import { Command, Option } from 'commander';
import { join } from 'node:path';
import { note } from '../lab/progress';
import { LabError } from '../lab/shell';
import { repository } from '../lab/stage';
import { CELLS, cellsNamed, type Cell } from './cells';
import { shapesOf, syncOption, type SyncMode } from './cluster';
import { openLab } from './open';
import { randomCells } from './random';
import { summaryTable } from './report';
import { violations } from './result';
import { runMatrix } from './run-matrix';

interface Options {
  readonly cells?: string;
  readonly repeat: number;
  readonly random?: number;
  readonly seed: number;
  readonly servers?: '2' | '3';
  readonly sync: SyncMode;
  readonly rest: number;
  readonly lab: string;
  readonly image: 'build' | 'existing';
  readonly logs: string;
  readonly allLogs?: boolean;
  readonly keep?: boolean;
}

const program = new Command('test:matrix')
  .option(
    '--cells <names>',
    `comma-separated cells to run: ${CELLS.map(({ name }) => name).join(', ')}`,
  )
  .option('--repeat <count>', 'repetitions of each cell', Number, 1)
  .option('--random <count>', 'run this many randomly chosen cells', Number)
  .option('--seed <number>', 'seed for --random', Number, 1)
  .addOption(new Option('--servers <count>').choices(['2', '3']))
  .addOption(syncOption())
  .option('--rest <seconds>', 'pause before each fault', Number, 6)
  .option('--lab <name>', 'name of the lab', 'matrix')
  .addOption(
    new Option('--image <how>', 'whether to build the product image or use the existing one')
      .choices(['build', 'existing'])
      .default('build'),
  )
  .option(
    '--logs <folder>',
    'directory for the logs of failed repetitions',
    join(repository, '.build/matrix'),
  )
  .option('--all-logs', 'also save the logs of successful repetitions')
  .option('--keep', 'leave the lab running');

async function main(options: Options): Promise<void> {
  const deployment = await openLab(options);
  try {
    const { results, failures } = await runMatrix(deployment, {
      shapes: shapesOf(options),
      cells: chosen(options),
      repeat: options.repeat,
      restMs: options.rest * 1000,
      logs: options.logs,
      keepAll: options.allLogs === true,
    });
    console.log(summaryTable(results));
    const wrong = results.filter((result) => violations(result).length > 0).length;
    const figure = `${results.length - wrong} repetitions passed, ${wrong + failures.length} failed`;
    console.log([...failures, figure].join('\n'));
    if (wrong + failures.length > 0) process.exitCode = 1;
  } finally {
    if (options.keep !== true) await deployment.lab.down();
  }
}

function chosen({ cells, random, seed }: Options): readonly Cell[] {
  const named = cells === undefined ? CELLS : cellsNamed(cells.split(','));
  // Exclude cells that need a separate cluster, because they would interrupt the sequence.
  const usable = named.filter(
    ({ needs }) => needs?.smallVolumeMb === undefined && needs?.hasLoopDisks !== true,
  );
  return random === undefined ? named : randomCells(usable, random, seed);
}

main(program.parse().opts<Options>()).catch((error: unknown) => {
  if (error instanceof LabError) note(error.message);
  else console.error(error);
  process.exitCode = 1;
});
