/** Defines `pgswarm backups`, which lists the backups in a running cluster or an off-site store. */
import { type Command } from 'commander';
import { outputFormatOption } from './arguments';
import { type StoreBackupsOptions } from './commands/store-backups';
import { type ExitCode } from './exit';
import { lazyCommands } from './lazy';
import { type CliPorts } from './ports';
import { createCommandWithHelp } from './text/describe';

export function backupsCommand(ports: CliPorts, setExitCode: (code: ExitCode) => void): Command {
  return createCommandWithHelp('backups')
    .argument('<CLUSTER>', 'name of the cluster')
    .addOption(outputFormatOption('json', 'yaml'))
    .option(
      '--key-file <FILE>',
      'list the backups in the off-site store, using the keys in this file',
    )
    .option('-f, --file <FILE>', 'with --key-file: the cluster file that names the bucket')
    .option('--directory <PATH>', 'with --key-file: where the off-site volume is mounted')
    .option('--verify', 'with --key-file: read all dumps and every object that a restore needs')
    .option('--download <DUMP>', 'with --key-file: download and decrypt this dump')
    .option('--to <PATH>', 'with --download: the directory to create')
    .action(async (cluster: string, options: StoreBackupsOptions) => {
      const isStore = Object.keys(options).some((name) => name !== 'output');
      const list = isStore ? lazyCommands.storeBackups().run : lazyCommands.backup().runBackups;
      setExitCode(await list(ports, cluster, options));
    });
}
