/** Creates a command with its help text. The caller adds the arguments and options. */
import { Command } from 'commander';
import { COMMAND_DESCRIPTIONS } from './descriptions';

type CommandName = keyof typeof COMMAND_DESCRIPTIONS;

/** The headings of `pgswarm --help` with their commands, the most common first. */
export const COMMAND_GROUPS: Readonly<Record<string, readonly CommandName[]>> = {
  'Create and change a cluster:': ['init', 'plan', 'apply', 'validate', 'cutover', 'delete'],
  'Connect:': ['connect', 'psql', 'password'],
  'Monitor:': ['status', 'events', 'logs', 'top', 'page', 'test-notification'],
  'Back up and restore:': ['backup', 'backups', 'restore', 'dump', 'load', 'drill', 'archive'],
  'Maintain:': ['promote', 'restart', 'pause', 'resume', 'upgrade', 'major-upgrade'],
  'Diagnose:': ['why', 'doctor', 'simulate', 'report'],
  'Repair:': ['reclone', 'fence', 'unfence', 'resolve'],
  'Set up pgswarm:': ['install', 'image', 'recovery-file', 'root-key', 'completion', 'version'],
};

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
