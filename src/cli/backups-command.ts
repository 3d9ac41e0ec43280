/** Defines `pgswarm backups`, which lists the backups in a running cluster or an off-site store. */
import { type Command } from 'commander';
import { createOutputFormatOption } from './arguments';
import { type ListOffSiteBackupsOptions } from './commands/store-backups';
import { type ExitCode } from './exit';
import { lazyCommands } from './lazy';
import { type CliPorts } from './ports';
import { createCommandWithHelp } from './text/describe';

export function createBackupsCommand(
  ports: CliPorts,
  setExitCode: (code: ExitCode) => void,
): Command {
  return createCommandWithHelp('backups')
    .argument('<CLUSTER>', 'name of the cluster')
    .addOption(createOutputFormatOption('json', 'yaml'))
    .option(
      '--key-file <FILE>',
      'list the backups in the off-site store, using the keys in this file',
    )
    .option('-f, --file <FILE>', 'cluster file that specifies the store (requires --key-file)')
    .option('--directory <PATH>', 'mount point of the off-site volume (requires --key-file)')
    .option(
      '--verify',
      'verify all dumps and all objects needed for a restore (requires --key-file)',
    )
    .option(
      '--check-store',
      'write, read and delete test objects in the store (requires --key-file)',
    )
    .option('--download <DUMP>', 'download and decrypt the specified dump (requires --key-file)')
    .option('--to <PATH>', 'directory to create for the downloaded dump (requires --download)')
    .action(async (cluster: string, options: ListOffSiteBackupsOptions) => {
      const isStore = Object.keys(options).some((name) => name !== 'output');
      const list = isStore ? lazyCommands.storeBackups().run : lazyCommands.backup().runBackups;
      setExitCode(await list(ports, cluster, options));
    });
}
