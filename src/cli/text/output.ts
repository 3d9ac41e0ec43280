/** All CLI output: text, tables, colour, JSON and prompts. */
import { createInterface } from 'node:readline/promises';
import { Writable } from 'node:stream';
import { styleText } from 'node:util';
import Table from 'cli-table3';
import { dump } from 'js-yaml';
import { ignoreAbortError } from '../../adapters/abort';

export type TextStyle = 'good' | 'warn' | 'bad' | 'dim' | 'strong';

export interface CliOutput {
  /** Whether standard output is a terminal. */
  readonly isTerminal: boolean;
  /** Prints a result to standard output. */
  readonly print: (text: string) => void;
  /** Prints errors, progress and hints to standard error. */
  readonly note: (text: string) => void;
  /** Clears the screen and prints `text`. Use only on a terminal. */
  readonly redraw: (text: string) => void;
  /** Prompts the user. Returns null if standard input is not a terminal. */
  readonly prompt: (
    question: string,
    options?: { readonly isSecret: boolean },
  ) => Promise<string | null>;
  readonly paint: TextStyler;
}

/** Colours text, or returns it unchanged if colour is disabled. */
export type TextStyler = (tone: TextStyle, text: string) => string;

const STYLES: Readonly<Record<TextStyle, Parameters<typeof styleText>[0]>> = {
  good: 'green',
  warn: 'yellow',
  bad: 'red',
  dim: 'dim',
  strong: 'bold',
};

export const plainTextStyler: TextStyler = (_, text) => text;
const colourTextStyler: TextStyler = (tone, text) =>
  styleText(STYLES[tone], text, { validateStream: false });

const CLEAR_SCREEN = '\u001b[H\u001b[2J';

/** Creates a `CliOutput` that uses the standard streams of this process. */
export function createCliOutput(environment = process.env): CliOutput {
  const { stdin, stdout, stderr } = process;
  const isTerminal = stdout.isTTY;
  if (isTerminal) setTerminalWidth(stdout.columns);
  stdout.on('error', (error: NodeJS.ErrnoException) => {
    // Exit quietly if the reader has closed the pipe, as in `pgswarm why orders | head`.
    if (error.code === 'EPIPE') process.exit(0);
    stderr.write(`pgswarm: could not write to standard output: ${error.message}\n`);
    process.exit(1);
  });
  const isColoured = isTerminal && (environment['NO_COLOR'] ?? '') === '';
  return {
    isTerminal,
    print: (text) => void stdout.write(`${isTerminal ? escapeControlCharacters(text) : text}\n`),
    note: (text) => void stderr.write(`${stderr.isTTY ? escapeControlCharacters(text) : text}\n`),
    redraw: (text) => void stdout.write(`${CLEAR_SCREEN}${escapeControlCharacters(text)}\n`),
    prompt: (question, options) =>
      stdin.isTTY ? askTerminal(question, options?.isSecret === true) : Promise.resolve(null),
    paint: isColoured ? colourTextStyler : plainTextStyler,
  };
}

/**
 * Escapes control characters, except for tabs, newlines and colour sequences. Server logs and
 * cluster files could otherwise make the terminal display misleading output.
 */
export const escapeControlCharacters = (text: string): string =>
  text.replaceAll(
    // eslint-disable-next-line no-control-regex -- matching control characters is intended
    /\u001b(?!\[\d+m)|[\u0000-\u0008\u000b-\u001a\u001c-\u001f\u007f-\u009f]/g,
    (character) => `\\x${character.charCodeAt(0).toString(16).padStart(2, '0')}`,
  );

/** Prompts the user on the terminal. Returns an empty string on Ctrl-C or Ctrl-D. */
async function askTerminal(question: string, isSecret: boolean): Promise<string> {
  // Discard readline's output to hide secret input. This works because readline echoes the typed
  // characters itself in terminal mode.
  const echo = isSecret
    ? { output: new Writable({ write: (_chunk, _encoding, done) => done() }), terminal: true }
    : { output: process.stderr };
  const prompt = createInterface({ input: process.stdin, ...echo });
  if (isSecret) process.stderr.write(question);
  const abortController = new AbortController();
  for (const event of ['SIGINT', 'close']) prompt.once(event, () => abortController.abort());
  try {
    return await prompt.question(question, { signal: abortController.signal });
  } catch (error) {
    ignoreAbortError(error);
    return '';
  } finally {
    prompt.close();
    if (isSecret) process.stderr.write('\n');
  }
}

/** Text wraps at this width, or at the terminal width if that is smaller. */
const MAX_LINE_WIDTH = 80;
const WIDTH_MIN = 20;
const GAP = 2;

/**
 * The terminal width, or Infinity if output is not a terminal. This variable is global because a
 * process has at most one terminal.
 */
let terminalColumns = Infinity;
const wrapWidth = (): number => Math.min(MAX_LINE_WIDTH, terminalColumns);

/** Sets the terminal width for subsequent output. Pass Infinity if the output is not a terminal. */
export function setTerminalWidth(columns: number): void {
  terminalColumns = Math.max(columns, WIDTH_MIN);
}

/**
 * Formats a table without borders. The column at index `wide` wraps to keep lines within 80
 * characters. If the table is wider than the terminal, each row is printed as a paragraph.
 */
export function formatTable(
  head: readonly string[],
  rows: readonly (readonly string[])[],
  wide: number | null = null,
): string {
  const widths = head.map(
    (title, column) =>
      Math.max(title.length, ...rows.map((row) => printedLength(row[column] ?? ''))) + GAP,
  );
  if (wide !== null) widths[wide] = wrappedColumnWidth(widths, wide, head[wide]?.length ?? 0);
  const printed = widths.reduce((sum, width) => sum + width, -GAP);
  if (printed > terminalColumns) return formatStackedTable(head, rows);
  const drawn = new Table({
    head: [...head],
    colWidths: widths,
    wordWrap: true,
    chars: NO_BORDERS,
    style: { head: [], border: [], compact: true, 'padding-left': 0, 'padding-right': GAP },
  });
  drawn.push(...rows.map((row) => [...row]));
  return drawn
    .toString()
    .split('\n')
    .map((line) => line.trimEnd())
    .join('\n');
}

function wrappedColumnWidth(widths: readonly number[], wide: number, minWidth: number): number {
  const others = widths.reduce((sum, width, column) => (column === wide ? sum : sum + width), 0);
  const own = widths[wide] ?? 0;
  return Math.min(own, Math.max(minWidth + GAP, wrapWidth() + GAP - others));
}

/** Formats each row as a paragraph, using the value in the first column as its title. */
function formatStackedTable(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const [, ...names] = head;
  const nameWidth = Math.max(0, ...names.map(({ length }) => length));
  return rows
    .map(([title = '', ...cells]) =>
      [title, ...cells.map((cell, index) => `  ${(names[index] ?? '').padEnd(nameWidth)}  ${cell}`)]
        .map((line) => line.trimEnd())
        .join('\n'),
    )
    .join('\n\n');
}

// eslint-disable-next-line no-control-regex -- colour sequences start with a control character
const COLOUR = /\u001b\[\d+m/g;
const printedLength = (text: string): number => text.replaceAll(COLOUR, '').length;

const NO_BORDERS = Object.fromEntries(
  ['top', 'bottom', 'left', 'right'].flatMap((side) => [
    [side, ''],
    [`${side}-mid`, ''],
    [`${side}-left`, ''],
    [`${side}-right`, ''],
  ]),
) as Record<string, string>;
Object.assign(NO_BORDERS, { mid: '', 'mid-mid': '', middle: '' });

/** The values of the `-o` option. */
export type OutputFormat = 'json' | 'yaml';

export interface OutputOptions {
  readonly output?: OutputFormat;
}

export const serializeOutput = (value: unknown, format: OutputFormat): string =>
  format === 'json' ? formatJson(value) : dump(JSON.parse(formatJson(value))).trimEnd();

export const formatJson = (value: unknown): string => JSON.stringify(value, null, 2);

/**
 * Indents text and wraps it at 80 characters, or at the terminal width if that is smaller. Existing
 * line breaks and the relative indentation of each line are preserved.
 */
export const wrapText = (text: string, indent: number): string =>
  text
    .trimEnd()
    .split(/\r?\n/)
    .map((line) => wrapLine(line.trim(), indent + line.length - line.trimStart().length))
    .join('\n');

/** A command in backticks or after a colon stays on one line, so that it can be copied. */
const WORD_BREAK =
  /(?<!`(?:pgswarm|docker|sudo|\w+ctl)(?= )[^`]*|: (?:pgswarm|docker)(?: [\w./=-]*[\w-])*) /;

function wrapLine(text: string, indent: number): string {
  if (text === '') return '';
  const lines = [''];
  for (const word of text.split(WORD_BREAK)) {
    const line = lines.at(-1) ?? '';
    const longer = line === '' ? word : `${line} ${word}`;
    if (line !== '' && printedLength(longer) > wrapWidth() - indent) lines.push(word);
    else lines[lines.length - 1] = longer;
  }
  return lines.map((line) => ' '.repeat(indent) + line).join('\n');
}
