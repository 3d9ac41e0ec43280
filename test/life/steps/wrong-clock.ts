/** A standby's clock that stays wrong during the following steps. */
import { setTimeout as pause } from 'node:timers/promises';
import { type Random } from '../../sim/kernel/random';
import { type Life } from '../life';
import { ordinarily, type Verb } from './verb';

const MINUTE_MS = 60_000;
const ERRORS_MS = [10, 5 * 60, 2 * 24 * 60].map((minutes) => minutes * MINUTE_MS);
/** clock.cjs reads the shift every 200 ms. */
const NOTICED_WITHIN_MS = 1000;

/**
 * Only the instance manager's clock can be shifted. On a real primary, the commit timestamps would be wrong
 * too, so the clock is corrected before any other step, which might promote the standby.
 */
const KEEPS_PRIMARY =
  /^(traffic|commit|switch|(blocked-)?backup|full|extend|increment|verify|sample-.*|drop|reshape|before-drop)$/;

async function shift(life: Life, server: string, byMs: number): Promise<void> {
  life.say(`setting the clock of ${server} to differ by ${byMs / MINUTE_MS} minutes`);
  life.place.shiftServerClock(server, byMs);
  await pause(NOTICED_WITHIN_MS);
}

export async function correctClockBefore(life: Life, verb: string): Promise<void> {
  const { wrongClock, ...model } = life.model;
  if (wrongClock === undefined || KEEPS_PRIMARY.test(verb)) return;
  await shift(life, wrongClock.server, 0);
  life.model = model;
}

async function setWrongClock(life: Life, random: Random): Promise<void> {
  const server = random.pick(life.standbys);
  const byMs = random.pick([-1, -1, 1]) * random.pick(ERRORS_MS);
  await shift(life, server, byMs);
  life.model = { ...life.model, wrongClock: { server, byMs } };
  // After a checkpoint, the WAL of the next backup has no commit that could contradict its time.
  if (random.chance(0.7)) await life.sql('app', 'checkpoint');
}

export const WRONG_CLOCKS: Readonly<Record<string, Verb>> = {
  'wrong-clock': { weight: ordinarily(12), act: setWrongClock },
};
