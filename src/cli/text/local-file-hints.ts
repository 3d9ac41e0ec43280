/**
 * Builds hints for users who pass a local file to a command such as psql. The command runs in a
 * container, so it cannot read local files.
 */

const STANDARD_INPUT: readonly string[] = ['-', '/dev/stdin'];
/**
 * Matches psql's `-f` or `--file` option, including `-f` combined with other short flags, as in
 * `-qf`. Captures the file name if it is part of the same argument.
 */
const FILE_OPTION = /^(?:(-[01aAbeEHnqsStwWxXz]*f)|--file(?:=|$))(.*)$/s;

export const shellQuote = (word: string): string =>
  /^[\w./:=@,+-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;

/**
 * Returns a hint that shows how to pass the files to psql on standard input, or null if the
 * arguments do not name a file.
 */
export function buildPsqlLocalFileHint(command: string, args: readonly string[]): string | null {
  const files: string[] = [];
  const rewritten: string[] = [];
  const remaining = [...args];
  for (let arg = remaining.shift(); arg !== undefined; arg = remaining.shift()) {
    const [, flags = '-f', attached] = FILE_OPTION.exec(arg) ?? [];
    const file = attached === '' ? remaining.shift() : attached;
    rewritten.push(...(file === undefined ? [shellQuote(arg)] : [flags, '-']));
    if (file !== undefined && !STANDARD_INPUT.includes(file)) files.push(shellQuote(file));
  }
  if (files.length === 0) return null;
  return `psql runs in the Swarm and cannot read local files. Use standard input instead:\n  cat ${files.join(' ')} | ${command} -- ${rewritten.join(' ')}`;
}
