/** Defines the CLI commands, arguments and options. The implementations are in `commands/`. */
import { CONNECTION_FORMATS } from './text/connection-formats';
import { Argument, Command, Option } from 'commander';
import {
  parseCountOption,
  createOutputFormatOption,
  collectNameList,
  createSessionModeOption,
  parseSecondsOption,
  parseTimeOption,
} from './arguments';
import { createBackupsCommand } from './backups-command';
import { COMMAND_GROUPS, createCommandWithHelp, createClusterCommand } from './text/describe';
import { version } from '../adapters/version';
import { type ExitCode } from './exit';
import { createClusterFileCommands } from './file-commands';
import { createInstallationCommands } from './installation-commands';
import { lazyCommands } from './lazy';
import { type CliPorts } from './ports';
import { type Shell } from './completion';
import { createFenceCommands } from './fence-commands';
import {
  createArchiveCommands,
  createDumpCommand,
  createRestoreCommands,
} from './recovery-commands';
import { addVerboseOption, hasVerboseOption } from './verbose';
import { createResolveCommand } from './resolve-command';
import { type ActionFactory } from './action';

/** Builds the command-line parser. The callback receives the exit code, if the command returns one. */
export function buildProgram(basePorts: CliPorts, setExitCode: (code: ExitCode) => void): Command {
  const ports: CliPorts = { ...basePorts, isVerbose: () => hasVerboseOption(program) };
  const run: ActionFactory =
    (load) =>
    async (...parsed: unknown[]) => {
      const code = await load()(ports, ...(parsed as never[]));
      if (typeof code === 'number') setExitCode(code);
    };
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
    });
  const commands = [
    ...createClusterFileCommands(run),
    ...inspectionCommands(run),
    ...reportingCommands(run),
    ...actionCommands(run),
    ...createArchiveCommands(run),
    ...createRestoreCommands(run),
    createDumpCommand(run),
    ...maintenanceCommands(run),
    ...createInstallationCommands(run),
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
  for (const [heading, names] of Object.entries(COMMAND_GROUPS)) {
    program.commandsGroup(heading);
    const members = names.flatMap((name) => commands.filter((each) => each.name() === name));
    for (const command of members) program.addCommand(command.copyInheritedSettings(program));
  }
  program.helpCommand('help [COMMAND]', 'show help for a command');
  // The words after `--` are the command line typed so far.
  const complete = new Command('__complete')
    .argument('[WORDS...]')
    .action(run(() => (_, words: string[]) => lazyCommands.complete().run(ports, program, words)));
  program.addCommand(complete, { hidden: true });
  program.addHelpText('after', `\n${ENVIRONMENT}`);
  return program;
}

const ENVIRONMENT = `Environment:
  DOCKER_HOST, DOCKER_CONTEXT  select the Swarm manager, as for docker
  NO_COLOR                     disable coloured output

Exit codes: 0 success, 1 failure (see standard error), 2 invalid usage.`;

// ── inspection ───────────────────────────────────────────────────────────────────────────────

function inspectionCommands(run: ActionFactory): Command[] {
  return [
    createCommandWithHelp('status')
      .argument('[CLUSTER]', 'name of the cluster')
      .addOption(createOutputFormatOption('json', 'yaml'))
      .option('-w, --watch', 'refresh the status until interrupted')
      .option('--replication', 'show the WAL positions and replication lag of each standby')
      .action(run(() => lazyCommands.status().run)),
    createClusterCommand('top')
      .argument('[SERVER]', 'name of the server; default: the primary')
      .addOption(createOutputFormatOption('json', 'yaml'))
      .option('-w, --watch', 'refresh the list until interrupted')
      .action(run(() => lazyCommands.top().run)),
    createClusterCommand('why')
      .addOption(createOutputFormatOption('json', 'yaml'))
      .action(run(() => lazyCommands.why().run)),
    createClusterCommand('simulate')
      .requiredOption(
        '--lose <NAMES>',
        'comma-separated nodes or servers to treat as failed; can be repeated',
        collectNameList,
      )
      .addOption(createOutputFormatOption('json', 'yaml'))
      .action(run(() => lazyCommands.simulate().run)),
    createClusterCommand('connect')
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
      .action(run(() => lazyCommands.connect().run)),
  ];
}

function reportingCommands(run: ActionFactory): Command[] {
  return [
    createClusterCommand('events')
      .option(
        '-n, --number <N>',
        'number of events to show; default 20, or all with --since',
        parseCountOption,
      )
      .option(
        '--since <TIME>',
        'show events since this time, such as 2h or 2026-11-21T17:00:00Z',
        parseTimeOption,
      )
      .option('-l, --long', 'also show minor steps, durations, and who applied the file')
      .option('-w, --watch', 'print new events until interrupted')
      .addOption(createOutputFormatOption('json', 'yaml'))
      .action(run(() => lazyCommands.events().run)),
    createCommandWithHelp('page')
      .option('--tunnel', "open a tunnel even if the page's port is published")
      .action(run(() => lazyCommands.page().run)),
    createCommandWithHelp('test-notification').action(
      run(() => lazyCommands.testNotification().run),
    ),
    createBackupsCommand(run),
    createClusterCommand('logs')
      .argument('[SERVER]', 'show logs for this server only')
      .option('-f, --follow', 'print new log lines until interrupted')
      .option('--tail <N>', 'number of recent lines to show per server', parseCountOption, 100)
      .action(run(() => lazyCommands.logs().run)),
    createClusterCommand('report')
      .option(
        '-o, --output <FILE>',
        'output file; default: a timestamped file in the current directory',
      )
      .option(
        '--include-data',
        'include statements and error details, which can contain application data',
      )
      .action(run(() => lazyCommands.report().run)),
  ];
}

// ── actions ──────────────────────────────────────────────────────────────────────────────────

function actionCommands(run: ActionFactory): Command[] {
  return [
    createClusterCommand('psql')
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
      .action(run(() => lazyCommands.psql().run)),
    createClusterCommand('delete')
      .option('--volumes', 'also delete the data and archive volumes; all data will be lost')
      .option('--yes', 'do not ask for confirmation')
      .action(run(() => lazyCommands.delete().run)),
    createClusterCommand('promote')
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
      .action(run(() => lazyCommands.promote().run)),
  ];
}

// ── maintenance ──────────────────────────────────────────────────────────────────────────────

function maintenanceCommands(run: ActionFactory): Command[] {
  return [
    createClusterCommand('pause').action(run(() => lazyCommands.pause().runPause)),
    createClusterCommand('resume').action(run(() => lazyCommands.pause().runResume)),
    createClusterCommand('password')
      .argument('<ROLE>', 'the database owner, or another role declared in the cluster file')
      .addOption(
        new Option(
          '--rotate',
          'generate a new password; the previous password remains valid',
        ).conflicts('finish'),
      )
      .option('--finish', 'revoke the previous password')
      .action(run(() => lazyCommands.password().run)),
    ...createFenceCommands(run),
    createClusterCommand('restart')
      .argument('[SERVER]', 'restart only this server')
      .option('--switchover', 'restart the primary as a standby, and wait as a rolling update does')
      .option('--cancel', 'cancel the requested restart')
      .option('--yes', 'do not ask for confirmation')
      .option('--wait <SECONDS>', 'how long to wait', parseSecondsOption, 600)
      .action(run(() => lazyCommands.restart().run)),
    createResolveCommand(run),
    createClusterCommand('reclone')
      .argument('<SERVER>', 'standby to reclone')
      .option('--replace-data', "replace the standby's existing data")
      .option('--cancel', 'cancel the reclone and keep the existing data')
      .option('--yes', 'do not ask for confirmation')
      .action(run(() => lazyCommands.reclone().run)),
  ];
}
