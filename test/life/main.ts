/** Runs seeded lifecycle tests against real PostgreSQL clusters (`npm run life`). */
import { mkdirSync, writeFileSync } from 'node:fs';
import { loadavg } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { keptPlace } from './kept';
import { live, type Course, type Outcome } from './live';
import { shorten } from './shorten';
import { parseSteps, stepText, type Step } from './steps/verbs';
import { begin, type Beginning } from './template';

const repository = resolve(__dirname, '../..');
const FOLDER = join(repository, '.build/life');
/** Limits the attempts to minimize a failure, because each attempt is a complete run. */
const ATTEMPTS = 15;
const LOAD_POLL_MS = 30_000;

const OPTIONS = {
  seed: { type: 'string', default: '1' },
  lives: { type: 'string', default: '1' },
  jobs: { type: 'string', default: '1' },
  'max-load': { type: 'string', default: 'Infinity' },
  minutes: { type: 'string', default: 'Infinity' },
  length: { type: 'string', default: '10' },
  steps: { type: 'string' },
  from: { type: 'string' },
  keep: { type: 'string' },
  logs: { type: 'string', default: '' },
  trace: { type: 'boolean', default: false },
  whole: { type: 'boolean', default: false },
} as const;

async function main(): Promise<number> {
  const { values } = parseArgs({ options: OPTIONS });
  const first = Number(values.seed);
  const steps = values.steps === undefined ? null : parseSteps(values.steps);
  const courses = Array.from({ length: Number(values.lives) }, (_, index) => ({
    ...{ seed: first + index, length: Number(values.length), steps },
  }));
  const program = resolve(repository, process.env['PGSWARM_DIST'] ?? 'dist', 'main.js');
  const say = values.trace ? console.log : (): void => undefined;
  const beganMs = performance.now();
  const { from, keep = null, whole } = values;
  const beginning = from === undefined ? await begin(program, say) : await keptPlace(from);
  const farm = {
    program,
    beginning,
    say,
    keep,
    isShortened: !whole,
    logs: join(FOLDER, values.logs),
  };
  const outcomes: Outcome[] = [];
  const left = courses.values();
  const isLate = (): boolean => performance.now() - beganMs > Number(values.minutes) * 60_000;
  const work = async (): Promise<void> => {
    for (const course of left) {
      while (loadavg()[0]! > Number(values['max-load']) && !isLate()) {
        // The random delay keeps waiting jobs from starting together.
        await pause(Math.random() * LOAD_POLL_MS);
      }
      if (isLate()) return;
      outcomes.push(await liveAndTell(course, farm));
    }
  };
  await Promise.all(Array.from({ length: Number(values.jobs) }, work));
  const failed = outcomes.filter(({ difference }) => difference !== null).length;
  const count = outcomes.reduce((sum, outcome) => sum + outcome.steps.length, 0);
  const minutes = ((performance.now() - beganMs) / 60_000).toFixed(1);
  const covered = [...new Set(outcomes.flatMap((outcome) => outcome.covered))].toSorted();
  if (covered.length > 0) console.log(`Overlaps covered: ${covered.join(', ')}`);
  console.log(
    `${outcomes.length} lives, ${count} steps, ${minutes} minutes: ${failed} with a difference`,
  );
  return failed === 0 ? 0 : 1;
}

interface Farm {
  readonly program: string;
  readonly beginning: Beginning;
  readonly say: (text: string) => void;
  readonly keep: string | null;
  readonly isShortened: boolean;
  /** The directory in which each failed life gets a subdirectory. */
  readonly logs: string;
}

async function liveAndTell(course: Course, farm: Farm): Promise<Outcome> {
  const logs = join(farm.logs, String(course.seed));
  const outcome = await live(course, { ...farm, logs });
  const { steps, difference, seconds, story } = outcome;
  const verdict = difference === null ? 'well ' : 'WRONG';
  console.log(`${verdict} seed ${course.seed}, ${seconds.toFixed(0)} s: ${textOf(steps)}`);
  if (difference === null) return outcome;
  mkdirSync(logs, { recursive: true });
  writeFileSync(join(logs, 'story'), story.join('\n'));
  console.log(`${difference}\nTrace and logs: ${logs}`);
  const few = farm.isShortened ? await shortened(course, steps, difference, farm) : steps;
  console.log(`To reproduce: npm run life -- --steps '${textOf(few)}'`);
  return outcome;
}

/** Minimizes the steps. A shorter sequence counts only if it causes the same kind of failure. */
async function shortened(
  course: Course,
  steps: readonly Step[],
  difference: string,
  farm: Farm,
): Promise<readonly Step[]> {
  const logs = join(farm.logs, `${course.seed}-shorter`);
  const fails = async (fewer: readonly Step[]): Promise<boolean> => {
    const outcome = await live({ ...course, steps: fewer }, { ...farm, logs, keep: null });
    return outcome.difference !== null && kindOf(outcome.difference) === kindOf(difference);
  };
  return await shorten(steps, fails, ATTEMPTS);
}

/**
 * Classifies a failure by its first line and CLI errors, ignoring values that vary between runs.
 */
const kindOf = (difference: string): string =>
  difference
    .split('\n')
    .filter((line, index) => index === 0 || line.startsWith('pgswarm:'))
    .join()
    .replace(/--(time|name|xid|lsn) \S+|[\dA-F/]*\d[\dA-F/:.TZ]*/g, '');

const textOf = (steps: readonly Step[]): string => steps.map(stepText).join(' ');

main().then(
  (code) => process.exit(code),
  (error: unknown) => {
    console.error(error);
    process.exit(1);
  },
);
