/** Options shared by several commands, and parsers for option values. */
import { InvalidArgumentError, Option } from 'commander';
import { parseDuration, parseSize, type ParsedQuantity } from '../core/base/quantities';
import { parseTimestamp, resolveRelativeTime } from '../core/base/times';
import { type CliPorts } from './ports';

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

/** Validates a time. The command resolves a relative time with `resolveTimeOption`. */
export function parseTimeOption(text: string): string {
  const isRelative = resolveRelativeTime(text, new Date(0)) !== null;
  return isRelative ? text : unwrapParsed(parseTimestamp(text));
}

/** Resolves and prints a relative time. Any other text is returned unchanged. */
export function resolveTimeOption(ports: Pick<CliPorts, 'now' | 'output'>, text: string): string {
  const time = resolveRelativeTime(text, ports.now());
  if (time !== null) ports.output.note(`Using the time ${time} for "${text}".`);
  return time ?? text;
}

export const parseSizeOption = (text: string): number => unwrapParsed(parseSize(text));
export const parseDurationOption = (text: string): number => unwrapParsed(parseDuration(text));

function unwrapParsed<Value>(parsed: ParsedQuantity<Value>): Value {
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
