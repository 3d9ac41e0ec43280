/** `npm run sim` runs a range of seeds, or replays one seed with an optional trace. */
import { parseArgs } from 'node:util';
import { FAMILIES } from './families';
import { runSeedsInParallel, type FarmOptions } from './farm';
import { type Outcome, type RunOptions, type Violation } from './run';

async function main(): Promise<number> {
  const { values } = parseArgs({
    options: {
      seeds: { type: 'string', default: '1000' },
      from: { type: 'string', default: '1' },
      servers: { type: 'string' },
      replay: { type: 'string' },
      trace: { type: 'boolean', default: false },
      lasting: { type: 'boolean', default: false },
      partitions: { type: 'boolean', default: false },
      swarm: { type: 'boolean', default: false },
      requests: { type: 'boolean', default: false },
      edits: { type: 'boolean', default: false },
      interruptions: { type: 'boolean', default: false },
    },
  });
  const servers = values.servers === undefined ? null : values.servers === '2' ? 2 : 3;
  const family =
    (['edits', 'interruptions', 'lasting', 'partitions', 'requests', 'swarm'] as const).find(
      (name) => values[name],
    ) ?? 'faults';
  const run: Run = async (seed, trace) => await FAMILIES[family](seed, { servers, trace });
  return values.replay === undefined
    ? await runMany(
        { from: Number(values.from), seeds: Number(values.seeds), servers, family },
        run,
      )
    : await replay(Number(values.replay), run, values.trace ? print : null);
}

type Run = (seed: number, trace: RunOptions['trace']) => Promise<Outcome>;

async function replay(seed: number, run: Run, trace: RunOptions['trace']): Promise<number> {
  const { violation, faults } = await run(seed, trace);
  console.log(`seed ${seed}: ${faults.join(', ')}`);
  console.log(violation === null ? 'no invariant was violated' : formatViolation(violation));
  return violation === null ? 0 : 1;
}

async function runMany(options: Omit<FarmOptions, 'onViolation'>, run: Run): Promise<number> {
  const { seeds, family = 'faults' } = options;
  const beganAtMs = performance.now();
  const onViolation = (violation: Violation): void => console.log(formatViolation(violation));
  const { violations, events, simulatedMs } = await runSeedsInParallel({
    ...options,
    onViolation,
  });
  const seconds = (performance.now() - beganAtMs) / 1000;
  const [hours, perSeed] = [simulatedMs / 3_600_000, Math.round(events / seeds)];
  console.log(
    `${seeds} seeds in ${seconds.toFixed(0)} s: ${hours.toFixed(1)} simulated hours, ${perSeed} events per seed, ${violations.length} violations`,
  );
  const [first] = violations;
  if (first !== undefined) await showLast(first, run, family === 'faults' ? '' : `--${family} `);
  return violations.length === 0 ? 0 : 1;
}

/** Prints the end of a seed's trace. */
async function showLast({ seed }: Violation, run: Run, flags: string): Promise<void> {
  const last: (readonly [number, string, string])[] = [];
  const trace: RunOptions['trace'] = (...line) => {
    last.push(line);
    if (last.length > LAST_LINES) last.shift();
  };
  await run(seed, trace);
  console.log(
    `\nLast events of seed ${seed}; for the full trace, run: npm run sim -- ${flags}--replay ${seed} --trace`,
  );
  for (const line of last) print(...line);
}

const LAST_LINES = 60;

const formatViolation = ({ seed, atMs, invariant, what }: Violation): string =>
  `seed ${seed}, ${(atMs / 1000).toFixed(3)} s, ${invariant}: ${what}`;

function print(atMs: number, who: string, text: string): void {
  console.log(`${atMs.toFixed(1).padStart(10)} ${who.padEnd(14)} ${text}`);
}

void main().then((code) => {
  process.exitCode = code;
});
