/** Creates a command with its help text. The caller adds the arguments and options. */
import { Command } from 'commander';
import { COMMAND_DESCRIPTIONS } from './descriptions';

export function createCommandWithHelp(name: keyof typeof COMMAND_DESCRIPTIONS): Command {
  const { description, summary, examples } = COMMAND_DESCRIPTIONS[name];
  const lines = examples.map((line) => `  $ ${line}`);
  return new Command(name)
    .summary(summary)
    .description(description)
    .addHelpText('after', `\nExamples:\n${lines.join('\n')}`);
}
