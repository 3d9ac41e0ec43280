/** Defines the commands with their arguments and options. `commands/` implements them. */
import { FORMS } from './text/connection-forms';
import { Argument, Command, Option } from 'commander';
import { count, format, names, role, seconds, since } from './arguments';
import { backupsCommand } from './backups-command';
import { describe } from './text/describe';
import { version } from '../adapters/version';
import { type ExitCode } from './exit';
import { fileCommands } from './file-commands';
import { installationCommands } from './installation-commands';
import { lazy } from './lazy';
import { type CliPorts } from './ports';
import { type Shell } from './completion';
import { type ConnectOptions } from './commands/connect';
import { type DeleteOptions } from './commands/delete';
import { type EventsOptions } from './commands/events';
import { type FenceOptions } from './commands/fence';
import { type LogsOptions } from './commands/logs';
import { type PasswordOptions } from './commands/password';
import { type PromoteOptions } from './commands/promote';
import { type PsqlOptions } from './commands/psql';
import { type RecloneOptions } from './commands/reclone';
import { type ReportOptions } from './commands/report';
import { type RestartOptions } from './commands/restart';
import { type SimulateOptions } from './commands/simulate';
import { type StatusOptions } from './commands/status';
import { type WhyOptions } from './commands/why';
import { archiveCommands, restoreCommands } from './recovery-commands';
import { addVerboseOption, hasVerboseOption } from './verbose';

type Finished = (code: ExitCode) => void;

/** Builds the command-line parser. `finished` receives the exit code of the command that ran. */
export function buildProgram(basePorts: CliPorts, finished: Finished): Command {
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
    ...fileCommands(ports, finished),
    ...lookingCommands(ports, finished),
    ...tellingCommands(ports, finished),
    ...actingCommands(ports, finished),
    ...archiveCommands(ports, finished),
    ...restoreCommands(ports, finished),
    ...maintenanceCommands(ports, finished),
    ...installationCommands(ports, finished),
    describe('completion')
      .addArgument(
        new Argument('<SHELL>', 'shell to generate the script for').choices([
          'bash',
          'zsh',
          'fish',
        ]),
      )
      .action((shell: Shell) => ports.output.print(lazy.completion().SCRIPTS[shell])),
    describe('version').action(() => ports.output.print(`pgswarm ${version()}`)),
  ];
  commands.forEach(addVerboseOption);
  for (const command of commands) program.addCommand(command.copyInheritedSettings(program));
  program.addCommand(completing(ports, finished), { hidden: true });
  program.addHelpText('after', `\n${ENVIRONMENT}`);
  return program;
}

const ENVIRONMENT = `Environment:
  DOCKER_HOST, DOCKER_CONTEXT  select the Swarm manager, as for docker
  NO_COLOR                     disable coloured output

Exit codes: 0 success, 1 failure (see standard error), 2 invalid usage.`;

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
      .option('-w, --watch', 'refresh the status until interrupted')
      .option('--replication', 'show the WAL positions and replication lag of each standby')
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
      .option('--with-password', "include the role's password")
      .option('--as <ROLE>', 'connect as this role from the cluster file; default: the owner')
      .option('--database <NAME>', 'database to connect to')
      .addOption(
        new Option('--format <FORM>', 'format of the connection settings; default: uri').choices(
          Object.keys(FORMS),
        ),
      )
      .option('--secret <NAME>', 'store the URI in a Docker secret, for services in the Swarm')
      .option('--ca', 'print the CA certificate for sslmode=verify-full')
      .option('--direct', 'connect directly to the servers, bypassing the endpoint')
      .action(async (cluster: string, options: ConnectOptions) => {
        finished(await lazy.connect().run(ports, cluster, options));
      }),
  ];
}

function tellingCommands(ports: CliPorts, finished: Finished): Command[] {
  return [
    describe('events')
      .argument('<CLUSTER>', 'name of the cluster')
      .option(
        '-n, --number <N>',
        'number of events to show; default 20, or all with --since',
        count,
      )
      .option(
        '--since <TIME>',
        'show events newer than a duration (2h) or timestamp (2026-11-21T17:00:00Z)',
        since,
      )
      .option('-l, --long', 'show details, durations, and who applied the file')
      .option('-w, --watch', 'print new events until interrupted')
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
      .argument('[SERVER]', 'show only the log of this server')
      .option('-f, --follow', 'print new log lines until interrupted')
      .option('--tail <N>', 'number of recent lines to show per server', count, 100)
      .action(async (cluster: string, server: string | undefined, options: LogsOptions) => {
        finished(await lazy.logs().run(ports, cluster, server, options));
      }),
    describe('report')
      .argument('<CLUSTER>', 'name of the cluster')
      .option(
        '-o, --output <FILE>',
        'output file; default: a timestamped file in the current directory',
      )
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
      .argument(
        '[ARGS...]',
        'arguments for psql; put -- before any that conflict with pgswarm options',
      )
      .allowUnknownOption()
      .addOption(role())
      .option('--preview', 'connect to the copy created by pgswarm restore --preview')
      .addOption(
        new Option(
          '--superuser',
          'connect as a superuser, even if all regular connections are in use',
        ).conflicts('preview'),
      )
      .action(async (cluster: string, args: string[], options: PsqlOptions) => {
        finished(await lazy.psql().run(ports, cluster, args, options));
      }),
    describe('delete')
      .argument('<CLUSTER>', 'name of the cluster')
      .option('--volumes', 'also delete the data and archive volumes; all data will be lost')
      .option('--yes', 'do not ask for confirmation')
      .action(async (cluster: string, options: DeleteOptions) => {
        finished(await lazy.delete().run(ports, cluster, options));
      }),
    describe('promote')
      .argument('<CLUSTER>', 'name of the cluster')
      .argument('<SERVER>', 'server to promote')
      .option(
        '--accept-data-loss',
        'promote the server even if it may be missing committed transactions',
      )
      .option('--primary-is-dead', 'confirm that the old primary is no longer running')
      .option('--yes', 'do not ask for confirmation')
      .option('--wait <SECONDS>', 'withdraw the request after this timeout', seconds, 60)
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
      .argument('<ROLE>', 'the database owner, or another role declared in the cluster file')
      .addOption(
        new Option(
          '--rotate',
          'generate a new password; the previous password remains valid',
        ).conflicts('finish'),
      )
      .option('--finish', 'revoke the previous password')
      .action(async (cluster: string, name: string, options: PasswordOptions) => {
        finished(await lazy.password().run(ports, cluster, name, options));
      }),
    describe('fence')
      .argument('<CLUSTER>', 'name of the cluster')
      .argument('<SERVER>', 'server to fence')
      .option('--yes', 'do not ask for confirmation')
      .action(async (cluster: string, server: string, options: FenceOptions) => {
        finished(await lazy.fence().fence(ports, cluster, server, options));
      }),
    describe('unfence')
      .argument('<CLUSTER>', 'name of the cluster')
      .argument('<SERVER>', 'server to unfence')
      .action(async (cluster: string, server: string) => {
        finished(await lazy.fence().unfence(ports, cluster, server));
      }),
    describe('restart')
      .argument('<CLUSTER>', 'name of the cluster')
      .argument('[SERVER]', 'restart only this server')
      .option('--wait <SECONDS>', 'how long to wait', seconds, 600)
      .action(async (cluster: string, server: string | undefined, options: RestartOptions) => {
        finished(await lazy.restart().run(ports, cluster, server, options));
      }),
    describe('reclone')
      .argument('<CLUSTER>', 'name of the cluster')
      .argument('<SERVER>', 'standby to reclone')
      .option('--replace-data', "replace the standby's existing data")
      .option('--cancel', 'cancel the reclone and keep the existing data')
      .option('--yes', 'do not ask for confirmation')
      .action(async (cluster: string, server: string, options: RecloneOptions) => {
        finished(await lazy.reclone().run(ports, cluster, server, options));
      }),
  ];
}
