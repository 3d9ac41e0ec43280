/** Runs seeded lifecycle tests against real PostgreSQL clusters (`npm run life` and `npm run hunt`). */
import { randomInt } from 'node:crypto';
import { loadavg } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { huntInSimulation } from '../sim/farm';
import { keptPlace } from './kept';
import { layoutText, parseLayout } from './layout';
import { live, type Course, type Outcome } from './live';
import { shorten } from './shorten';
import { describeSituations } from './situations';
import { parseSteps, stepText, type Step } from './steps/verbs';
import { begin, type Beginning } from './template';
import { drawLayoutFor, themeOf, type Hunt } from './themes';

const repository = resolve(__dirname, '../..');
const FOLDER = join(repository, '.build/life');
/** Limits the attempts to minimize a failure, because each attempt is a complete run. */
const ATTEMPTS = 15;
const LENGTH = 10;
const HUNT_LENGTH = 16;
const LOAD_POLL_MS = 30_000;

const OPTIONS = {
  hunt: { type: 'boolean', default: false },
  layout: { type: 'string' },
  theme: { type: 'string' },
  without: { type: 'string', default: '' },
  bail: { type: 'boolean', default: false },
  seed: { type: 'string' },
  lives: { type: 'string' },
  jobs: { type: 'string', default: '1' },
  'max-load': { type: 'string', default: 'Infinity' },
  minutes: { type: 'string', default: 'Infinity' },
  length: { type: 'string' },
  steps: { type: 'string' },
  from: { type: 'string' },
  keep: { type: 'string' },
  logs: { type: 'string', default: '' },
  trace: { type: 'boolean', default: false },
  whole: { type: 'boolean', default: false },
} as const;

type Values = ReturnType<typeof parseArgs<{ options: typeof OPTIONS }>>['values'];

function huntOf({ theme: name, layout, without }: Values, seed: number): Hunt {
  // Only `mixed` suits every layout.
  const theme = themeOf(seed, name ?? (layout === undefined ? undefined : 'mixed'));
  return {
    theme,
    layout: layout === undefined ? drawLayoutFor(theme, seed) : parseLayout(layout),
    without: without.split(','),
  };
}

const firstSeed = ({ seed, layout = '', hunt }: Values): number =>
  Number(seed ?? /^\d+$/.exec(layout)?.[0] ?? (hunt ? randomInt(1_000_000_000) : 1));

/** A hunt begins at a new seed, draws a layout for each life, and runs until its time is up. */
function* listCourses(values: Values): Generator<Course> {
  const { hunt, lives, length, minutes, steps } = values;
  const first = firstSeed(values);
  const count = Number(lives ?? (hunt && minutes !== 'Infinity' ? Infinity : 1));
  for (let next = first; next < first + count; next += 1) {
    yield {
      seed: next,
      length: Number(length ?? (hunt ? HUNT_LENGTH : LENGTH)),
      steps: steps === undefined ? null : parseSteps(steps),
      hunt: hunt ? huntOf(values, next) : null,
    };
  }
}

async function main(): Promise<number> {
  const { values } = parseArgs({ options: OPTIONS });
  const program = resolve(repository, process.env['PGSWARM_DIST'] ?? 'dist', 'main.js');
  const say = values.trace ? console.log : (): void => undefined;
  const beganMs = performance.now();
  const { from, keep = null, whole } = values;
  const shared = values.hunt
    ? null
    : await (from === undefined ? begin(program, say) : keptPlace(from));
  const beginningOf = async ({ hunt }: Course): Promise<Beginning> =>
    shared ?? (await begin(program, say, hunt?.layout));
  const farm = {
    program,
    say,
    keep,
    isShortened: !whole,
    logs: join(FOLDER, values.logs),
  };
  const outcomes: Outcome[] = [];
  const simulated: number[] = [];
  const left = listCourses(values);
  const isLate = (): boolean =>
    performance.now() - beganMs > Number(values.minutes) * 60_000 ||
    (values.bail && outcomes.some(({ difference }) => difference !== null));
  const work = async (): Promise<void> => {
    for (let next = left.next(); next.done !== true; next = left.next()) {
      const course = next.value;
      while (loadavg()[0]! > Number(values['max-load']) && !isLate()) {
        // The random delay keeps waiting jobs from starting together.
        await pause(Math.random() * LOAD_POLL_MS);
      }
      if (isLate()) return;
      outcomes.push(await liveAndTell(course, { ...farm, beginning: await beginningOf(course) }));
      if (values.hunt && values.minutes !== 'Infinity') {
        simulated.push(await huntInSimulation(course.seed));
      }
    }
  };
  await Promise.all(Array.from({ length: Number(values.jobs) }, work));
  const failed = outcomes.filter(({ difference }) => difference !== null).length;
  const count = outcomes.reduce((sum, outcome) => sum + outcome.steps.length, 0);
  const minutes = ((performance.now() - beganMs) / 60_000).toFixed(1);
  const covered = [...new Set(outcomes.flatMap((outcome) => outcome.covered))].toSorted();
  if (covered.length > 0) console.log(`Overlaps covered: ${covered.join(', ')}`);
  if (values.hunt) console.log(describeSituations(outcomes.map(({ reached }) => reached)));
  console.log(
    `${outcomes.length} lives, ${count} steps, ${minutes} minutes: ${failed} with a difference`,
  );
  const violations = simulated.reduce((sum, each) => sum + each, 0);
  if (simulated.length > 0) {
    console.log(`${simulated.length} rounds of the simulation: ${violations} violations`);
  }
  return failed + violations === 0 ? 0 : 1;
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
  const { steps, difference, seconds } = outcome;
  const verdict = difference === null ? 'well ' : 'WRONG';
  const { seed, hunt } = course;
  const minute = (process.uptime() / 60).toFixed(1);
  const drawn =
    hunt === null ? '' : ` (${hunt.theme}; ${layoutText(hunt.layout)}; minute ${minute})`;
  console.log(`${verdict} seed ${seed}${drawn}, ${seconds.toFixed(0)} s: ${textOf(steps)}`);
  if (difference === null) return outcome;
  console.log(`${difference}\nTrace and logs: ${logs}`);
  const few = farm.isShortened ? await shortened(course, steps, difference, farm) : steps;
  const command = hunt === null ? 'life --' : `hunt -- --layout ${layoutText(hunt.layout)}`;
  console.log(`To reproduce: npm run ${command} --seed ${seed} --steps '${textOf(few)}'`);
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
    const isSame = outcome.difference !== null && kindOf(outcome.difference) === kindOf(difference);
    if (isSame) console.log(`Seed ${course.seed} also fails with: ${textOf(fewer)}`);
    return isSame;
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
    .map((line) => line.replace(/(differs from the model).*/, '$1'))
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
