/** Confirmation prompt for irreversible actions. */
import { createCommandError } from './exit';
import { type CliPorts } from './ports';

/**
 * Prompts the user to type `expectedInput`, and throws if the input does not match. If there is no
 * terminal, the user must pass `--yes` instead.
 */
export async function requireConfirmation(
  { output }: CliPorts,
  { warning, expectedInput }: { readonly warning: string; readonly expectedInput: string },
): Promise<void> {
  output.note(warning);
  const answer = await output.prompt(`Type ${expectedInput} to continue: `);
  if (answer === null) {
    throw createCommandError(
      'NotConfirmed',
      'Cannot ask for confirmation without a terminal. Use --yes to confirm.',
    );
  }
  if (answer.trim() !== expectedInput) {
    throw createCommandError('NotConfirmed', 'Cancelled. No changes were made.');
  }
}
