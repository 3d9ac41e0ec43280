/** Defines `fence` and `unfence`. */
import { type Command } from 'commander';
import { parseSecondsOption } from './arguments';
import { type FenceAllOptions } from './commands/fence-all';
import { lazyCommands } from './lazy';
import { createClusterCommand } from './text/describe';
import { type ActionFactory, type Implementation } from './action';

function requireServerOrAll(command: Command): void {
  const [hasServer, isAll] = [command.args.length > 1, command.getOptionValue('all') === true];
  if (hasServer && isAll) command.error('error: specify either SERVER or --all');
  if (!hasServer && !isAll) command.error("error: missing required argument 'SERVER'");
}

export const createFenceCommands = (run: ActionFactory): Command[] => [
  createClusterCommand('fence')
    .argument('[SERVER]', 'server to fence')
    .option('--all', 'stop the whole cluster, beginning with the primary')
    .option('--yes', 'do not ask for confirmation')
    .option('--wait <SECONDS>', 'with --all: how long to wait', parseSecondsOption, 3600)
    .hook('preAction', requireServerOrAll)
    .action(run(() => fence)),
  createClusterCommand('unfence')
    .argument('[SERVER]', 'server to unfence')
    .option('--all', 'start the whole cluster, beginning with the primary')
    .option('--wait <SECONDS>', 'with --all: how long to wait', parseSecondsOption, 3600)
    .hook('preAction', requireServerOrAll)
    .action(run(() => unfence)),
];

type Arguments = [cluster: string, server: string | undefined, options: FenceAllOptions];

const fence: Implementation = (ports, ...[cluster, server, options]: Arguments) =>
  server === undefined
    ? lazyCommands.fenceAll().stopCluster(ports, cluster, options)
    : lazyCommands.fence().runFence(ports, cluster, server, options);

const unfence: Implementation = (ports, ...[cluster, server, options]: Arguments) =>
  server === undefined
    ? lazyCommands.fenceAll().startCluster(ports, cluster, options)
    : lazyCommands.fence().runUnfence(ports, cluster, server);
