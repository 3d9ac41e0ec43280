/** Runs seeds in parallel, with one worker process per CPU. */
import { spawn } from 'node:child_process';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { type Family } from './families';
import { type Violation } from './run';
import { LOADER } from '../support/loader';

export interface FarmOptions {
  readonly from: number;
  readonly seeds: number;
  readonly servers: 2 | 3 | null;
  readonly family?: Family;
  readonly onViolation: (violation: Violation) => void;
}

export interface BatchResult {
  readonly seeds: number;
  readonly violations: readonly Violation[];
  readonly events: number;
  readonly simulatedMs: number;
}

/** The result of one seed, printed by a worker as one line. */
export interface SeedResult {
  readonly violation: Violation | null;
  readonly events: number;
  readonly simulatedMs: number;
}

const WORKER = join(__dirname, 'worker.ts');
/**
 * The simulation allocates many short-lived objects, so it benefits from a larger young generation.
 */
const NODE_OPTIONS = ['--max-semi-space-size=64', ...LOADER];

/** Worker `n` of `m` takes every `m`-th seed. */
export async function runSeedsInParallel(options: FarmOptions): Promise<BatchResult> {
  const workers = Math.min(availableParallelism(), Math.max(1, Math.floor(options.seeds / 20)));
  const lines: SeedResult[] = [];
  const take = (line: SeedResult): void => {
    lines.push(line);
    if (line.violation !== null) options.onViolation(line.violation);
  };
  await Promise.all(
    Array.from({ length: workers }, (_, index) => runWorker(options, index, workers, take)),
  );
  const sum = (of: (line: SeedResult) => number): number =>
    lines.reduce((total, line) => total + of(line), 0);
  return {
    seeds: lines.length,
    violations: lines.flatMap(({ violation }) => (violation === null ? [] : [violation])),
    events: sum(({ events }) => events),
    simulatedMs: sum(({ simulatedMs }) => simulatedMs),
  };
}

/** Workers are replaced after this many seeds, because simulations leak memory. */
const SEEDS_PER_PROCESS = 500;

async function runWorker(
  options: FarmOptions,
  index: number,
  workers: number,
  take: (line: SeedResult) => void,
): Promise<void> {
  const end = options.from + options.seeds;
  const step = SEEDS_PER_PROCESS * workers;
  for (let from = options.from + index; from < end; from += step) {
    const { servers, family = 'faults' } = options;
    await runProgram([family, from, Math.min(from + step, end), workers, servers ?? 0], take);
  }
}

async function runProgram(
  plan: readonly (number | string)[],
  take: (line: SeedResult) => void,
): Promise<void> {
  const child = spawn(process.execPath, [...NODE_OPTIONS, WORKER, ...plan.map(String)], {
    stdio: ['ignore', 'pipe', 'inherit'],
    env: { ...process.env, TS_NODE_PROJECT: join(__dirname, 'tsconfig.json') },
  });
  createInterface(child.stdout).on('line', (line) => take(JSON.parse(line) as SeedResult));
  const code = await new Promise<number | null>((resolve, reject) => {
    child.once('error', reject);
    child.once('close', resolve);
  });
  if (code !== 0) throw new Error(`a simulation worker exited with code ${String(code)}`);
}

const HUNT_SEEDS = 5;

/** The option of `npm run sim` for each family. The type keeps a new family from being left out. */
const FLAGS: Readonly<Record<Family, string>> = {
  faults: '',
  edits: ' --edits',
  interruptions: ' --interruptions',
  lasting: ' --lasting',
  partitions: ' --partitions',
  requests: ' --requests',
  swarm: ' --swarm',
};

/** Runs a few seeds of each family for one life of the hunt, and returns the number of violations. */
export async function huntInSimulation(life: number): Promise<number> {
  let count = 0;
  for (const [family, flag] of Object.entries(FLAGS) as [Family, string][]) {
    const onViolation = ({ seed, invariant, what }: Violation): void => {
      count += 1;
      console.log(
        `WRONG simulation, ${invariant}: ${what}\nTo reproduce: npm run sim --${flag} --replay ${seed} --trace`,
      );
    };
    await runSeedsInParallel({
      family,
      from: life * HUNT_SEEDS,
      seeds: HUNT_SEEDS,
      servers: null,
      onViolation,
    });
  }
  return count;
}
