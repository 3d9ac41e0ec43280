/**
 * Shell completion. The shell scripts delegate to `pgswarm __complete`, which takes commands and
 * options from the argument parser and looks up names in the Swarm.
 */
import { type Argument, type Command, type Option } from 'commander';

/** Fetches cluster, server and node names from the Swarm for use as completion candidates. */
export interface CompletionNameProvider {
  readonly clusters: () => Promise<readonly string[]>;
  readonly servers: (cluster: string) => Promise<readonly string[]>;
  readonly nodes: (cluster: string) => Promise<readonly string[]>;
}

export interface CompletionCandidate {
  readonly text: string;
  readonly description: string;
}

/** `files` selects the shell's own file name completion. */
export type ShellCompletionResult = readonly CompletionCandidate[] | 'files';

/**
 * Returns the completions for the last element of `words`, which holds the arguments after the
 * program name.
 */
export async function completeCommandLine(
  program: Command,
  words: readonly string[],
  names: CompletionNameProvider,
): Promise<ShellCompletionResult> {
  const current = words.at(-1) ?? '';
  const found = await findCandidates(program, words.slice(0, -1), current, names);
  return found === 'files' ? found : found.filter(({ text }) => text.startsWith(current));
}

async function findCandidates(
  program: Command,
  before: readonly string[],
  current: string,
  names: CompletionNameProvider,
): Promise<ShellCompletionResult> {
  const [name, ...rest] = before;
  if (name === undefined) return program.commands.flatMap(asCandidate);
  const command = program.commands.find((each) => each.name() === name);
  // Arguments after `--` belong to another program.
  if (command === undefined || rest.includes('--')) return [];
  const pendingOption = findValueOption(command, rest.at(-1));
  const positionalArgs = positionals(command, rest);
  if (pendingOption !== undefined) {
    return optionValues(pendingOption, positionalArgs, current, names);
  }
  if (current.startsWith('-')) return command.options.map(optionCandidate);
  const argument = argumentAt(command, positionalArgs.length);
  return argument === undefined ? [] : argumentValues(argument, positionalArgs, names);
}

const asCandidate = (command: Command): readonly CompletionCandidate[] =>
  command.name().startsWith('__') ? [] : [{ text: command.name(), description: command.summary() }];

const optionCandidate = ({ long, short, description }: Option): CompletionCandidate => ({
  text: long ?? short ?? '',
  description,
});

/** Returns the option named by `word`, if that option takes a value. */
function findValueOption({ options }: Command, word: string | undefined): Option | undefined {
  const option = options.find(
    ({ long, short }) => word !== undefined && (word === long || word === short),
  );
  return option !== undefined && (option.required || option.optional) ? option : undefined;
}

function positionals(command: Command, words: readonly string[]): readonly string[] {
  return words.filter(
    (word, index) =>
      !word.startsWith('-') && findValueOption(command, words[index - 1]) === undefined,
  );
}

function argumentAt({ registeredArguments }: Command, index: number): Argument | undefined {
  const last = registeredArguments.at(-1);
  return registeredArguments[index] ?? (last?.variadic === true ? last : undefined);
}

const toCandidates = (texts: readonly string[]): readonly CompletionCandidate[] =>
  texts.map((text) => ({ text, description: '' }));

async function optionValues(
  option: Option,
  [cluster = '']: readonly string[],
  current: string,
  names: CompletionNameProvider,
): Promise<ShellCompletionResult> {
  if (option.argChoices !== undefined) return toCandidates(option.argChoices);
  if (option.flags.includes('<FILE>')) return 'files';
  if (option.flags.includes('<SERVER>')) return toCandidates(await names.servers(cluster));
  if (option.long !== '--lose') return [];
  const known = [...(await names.nodes(cluster)), ...(await names.servers(cluster))];
  const prefix = current.slice(0, current.lastIndexOf(',') + 1);
  return toCandidates(known.map((name) => `${prefix}${name}`));
}

async function argumentValues(
  argument: Argument,
  positionalArgs: readonly string[],
  names: CompletionNameProvider,
): Promise<readonly CompletionCandidate[]> {
  if (argument.argChoices !== undefined) return toCandidates(argument.argChoices);
  if (argument.name() === 'CLUSTER') return toCandidates(await names.clusters());
  return argument.name() === 'SERVER'
    ? toCandidates(await names.servers(positionalArgs.at(-1) ?? ''))
    : [];
}

// ── shell scripts ────────────────────────────────────────────────────────────────────────────

export type Shell = 'bash' | 'zsh' | 'fish';

/**
 * Formats the result for the completion scripts. Each line contains a candidate, optionally
 * followed by a tab and a description.
 */
export const formatCompletion = (completion: ShellCompletionResult): string =>
  completion === 'files'
    ? ':files'
    : completion
        .map(({ text, description }) => (description === '' ? text : `${text}\t${description}`))
        .join('\n');

export const COMPLETION_SCRIPTS: Readonly<Record<Shell, string>> = {
  bash: `# pgswarm completion bash > /etc/bash_completion.d/pgswarm
_pgswarm() {
  local IFS=$'\\n' current="\${COMP_WORDS[COMP_CWORD]}"
  local found=($(pgswarm __complete -- "\${COMP_WORDS[@]:1:COMP_CWORD}" 2>/dev/null))
  if [[ "\${found[0]}" == :files ]]; then
    compopt -o filenames 2>/dev/null
    COMPREPLY=($(compgen -f -- "$current"))
  else
    COMPREPLY=("\${found[@]%%$'\\t'*}")
  fi
}
complete -F _pgswarm pgswarm`,
  zsh: `#compdef pgswarm
# pgswarm completion zsh > "\${fpath[1]}/_pgswarm"
_pgswarm() {
  local -a found
  found=("\${(@f)$(pgswarm __complete -- "\${(@)words[2,CURRENT]}" 2>/dev/null)}")
  if [[ "\${found[1]}" == :files ]]; then
    _files
  else
    found=("\${(@)found//:/\\\\:}")
    found=("\${(@)found/$'\\t'/:}")
    _describe pgswarm found
  fi
}
compdef _pgswarm pgswarm`,
  fish: `# pgswarm completion fish > ~/.config/fish/completions/pgswarm.fish
function __pgswarm_complete
    set -l words (commandline -opc) (commandline -ct)
    set -l found (pgswarm __complete -- $words[2..-1] 2>/dev/null)
    if test "$found[1]" = :files
        __fish_complete_path (commandline -ct)
    else
        printf '%s\\n' $found
    end
end
complete -c pgswarm -f -a '(__pgswarm_complete)'`,
};
