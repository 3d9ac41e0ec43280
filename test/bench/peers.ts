/**
 * `npm run bench:peers`: measures write downtime during switchovers and failovers. It compares
 * pgswarm with Patroni and repmgr (at their defaults) and a scripted baseline in a single run.
 */
import { Command, Option } from 'commander';
import { join } from 'node:path';
import { step } from '../lab/progress';
import { repository } from '../lab/stage';
import { UnmanagedPair } from './unmanaged-pair';
import { Installation } from './installation';
import { type Place } from './load';
import { ManagedPair } from './managed-pair';
import { PeerPair, type Tool } from './peers/pair';
import { runPhase, type PhaseOptions, type Subject } from './phase';
import { gapSummary } from './results';
import { table } from './table';

interface Options {
  readonly lab: string;
  readonly n: number;
  readonly lost: number;
  readonly clients: number;
  readonly only: readonly string[];
}

/** A cluster that supports switchovers and simulated primary failures. */
interface Pair {
  readonly uri: string;
  readonly switchOver: (isOver: Promise<unknown>) => Promise<unknown>;
  readonly killPrimary: (isOver: Promise<unknown>) => Promise<unknown>;
  readonly remove: () => Promise<void>;
}

interface Scenario extends Pick<PhaseOptions, 'n' | 'load'> {
  readonly what: string;
  readonly change: 'switchOver' | 'killPrimary';
}

const PGBENCH_SCALE = 10;

async function managed(installation: Installation, file: string): Promise<Pair> {
  const cluster = new ManagedPair(installation, file);
  await cluster.create();
  return {
    uri: await cluster.uri(),
    switchOver: (over) => cluster.switchOver(over),
    killPrimary: (over) => cluster.killPrimary(over),
    remove: () => cluster.remove(),
  };
}

async function byHand(place: Place, options: { readonly archive: boolean }): Promise<Pair> {
  const pair = await UnmanagedPair.start(place, options);
  return {
    uri: pair.uri,
    switchOver: () => pair.switchOver(),
    killPrimary: () => pair.crash('promote'),
    remove: () => pair.remove(),
  };
}

async function underTool(place: Place, tool: Tool): Promise<Pair> {
  const pair = await PeerPair.start(place, tool);
  return {
    uri: pair.uri,
    switchOver: (over) => pair.switchOver(over),
    killPrimary: (over) => pair.killPrimary(over),
    remove: () => pair.remove(),
  };
}

type Start = (installation: Installation) => Promise<Pair>;

const subjects: Readonly<Record<string, Start>> = {
  'by hand, no archive': ({ place }) => byHand(place, { archive: false }),
  'by hand': ({ place }) => byHand(place, { archive: true }),
  pgswarm: (installation) => managed(installation, join(__dirname, 'peers/pair.yaml')),
  'pgswarm, default': (installation) =>
    managed(installation, join(repository, 'examples/pair.yaml')),
  'pgswarm, 3 synchronous': (installation) =>
    managed(installation, join(__dirname, 'peers/trio.yaml')),
  repmgr: ({ place }) => underTool(place, 'repmgr'),
  Patroni: ({ place }) => underTool(place, 'patroni'),
};
const names = Object.keys(subjects);

const program = new Command('bench:peers')
  .requiredOption('--lab <name>', 'use this lab, with its operator, and leave it up')
  .option('-n <count>', 'switchovers per tool', Number, 6)
  .option('--lost <count>', 'primary failures per tool', Number, 3)
  .option(
    '--clients <count>',
    'pgbench clients for the switchovers under load; 0 skips them',
    Number,
    4,
  )
  .addOption(
    new Option('--only <names...>', 'measure only these tools').choices(names).default(names),
  );

/** Prints the results collected so far even if the benchmark fails. */
async function main(options: Options): Promise<void> {
  const rows: string[][] = [];
  try {
    await measure(options, rows);
  } finally {
    // Group the rows by scenario.
    rows.sort(([one = ''], [other = '']) => one.localeCompare(other));
    console.log(table(['write downtime, ms', 'under', 'n', 'median', 'min', 'max', 'lost'], rows));
  }
}

async function measure(options: Options, rows: string[][]): Promise<void> {
  const installation = await Installation.find(options.lab);
  const { n, lost, clients } = options;
  const load = { clients, scale: PGBENCH_SCALE };
  const scenarios: readonly Scenario[] = [
    { what: 'switchover', n, load: null, change: 'switchOver' },
    { what: `switchover, pgbench -c ${clients}`, n: clients && n, load, change: 'switchOver' },
    { what: 'primary lost', n: lost, load: null, change: 'killPrimary' },
  ];
  for (const name of options.only) {
    let pair: Pair | undefined;
    for (const scenario of scenarios.filter((each) => each.n > 0)) {
      try {
        pair ??= await step(`starting: ${name}`, async () => subjects[name]?.(installation));
        if (pair !== undefined) {
          rows.push(await measureRow(name, pair, scenario, installation.place));
        }
      } catch (error) {
        // The failure may have broken the pair, so the next scenario gets a new one.
        console.error(error);
        rows.push([scenario.what, name, '0', 'failed', '', '', '']);
        if (name.startsWith('pgswarm')) process.exitCode = 1;
        await pair?.remove();
        pair = undefined;
      }
    }
    await pair?.remove();
  }
}

async function measureRow(
  name: string,
  pair: Pair,
  { what, n, load, change }: Scenario,
  place: Place,
): Promise<string[]> {
  const subject: Subject<unknown> = { name, uri: pair.uri, switchOver: pair[change] };
  const phase = await step(`${name}: ${what}`, () => runPhase(subject, { n, load, place }));
  const { median = NaN, min = NaN, max = NaN } = gapSummary(phase) ?? {};
  const figures = [median, min, max].map((ms) => ms.toFixed(0));
  return [what, name, String(n), ...figures, String(phase.lost)];
}

main(program.parse().opts<Options>()).catch((error: unknown) => {
  console.error(error);
  process.exitCode = 1;
});
