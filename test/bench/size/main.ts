/**
 * `npm run bench:size`: checks the targets for large and old clusters. Each case runs at a base
 * size and at ten times that size, together with its baseline.
 */
import { Command, Option } from 'commander';
import { run } from '../../lab/shell';
import { repository } from '../../lab/stage';
import { table } from '../table';
import { measureArchive } from './archive';
import { measureBackups } from './backup';
import { measureDatabase } from './database';
import { measureFiles, METHODS } from './files';
import { measureLatency } from './latency';
import { type Case, type Row, type SizeOptions } from './results';
import { measureSoak } from './soak';
import { measureThroughput } from './throughput';
import { measureWalUploads } from './wal-upload';

const CASES: Readonly<Record<string, Case>> = {
  archive: measureArchive,
  files: measureFiles,
  database: measureDatabase,
  backup: measureBackups,
  'wal-upload': measureWalUploads,
  throughput: measureThroughput,
  latency: measureLatency,
  soak: measureSoak,
};

const DATA_KINDS = ['pgbench', 'mixed'];

const program = new Command('bench:size')
  .addOption(
    new Option('--only <cases...>', 'run only these cases')
      .choices(Object.keys(CASES))
      .default(Object.keys(CASES)),
  )
  .option('--lab <name>', 'the lab to use; it is left running', 'bench')
  .option(
    '--factors <list>',
    'multiples of the base sizes',
    (text) => text.split(',').map(Number),
    [1, 10],
  )
  .option(
    '-n <count>',
    'repetitions of each timed operation; 0 skips the switchovers of the database case',
    Number,
    3,
  )
  .addOption(
    new Option('--methods <names...>', 'backup methods for the files case')
      .choices(Object.keys(METHODS))
      .default(Object.keys(METHODS)),
  )
  .addOption(
    new Option('--data <kinds...>', 'the databases for the backup case')
      .choices(DATA_KINDS)
      .default(DATA_KINDS),
  )
  .option('--crashes <count>', 'primary crashes per database size', Number, 10)
  .option(
    '--rejoin-load <seconds>',
    'stop the load this long after each crash, so that a small machine rejoins sooner',
    Number,
  )
  .option(
    '--minutes <count>',
    'duration of the latency and soak cases (default: 10 and 120)',
    Number,
  );

/** A failing case loses only its remaining rows. */
async function main({
  only,
  ...options
}: SizeOptions & { only: readonly string[] }): Promise<boolean> {
  await run(['npm', 'run', 'build', '--', '--noCheck'], { cwd: repository });
  const rows: Row[] = [];
  for (const name of only) {
    try {
      for await (const row of CASES[name]?.(options) ?? []) {
        console.error(`  ${row.what}: ${row.result}`);
        rows.push(row);
      }
    } catch (error) {
      console.error(error);
      rows.push({ what: name, result: 'failed', target: 'completes', isMet: false });
    }
  }
  const verdict = ({ isMet }: Row): string => (isMet === undefined ? '' : isMet ? 'met' : 'MISSED');
  console.log(
    table(
      ['case', 'result', 'target', ''],
      rows.map((row) => [row.what, row.result, row.target ?? '', verdict(row)]),
    ),
  );
  return rows.every(({ isMet }) => isMet !== false);
}

main(program.parse().opts()).then(
  (isMet) => process.exit(isMet ? 0 : 1),
  (error: unknown) => {
    console.error(error);
    process.exit(1);
  },
);
