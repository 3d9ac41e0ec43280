/** Generates the command reference from the command-line parser. */
import { type Argument, type Command, type Option } from 'commander';
import { COMMAND_DESCRIPTIONS } from './text/descriptions';
import { createCommandError } from './exit';
import { plainTextStyler } from './text/output';
import { type CliPorts } from './ports';
import { buildProgram } from './program';

/** Returns the contents of `docs/reference/cli.md`. */
export function renderCliReference(): string {
  const program = buildProgram(NOOP_CLI_PORTS, () => undefined);
  const commands = program.commands.filter((command) => command.name() in COMMAND_DESCRIPTIONS);
  return [
    '# Command-line reference',
    '<!-- Generated from src/cli/program.ts by `npm run generate`; do not edit. -->',
    program.description(),
    commandTable(commands),
    'pgswarm selects a Docker daemon in the same order as `docker`: `DOCKER_HOST`, then `DOCKER_CONTEXT`, then the current context. The daemon must be a Swarm manager. Set `NO_COLOR` to disable coloured output. The exit code is 0 on success, 1 on failure (with the reason on standard error) and 2 for invalid usage. `pgswarm psql` returns the exit code of psql.',
    ...commands.map(section),
    '',
  ].join('\n\n');
}

const table = (rows: readonly (readonly string[])[]): string =>
  rows.map((row) => `| ${row.map(cell).join(' | ')} |`).join('\n');
const cell = (text: string): string => text.replaceAll('|', '\\|');

function commandTable(commands: readonly Command[]): string {
  const rows = commands.map((each) => [`[${each.name()}](#${each.name()})`, each.summary()]);
  return table([['command', 'purpose'], ['---', '---'], ...rows]);
}

function section(command: Command): string {
  const usage = `pgswarm ${command.name()} ${command.usage()}`.trim();
  const { examples } = COMMAND_DESCRIPTIONS[command.name() as keyof typeof COMMAND_DESCRIPTIONS];
  return [
    `## ${command.name()}`,
    command.description(),
    `\`\`\`\n${usage}\n\`\`\``,
    ...parameters(command),
    `\`\`\`sh\n${examples.join('\n')}\n\`\`\``,
  ].join('\n\n');
}

function parameters({ registeredArguments, options }: Command): readonly string[] {
  const rows = [...registeredArguments.map(argumentRow), ...options.map(optionRow)];
  return rows.length === 0
    ? []
    : [table([['argument or option', 'meaning'], ['---', '---'], ...rows])];
}

const argumentRow = (argument: Argument): readonly string[] => [
  `\`${argument.required ? argument.name() : `[${argument.name()}]`}\``,
  argument.description,
];

function optionRow({
  flags,
  description,
  argChoices,
  defaultValue,
  defaultValueDescription,
}: Option): readonly string[] {
  const choices = argChoices === undefined ? '' : ` (${argChoices.join(', ')})`;
  const preset =
    defaultValue === undefined
      ? ''
      : `; default ${defaultValueDescription ?? String(defaultValue)}`;
  return [`\`${flags}\``, `${description}${choices}${preset}`];
}

/** Stub dependencies, used to build a command-line parser that is inspected but never run. */
export const NOOP_CLI_PORTS: CliPorts = {
  output: {
    isTerminal: false,
    print: () => undefined,
    note: () => undefined,
    redraw: () => undefined,
    prompt: () => Promise.resolve(null),
    paint: plainTextStyler,
  },
  connect: () => {
    throw createCommandError(
      'NoSwarm',
      'Cannot connect to a Swarm while generating the command reference.',
    );
  },
  signal: new AbortController().signal,
  now: () => new Date(0),
  user: '',
  clock: { monotonicMs: () => 0, pause: () => Promise.resolve(false) },
};
