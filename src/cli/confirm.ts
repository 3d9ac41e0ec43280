/** Confirmation prompt for irreversible actions. */
import { createCommandError } from './exit';
import { type CliPorts } from './ports';

/** Throws unless the user types `word`. Without a terminal, the command requires `--yes`. */
export async function requireConfirmation(
  { output }: CliPorts,
  { warning, word }: { readonly warning: string; readonly word: string },
): Promise<void> {
  output.note(warning);
  const answer = await output.ask(`Type ${word} to continue: `);
  if (answer === null) {
    throw createCommandError(
      'NotConfirmed',
      'Cannot ask for confirmation without a terminal. Use --yes to confirm.',
    );
  }
  if (answer.trim() !== word) {
    throw createCommandError('NotConfirmed', 'Cancelled. No changes were made.');
  }
}
