/** Defines `pgswarm resolve`. */
import { type Command, Option } from 'commander';
import { parseSecondsOption } from './arguments';
import { type ResolveOptions } from './commands/resolve';
import { type ExitCode } from './exit';
import { lazyCommands } from './lazy';
import { type CliPorts } from './ports';
import { createCommandWithHelp } from './text/describe';

export function createResolveCommand(
  ports: CliPorts,
  setExitCode: (code: ExitCode) => void,
): Command {
  return createCommandWithHelp('resolve')
    .argument('<CLUSTER>', 'name of the cluster')
    .option('--keep <SERVER>', 'server whose data is kept; it becomes the primary')
    .option('--accept-data-loss', 'discard commits that exist only on other servers')
    .addOption(
      new Option('--cancel', 'cancel the selection if the selected server cannot start').conflicts(
        'keep',
      ),
    )
    .option('--yes', 'do not ask for confirmation')
    .option('--wait <SECONDS>', 'how long to wait', parseSecondsOption, 600)
    .action(async (cluster: string, options: ResolveOptions) => {
      setExitCode(await lazyCommands.resolve().run(ports, cluster, options));
    });
}
