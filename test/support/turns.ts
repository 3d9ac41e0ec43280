/**
 * Slow variations of other tests run in rotation. `npm test` runs about a fifth of them, selected
 * by the commit. `npm run test:all`, or running a file directly, includes all of them.
 */
const TURN = process.env['PGSWARM_TURN'] ?? 'all';

export type Turn = 1 | 2 | 3 | 4 | 5;

export const isNow = (...turns: readonly Turn[]): boolean =>
  TURN === 'all' || turns.some((turn) => TURN === String(turn));

export const itInTurn = (turn: Turn, title: string, test: Mocha.AsyncFunc): void =>
  void (isNow(turn) ? it : it.skip)(title, test);

export const describeInTurn = (
  turn: Turn,
  title: string,
  tests: (this: Mocha.Suite) => void,
): void => void (isNow(turn) ? describe : describe.skip)(title, tests);

/** Defines a suite that is too slow for any single turn. */
export const describeInFullRun = (title: string, tests: (this: Mocha.Suite) => void): void =>
  void (TURN === 'all' ? describe : describe.skip)(title, tests);
