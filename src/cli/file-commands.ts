/** Defines `doctor` and the commands that generate or read cluster files. */
import { Option, type Command } from 'commander';
import {
  collectOptionValues,
  parseCountOption,
  createOutputFormatOption,
  parseSecondsOption,
} from './arguments';
import { createCommandWithHelp } from './text/describe';
import { type ExitCode } from './exit';
import { lazyCommands } from './lazy';
import { type CliPorts } from './ports';
import { type ActionFactory, type Implementation } from './action';

export function createClusterFileCommands(run: ActionFactory): Command[] {
  return [
    createCommandWithHelp('doctor')
      .addOption(createOutputFormatOption('json', 'yaml'))
      .action(run(() => lazyCommands.doctor().run)),
    createCommandWithHelp('init')
      .argument('<NAME>', 'name of the new cluster')
      .option(
        '--off-site <URL>',
        'add off-site copies: s3://BUCKET/PREFIX, azure://ACCOUNT/CONTAINER, sftp://USER@HOST/PATH (/~/PATH in the home directory) or volume://NAME, with other fields as query parameters',
      )
      .option(
        '--publish',
        'publish ports on the nodes for clients outside the Swarm, and require TLS',
      )
      .addOption(new Option('--private', 'publish no port (the default)').conflicts('publish'))
      .option('--require-tls', 'reject unencrypted connections, even if no port is published')
      .action(run(() => lazyCommands.init().run)),
    createFileCommand('validate')
      .addOption(createOutputFormatOption('json', 'yaml'))
      .action(run(() => withFiles(lazyCommands.validate().run))),
    createFileCommand('plan')
      .addOption(createOutputFormatOption('json', 'yaml'))
      .action(run(() => withFiles(lazyCommands.plan().run))),
    createFileCommand('apply')
      .option(
        '--wait [SECONDS]',
        'wait until the cluster is ready; default 300 s, not counting a clone, restore or import that runs without an error',
        parseSecondsOption,
      )
      .option('--dry-run', 'validate the file without applying it')
      .option(
        '--if-generation <NUMBER>',
        'apply only if the cluster is at this generation; 0 means that it must not exist yet',
        parseCountOption,
      )
      .option('--yes', 'do not ask for confirmation')
      .option('-w, --watch', 'reapply the file whenever it changes, until interrupted')
      .action(run(() => withFiles(lazyCommands.apply().run))),
  ];
}

const createFileCommand = (name: 'validate' | 'plan' | 'apply'): Command =>
  createCommandWithHelp(name)
    .argument('[FILES...]', 'cluster files; equivalent to --file')
    .option(
      '-f, --file <FILE>',
      'cluster file, or - for standard input; can be repeated',
      collectOptionValues,
    );

/**
 * Combines the paths given with `--file` and as positional arguments. At least one path is
 * required.
 */
const withFiles =
  <Options extends { readonly file?: readonly string[] }>(
    implementation: (ports: CliPorts, options: Options) => Promise<ExitCode>,
  ): Implementation =>
  (ports, files: readonly string[], options: Options, command: Command) => {
    const file = [...(options.file ?? []), ...files];
    if (file.length > 0) return implementation(ports, { ...options, file });
    return command.error(
      `error: no cluster file specified. Example: pgswarm ${command.name()} -f orders.yaml`,
    );
  };
