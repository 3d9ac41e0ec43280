/** The `--verbose` option, which adds the operator's rule IDs to plans and progress lines. */
import { type Command } from 'commander';
import { type CliPorts } from './ports';

const COMMANDS_WITH_RULE_IDS: ReadonlySet<string> = new Set([
  'apply',
  'backup',
  'drill',
  'load',
  'plan',
  'promote',
  'restart',
  'restore',
  'simulate',
  'upgrade',
]);

export function addVerboseOption(command: Command): void {
  if (!COMMANDS_WITH_RULE_IDS.has(command.name())) return;
  command.option('--verbose', 'show the ID of the operator rule behind each step');
}

/** Whether `--verbose` was specified on the command line. */
export const hasVerboseOption = (program: Command): boolean =>
  program.commands.some((command) => command.getOptionValue('verbose') === true);

/**
 * Formats a rule ID to append to a line of output. Returns an empty string unless `--verbose` is
 * set.
 */
export const formatRuleIdSuffix = ({ isVerbose, output }: CliPorts, rule: string | null): string =>
  rule !== null && isVerbose?.() === true ? `  ${output.paint('dim', `[${rule}]`)}` : '';
