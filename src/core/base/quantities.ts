/**
 * Parses and formats durations and sizes. As in PostgreSQL, size units are case-sensitive multiples
 * of 1024 (manual: "Numeric with Unit"). A unit is required, because PostgreSQL's implicit unit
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
  readonly hint: string;
}

const DURATION: Quantity = {
  noun: 'duration',
  units: DURATION_UNITS,
  hint: 'use a number followed by ms, s, m, h or d, such as 500ms, 5s or 14d',
};

const SIZE: Quantity = {
  noun: 'size',
  units: SIZE_UNITS,
  hint: 'use a number followed by B, kB, MB, GB or TB (multiples of 1024, as in PostgreSQL), such as 16MB',
};

export type ParsedQuantity =
  | { readonly kind: 'value'; readonly value: number }
  | { readonly kind: 'problem'; readonly message: string; readonly hint: string };

/**
 * Matches a number with up to three decimal places and its unit. The converted value must be an
 * integer: `1.5s` is 1500 ms, but `0.5ms` is invalid.
 */
const FORM = /^(\d{1,15})(?:\.(\d{1,3}))? ?([A-Za-z]*)$/;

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
  const match = FORM.exec(text);
  if (match === null) return problem(`invalid ${quantity.noun} ${shown}`);
  const [, whole = '', decimals = '', unit = ''] = match;
  if (unit === '') return problem(`invalid ${quantity.noun} ${shown}: the unit is missing`);
  const factor = quantity.units.find(([name]) => name === unit)?.[1];
  if (factor === undefined) {
    return problem(`invalid ${quantity.noun} ${shown}: ${unknownUnit(unit, quantity.units)}`);
  }
  const scale = 10 ** decimals.length;
  const value = Number(whole) * factor + (Number(decimals) * factor) / scale;
  if (!Number.isInteger(value)) {
    return problem(
      `invalid ${quantity.noun} ${shown}: the value must be a multiple of ${format(1, quantity.units)}`,
    );
  }
  if (!Number.isSafeInteger(value)) return problem(`${shown} is too large`);
  return { kind: 'value', value };
}

function unknownUnit(unit: string, units: Units): string {
  const meant = units.find(([name]) => name.toLowerCase() === unit.toLowerCase())?.[0];
  return `unknown unit ${unit}` + (meant === undefined ? '' : ` (did you mean ${meant}?)`);
}

function format(value: number, units: Units): string {
  const unit = units.findLast(([, factor]) => value % factor === 0 && value >= factor) ?? units[0];
  return `${value / (unit?.[1] ?? 1)}${unit?.[0] ?? ''}`;
}
