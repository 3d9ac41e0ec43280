/** CLI entry point: parses the arguments, runs one command and prints any error. */
import { userInfo } from 'node:os';
import { CommanderError } from 'commander';
import { messageOf } from '../core/errors';
import { createClock } from './clock';
import { DONE, FAILED, WRONG_USAGE, type ExitCode } from './exit';
import { openSwarm } from './lazy';
import { standardOutput } from './text/output';
import { type CliPorts, type SwarmAccess } from './ports';
import { buildProgram } from './program';

/** Aliases for command names that users know from other tools. */
const SYNONYMS: Readonly<Record<string, string>> = {
  list: 'status',
  ls: 'status',
  get: 'status',
  describe: 'status',
  switchover: 'promote',
};

/** Runs one command and returns its exit code. `argv` excludes the program name. */
export async function runCli(argv: readonly string[], ports = realPorts()): Promise<number> {
  let code: number = DONE;
  const program = buildProgram(ports, (result) => {
    code = result;
  });
  try {
    if (argv.length === 0) program.outputHelp();
    else await program.parseAsync(inOurWords(argv), { from: 'user' });
    return code;
  } catch (error) {
    if (error instanceof CommanderError) return error.exitCode === 0 ? DONE : WRONG_USAGE;
    return explain(error, ports);
  }
}

function inOurWords([name = '', ...rest]: readonly string[]): string[] {
  return [(Object.hasOwn(SYNONYMS, name) ? SYNONYMS[name] : undefined) ?? name, ...rest];
}

function explain(error: unknown, { output }: CliPorts): ExitCode {
  const text =
    process.env['PGSWARM_LOG_LEVEL'] === 'debug' && error instanceof Error ? error.stack : null;
  output.note(`${output.paint('bad', 'pgswarm:')} ${text ?? messageOf(error)}`);
  return FAILED;
}

function realPorts(): CliPorts {
  let access: SwarmAccess | null = null;
  const signal = interruption();
  return {
    output: standardOutput(),
    connect: () => (access ??= openSwarm()),
    signal,
    now: () => new Date(),
    user: userName(),
    clock: createClock(signal),
  };
}

/**
 * Returns the name of the invoking user, even under `sudo`. `userInfo` throws if the UID has no
 * passwd entry.
 */
function userName(): string {
  try {
    return process.env['SUDO_USER'] ?? userInfo().username;
  } catch {
    return process.env['USER'] ?? 'unknown';
  }
}

/** Grace period for a busy command after Ctrl-C. A sleeping command exits immediately. */
const LEAVE_TIMEOUT_MS = 1_000;
/** The conventional shell exit code for SIGINT. */
const INTERRUPTED = 130;

function interruption(): AbortSignal {
  const controller = new AbortController();
  process.once('SIGINT', () => {
    controller.abort();
    setTimeout(() => process.exit(INTERRUPTED), LEAVE_TIMEOUT_MS).unref();
  });
  return controller.signal;
}
