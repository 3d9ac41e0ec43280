/** Defines `doctor` and the commands that generate or read cluster files. */
import { type Command } from 'commander';
import { collect, count, format, seconds } from './arguments';
import { describe } from './text/describe';
import { type ExitCode } from './exit';
import { lazy } from './lazy';
import { type CliPorts } from './ports';
import { type ApplyOptions } from './commands/apply';
import { type DoctorOptions } from './commands/doctor';
import { type PlanOptions } from './commands/plan';
import { type ValidateOptions } from './commands/validate';

export function fileCommands(ports: CliPorts, finished: (code: ExitCode) => void): Command[] {
  return [
    describe('doctor')
      .addOption(format('json', 'yaml'))
      .action(async (options: DoctorOptions) => {
        finished(await lazy.doctor().run(ports, options));
      }),
    describe('init')
      .argument('<NAME>', 'name of the new cluster')
      .action(async (name: string) => {
        finished(await lazy.init().run(ports, name));
      }),
    aboutFiles('validate')
      .addOption(format('json', 'yaml'))
      .action(async (files: string[], options: ValidateOptions, command: Command) => {
        const all = { ...options, file: filesOf(files, options, command) };
        finished(await lazy.validate().run(ports, all));
      }),
    aboutFiles('plan')
      .addOption(format('json', 'yaml'))
      .action(async (files: string[], options: PlanOptions, command: Command) => {
        const all = { ...options, file: filesOf(files, options, command) };
        finished(await lazy.plan().run(ports, all));
      }),
    aboutFiles('apply')
      .option('--wait [SECONDS]', 'wait until the cluster is ready; default 300 s', seconds)
      .option('--dry-run', 'validate the file without applying it')
      .option(
        '--if-generation <NUMBER>',
        'apply only if the cluster is at this generation; 0 requires a new cluster',
        count,
      )
      .option('-w, --watch', 'apply the file whenever it is saved, until Ctrl-C')
      .action(async (files: string[], options: ApplyOptions, command: Command) => {
        const all = { ...options, file: filesOf(files, options, command) };
        finished(await lazy.apply().run(ports, all));
      }),
  ];
}

const aboutFiles = (name: 'validate' | 'plan' | 'apply'): Command =>
  describe(name)
    .argument('[FILES...]', 'cluster files; equivalent to --file')
    .option('-f, --file <FILE>', 'cluster file, or - for standard input; can be repeated', collect);

/** Combines the `--file` options and positional files. At least one file is required. */
function filesOf(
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
