/** Runs the lives that cover the table of conflicts (`npm run life:overlaps`). */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { errorMessage } from '../../../src/core/base/errors';
import { Random } from '../../sim/kernel/random';
import { WritableWatch } from '../checks/writable';
import { Difference } from '../life';
import { UpgradeLife } from '../major-upgrade/upgrade-life';
import { Place } from '../place/place';
import { LAYOUTS, prepareBackground } from './background';
import { ACTIONS, overlap, type Pair } from './overlap';
import { ALLOWED_CELLS, backgroundOf, planLives } from './plan';

const repository = resolve(__dirname, '../../..');
const PROGRAM = resolve(repository, process.env['PGSWARM_DIST'] ?? 'dist', 'main.js');
/** Most operations on a small database end soon after this. */
const MAX_DELAY_MS = 400;

const OPTIONS = {
  seed: { type: 'string', default: '0' },
  jobs: { type: 'string', default: '1' },
  pairs: { type: 'string' },
} as const;

interface Course {
  readonly number: number;
  readonly seed: number;
  readonly pairs: readonly Pair[];
}

interface Outcome extends Pick<UpgradeLife, 'covered' | 'refused'> {
  readonly hasPassed: boolean;
}

async function run(life: UpgradeLife, { seed, pairs }: Course): Promise<void> {
  const writable = new WritableWatch(life.place);
  try {
    const rows = await prepareBackground(life, backgroundOf(pairs[0]!));
    const options = { random: new Random(seed), rows, maxDelayMs: MAX_DELAY_MS };
    for (const pair of pairs) {
      life.say(`── ${pair.join('+')}`);
      await overlap(life, pair, options);
      writable.check();
    }
  } finally {
    await writable.stop();
  }
}

async function live(course: Course): Promise<Outcome> {
  const { number, seed, pairs } = course;
  const [layout, wanted] = Object.entries(LAYOUTS)[seed % Object.keys(LAYOUTS).length]!;
  const logs = join(repository, '.build/life/overlaps', String(number));
  rmSync(logs, { recursive: true, force: true });
  mkdirSync(logs, { recursive: true });
  const [story, startedMs] = [[] as string[], performance.now()];
  const place = await Place.open(PROGRAM);
  const life = new UpgradeLife(place, wanted, (line) => story.push(line));
  const problem = await run(life, course).then(
    () => null,
    (error: unknown) =>
      error instanceof Difference ? error.message : ((error as Error).stack ?? errorMessage(error)),
  );
  writeFileSync(join(logs, 'story'), `${story.join('\n')}\n`);
  if (problem !== null) writeFileSync(join(logs, 'seen'), await place.examine());
  await place.close(problem === null ? null : logs);
  const seconds = ((performance.now() - startedMs) / 1000).toFixed(0);
  const text = pairs.map((pair) => pair.join('+')).join(' ');
  console.log(
    `${problem === null ? 'well ' : 'WRONG'} ${number}, ${layout}, ${seconds} s: ${text}`,
  );
  if (problem !== null) console.log(`${problem}\nTrace and logs: ${logs}`);
  return { hasPassed: problem === null, covered: life.covered, refused: life.refused };
}

function printCoverage(outcomes: readonly Outcome[]): void {
  const passed = outcomes.filter(({ hasPassed }) => hasPassed);
  const names = ALLOWED_CELLS.map(({ name }) => name);
  const reached = names.filter((name) => passed.some(({ covered }) => covered.has(name)));
  const refused = reached.filter((name) =>
    passed.every((each) => each.refused.has(name) || !each.covered.has(name)),
  );
  const missed = names.filter((name) => !reached.includes(name));
  console.log(`Covered ${reached.length} of ${names.length} allowed cells: ${reached.join(', ')}`);
  if (refused.length > 0) console.log(`The request failed in: ${refused.join(', ')}`);
  if (missed.length < reached.length) console.log(`Not covered: ${missed.join(', ')}`);
}

function parsePair(text: string): Pair {
  const [first = '', second = ''] = text.split('+');
  if (ACTIONS[first]?.runsAs !== undefined && second in ACTIONS) return [first, second];
  throw new Error(`invalid pair "${text}". The actions are: ${Object.keys(ACTIONS).join(', ')}`);
}

async function main(): Promise<number> {
  const { values, positionals } = parseArgs({ options: OPTIONS, allowPositionals: true });
  const lives = values.pairs === undefined ? planLives() : [values.pairs.split(' ').map(parsePair)];
  const courses = lives
    .map((pairs, index) => ({ number: index + 1, seed: Number(values.seed) + index + 1, pairs }))
    .filter(({ number }) => positionals.length === 0 || positionals.includes(String(number)))
    .values();
  const outcomes: Outcome[] = [];
  const work = async (): Promise<void> => {
    for (const course of courses) outcomes.push(await live(course));
  };
  await Promise.all(Array.from({ length: Number(values.jobs) }, work));
  printCoverage(outcomes);
  const failed = outcomes.filter(({ hasPassed }) => !hasPassed).length;
  console.log(`${outcomes.length} lives: ${failed} with a difference`);
  return failed === 0 ? 0 : 1;
}

// Pending long polls of the operator would keep the process alive.
main().then(
  (code) => process.exit(code),
  (error: unknown) => {
    console.error(error);
    process.exit(1);
  },
);
