/** Extracts the supported commands, arguments and options from the CLI's parser. */
import { Option, type Argument } from 'commander';
import { runCli } from '../../src/cli/main';
import { buildProgram } from '../../src/cli/program';
import { NOOP_CLI_PORTS } from '../../src/cli/reference';

export type Commands = Readonly<Record<string, Taking>>;

interface Taking {
  /** The arguments in order, with keys such as `<CLUSTER>`, `[SERVER]` or `[ARGS...]`. */
  readonly arguments: Readonly<Record<string, Taken>>;
  /** The options, with keys such as `-o, --output <FORMAT>`. */
  readonly options: Readonly<Record<string, Taken>>;
}

/** The values that an argument or option accepts. Properties that do not apply are omitted. */
interface Taken {
  readonly choices?: readonly string[];
  readonly default?: unknown;
  readonly isRequired?: true;
  readonly mayBeRepeated?: true;
}

export const commandsOffered = (): Commands =>
  Object.fromEntries(
    buildProgram(NOOP_CLI_PORTS, () => undefined).commands.flatMap((command) => {
      const taking = {
        arguments: Object.fromEntries(
          command.registeredArguments.map((each) => [signOf(each), takenBy(each)]),
        ),
        options: Object.fromEntries(command.options.map((each) => [each.flags, takenBy(each)])),
      };
      return [command.name(), ...command.aliases()].map((name) => [name, taking]);
    }),
  );

function signOf(argument: Argument): string {
  const name = `${argument.name()}${argument.variadic ? '...' : ''}`;
  return argument.required ? `<${name}>` : `[${name}]`;
}

const takenBy = (given: Argument | Option): Taken => ({
  ...(given.argChoices === undefined ? {} : { choices: given.argChoices }),
  ...(given.defaultValue === undefined ? {} : { default: given.defaultValue as unknown }),
  ...('mandatory' in given && given.mandatory ? { isRequired: true } : {}),
  ...(isCollected(given) ? { mayBeRepeated: true } : {}),
});

/** Whether repeated values accumulate instead of replacing the previous value. */
function isCollected({ parseArg }: Argument | Option): boolean {
  if (parseArg === undefined) return false;
  try {
    return Array.isArray(parseArg('again', ['first'] as never));
  } catch {
    return false;
  }
}

/** Returns the exit codes of sample invocations, keyed by their arguments. */
export async function exitsOffered(): Promise<Readonly<Record<string, number>>> {
  const lines = ['', 'version', '--help', 'status orders', 'nothing', 'status --nothing', 'why'];
  const codes = lines.map((line) => runCli(line === '' ? [] : line.split(' '), NOOP_CLI_PORTS));
  const found = await Promise.all(codes);
  return Object.fromEntries(lines.map((line, index) => [line, found[index]!]));
}

// ── comparing ────────────────────────────────────────────────────────────────────────────────

/** Returns a message for each previously valid invocation that is no longer accepted. */
export const commandsRefused = (was: Commands, is: Commands): readonly string[] =>
  Object.entries(was).flatMap(([name, before]) => {
    const now = is[name];
    return now === undefined
      ? [`pgswarm ${name} is gone: bring it back, at least as an alias of what replaces it.`]
      : [...argumentsRefused(name, before, now), ...optionsRefused(name, before, now)];
  });

function argumentsRefused(command: string, was: Taking, is: Taking): readonly string[] {
  const before = Object.entries(was.arguments);
  const now = Object.entries(is.arguments);
  const gone = before.flatMap(([sign, taken], index) => {
    const [nowSign, nowTaken] = now[index] ?? [];
    const what = `pgswarm ${command}: its argument ${sign}`;
    if (nowSign === undefined || nowTaken === undefined) return [`${what} is gone: take it again.`];
    const isNarrower =
      (sign.startsWith('[') && nowSign.startsWith('<')) ||
      (sign.includes('...') && !nowSign.includes('...'));
    return [
      ...(isNarrower ? [`${what} has become ${nowSign}: take whatever it took.`] : []),
      ...valuesRefused(what, taken, nowTaken),
    ];
  });
  const added = now.slice(before.length).filter(([sign]) => sign.startsWith('<'));
  return [
    ...gone,
    ...added.map(([sign]) => `pgswarm ${command} wants ${sign}, too: make it optional.`),
  ];
}

function optionsRefused(command: string, was: Taking, is: Taking): readonly string[] {
  const now = Object.entries(is.options).map(
    ([flags, taken]) => [new Option(flags), taken] as const,
  );
  const known = Object.keys(was.options).flatMap((flags) => namesOf(new Option(flags)));
  const gone = Object.entries(was.options).flatMap(([flags, taken]) => {
    const option = new Option(flags);
    return namesOf(option).flatMap((name) => {
      const what = `pgswarm ${command} ${name}`;
      const [nowOption, nowTaken] = now.find(([each]) => namesOf(each).includes(name)) ?? [];
      if (nowOption === undefined || nowTaken === undefined) {
        return [`${what} is gone: take it again, if only as another name of what replaces it.`];
      }
      const isSame = formsOf(option).every((form) => formsOf(nowOption).includes(form));
      return [
        ...(isSame ? [] : [`${what}: ${flags} has become ${nowOption.flags}: take both forms.`]),
        ...valuesRefused(what, taken, nowTaken),
      ];
    });
  });
  const added = now.filter(
    ([option, taken]) =>
      taken.isRequired === true && !namesOf(option).some((name) => known.includes(name)),
  );
  return [
    ...gone,
    ...added.map(([{ flags }]) => `pgswarm ${command} wants ${flags}: make it optional.`),
  ];
}

const namesOf = ({ short, long }: Option): readonly string[] =>
  [short, long].filter((name) => name !== undefined);

/** Lists whether the option can be used with a value, without a value, or both. */
const formsOf = ({ required, optional }: Option): readonly string[] => [
  ...(required ? [] : ['alone']),
  ...(required || optional ? ['with a value'] : []),
];

function valuesRefused(what: string, was: Taken, is: Taken): readonly string[] {
  const lost =
    is.choices === undefined
      ? []
      : (was.choices ?? []).filter((each) => !is.choices!.includes(each));
  const isNarrowed = was.choices === undefined && is.choices !== undefined;
  const before = JSON.stringify(was.default);
  const now = JSON.stringify(is.default);
  return [
    ...lost.map((value) => `${what} takes no ${value} any more: take it again.`),
    ...(isNarrowed ? [`${what} took any value, and now only some: take all of them.`] : []),
    ...(before === now
      ? []
      : [`${what} was ${before} by default and is ${now}: leave it at that.`]),
    ...(is.isRequired === true && was.isRequired !== true
      ? [`${what} could be left out: it must not be needed.`]
      : []),
    ...(was.mayBeRepeated === true && is.mayBeRepeated !== true
      ? [`${what} could be given more than once: take all of them.`]
      : []),
  ];
}
