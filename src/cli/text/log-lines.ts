/** Formats server log lines for display. */
import { type TextStyler, type TextStyle } from './output';

const TONES: Readonly<Record<string, TextStyle>> = { error: 'bad', warn: 'warn', debug: 'dim' };

/** Fields that are hidden because they have the same value in all of a server's log lines. */
const OMITTED_FIELDS: readonly string[] = ['cluster', 'server', 'component', 'node'];

/** Formats a pgswarm JSON log line. Returns any other line unchanged. */
export function formatLogLine(line: string, paint: TextStyler): string {
  const fields = parseJsonLogLine(line);
  if (fields === null) return line;
  const { timestamp, level, message, ...others } = fields;
  const tone = TONES[stringifyField(level)];
  const styledMessage =
    tone === undefined ? stringifyField(message) : paint(tone, stringifyField(message));
  const extra = Object.entries(others)
    .filter(([name]) => !OMITTED_FIELDS.includes(name))
    .map(([name, value]) => `${name}=${stringifyField(value)}`);
  const tail = extra.length === 0 ? '' : `  ${paint('dim', extra.join(' '))}`;
  return `${paint('dim', stringifyField(timestamp))}  ${styledMessage}${tail}`;
}

export function parseJsonLogLine(line: string): Readonly<Record<string, unknown>> | null {
  if (!line.startsWith('{')) return null;
  try {
    const value = JSON.parse(line) as Readonly<Record<string, unknown>>;
    return typeof value['message'] === 'string' ? value : null;
  } catch {
    // A line that is not JSON is printed as plain text.
    return null;
  }
}

function stringifyField(value: unknown): string {
  if (typeof value === 'string') return value;
  return value === undefined ? '' : JSON.stringify(value);
}
