/** Defines the CLI commands, arguments and options. The implementations are in `commands/`. */
import { CONNECTION_FORMATS } from './text/connection-formats';
import { Argument, Command, Option } from 'commander';
import {
  parseCountOption,
  createOutputFormatOption,
  collectNameList,
  createSessionModeOption,
  parseSecondsOption,
  parseSinceOption,
} from './arguments';
import { createBackupsCommand } from './backups-command';
import { createCommandWithHelp } from './text/describe';
import { version } from '../adapters/version';
import { type ExitCode } from './exit';
import { createClusterFileCommands } from './file-commands';
import { createInstallationCommands } from './installation-commands';
import { lazyCommands } from './lazy';
import { type CliPorts } from './ports';
import { type Shell } from './completion';
import { type ConnectOptions } from './commands/connect';
import { type DeleteOptions } from './commands/delete';
import { type PageOptions } from './commands/page';
import { type EventsOptions } from './commands/events';
import { createFenceCommands } from './fence-commands';
import { type LogsOptions } from './commands/logs';
import { type PasswordOptions } from './commands/password';
import { type PromoteOptions } from './commands/promote';
import { type PsqlOptions } from './commands/psql';
import { type RecloneOptions } from './commands/reclone';
import { type ReportOptions } from './commands/report';
import { type RestartOptions } from './commands/restart';
import { type SimulateOptions } from './commands/simulate';
import { type StatusOptions } from './commands/status';
import { type WhyCommandOptions } from './commands/why';
import {
  createArchiveCommands,
  createDumpCommand,
  createRestoreCommands,
} from './recovery-commands';
import { addVerboseOption, hasVerboseOption } from './verbose';
import { createResolveCommand } from './resolve-command';
import { type TopOptions } from './commands/top';

type ExitCodeHandler = (code: ExitCode) => void;

/** Builds the command-line parser. The callback receives the exit code of the command that ran. */
export function buildProgram(basePorts: CliPorts, setExitCode: ExitCodeHandler): Command {
  const ports: CliPorts = { ...basePorts, isVerbose: () => hasVerboseOption(program) };
  const program = new Command('pgswarm')
    .description(
      'PostgreSQL high availability on Docker Swarm. Declare the servers and the primary of each cluster in a YAML file.',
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
    .helpCommand('help [COMMAND]', 'show help for a command');
  const commands = [
    ...createClusterFileCommands(ports, setExitCode),
    ...inspectionCommands(ports, setExitCode),
    ...reportingCommands(ports, setExitCode),
    ...actionCommands(ports, setExitCode),
    ...createArchiveCommands(ports, setExitCode),
    ...createRestoreCommands(ports, setExitCode),
    createDumpCommand(ports, setExitCode),
    ...maintenanceCommands(ports, setExitCode),
    ...createInstallationCommands(ports, setExitCode),
    createCommandWithHelp('completion')
      .addArgument(
        new Argument('<SHELL>', 'shell to generate the script for').choices([
          'bash',
          'zsh',
          'fish',
        ]),
      )
      .action((shell: Shell) =>
        ports.output.print(lazyCommands.completion().COMPLETION_SCRIPTS[shell]),
      ),
    createCommandWithHelp('version').action(() => ports.output.print(`pgswarm ${version()}`)),
  ];
  commands.forEach(addVerboseOption);
  for (const command of commands) program.addCommand(command.copyInheritedSettings(program));
  program.addCommand(hiddenCompletionCommand(ports, setExitCode), { hidden: true });
  program.addHelpText('after', `\n${ENVIRONMENT}`);
  return program;
}

const ENVIRONMENT = `Environment:
  DOCKER_HOST, DOCKER_CONTEXT  select the Swarm manager, as for docker
  NO_COLOR                     disable coloured output

Exit codes: 0 success, 1 failure (see standard error), 2 invalid usage.`;

/** The hidden completion command. The words after `--` are the command line typed so far. */
const hiddenCompletionCommand = (ports: CliPorts, setExitCode: ExitCodeHandler): Command =>
  new Command('__complete')
    .argument('[WORDS...]')
    .action(async (words: string[], _, command: Command) => {
      if (command.parent === null) return;
      setExitCode(await lazyCommands.complete().run(ports, command.parent, words));
    });

// ── inspection ───────────────────────────────────────────────────────────────────────────────

function inspectionCommands(ports: CliPorts, setExitCode: ExitCodeHandler): Command[] {
  return [
    createCommandWithHelp('status')
      .argument('[CLUSTER]', 'name of the cluster')
      .addOption(createOutputFormatOption('json', 'yaml'))
      .option('-w, --watch', 'refresh the status until interrupted')
      .option('--replication', 'show the WAL positions and replication lag of each standby')
      .action(async (cluster: string | undefined, options: StatusOptions) => {
        setExitCode(await lazyCommands.status().run(ports, cluster, options));
      }),
    createCommandWithHelp('top')
      .argument('<CLUSTER>', 'name of the cluster')
      .argument('[SERVER]', 'name of the server; default: the primary')
      .addOption(createOutputFormatOption('json', 'yaml'))
      .option('-w, --watch', 'refresh the list until interrupted')
      .action(async (cluster: string, server: string | undefined, options: TopOptions) => {
        setExitCode(await lazyCommands.top().run(ports, cluster, server, options));
      }),
    createCommandWithHelp('why')
      .argument('<CLUSTER>', 'name of the cluster')
      .addOption(createOutputFormatOption('json', 'yaml'))
      .action(async (cluster: string, options: WhyCommandOptions) => {
        setExitCode(await lazyCommands.why().run(ports, cluster, options));
      }),
    createCommandWithHelp('simulate')
      .argument('<CLUSTER>', 'name of the cluster')
      .requiredOption(
        '--lose <NAMES>',
        'comma-separated nodes or servers to treat as failed; can be repeated',
        collectNameList,
      )
      .addOption(createOutputFormatOption('json', 'yaml'))
      .action(async (cluster: string, options: SimulateOptions) => {
        setExitCode(await lazyCommands.simulate().run(ports, cluster, options));
      }),
    createCommandWithHelp('connect')
      .argument('<CLUSTER>', 'name of the cluster')
      .addOption(createSessionModeOption())
      .option('--with-password', "include the role's password")
      .option(
        '--as <ROLE>',
        'role to connect as, declared in the cluster file; default: the database owner',
      )
      .option('--database <NAME>', 'database to connect to')
      .addOption(
        new Option('--format <FORM>', 'format of the connection settings; default: uri').choices(
          Object.keys(CONNECTION_FORMATS),
        ),
      )
      .option('--secret <NAME>', 'store the settings in a Docker secret for use by Swarm services')
      .option('--ca', 'print the CA certificate for sslmode=verify-full')
      .option(
        '--ca-file <PATH>',
        'make the client verify the server with the CA certificate at this path',
      )
      .option('--direct', 'connect directly to the servers, bypassing the endpoint')
      .action(async (cluster: string, options: ConnectOptions) => {
        setExitCode(await lazyCommands.connect().run(ports, cluster, options));
      }),
  ];
}

function reportingCommands(ports: CliPorts, setExitCode: ExitCodeHandler): Command[] {
  return [
    createCommandWithHelp('events')
      .argument('<CLUSTER>', 'name of the cluster')
      .option(
        '-n, --number <N>',
        'number of events to show; default 20, or all with --since',
        parseCountOption,
      )
      .option(
        '--since <TIME>',
        'show events newer than a duration (2h) or timestamp (2026-11-21T17:00:00Z)',
        parseSinceOption,
      )
      .option('-l, --long', 'show details, durations, and who applied the file')
      .option('-w, --watch', 'print new events until interrupted')
      .addOption(createOutputFormatOption('json', 'yaml'))
      .action(async (cluster: string, options: EventsOptions) => {
        setExitCode(await lazyCommands.events().run(ports, cluster, options));
      }),
    createCommandWithHelp('page')
      .option('--tunnel', "open a tunnel even if the page's port is published")
      .action(async (options: PageOptions) => {
        setExitCode(await lazyCommands.page().run(ports, options));
      }),
    createCommandWithHelp('test-notification').action(async () => {
      setExitCode(await lazyCommands.testNotification().run(ports));
    }),
    createBackupsCommand(ports, setExitCode),
    createCommandWithHelp('logs')
      .argument('<CLUSTER>', 'name of the cluster')
      .argument('[SERVER]', 'show logs for this server only')
      .option('-f, --follow', 'print new log lines until interrupted')
      .option('--tail <N>', 'number of recent lines to show per server', parseCountOption, 100)
      .action(async (cluster: string, server: string | undefined, options: LogsOptions) => {
        setExitCode(await lazyCommands.logs().run(ports, cluster, server, options));
      }),
    createCommandWithHelp('report')
      .argument('<CLUSTER>', 'name of the cluster')
      .option(
        '-o, --output <FILE>',
        'output file; default: a timestamped file in the current directory',
      )
      .option(
        '--include-data',
        'include statements and error details, which can contain application data',
      )
      .action(async (cluster: string, options: ReportOptions) => {
        setExitCode(await lazyCommands.report().run(ports, cluster, options));
      }),
  ];
}

// ── actions ──────────────────────────────────────────────────────────────────────────────────

function actionCommands(ports: CliPorts, setExitCode: ExitCodeHandler): Command[] {
  return [
    createCommandWithHelp('psql')
      .argument('<CLUSTER>', 'name of the cluster')
      .argument(
        '[ARGS...]',
        'arguments for psql; put -- before any that conflict with pgswarm options',
      )
      .allowUnknownOption()
      .addOption(createSessionModeOption())
      .option('--preview', 'connect to the copy created by pgswarm restore --preview')
      .addOption(
        new Option(
          '--superuser',
          'connect as a superuser, even if all regular connection slots are in use',
        ).conflicts('preview'),
      )
      .action(async (cluster: string, args: string[], options: PsqlOptions) => {
        setExitCode(await lazyCommands.psql().run(ports, cluster, args, options));
      }),
    createCommandWithHelp('delete')
      .argument('<CLUSTER>', 'name of the cluster')
      .option('--volumes', 'also delete the data and archive volumes; all data will be lost')
      .option('--yes', 'do not ask for confirmation')
      .action(async (cluster: string, options: DeleteOptions) => {
        setExitCode(await lazyCommands.delete().run(ports, cluster, options));
      }),
    createCommandWithHelp('promote')
      .argument('<CLUSTER>', 'name of the cluster')
      .argument('<SERVER>', 'server to promote')
      .option(
        '--accept-data-loss',
        'promote the server even if it may be missing committed transactions',
      )
      .option('--primary-is-dead', 'confirm that the old primary is no longer running')
      .option('--yes', 'do not ask for confirmation')
      .option(
        '--wait <SECONDS>',
        'how long to wait; a promotion that has not started by then is cancelled',
        parseSecondsOption,
        60,
      )
      .action(async (cluster: string, server: string, options: PromoteOptions) => {
        setExitCode(await lazyCommands.promote().run(ports, cluster, server, options));
      }),
  ];
}

// ── maintenance ──────────────────────────────────────────────────────────────────────────────

function maintenanceCommands(ports: CliPorts, setExitCode: ExitCodeHandler): Command[] {
  return [
    createCommandWithHelp('pause')
      .argument('<CLUSTER>', 'name of the cluster')
      .action(async (cluster: string) => {
        setExitCode(await lazyCommands.pause().runPause(ports, cluster));
      }),
    createCommandWithHelp('resume')
      .argument('<CLUSTER>', 'name of the cluster')
      .action(async (cluster: string) => {
        setExitCode(await lazyCommands.pause().runResume(ports, cluster));
      }),
    createCommandWithHelp('password')
      .argument('<CLUSTER>', 'name of the cluster')
      .argument('<ROLE>', 'the database owner, or another role declared in the cluster file')
      .addOption(
        new Option(
          '--rotate',
          'generate a new password; the previous password remains valid',
        ).conflicts('finish'),
      )
      .option('--finish', 'revoke the previous password')
      .action(async (cluster: string, name: string, options: PasswordOptions) => {
        setExitCode(await lazyCommands.password().run(ports, cluster, name, options));
      }),
    ...createFenceCommands(ports, setExitCode),
    createCommandWithHelp('restart')
      .argument('<CLUSTER>', 'name of the cluster')
      .argument('[SERVER]', 'restart only this server')
      .option('--switchover', 'restart the primary as a standby, and wait as a rolling update does')
      .option('--cancel', 'cancel the requested restart')
      .option('--yes', 'do not ask for confirmation')
      .option('--wait <SECONDS>', 'how long to wait', parseSecondsOption, 600)
      .action(async (cluster: string, server: string | undefined, options: RestartOptions) => {
        setExitCode(await lazyCommands.restart().run(ports, cluster, server, options));
      }),
    createResolveCommand(ports, setExitCode),
    createCommandWithHelp('reclone')
      .argument('<CLUSTER>', 'name of the cluster')
      .argument('<SERVER>', 'standby to reclone')
      .option('--replace-data', "replace the standby's existing data")
      .option('--cancel', 'cancel the reclone and keep the existing data')
      .option('--yes', 'do not ask for confirmation')
      .action(async (cluster: string, server: string, options: RecloneOptions) => {
        setExitCode(await lazyCommands.reclone().run(ports, cluster, server, options));
      }),
  ];
}
