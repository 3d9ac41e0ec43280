/** Defines the commands for WAL archiving, backups and restores. */
import { Argument, type Command, Option } from 'commander';
import {
  collectOptionValues,
  parseDurationOption,
  parseSecondsOption,
  parseSizeOption,
} from './arguments';
import { createCommandWithHelp, createClusterCommand } from './text/describe';
import { lazyCommands } from './lazy';
import { addRecoveryTargetOptions, RECOVERY_TARGET_OPTIONS } from './restore-target';
import { type ArchiveCommandOptions } from './commands/archive';
import { type LoadDumpOptions } from './commands/load-options';
import { DUMP_FORMATS } from '../core/backups/streamed-dump';
import { type ActionFactory, type Implementation } from './action';

export function createArchiveCommands(run: ActionFactory): Command[] {
  return [
    createCommandWithHelp('archive')
      .addArgument(
        new Argument('<ACTION>', 'pause, resume or expire').choices(['pause', 'resume', 'expire']),
      )
      .argument('<CLUSTER>', 'name of the cluster')
      .option('--server <SERVER>', 'pause or resume archiving only on this server')
      .addOption(
        new Option('--for <DURATION>', 'duration of the pause, at most 24h')
          .argParser(parseDurationOption)
          .default(30 * 60_000, '30m'),
      )
      .option('--yes', 'with expire: do not ask for confirmation')
      .action(run(() => runArchiveAction)),
    createClusterCommand('backup')
      .option('--server <SERVER>', 'server to take the backup on')
      .addOption(
        new Option(
          '--method <METHOD>',
          'base: pg_basebackup; dump: pg_dump of every database; snapshot: file system snapshot',
        )
          .choices(['base', 'dump', 'snapshot'])
          .default('base'),
      )
      .option('--incremental', "back up only the changes since the server's last backup")
      .option('--plain', 'store an uncompressed copy of the data directory')
      .option(
        '--max-rate <SIZE>',
        'maximum amount of data to read per second, such as 50MB',
        parseSizeOption,
      )
      .option('--wait <SECONDS>', 'how long to wait', parseSecondsOption, 86_400)
      .option('--cancel', 'cancel the running backup')
      .action(run(() => lazyCommands.backup().runBackup)),
    createClusterCommand('drill')
      .option('--server <SERVER>', 'server to run the restore drill on')
      .option('--wait <SECONDS>', 'how long to wait', parseSecondsOption, 86_400)
      .option('--remote', 'restore from the off-site store, as if all nodes were lost')
      .option('--cancel', 'cancel the running restore drill')
      .action(run(() => lazyCommands.drill().run)),
  ];
}

export function createRestoreCommands(run: ActionFactory): Command[] {
  return [
    addRecoveryTargetOptions(createClusterCommand('restore'))
      .option('--database <NAME>', 'with --before-drop: database of the table')
      .option('--accept', 'keep the restored data')
      .option('--undo', 'discard the restored data and return to the previous data')
      .option('--preview', 'restore a temporary copy for inspection without changing the cluster')
      .option('--server <SERVER>', 'with --preview: server to create the copy on')
      .option('--end-preview', 'delete the preview')
      .option('--yes', 'do not ask for confirmation')
      .option('--wait <SECONDS>', 'how long to wait', parseSecondsOption, 86_400)
      .action(run(() => lazyCommands.restore().restore)),
    createClusterCommand('cutover')
      .option('--cancel', 'stop following, and remove the slots and publications from the source')
      .addOption(
        new Option(
          '--abort',
          'abandon the running cutover, reopen the source and keep following',
        ).conflicts('cancel'),
      )
      .addOption(
        new Option(
          '--accept-data-loss',
          'open the copy without the last changes of a source that is lost or not followed',
        ).conflicts(['cancel', 'abort']),
      )
      .option(
        '--timeout <SECONDS>',
        'how long the source may be closed before the cutover is abandoned',
        parseSecondsOption,
        30,
      )
      .option('--yes', 'do not ask for confirmation')
      .option('--wait <SECONDS>', 'how long to wait', parseSecondsOption, 86_400)
      .action(run(() => lazyCommands.cutover().run)),
    createClusterCommand('load')
      .argument('[BACKUP]', 'ID of a dump backup, a file or directory, or - for standard input')
      .option('--database <NAME>', 'database to load; default: spec.postgres.database')
      .option('--replace', 'replace an existing database')
      .option(
        '--no-owner',
        "for a file: give all objects to the database's owner, and omit privileges",
      )
      .option('--accept-data-loss', 'load even if rows would be omitted')
      .option('--yes', 'do not ask for confirmation')
      .option('--wait <SECONDS>', 'how long to wait', parseSecondsOption, 86_400)
      .option('--cancel', 'cancel the running load')
      .addOption(
        new Option('--undo', 'return to the contents that --replace has replaced').conflicts([
          'cancel',
          'replace',
        ]),
      )
      .addOption(
        new Option('--discard-previous', 'drop the contents that --replace has replaced').conflicts(
          ['cancel', 'replace', 'undo'],
        ),
      )
      .action(run(() => runLoadAction)),
  ];
}

export const createDumpCommand = (run: ActionFactory): Command =>
  addRecoveryTargetOptions(
    createClusterCommand('dump')
      .option('--database <NAME>', 'database to dump; default: spec.postgres.database')
      .option(
        '--schema <PATTERN>',
        'dump only these schemas, or look for --table in them; can be repeated',
        collectOptionValues,
      )
      .option(
        '--table <PATTERN>',
        'dump only these tables and their partitions; can be repeated',
        collectOptionValues,
      )
      .option('--data-only', 'dump only rows and sequence values, for tables that exist')
      .addOption(
        new Option(
          '--into <NAME>',
          "dump one table's rows as a new table with this name, beside the original",
        )
          .conflicts('format')
          .implies({ transaction: true }),
      )
      .addOption(
        new Option('--format <FORMAT>', "pg_dump's output format")
          .choices(DUMP_FORMATS)
          .default('plain'),
      )
      .option('-o, --output <FILE>', 'output file; default: standard output')
      .option(
        '--transaction',
        'enclose plain SQL in BEGIN and COMMIT, so that an incomplete dump changes nothing',
      ),
  )
    .addOption(
      new Option('--preview', 'dump the copy created by pgswarm restore --preview').conflicts([
        ...RECOVERY_TARGET_OPTIONS,
      ]),
    )
    .option('--accept-data-loss', 'dump even if rows would be omitted')
    .option('--wait <SECONDS>', 'how long to wait for the copy', parseSecondsOption, 86_400)
    .action(run(() => lazyCommands.dump().run));

const runArchiveAction: Implementation = (
  ports,
  action: 'pause' | 'resume' | 'expire',
  cluster: string,
  options: ArchiveCommandOptions,
) => lazyCommands.archive().ARCHIVE_SUBCOMMANDS[action](ports, cluster, options);

const runLoadAction: Implementation = (
  ports,
  ...[cluster, backup, options, command]: [string, string | undefined, LoadDumpOptions, Command]
) => {
  const load = lazyCommands.load();
  if (options.cancel === true) return load.cancel(ports, cluster);
  if (options.undo === true || options.discardPrevious === true) {
    return load.runOnPrevious(ports, cluster, backup, options);
  }
  if (backup === undefined) return command.error("error: missing required argument 'BACKUP'");
  return load.run(ports, cluster, backup, options);
};
