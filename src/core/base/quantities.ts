/**
 * Parses and formats durations and sizes, in the spellings of PostgreSQL and of stack files. In
 * both, size units are multiples of 1024. A unit is required, because PostgreSQL's implicit unit
 * varies by parameter.
 */

/** Units, smallest first. */
const DURATION_UNITS = [
  ['ms', 1],
  ['s', 1000],
  ['m', 60_000],
  ['h', 3_600_000],
  ['d', 86_400_000],
] as const;

const SIZE_UNITS = [
  ['B', 1],
  ['kB', 1024],
  ['MB', 1024 ** 2],
  ['GB', 1024 ** 3],
  ['TB', 1024 ** 4],
] as const;

type Units = readonly (readonly [name: string, factor: number])[];

interface Quantity {
  /** The name of the quantity in error messages, such as `duration`. */
  readonly noun: string;
  readonly units: Units;
  /** Matches the whole text. */
  readonly form: RegExp;
  /** Converts another spelling of a unit to the one in `units`. */
  readonly normalizeUnit: (unit: string) => string;
  readonly hint: string;
}

const DURATION: Quantity = {
  noun: 'duration',
  units: [...DURATION_UNITS, ['w', 7 * 86_400_000]],
  form: /^(\d{1,15}(\.\d{1,3})? ?[A-Za-z]+ ?)*\d{1,15}(\.\d{1,3})? ?[A-Za-z]*$/,
  normalizeUnit: (unit) =>
    /^(sec|second|min|minute|hr|hour|day|week)s?$/.test(unit) ? unit.charAt(0) : unit,
  hint: 'use numbers followed by ms, s, m (minutes), h, d or w, such as 5s, 1m30s or 90d',
};

const SIZE: Quantity = {
  noun: 'size',
  units: SIZE_UNITS,
  form: /^\d{1,15}(\.\d{1,3})? ?[A-Za-z]*$/,
  // `Mb` is refused, because it means megabits in a rate.
  normalizeUnit: (unit) =>
    /^([KMGT](B|iB?)?|[kmgt]b?|b)$/.test(unit)
      ? (SIZE_UNITS.find(([name]) => equalsIgnoringCase(name.charAt(0), unit.charAt(0)))?.[0] ??
        unit)
      : unit,
  hint: 'use a number followed by B, kB, MB, GB or TB (multiples of 1024, as in PostgreSQL), such as 16MB',
};

export type ParsedQuantity<Value = number> =
  | { readonly kind: 'value'; readonly value: Value }
  | { readonly kind: 'problem'; readonly message: string; readonly hint: string };

/**
 * Matches a number and its unit. The converted value must be an integer: `1.5s` is 1500 ms, but
 * `0.5ms` is invalid.
 */
const TERM = /(\d+)(?:\.(\d+))? ?([A-Za-z]*)/g;

/** Parses a duration into milliseconds. */
export const parseDuration = (text: string): ParsedQuantity => parse(text, DURATION);

/** Parses a size into bytes. */
export const parseSize = (text: string): ParsedQuantity => parse(text, SIZE);

/**
 * Formats a duration in the shortest exact form that `parseDuration` accepts, such as `90s`, `2m`,
 * `3.6s` or `500ms`.
 */
export function formatDuration(ms: number): string {
  if (ms === 0) return '0s';
  return ms >= 1000 && ms % 1000 !== 0 ? `${ms / 1000}s` : format(ms, DURATION_UNITS);
}

/** Formats a size in the largest unit that divides it exactly, such as `16MB` or `1025B`. */
export const formatSize = (bytes: number): string => format(bytes, SIZE_UNITS);

/** Rounds a measured size up to whole megabytes, for messages. */
export const formatMegabytes = (bytes: number): string => `${Math.ceil(bytes / 1024 ** 2)} MB`;

function parse(text: string, quantity: Quantity): ParsedQuantity {
  const problem = (message: string): ParsedQuantity => ({
    kind: 'problem',
    message,
    hint: quantity.hint,
  });
  const shown = JSON.stringify(text.length > 40 ? `${text.slice(0, 40)}…` : text);
  const invalid = `invalid ${quantity.noun} ${shown}`;
  if (!quantity.form.test(text)) return problem(invalid);
  let value = 0;
  for (const [, whole = '', decimals = '', unit = ''] of text.matchAll(TERM)) {
    if (unit === '') return problem(`${invalid}: the unit is missing`);
    const factor = quantity.units.find(([name]) => name === quantity.normalizeUnit(unit))?.[1];
    if (factor === undefined) return problem(`${invalid}: ${unknownUnit(unit, quantity)}`);
    value += Number(whole) * factor + (Number(decimals) * factor) / 10 ** decimals.length;
  }
  if (!Number.isInteger(value)) {
    return problem(`${invalid}: the value must be a multiple of ${format(1, quantity.units)}`);
  }
  if (!Number.isSafeInteger(value)) return problem(`${shown} is too large`);
  return { kind: 'value', value };
}

function unknownUnit(unit: string, quantity: Quantity): string {
  // `M` usually means months. Suggesting minutes could reduce a retention period to almost nothing.
  if (quantity === DURATION && /^(M|mo|mon|months?|y|Y|years?)$/.test(unit)) {
    return 'months and years vary in length, so specify days';
  }
  const meant = quantity.units.find(([name]) => equalsIgnoringCase(name, unit))?.[0];
  return `unknown unit ${unit}` + (meant === undefined ? '' : ` (did you mean ${meant}?)`);
}

const equalsIgnoringCase = (a: string, b: string): boolean => a.toLowerCase() === b.toLowerCase();

function format(value: number, units: Units): string {
  const unit = units.findLast(([, factor]) => value % factor === 0 && value >= factor) ?? units[0];
  return `${value / (unit?.[1] ?? 1)}${unit?.[0] ?? ''}`;
}
