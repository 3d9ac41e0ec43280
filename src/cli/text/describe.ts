/** Creates a command with its help text. The caller adds the arguments and options. */
import { Command } from 'commander';
import { COMMANDS } from './descriptions';

export function describe(name: keyof typeof COMMANDS): Command {
  const { does, summary, examples } = COMMANDS[name];
  const lines = examples.map((line) => `  $ ${line}`);
  return new Command(name)
    .summary(summary)
    .description(does)
    .addHelpText('after', `\nExamples:\n${lines.join('\n')}`);
}
