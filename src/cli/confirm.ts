/** Confirmation prompt for irreversible actions. */
import { buildSwitchoverWarnings } from '../core/availability/replication/subscribers';
import { type ClusterView } from '../core/model/situation';
import { createCommandError } from './exit';
import { type CliPorts } from './ports';
import { wrapText } from './text/output';

/**
 * Prompts the user to type `expectedInput`, and throws if the input does not match. If there is no
 * terminal, the user must pass `--yes` instead.
 */
export async function requireConfirmation(
  ports: CliPorts,
  warning: string,
  expectedInput: string,
  yes = false,
): Promise<void> {
  if (yes || (await ask(ports, warning, expectedInput))) return;
  throw createCommandError(
    'NotConfirmed',
    'Cannot ask for confirmation without a terminal. Use --yes to confirm.',
  );
}

/** Like `requireConfirmation`, but shows the warning even with `--yes`. */
export async function confirmOrWarn(
  ports: CliPorts,
  warning: string,
  expectedInput: string,
  yes = false,
): Promise<void> {
  if (yes) ports.output.note(warning);
  else await requireConfirmation(ports, warning, expectedInput);
}

/**
 * Says what a switchover to `target` would lose, and asks for confirmation at a terminal. A script has
 * requested the switchover explicitly, and continues after the warning.
 */
export async function confirmSwitchover(
  ports: CliPorts,
  view: ClusterView,
  { target, yes }: { readonly target: string; readonly yes?: boolean | undefined },
): Promise<void> {
  const warning = buildSwitchoverWarnings(view, target)
    .map((each) => wrapText(each, 0))
    .join('\n');
  if (warning === '') return;
  if (yes === true) ports.output.note(warning);
  else await ask(ports, warning, target);
}

/** Returns false if there is no terminal. */
async function ask({ output }: CliPorts, warning: string, expectedInput: string): Promise<boolean> {
  output.note(warning);
  const answer = await output.prompt(`Type ${expectedInput} to continue: `);
  if (answer !== null && answer.trim() !== expectedInput) {
    throw createCommandError('NotConfirmed', 'Cancelled. No changes were made.');
  }
  return answer !== null;
}
