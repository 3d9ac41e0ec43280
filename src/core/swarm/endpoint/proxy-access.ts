/**
 * Divides `pg_hba.conf` between a transparent endpoint and PostgreSQL. The proxy sees only the
 * client's address, and PostgreSQL sees everything except that address. Together they can enforce
 * the user's lines exactly if every address is either rejected outright or subject to the same
 * rules as all other admitted addresses.
 */
import { quoteForMessage } from '../../model/spec/findings';
import { containsSubnet, formatSubnet, type Subnet } from '../../base/subnet';
import { parseRange } from '../../databases/access/hba-address';
import { methodOf, parseHbaLine, sourceOf, type HbaLine } from '../../databases/access/hba-line';
import { type ProxiedHbaRule, type ProxyAccess } from '../../model/types/endpoint';

export type ProxyAccessResult =
  { readonly access: ProxyAccess } | { readonly problem: string; readonly index: number };

interface AddressRule {
  readonly index: number;
  readonly range: Subnet;
  readonly rule: ProxiedHbaRule;
}

const EVERY_ADDRESS: Subnet = { first: 0, prefix: 0 };
/** These methods contact the client's host or receive its address. */
const ADDRESS_DEPENDENT_METHODS = ['ident', 'pam'];

export const NO_PROXY_ACCESS: ProxyAccess = { ranges: { '0.0.0.0/0': false }, rules: [] };

export function deriveProxyAccess(lines: readonly string[]): ProxyAccessResult {
  const parsed: AddressRule[] = [];
  for (const [index, text] of lines.entries()) {
    const line = parseHbaLine(text);
    // The proxy accepts only IPv4 connections.
    if (['', 'local'].includes(line.type) || line.address?.includes(':') === true) continue;
    const range = parseRange(line.address);
    const method = methodOf(line);
    if (range === null) {
      return {
        index,
        problem: `its address is not an IP range or "all": ${quoteForMessage(text)}`,
      };
    }
    if (ADDRESS_DEPENDENT_METHODS.includes(method)) {
      return { index, problem: `${method} authentication depends on the client's address` };
    }
    parsed.push({ index, range, rule: withoutAddress(line) });
  }
  return combine(parsed);
}

function combine(lines: readonly AddressRule[]): ProxyAccessResult {
  const ranges: Record<string, boolean> = {};
  let shared: { readonly range: Subnet; readonly rules: readonly ProxiedHbaRule[] } | undefined;
  // Two ranges are either nested or disjoint, so an address matches the same lines as the most
  // specific range that contains it.
  for (const { index, range } of [{ index: 0, range: EVERY_ADDRESS }, ...lines]) {
    const matching = lines.filter((line) => containsSubnet(line.range, range));
    const rules = simplify(matching.map(({ rule }) => rule));
    ranges[formatSubnet(range)] = rules.length > 0;
    if (rules.length === 0) continue;
    shared ??= { range, rules };
    if (JSON.stringify(rules) !== JSON.stringify(shared.rules)) {
      const other = shared.range.prefix === 0 ? 'other addresses' : formatSubnet(shared.range);
      const problem = `clients from ${formatSubnet(range)} and from ${other} have different rules, and PostgreSQL cannot tell them apart`;
      return { index, problem };
    }
  }
  return { access: { ranges, rules: shared?.rules ?? [] } };
}

type AddressRanges = ProxyAccess['ranges'];

/** Returns ranges that admit an address only if every set in `sets` admits it. */
export function intersectRanges(sets: readonly AddressRanges[]): AddressRanges {
  const names = new Set(sets.flatMap((ranges) => Object.keys(ranges)));
  return Object.fromEntries(
    [...names].map((name) => [name, sets.every((ranges) => admitsRange(ranges, name))]),
  );
}

/** Whether `next` rejects an address that `current` admits. */
export const rejectsMore = (next: AddressRanges, current: AddressRanges): boolean =>
  Object.keys({ ...current, ...next }).some(
    (name) => admitsRange(current, name) && !admitsRange(next, name),
  );

/** Returns the decision of the most specific entry that contains the whole range. */
function admitsRange(ranges: AddressRanges, name: string): boolean {
  const exact = ranges[name];
  if (exact !== undefined) return exact;
  const inner = parseRange(name);
  const containing = Object.entries(ranges).flatMap(([text, isAdmitted]) => {
    const outer = parseRange(text);
    return inner !== null && outer !== null && containsSubnet(outer, inner)
      ? [{ prefix: outer.prefix, isAdmitted }]
      : [];
  });
  return containing.toSorted((a, b) => b.prefix - a.prefix)[0]?.isAdmitted ?? false;
}

/** Removes rules that are never reached, or that have the same effect as the final rule. */
function simplify(rules: readonly ProxiedHbaRule[]): readonly ProxiedHbaRule[] {
  const catchAll = rules.find(
    ({ type, databases, users }) => type === 'host' && databases === 'all' && users === 'all',
  );
  const reached = catchAll === undefined ? rules : rules.slice(0, rules.indexOf(catchAll));
  const fallback = catchAll?.method ?? 'reject';
  const needed = reached.slice(0, reached.findLastIndex(({ method }) => method !== fallback) + 1);
  return catchAll === undefined || fallback === 'reject' ? needed : [...needed, catchAll];
}

/** Removes any quotation marks from the method's name, so that rules can be compared as text. */
const withoutAddress = (line: HbaLine): ProxiedHbaRule => ({
  type: line.type,
  databases: sourceOf(line.databases),
  users: sourceOf(line.users),
  method: [methodOf(line), ...line.method.slice(1).map(sourceOf)].join(' '),
});
