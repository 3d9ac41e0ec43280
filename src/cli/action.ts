/** Connects the definition of a command to its implementation. */
import { type Command } from 'commander';
import { type ExitCode } from './exit';
import { type CliPorts } from './ports';

/**
 * After the ports, it receives the command's arguments, its options, and the `Command` itself. A
 * command that returns no exit code has succeeded.
 */
export type Implementation = (
  ports: CliPorts,
  ...parsed: never[]
) => Promise<ExitCode> | Promise<void>;

/** Creates a Commander action. `load` is called only if the command runs. */
export type ActionFactory = (load: () => Implementation) => Parameters<Command['action']>[0];
