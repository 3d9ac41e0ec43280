/**
 * Divides an endpoint's server connections among its databases. PgBouncer can limit each database
 * but not their sum, so the endpoint adjusts the limits as demand changes.
 */

export interface DatabaseUsage {
  /** The server connections, including idle ones and those that are being opened. */
  readonly open: number;
  /** The server connections in use, plus the clients that are waiting for one. */
  readonly demand: number;
}

export type DatabaseLimits = ReadonlyMap<string, number>;

export interface BudgetInputs {
  readonly budget: number;
  /** The number of databases that clients are expected to use. */
  readonly databaseCount: number;
  /** Upper bounds for individual databases. */
  readonly caps: DatabaseLimits;
  readonly usage: ReadonlyMap<string, DatabaseUsage>;
}

/** The limit of a database without an entry. PgBouncer treats 0 as unlimited. */
export const MIN_DATABASE_LIMIT = 1;
/** The part of the budget that one database must leave to the others. */
const HEADROOM_SHARE = 1 / 8;
const UNUSED: DatabaseUsage = { open: 0, demand: 0 };

/**
 * Computes the next limits. A limit is raised only by connections that no other database may open
 * under the current limits. Moving connections between databases therefore takes two calls, with a
 * fresh measurement in between, and the sum never exceeds the budget during the move.
 */
export function rebalance(current: DatabaseLimits, inputs: BudgetInputs): DatabaseLimits {
  const { budget, databaseCount, usage } = inputs;
  const limitOf = (name: string): number => current.get(name) ?? MIN_DATABASE_LIMIT;
  const usageOf = (name: string): DatabaseUsage => usage.get(name) ?? UNUSED;
  const isActive = (name: string): boolean => usageOf(name).open + usageOf(name).demand > 0;
  const names = [...new Set([...current.keys(), ...usage.keys()])];
  const active = names.filter(isActive);
  const unused = Math.max(databaseCount, names.length) - Math.max(active.length, 1);
  const headroom = Math.floor(budget * HEADROOM_SHARE);
  const available = budget - Math.min(Math.max(unused, 0), headroom);
  const most = Math.max(databaseCount, names.length) > 1 ? budget - headroom : Infinity;
  const caps = new Map(names.map((name) => [name, Math.min(inputs.caps.get(name) ?? most, most)]));
  const shares = divide(available, active, { ...inputs, caps });
  const targetOf = (name: string): number => shares.get(name) ?? MIN_DATABASE_LIMIT;
  const holders = names.filter((name) => isActive(name) || limitOf(name) > MIN_DATABASE_LIMIT);
  const isStarved = (name: string): boolean =>
    limitOf(name) < Math.min(usageOf(name).demand, targetOf(name));
  const isDue =
    active.some(isStarved) ||
    sum(holders.map(limitOf)) > available ||
    holders.some((name) => limitOf(name) > (caps.get(name) ?? Infinity));
  if (!isDue) return current;
  let free = available - sum(holders.map((name) => Math.max(limitOf(name), usageOf(name).open)));
  const next = new Map(current);
  for (const name of holders.toSorted((a, b) => Number(isStarved(b)) - Number(isStarved(a)))) {
    // Connections that are already open have been counted, so they need no further grant.
    const held = Math.max(limitOf(name), usageOf(name).open);
    const limit = Math.min(targetOf(name), held + Math.max(free, 0));
    free -= Math.max(limit - held, 0);
    if (limit !== limitOf(name)) next.set(name, limit);
  }
  return next;
}

/** Meets the smallest demands first, and then spreads the remainder evenly. */
function divide(
  available: number,
  names: readonly string[],
  { caps, usage }: BudgetInputs,
): DatabaseLimits {
  const capOf = (name: string): number => caps.get(name) ?? Infinity;
  const shares = new Map(names.map((name) => [name, MIN_DATABASE_LIMIT]));
  let left = available - names.length * MIN_DATABASE_LIMIT;
  const fill = (wanted: (name: string) => number): void => {
    const gaps = [...shares]
      .map(([name, share]) => ({ name, share, gap: Math.min(wanted(name), available) - share }))
      .filter(({ gap }) => gap > 0)
      .toSorted((a, b) => a.gap - b.gap || a.name.localeCompare(b.name));
    for (const [index, { name, share, gap }] of gaps.entries()) {
      const added = Math.max(Math.min(gap, Math.floor(left / (gaps.length - index))), 0);
      shares.set(name, share + added);
      left -= added;
    }
  };
  fill((name) => Math.min(capOf(name), usage.get(name)?.demand ?? 0));
  fill(capOf);
  return shares;
}

/** Lists the databases that have more server connections than their limit allows. */
export const findOverLimit = (
  limits: DatabaseLimits,
  usage: BudgetInputs['usage'],
): readonly string[] =>
  [...limits].flatMap(([name, limit]) => ((usage.get(name)?.open ?? 0) > limit ? [name] : []));

const sum = (values: readonly number[]): number => values.reduce((all, each) => all + each, 0);
