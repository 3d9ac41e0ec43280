/** Runs PostgreSQL's own programs: initdb, pg_basebackup, pg_controldata. */
import { join } from 'node:path';
import { OperatingError } from '../../core/base/errors';
import { spawnChild } from '../child-process/spawn';
import { type Readable, type Writable } from 'node:stream';
import { killProcessGroup } from '../child-process/process-group';

export interface ProgramOptions {
  /** Directory of the PostgreSQL binaries. If empty, PATH is searched. */
  readonly binDirectory: string;
  /** Run at the lowest CPU priority. */
  readonly isLowPriority?: boolean;
  /** Aborting kills the program and its child processes. */
  readonly signal?: AbortSignal;
  /** Environment variables added to `buildProgramEnvironment()`. */
  readonly variables?: Readonly<Record<string, string>>;
  /**
   * Called for each line of standard error, including progress lines that end in a carriage return.
   */
  readonly onLine?: (line: string) => void;
  /** Matches lines that are left out of the error message, such as progress lines. */
  readonly omitted?: RegExp;
  /** Standard input. Abort the program if the stream fails. */
  readonly input?: Readable;
  /** Receives standard output, and is not ended. Abort the program if the stream fails. */
  readonly output?: Writable;
}

/** Maximum number of output lines in an error message. */
const LINES_KEPT = 20;
/**
 * Matches ERROR and HINT lines. These are preserved when the output is truncated, even if they are
 * followed by a long SQL statement.
 */
const DIAGNOSIS = /\bERROR: |^HINT: /;

export const resolveProgramPath = (binDirectory: string, name: string): string =>
  binDirectory === '' ? name : join(binDirectory, name);

/**
 * Returns a command that runs the program at low CPU priority. Signals and exit codes are
 * unaffected, because nice(1) replaces itself with the program.
 */
export const buildLowPriorityCommand = (program: string): readonly [string, ...string[]] => [
  ...(['nice', '-n', '19'] as const),
  program,
];

/**
 * Returns the environment for PostgreSQL programs. It omits inherited libpq variables, and selects
 * English messages so that the output can be parsed.
 */
export function buildProgramEnvironment(): NodeJS.ProcessEnv {
  const inherited = Object.entries(process.env).filter(
    ([name]) => !/^(PG[A-Z]|LC_|LANG)/.test(name),
  );
  return { ...Object.fromEntries(inherited), LC_ALL: 'C.UTF-8', TZ: 'UTC' };
}

/**
 * Runs a program and returns its standard output. On failure, throws `ProgramFailed` with the last
 * lines of output.
 */
export async function runProgram(
  name: string,
  programArguments: readonly string[],
  options: ProgramOptions,
): Promise<string> {
  options.signal?.throwIfAborted();
  const path = resolveProgramPath(options.binDirectory, name);
  const [program, ...rest] =
    options.isLowPriority === true ? buildLowPriorityCommand(path) : [path];
  const child = spawnChild(program, [...rest, ...programArguments], {
    stdio: [options.input === undefined ? 'ignore' : 'pipe', 'pipe', 'pipe'],
    env: { ...buildProgramEnvironment(), ...options.variables },
    detached: true,
  });
  // Kill the process group, because pg_basebackup forks a WAL streamer and initdb runs postgres.
  const end = (): void => {
    if (child.pid === undefined) child.once('spawn', end);
    else killProcessGroup(child.pid);
  };
  options.signal?.addEventListener('abort', end, { once: true });
  // A write fails only if the program has exited, which its status explains.
  options.input?.pipe(child.stdin.on('error', () => undefined));
  const output: Buffer[] = [];
  const lines: string[] = [];
  const copied = options.output === undefined ? null : forwardOutput(child.stdout, options.output);
  if (copied === null) child.stdout.on('data', (part: Buffer) => output.push(part));
  const handleLine = (line: string): void => {
    if (line.trim() === '') return;
    options.onLine?.(line);
    if (options.omitted?.test(line) === true) return;
    lines.push(line);
    if (lines.length <= LINES_KEPT) return;
    const oldest = lines.findIndex((each, at) => at >= LINES_KEPT / 2 || !DIAGNOSIS.test(each));
    lines.splice(oldest, 1);
  };
  // A line can arrive in several chunks.
  let partialLine = '';
  child.stderr.setEncoding('utf8').on('data', (part: string) => {
    const received = `${partialLine}${part}`.split(/[\r\n]/);
    partialLine = received.pop() ?? '';
    received.forEach(handleLine);
  });
  const status = await new Promise<number | string>((resolve, reject) => {
    child.on('error', reject);
    child.on('close', () => resolve(child.exitCode ?? child.signalCode ?? 'unknown'));
  }).finally(() => options.signal?.removeEventListener('abort', end));
  await copied;
  handleLine(partialLine);
  options.signal?.throwIfAborted();
  const text = Buffer.concat(output).toString('utf8');
  if (status !== 0) {
    // Fall back to standard output, which is where pg_amcheck reports corruption.
    const lastLines = lines.length > 0 ? lines : text.trimEnd().split('\n').slice(-LINES_KEPT);
    throw new OperatingError(
      'transient',
      'ProgramFailed',
      lastLines.join('\n') || `${name}: ${status}`,
    );
  }
  return text;
}

/** A child process does not close while its output is unread, so a closed destination discards the rest. */
function forwardOutput(from: Readable, to: Writable): Promise<void> {
  from.pipe(to, { end: false });
  to.once('close', () => from.resume());
  return new Promise((resolve) => from.once('close', resolve));
}
