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
import { type ApplyOptions } from './commands/apply';
import { type DoctorOptions } from './commands/doctor';
import { type InitOptions } from './commands/init';
import { type PlanOptions } from './commands/plan';
import { type ValidateOptions } from './commands/validate';

export function createClusterFileCommands(
  ports: CliPorts,
  setExitCode: (code: ExitCode) => void,
): Command[] {
  return [
    createCommandWithHelp('doctor')
      .addOption(createOutputFormatOption('json', 'yaml'))
      .action(async (options: DoctorOptions) => {
        setExitCode(await lazyCommands.doctor().run(ports, options));
      }),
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
      .action(async (name: string, options: InitOptions) => {
        setExitCode(await lazyCommands.init().run(ports, name, options));
      }),
    createFileCommand('validate')
      .addOption(createOutputFormatOption('json', 'yaml'))
      .action(async (files: string[], options: ValidateOptions, command: Command) => {
        const all = { ...options, file: requireFiles(files, options, command) };
        setExitCode(await lazyCommands.validate().run(ports, all));
      }),
    createFileCommand('plan')
      .addOption(createOutputFormatOption('json', 'yaml'))
      .action(async (files: string[], options: PlanOptions, command: Command) => {
        const all = { ...options, file: requireFiles(files, options, command) };
        setExitCode(await lazyCommands.plan().run(ports, all));
      }),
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
      .action(async (files: string[], options: ApplyOptions, command: Command) => {
        const all = { ...options, file: requireFiles(files, options, command) };
        setExitCode(await lazyCommands.apply().run(ports, all));
      }),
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
function requireFiles(
  files: readonly string[],
  { file = [] }: { readonly file?: readonly string[] },
  command: Command,
): readonly string[] {
  const all = [...file, ...files];
  if (all.length > 0) return all;
  return command.error(
    `error: no cluster file specified. Example: pgswarm ${command.name()} -f orders.yaml`,
  );
}
