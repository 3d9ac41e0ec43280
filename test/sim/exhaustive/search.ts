/** A breadth-first search of all reachable states, which finds the shortest path to each violation. */

export interface Model<State> {
  readonly initial: readonly State[];
  readonly successors: (state: State) => Iterable<readonly [string, State]>;
  /** Describes the invariant that the state violates, or returns null. */
  readonly check: (state: State) => string | null;
}

export interface SearchResult<State> {
  readonly states: readonly State[];
  readonly violations: readonly string[];
}

interface Visit<State> {
  readonly state: State;
  readonly step: string;
  readonly parent: Visit<State> | null;
}

const pathTo = <State>({ parent, step }: Visit<State>): string =>
  parent === null ? step : `${pathTo(parent)}; ${step}`;

export function search<State>({ initial, successors, check }: Model<State>): SearchResult<State> {
  const visits = new Map<string, Visit<State>>(
    initial.map((state) => [JSON.stringify(state), { state, step: 'start', parent: null }]),
  );
  const violations = new Map<string, string>();
  let count = 0;
  for (const visit of visits.values()) {
    count += 1;
    const what = check(visit.state);
    if (what !== null) {
      if (!violations.has(what)) violations.set(what, `${what} (state ${count}): ${pathTo(visit)}`);
      continue;
    }
    for (const [step, state] of successors(visit.state)) {
      const key = JSON.stringify(state);
      if (!visits.has(key)) visits.set(key, { state, step, parent: visit });
    }
  }
  return {
    states: [...visits.values()].map(({ state }) => state),
    violations: [...violations.values()],
  };
}

/** Caches a pure function of plain data. */
export function memoize<Input, Output>(
  compute: (input: Input) => Output,
): (input: Input) => Output {
  const known = new Map<string, Output>();
  return (input) => {
    const key = JSON.stringify(input);
    if (!known.has(key)) known.set(key, compute(input));
    return known.get(key) as Output;
  };
}

export const toggled = (names: readonly string[], name: string): readonly string[] =>
  names.includes(name) ? names.filter((each) => each !== name) : [...names, name].toSorted();

export const subsetsOf = (names: readonly string[]): readonly (readonly string[])[] =>
  names.reduce<string[][]>((all, name) => [...all, ...all.map((each) => [...each, name])], [[]]);
