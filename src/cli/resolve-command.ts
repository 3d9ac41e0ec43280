/** Defines `pgswarm resolve`. */
import { type Command, Option } from 'commander';
import { parseSecondsOption } from './arguments';
import { lazyCommands } from './lazy';
import { createClusterCommand } from './text/describe';
import { type ActionFactory } from './action';

export function createResolveCommand(run: ActionFactory): Command {
  return createClusterCommand('resolve')
    .option('--keep <SERVER>', 'server whose data is kept; it becomes the primary')
    .option('--accept-data-loss', 'discard commits that exist only on other servers')
    .addOption(
      new Option('--cancel', 'cancel the selection if the selected server cannot start').conflicts(
        'keep',
      ),
    )
    .option('--yes', 'do not ask for confirmation')
    .option('--wait <SECONDS>', 'how long to wait', parseSecondsOption, 600)
    .action(run(() => lazyCommands.resolve().run));
}
