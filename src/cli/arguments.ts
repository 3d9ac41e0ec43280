/** Options shared by several commands, and parsers for option values. */
import { InvalidArgumentError, Option } from 'commander';
import { parseDuration, parseSize, type ParsedQuantity } from '../core/base/quantities';
import { type EventTimeFilter } from './commands/events';

export const createOutputFormatOption = (...choices: readonly string[]): Option =>
  new Option('-o, --output <FORMAT>', 'machine-readable output format').choices([...choices]);

export const createSessionModeOption = (): Option =>
  new Option('--role <ROLE>', 'rw: connect to the primary; ro: prefer a standby')
    .choices(['rw', 'ro'])
    .default('rw');

export const collectOptionValues = (
  value: string,
  before: readonly string[] = [],
): readonly string[] => [...before, value];

export const collectNameList = (
  value: string,
  before: readonly string[] = [],
): readonly string[] => [...before, ...value.split(',').filter((name) => name !== '')];

export function parseCountOption(text: string): number {
  if (/^\d{1,6}$/.test(text)) return Number(text);
  throw new InvalidArgumentError('Expected a non-negative integer of at most six digits.');
}

/**
 * Parses a duration or a timestamp. A timestamp must include a time zone, because the CLI and the
 * servers may be in different time zones.
 */
export function parseSinceOption(text: string): EventTimeFilter {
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

export const parseSizeOption = (text: string): number => unwrapParsed(parseSize(text));
export const parseDurationOption = (text: string): number => unwrapParsed(parseDuration(text));

function unwrapParsed(parsed: ParsedQuantity): number {
  if (parsed.kind === 'value') return parsed.value;
  throw new InvalidArgumentError(`${parsed.message}: ${parsed.hint}.`);
}

/** Parses a number of seconds (`300`) or a duration with a unit (`5m`). */
export function parseSecondsOption(text: string): number {
  const value = /^\d+$/.test(text)
    ? parseCountOption(text)
    : Math.ceil(parseDurationOption(text) / 1000);
  if (value > 0) return value;
  throw new InvalidArgumentError('The value must be greater than 0.');
}

export function parsePortOption(text: string): number {
  const value = parseCountOption(text);
  if (value > 0 && value < 65_536) return value;
  throw new InvalidArgumentError('The port must be between 1 and 65535.');
}

export const parseOptionalPort = (text: string): string =>
  text === 'off' ? text : String(parsePortOption(text));
