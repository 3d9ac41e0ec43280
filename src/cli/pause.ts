import { createCommandError } from './exit';
import { type CliPorts } from './ports';

/** Sleeps between two polls. If the user presses Ctrl-C, fails the command with `sentence`. */
export async function pauseOrFail(
  { clock }: CliPorts,
  ms: number,
  sentence: string,
): Promise<void> {
  if (!(await clock.pause(ms))) throw createCommandError('Interrupted', sentence);
}
