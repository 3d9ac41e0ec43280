/** Creates a command with its help text. The caller adds the arguments and options. */
import { Command } from 'commander';
import { COMMAND_DESCRIPTIONS } from './descriptions';

type CommandName = keyof typeof COMMAND_DESCRIPTIONS;

export function createCommandWithHelp(name: CommandName): Command {
  const { description, summary, examples } = COMMAND_DESCRIPTIONS[name];
  const lines = examples.map((line) => `  $ ${line}`);
  return new Command(name)
    .summary(summary)
    .description(description)
    .addHelpText('after', `\nExamples:\n${lines.join('\n')}`);
}

/** Creates a command whose first argument is the name of a cluster. */
export const createClusterCommand = (name: CommandName): Command =>
  createCommandWithHelp(name).argument('<CLUSTER>', 'name of the cluster');
