/** Exit codes shared by all commands. */
import { OperatingError } from '../core/base/errors';
import { type Reason } from '../core/base/reasons';

export const EXIT_SUCCESS = 0;
/** The command failed or its request was rejected. The reason is printed to standard error. */
export const EXIT_FAILURE = 1;
export const EXIT_USAGE = 2;

export type ExitCode = typeof EXIT_SUCCESS | typeof EXIT_FAILURE | typeof EXIT_USAGE;

/** Creates an error that fails the command and prints `sentence` to standard error. */
export const createCommandError = (code: Reason, sentence: string): OperatingError =>
  new OperatingError('refused', code, sentence);
