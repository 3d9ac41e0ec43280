/** Executes the steps of one run and returns its outcome. */
import { appendFileSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { errorMessage } from '../../src/core/base/errors';
import { Random } from '../sim/kernel/random';
import { checkStructure } from './amcheck';
import { checkCopies, finalCopies } from './checks/copies';
import { RetentionWatch } from './checks/retention';
import { WritableWatch } from './checks/writable';
import { wantedOf } from './layout';
import { Difference, Life } from './life';
import { Place } from './place/place';
import { keepPlace } from './kept';
import { situationsOf, type Situation } from './situations';
import { settle } from './settle';
import { nextStep, ORDINARY_VERBS, VERBS, type Step } from './steps/verbs';
import { correctClockBefore } from './steps/wrong-clock';
import { type Beginning } from './template';
import { drawSteps, type Hunt } from './themes';

/** Defines a run by its seed or by an explicit list of steps. */
export interface Course {
  readonly seed: number;
  readonly length: number;
  /** If null, the steps are generated from the seed. */
  readonly steps: readonly Step[] | null;
  /** If null, the life has three servers, an off-site copy and the ordinary steps. */
  readonly hunt: Hunt | null;
}

export interface Outcome {
  readonly steps: readonly Step[];
  /** The failure message, or null if the run passed. */
  readonly difference: string | null;
  readonly seconds: number;
  readonly covered: readonly string[];
  readonly reached: readonly Situation[];
}

export interface LifeOptions {
  readonly program: string;
  readonly beginning: Beginning;
  /** The file in which to save the cluster at the end of the run, or null to discard it. */
  readonly keep: string | null;
  /** The directory for the logs of a failed run. */
  readonly logs: string;
  readonly say: (text: string) => void;
}

export async function live(course: Course, options: LifeOptions): Promise<Outcome> {
  const beganMs = performance.now();
  const { program, beginning, logs, keep } = options;
  const place = await Place.open(program, {
    template: beginning.template,
    hasPublisher: course.hunt === null,
  });
  const say = (text: string): void => {
    const line = `${((performance.now() - beganMs) / 1000).toFixed(1).padStart(6)}  ${text}`;
    appendFileSync(join(place.root, 'logs/story'), `${line}\n`);
    options.say(line);
  };
  const life = new Life(place, beginning, say);
  const steps: Step[] = [];
  let difference: string | null = null;
  const writable = new WritableWatch(place);
  const retention = new RetentionWatch(life);
  try {
    await start(life);
    retention.check();
    for (const step of following(course, life)) {
      steps.push(step);
      await perform(life, step);
      writable.check();
      retention.check();
    }
    await finish(life, new Random(course.seed), { writable, keep });
  } catch (error) {
    difference = error instanceof Difference ? error.message : trouble(error);
    say(difference);
  }
  await writable.stop();
  rmSync(logs, { recursive: true, force: true });
  if (difference !== null) {
    mkdirSync(logs, { recursive: true });
    writeFileSync(join(logs, 'seen'), await place.examine());
  }
  await place.close(difference === null ? null : logs);
  const seconds = (performance.now() - beganMs) / 1000;
  const reached = [...(life.layout === null ? [] : situationsOf(life.layout)), ...life.reached];
  return { steps, difference, seconds, covered: [...life.covered], reached };
}

async function start(life: Life): Promise<void> {
  await settle(life);
  if (life.layout === null) return;
  await life.apply({ ...wantedOf(life.layout), primary: life.primary });
  await settle(life);
}

async function perform(life: Life, { verb, seed }: Step): Promise<void> {
  const { bucket } = life.place;
  const hasInheritedFault = bucket.fault !== null;
  life.say(`── ${verb}.${seed}`);
  await correctClockBefore(life, verb);
  await VERBS[verb]!.act(life, new Random(seed));
  await settle(life);
  if (hasInheritedFault) bucket.fault = null;
}

async function finish(
  life: Life,
  random: Random,
  { writable, keep }: { readonly writable: WritableWatch; readonly keep: string | null },
): Promise<void> {
  life.place.bucket.fault = null;
  if (life.model.restored !== null) {
    if (keep !== null) {
      await keepPlace(life, keep);
      return;
    }
    await perform(life, { verb: 'undo', seed: 1 });
  }
  if (life.model.unstartable !== undefined) await perform(life, { verb: 'repair', seed: 1 });
  if (life.layout !== null) await perform(life, { verb: 'clone', seed: random.integer(1, 9999) });
  await checkStructure(life, random);
  const { copies, problem } = await finalCopies(life);
  // Killing the servers ensures that an orderly shutdown does not complete the copies.
  await Promise.all([
    writable.stop(),
    keep === null ? life.place.swarm.end() : keepPlace(life, keep),
  ]);
  writable.check();
  await checkCopies(life, copies);
  if (problem !== null) throw new Difference(problem);
}

function* following({ seed, length, steps, hunt }: Course, life: Life): Generator<Step> {
  for (const step of steps ?? []) {
    // A shortened life can lack the step that made this one possible.
    if (life.layout === null || VERBS[step.verb]!.weight(life.model) > 0) yield step;
  }
  if (steps !== null) return;
  const random = new Random(seed);
  const drawn = hunt === null ? null : drawSteps(hunt, seed, life);
  for (let count = 0; count < length; count += 1) {
    yield drawn?.next().value ?? nextStep(ORDINARY_VERBS, life.model, random);
  }
}

/**
 * Formats an unexpected error. SQL errors also fail the run, because all generated statements are
 * valid.
 */
const trouble = (error: unknown): string =>
  error instanceof Error ? (error.stack ?? errorMessage(error)) : errorMessage(error);
