/** Options shared by several commands, and parsers for option values. */
import { InvalidArgumentError, Option } from 'commander';
import { parseDuration, parseSize, type Parsed } from '../core/spec/quantities';
import { type Since } from './commands/events';

export const format = (...choices: readonly string[]): Option =>
  new Option('-o, --output <FORMAT>', 'machine-readable output format').choices([...choices]);

export const role = (): Option =>
  new Option('--role <ROLE>', 'rw: connect to the primary; ro: prefer a standby')
    .choices(['rw', 'ro'])
    .default('rw');

export const collect = (value: string, before: readonly string[] = []): readonly string[] => [
  ...before,
  value,
];

export const names = (value: string, before: readonly string[] = []): readonly string[] => [
  ...before,
  ...value.split(',').filter((name) => name !== ''),
];

export function count(text: string): number {
  if (/^\d{1,6}$/.test(text)) return Number(text);
  throw new InvalidArgumentError('Expected a non-negative integer of at most six digits.');
}

/**
 * Parses a duration or a timestamp. A timestamp must include its time zone, because the local zone
 * may differ from the servers'.
 */
export function since(text: string): Since {
  const ago = parseDuration(text);
  if (ago.kind === 'value') return { agoMs: ago.value };
  const at = new Date(text);
  if (/^\d{4}-\d\d-\d\dT.*(Z|[+-]\d\d:\d\d)$/.test(text) && !Number.isNaN(at.getTime())) {
    return { at: at.toISOString() };
  }
  throw new InvalidArgumentError(
    'Expected a duration (30m, 2h, 7d) or a timestamp with a time zone (2026-11-21T17:00:00Z).',
  );
}

export const size = (text: string): number => valueOf(parseSize(text));
export const duration = (text: string): number => valueOf(parseDuration(text));

function valueOf(parsed: Parsed): number {
  if (parsed.kind === 'value') return parsed.value;
  throw new InvalidArgumentError(`${parsed.message}: ${parsed.hint}.`);
}

/** Parses a number of seconds (`300`) or a duration with a unit (`5m`). */
export function seconds(text: string): number {
  const value = /^\d+$/.test(text) ? count(text) : Math.ceil(duration(text) / 1000);
  if (value > 0) return value;
  throw new InvalidArgumentError('The value must be greater than 0.');
}

export function port(text: string): number {
  const value = count(text);
  if (value > 0 && value < 65_536) return value;
  throw new InvalidArgumentError('The port must be between 1 and 65535.');
}

export const portOrOff = (text: string): string => (text === 'off' ? text : String(port(text)));
