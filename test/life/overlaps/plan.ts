/** Distributes the allowed cells of the table of conflicts over a fixed number of lives. */
import { CONFLICTS } from '../../../src/core/availability/operations/table';
import { type Background } from './action';
import { ACTIONS, cellName, type Pair } from './overlap';

export const LIVES = 60;

export interface Cell {
  readonly name: string;
  readonly pair: Pair;
}

/** These replace the first action with the right column and the first with the right row. */
const SPECIAL: Readonly<Record<string, Pair>> = {
  'decision during import': ['import', 'cancel-import'],
  'deletion during import': ['cancelled-import', 'delete'],
  'restore during restore': ['restored', 'restore'],
  'repair during rollback': ['rollback', 'repair-stopped'],
};

/** Faults are not in the table. Each ordinary life ends with one of them. */
const FAULTS = ['kill-primary', 'kill-standby'];
const INTERRUPTED = [
  'switchover',
  'update',
  'restart',
  'reclone',
  'backup',
  'file-load',
  'restore',
];

function findPair(request: string, operation: string): Pair {
  const actions = Object.entries(ACTIONS).filter(([name]) => name !== 'cancel-import');
  const first = actions.find(([, { runsAs }]) => runsAs === operation);
  const second = actions.find(([, { requests }]) => requests?.some((each) => each === request));
  if (first !== undefined && second !== undefined) return [first[0], second[0]];
  throw new Error(`no pair of actions covers the allowed cell "${cellName(request, operation)}"`);
}

export const ALLOWED_CELLS: readonly Cell[] = Object.entries(CONFLICTS).flatMap(([request, row]) =>
  Object.entries(row)
    .filter(([, { verdict }]) => verdict === 'allow')
    .map(([operation]) => {
      const name = cellName(request, operation);
      return { name, pair: SPECIAL[name] ?? findPair(request, operation) };
    }),
);

export const backgroundOf = ([first, second]: Pair): Background =>
  ACTIONS[first]!.needs ?? ACTIONS[second]!.needs ?? 'ordinary';

const isFinal = (pair: Pair): boolean => pair.some((name) => ACTIONS[name]!.isFinal === true);

/** Returns the pairs of each life. All pairs of a life have the same background. */
export function planLives(): readonly (readonly Pair[])[] {
  const all: readonly Pair[] = [
    ...ALLOWED_CELLS.map(({ pair }) => pair),
    ['cutover', 'reopen-source'],
    ['cutover', 'kill-primary'],
  ];
  const pairs = [...new Map(all.map((pair) => [pair.join(), pair])).values()];
  const finals = pairs.filter(isFinal);
  const faults = Array.from({ length: LIVES - finals.length }, (_, index): Pair => [
    INTERRUPTED[index % INTERRUPTED.length]!,
    FAULTS[index % FAULTS.length]!,
  ]);
  const lives = [...faults, ...finals].map((last) => [last]);
  for (const pair of pairs.filter((each) => !isFinal(each))) {
    const [shortest] = lives
      .filter(([other]) => backgroundOf(other!) === backgroundOf(pair))
      .toSorted((a, b) => a.length - b.length);
    shortest!.unshift(pair);
  }
  return lives;
}
