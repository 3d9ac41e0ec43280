/** Defines the commands with their arguments and options. `commands/` implements them. */
import { FORMS } from './text/connection-forms';
import { Argument, Command, Option } from 'commander';
import { count, duration, format, names, role, seconds, since, size } from './arguments';
import { backupsCommand } from './backups-command';
import { describe } from './text/describe';
import { version } from '../adapters/version';
import { type ExitCode } from './exit';
import { fileCommands } from './file-commands';
import { installationCommands } from './installation-commands';
import { lazy } from './lazy';
import { type CliPorts } from './ports';
import { withTargetOptions } from './restore-target';
import { type Shell } from './completion';
import { type ArchiveOptions } from './commands/archive';
import { type BackupOptions } from './commands/backup';
import { type ConnectOptions } from './commands/connect';
import { type DeleteOptions } from './commands/delete';
import { type DrillOptions } from './commands/drill';
import { type EventsOptions } from './commands/events';
import { type FenceOptions } from './commands/fence';
import { type LoadOptions } from './commands/load';
import { type LogsOptions } from './commands/logs';
import { type PasswordOptions } from './commands/password';
import { type PromoteOptions } from './commands/promote';
import { type PsqlOptions } from './commands/psql';
import { type RecloneOptions } from './commands/reclone';
import { type ReportOptions } from './commands/report';
import { type RestartOptions } from './commands/restart';
import { type RestoreOptions } from './commands/restore';
import { type SimulateOptions } from './commands/simulate';
import { type StatusOptions } from './commands/status';
import { type WhyOptions } from './commands/why';

type Finished = (code: ExitCode) => void;

/** Builds the command-line parser. `finished` receives the exit code of the command that ran. */
export function buildProgram(ports: CliPorts, finished: Finished): Command {
  const program = new Command('pgswarm')
    .description(
      'PostgreSQL high availability on Docker Swarm. A file names the servers of a cluster and its primary.',
    )
    .version(`pgswarm ${version()}`, '-V, --version')
    .exitOverride()
    .showSuggestionAfterError()
    .configureHelp({ sortSubcommands: false, helpWidth: 80 })
    .configureOutput({
      writeOut: (text) => ports.output.print(text.trimEnd()),
      writeErr: (text) => ports.output.note(text.trimEnd()),
      outputError: (text, write) => write(text.replace(/^error: /, 'pgswarm: ')),
    })
    .helpCommand('help [COMMAND]', 'help for a command');
  const commands = [
    ...fileCommands(ports, finished),
    ...lookingCommands(ports, finished),
    ...tellingCommands(ports, finished),
    ...actingCommands(ports, finished),
    ...archiveCommands(ports, finished),
    ...restoreCommands(ports, finished),
    ...maintenanceCommands(ports, finished),
    ...installationCommands(ports, finished),
    describe('completion')
      .addArgument(new Argument('<SHELL>', 'the shell').choices(['bash', 'zsh', 'fish']))
      .action((shell: Shell) => ports.output.print(lazy.completion().SCRIPTS[shell])),
    describe('version').action(() => ports.output.print(`pgswarm ${version()}`)),
  ];
  for (const command of commands) program.addCommand(command.copyInheritedSettings(program));
  program.addCommand(completing(ports, finished), { hidden: true });
  program.addHelpText('after', `\n${ENVIRONMENT}`);
  return program;
}

const ENVIRONMENT = `Environment:
  DOCKER_HOST, DOCKER_CONTEXT  a manager of the Swarm, as for docker itself
  NO_COLOR                     no colour

Exit codes: 0 done, 1 refused or failed (the reason is on standard error),
2 wrong usage.`;

/** The hidden completion command. The words after `--` are the command line typed so far. */
const completing = (ports: CliPorts, finished: Finished): Command =>
  new Command('__complete')
    .argument('[WORDS...]')
    .action(async (words: string[], _, command: Command) => {
      if (command.parent === null) return;
      finished(await lazy.complete().run(ports, command.parent, words));
    });

// ── inspection ───────────────────────────────────────────────────────────────────────────────

function lookingCommands(ports: CliPorts, finished: Finished): Command[] {
  return [
    describe('status')
      .argument('[CLUSTER]', 'name of the cluster')
      .addOption(format('json', 'yaml'))
      .option('-w, --watch', 'keep showing it, until Ctrl-C')
      .option('--replication', 'show the position and the delay of every standby')
      .action(async (cluster: string | undefined, options: StatusOptions) => {
        finished(await lazy.status().run(ports, cluster, options));
      }),
    describe('why')
      .argument('<CLUSTER>', 'name of the cluster')
      .addOption(format('json', 'yaml'))
      .action(async (cluster: string, options: WhyOptions) => {
        finished(await lazy.why().run(ports, cluster, options));
      }),
    describe('simulate')
      .argument('<CLUSTER>', 'name of the cluster')
      .requiredOption(
        '--lose <NAMES>',
        'nodes or servers, separated by commas; can be repeated',
        names,
      )
      .addOption(format('json', 'yaml'))
      .action(async (cluster: string, options: SimulateOptions) => {
        finished(await lazy.simulate().run(ports, cluster, options));
      }),
    describe('connect')
      .argument('<CLUSTER>', 'name of the cluster')
      .addOption(role())
      .option('--with-password', 'include the owner’s password')
      .option('--as <ROLE>', 'a role that the cluster file declares; default: the owner')
      .option('--database <NAME>', 'another database')
      .addOption(
        new Option('--format <FORM>', 'as the client wants it; default: uri').choices(
          Object.keys(FORMS),
        ),
      )
      .option('--secret <NAME>', 'store the URI in a Docker secret, for services in the Swarm')
      .option('--ca', 'print what clients need for sslmode=verify-full')
      .option('--direct', 'the servers themselves, even if there is an endpoint')
      .action(async (cluster: string, options: ConnectOptions) => {
        finished(await lazy.connect().run(ports, cluster, options));
      }),
  ];
}

function tellingCommands(ports: CliPorts, finished: Finished): Command[] {
  return [
    describe('events')
      .argument('<CLUSTER>', 'name of the cluster')
      .option('-n, --number <N>', 'how many; default 20, all with --since', count)
      .option('--since <TIME>', 'since a duration (2h) or a time (2026-11-21T17:00:00Z)', since)
      .option('-l, --long', 'show details, durations, and who applied the file')
      .option('-w, --watch', 'keep showing new ones, until Ctrl-C')
      .addOption(format('json', 'yaml'))
      .action(async (cluster: string, options: EventsOptions) => {
        finished(await lazy.events().run(ports, cluster, options));
      }),
    describe('page').action(async () => {
      finished(await lazy.page().run(ports));
    }),
    backupsCommand(ports, finished),
    describe('logs')
      .argument('<CLUSTER>', 'name of the cluster')
      .argument('[SERVER]', 'only this server')
      .option('-f, --follow', 'keep showing new ones, until Ctrl-C')
      .option('--tail <N>', 'the last N lines of each server', count, 100)
      .action(async (cluster: string, server: string | undefined, options: LogsOptions) => {
        finished(await lazy.logs().run(ports, cluster, server, options));
      }),
    describe('report')
      .argument('<CLUSTER>', 'name of the cluster')
      .option('-o, --output <FILE>', 'name of the file; default: a name with the time, here')
      .action(async (cluster: string, options: ReportOptions) => {
        finished(await lazy.report().run(ports, cluster, options));
      }),
  ];
}

// ── actions ──────────────────────────────────────────────────────────────────────────────────

function actingCommands(ports: CliPorts, finished: Finished): Command[] {
  return [
    describe('psql')
      .argument('<CLUSTER>', 'name of the cluster')
      .argument('[ARGS...]', 'arguments for psql; put -- before options that pgswarm has, too')
      .allowUnknownOption()
      .addOption(role())
      .option('--preview', 'in the preview made by pgswarm restore --preview')
      .addOption(
        new Option('--superuser', 'as a superuser, also when all connections are in use').conflicts(
          'preview',
        ),
      )
      .action(async (cluster: string, args: string[], options: PsqlOptions) => {
        finished(await lazy.psql().run(ports, cluster, args, options));
      }),
    describe('delete')
      .argument('<CLUSTER>', 'name of the cluster')
      .option('--volumes', 'delete the data and archive volumes, too: all data is lost')
      .option('--yes', 'do not ask for confirmation')
      .action(async (cluster: string, options: DeleteOptions) => {
        finished(await lazy.delete().run(ports, cluster, options));
      }),
    describe('promote')
      .argument('<CLUSTER>', 'name of the cluster')
      .argument('<SERVER>', 'the new primary')
      .option('--accept-data-loss', 'promote it although it may lack commits')
      .option('--primary-is-dead', 'you are sure that the old primary does not run any more')
      .option('--yes', 'do not ask for confirmation')
      .option('--wait <SECONDS>', 'cancel if it is not done by then', seconds, 60)
      .action(async (cluster: string, server: string, options: PromoteOptions) => {
        finished(await lazy.promote().run(ports, cluster, server, options));
      }),
  ];
}

// ── maintenance ──────────────────────────────────────────────────────────────────────────────

function maintenanceCommands(ports: CliPorts, finished: Finished): Command[] {
  return [
    describe('pause')
      .argument('<CLUSTER>', 'name of the cluster')
      .action(async (cluster: string) => {
        finished(await lazy.pause().pause(ports, cluster));
      }),
    describe('resume')
      .argument('<CLUSTER>', 'name of the cluster')
      .action(async (cluster: string) => {
        finished(await lazy.pause().resume(ports, cluster));
      }),
    describe('password')
      .argument('<CLUSTER>', 'name of the cluster')
      .argument('<ROLE>', 'the owner, or another role of the cluster file')
      .addOption(
        new Option('--rotate', 'make a new password; the one from before still works').conflicts(
          'finish',
        ),
      )
      .option('--finish', 'end the one from before')
      .action(async (cluster: string, name: string, options: PasswordOptions) => {
        finished(await lazy.password().run(ports, cluster, name, options));
      }),
    describe('fence')
      .argument('<CLUSTER>', 'name of the cluster')
      .argument('<SERVER>', 'the server')
      .option('--yes', 'do not ask for confirmation')
      .action(async (cluster: string, server: string, options: FenceOptions) => {
        finished(await lazy.fence().fence(ports, cluster, server, options));
      }),
    describe('unfence')
      .argument('<CLUSTER>', 'name of the cluster')
      .argument('<SERVER>', 'the server')
      .action(async (cluster: string, server: string) => {
        finished(await lazy.fence().unfence(ports, cluster, server));
      }),
    describe('restart')
      .argument('<CLUSTER>', 'name of the cluster')
      .argument('[SERVER]', 'only this server')
      .option('--wait <SECONDS>', 'how long to wait', seconds, 600)
      .action(async (cluster: string, server: string | undefined, options: RestartOptions) => {
        finished(await lazy.restart().run(ports, cluster, server, options));
      }),
    describe('reclone')
      .argument('<CLUSTER>', 'name of the cluster')
      .argument('<SERVER>', 'the standby')
      .option('--replace-data', 'replace the data that it has')
      .option('--cancel', 'keep the present data')
      .option('--yes', 'do not ask for confirmation')
      .action(async (cluster: string, server: string, options: RecloneOptions) => {
        finished(await lazy.reclone().run(ports, cluster, server, options));
      }),
  ];
}

// ── archives and backups ─────────────────────────────────────────────────────────────────────

function archiveCommands(ports: CliPorts, finished: Finished): Command[] {
  return [
    describe('archive')
      .addArgument(new Argument('<ACTION>', 'pause or resume').choices(['pause', 'resume']))
      .argument('<CLUSTER>', 'name of the cluster')
      .option('--server <SERVER>', 'only on this server')
      .addOption(
        new Option('--for <DURATION>', 'how long, at most 24h')
          .argParser(duration)
          .default(30 * 60_000, '30m'),
      )
      .action(async (action: 'pause' | 'resume', cluster: string, options: ArchiveOptions) => {
        finished(await lazy.archive()[action](ports, cluster, options));
      }),
    describe('backup')
      .argument('<CLUSTER>', 'name of the cluster')
      .option('--server <SERVER>', 'the server that takes the backup')
      .addOption(
        new Option(
          '--method <METHOD>',
          'base: pg_basebackup; dump: pg_dump of every database; snapshot: a copy by the file system',
        )
          .choices(['base', 'dump', 'snapshot'])
          .default('base'),
      )
      .option('--incremental', 'only what has changed since the last backup there')
      .option('--plain', 'store the data directory as it is, without compression')
      .option('--max-rate <SIZE>', 'read at most this much per second, such as 50MB', size)
      .option('--wait <SECONDS>', 'how long to wait', seconds, 86_400)
      .option('--cancel', 'cancel the one that is running')
      .action(async (cluster: string, options: BackupOptions) => {
        finished(await lazy.backup().backup(ports, cluster, options));
      }),
    describe('drill')
      .argument('<CLUSTER>', 'name of the cluster')
      .option('--server <SERVER>', 'the server that does the test')
      .option('--wait <SECONDS>', 'how long to wait', seconds, 86_400)
      .option('--remote', 'fetch backup and WAL from off site, as if every node was lost')
      .option('--cancel', 'cancel the one that is running')
      .action(async (cluster: string, options: DrillOptions) => {
        finished(await lazy.drill().run(ports, cluster, options));
      }),
  ];
}

function restoreCommands(ports: CliPorts, finished: Finished): Command[] {
  return [
    withTargetOptions(describe('restore').argument('<CLUSTER>', 'name of the cluster'))
      .option('--accept', 'keep the restored data')
      .option('--undo', 'return to the data from before the restore')
      .option('--preview', 'restore a copy to look at; the cluster is not touched')
      .option('--server <SERVER>', 'with --preview: the server that has the copy')
      .option('--end-preview', 'delete the copy')
      .option('--yes', 'do not ask for confirmation')
      .option('--wait <SECONDS>', 'how long to wait', seconds, 86_400)
      .action(async (cluster: string, options: RestoreOptions) => {
        finished(await lazy.restore().restore(ports, cluster, options));
      }),
    describe('load')
      .argument('<CLUSTER>', 'name of the cluster')
      .argument('<BACKUP>', 'id of the dump; see pgswarm backups')
      .option('--database <NAME>', 'name of the database; default: the one in the cluster file')
      .option('--replace', 'replace an existing database')
      .option('--yes', 'do not ask for confirmation')
      .option('--wait <SECONDS>', 'how long to wait', seconds, 86_400)
      .action(async (cluster: string, backup: string, options: LoadOptions) => {
        finished(await lazy.load().run(ports, cluster, backup, options));
      }),
  ];
}
