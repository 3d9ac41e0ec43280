/** CLI entry point: parses the arguments, runs one command and prints any error. */
import { userInfo } from 'node:os';
import { CommanderError } from 'commander';
import { errorMessage } from '../core/base/errors';
import { createClock } from './clock';
import { EXIT_SUCCESS, EXIT_FAILURE, EXIT_USAGE, type ExitCode } from './exit';
import { connectToSwarm } from './lazy';
import { createCliOutput } from './text/output';
import { type CliPorts, type SwarmConnection } from './ports';
import { buildProgram } from './program';

/** Aliases for command names that users know from other tools. */
const COMMAND_ALIASES: Readonly<Record<string, string>> = {
  list: 'status',
  ls: 'status',
  get: 'status',
  describe: 'status',
  switchover: 'promote',
};

/** Runs one command and returns its exit code. `argv` excludes the program name. */
export async function runCli(
  argv: readonly string[],
  ports = createDefaultPorts(),
): Promise<number> {
  let code: number = EXIT_SUCCESS;
  const program = buildProgram(ports, (result) => {
    code = result;
  });
  try {
    if (argv.length === 0) program.outputHelp();
    else await program.parseAsync(resolveCommandAlias(argv), { from: 'user' });
    return code;
  } catch (error) {
    if (error instanceof CommanderError) return error.exitCode === 0 ? EXIT_SUCCESS : EXIT_USAGE;
    return reportError(error, ports);
  }
}

function resolveCommandAlias([name = '', ...rest]: readonly string[]): string[] {
  return [
    (Object.hasOwn(COMMAND_ALIASES, name) ? COMMAND_ALIASES[name] : undefined) ?? name,
    ...rest,
  ];
}

function reportError(error: unknown, { output }: CliPorts): ExitCode {
  const text =
    process.env['PGSWARM_LOG_LEVEL'] === 'debug' && error instanceof Error ? error.stack : null;
  output.note(`${output.paint('bad', 'pgswarm:')} ${text ?? errorMessage(error)}`);
  return EXIT_FAILURE;
}

function createDefaultPorts(): CliPorts {
  let access: SwarmConnection | null = null;
  const signal = createInterruptSignal();
  return {
    output: createCliOutput(),
    connect: () => (access ??= connectToSwarm()),
    signal,
    now: () => new Date(),
    user: userName(),
    clock: createClock(signal),
  };
}

/**
 * Returns the name of the invoking user, even under `sudo`. Uses a fallback if the UID has no
 * passwd entry, because `userInfo` throws in that case.
 */
function userName(): string {
  try {
    return process.env['SUDO_USER'] ?? userInfo().username;
  } catch {
    return process.env['USER'] ?? 'unknown';
  }
}

/**
 * How long a command may keep running after Ctrl-C before the process is forced to exit. A command
 * that is waiting between polls exits immediately.
 */
const EXIT_GRACE_MS = 1_000;
/** The conventional shell exit code for SIGINT. */
const SIGINT_EXIT_CODE = 130;

function createInterruptSignal(): AbortSignal {
  const controller = new AbortController();
  process.once('SIGINT', () => {
    controller.abort();
    setTimeout(() => process.exit(SIGINT_EXIT_CODE), EXIT_GRACE_MS).unref();
  });
  return controller.signal;
}
