/** Defines `pgswarm backups`, which lists the backups in a running cluster or an off-site store. */
import { type Command } from 'commander';
import { createOutputFormatOption } from './arguments';
import { type ListOffSiteBackupsOptions } from './commands/store-backups';
import { lazyCommands } from './lazy';
import { createClusterCommand } from './text/describe';
import { type ActionFactory, type Implementation } from './action';

export function createBackupsCommand(run: ActionFactory): Command {
  return createClusterCommand('backups')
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
    .action(run(() => listBackups));
}

const listBackups: Implementation = (ports, cluster: string, options: ListOffSiteBackupsOptions) =>
  Object.keys(options).some((name) => name !== 'output')
    ? lazyCommands.storeBackups().run(ports, cluster, options)
    : lazyCommands.backup().runBackups(ports, cluster, options);
