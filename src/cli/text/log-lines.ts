/** Formats server log lines for display. */
import { type Paint, type Tone } from './output';

const TONES: Readonly<Record<string, Tone>> = { error: 'bad', warn: 'warn', debug: 'dim' };

/** Fields that are the same on every line of a server. */
const SAID_ELSEWHERE: readonly string[] = ['cluster', 'server', 'component', 'node'];

/** Splits a stream of chunks into lines. `flush` emits a final unterminated line. */
export function splitLines(found: (line: string) => void): {
  readonly push: (chunk: Buffer) => void;
  readonly flush: () => void;
} {
  let rest = Buffer.alloc(0);
  return {
    push: (chunk) => {
      rest = Buffer.concat([rest, chunk]);
      for (let end = rest.indexOf('\n'); end >= 0; end = rest.indexOf('\n')) {
        found(rest.subarray(0, end).toString());
        rest = rest.subarray(end + 1);
      }
    },
    flush: () => {
      if (rest.length > 0) found(rest.toString());
      rest = Buffer.alloc(0);
    },
  };
}

/** Formats a pgswarm JSON log line. Returns any other line unchanged. */
export function readableLine(line: string, paint: Paint): string {
  const fields = parse(line);
  if (fields === null) return line;
  const { timestamp, level, message, ...others } = fields;
  const tone = TONES[textOf(level)];
  const said = tone === undefined ? textOf(message) : paint(tone, textOf(message));
  const extra = Object.entries(others)
    .filter(([name]) => !SAID_ELSEWHERE.includes(name))
    .map(([name, value]) => `${name}=${textOf(value)}`);
  const tail = extra.length === 0 ? '' : `  ${paint('dim', extra.join(' '))}`;
  return `${paint('dim', textOf(timestamp))}  ${said}${tail}`;
}

function parse(line: string): Readonly<Record<string, unknown>> | null {
  if (!line.startsWith('{')) return null;
  try {
    const value = JSON.parse(line) as Readonly<Record<string, unknown>>;
    return typeof value['message'] === 'string' ? value : null;
  } catch {
    // A line that is not JSON is printed as plain text.
    return null;
  }
}

function textOf(value: unknown): string {
  if (typeof value === 'string') return value;
  return value === undefined ? '' : JSON.stringify(value);
}
