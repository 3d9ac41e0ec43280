/** Lists and prints the entries of an archive of pg_dump, without connecting to a server. */
import { quoteShellArgument } from '../../shell';
import { runClient, type ClientRunner } from './client';

export type ArchiveSource =
  /** An archive in the directory format, on the machine that runs pg_restore. */
  | { readonly folder: string }
  /** The start of a custom archive, or the `toc.dat` of an archive in another format. */
  | { readonly head: Buffer; readonly isCustom: boolean };

export const TOC_FILE = 'toc.dat';
export const TEMPORARY_DIRECTORY = `d=$(mktemp -d) && trap 'rm -rf "$d"' EXIT`;

/** Returns a command that stores the list, which must be the start of the standard input. */
export function passList(entries: readonly string[]): {
  readonly script: string;
  readonly bytes: Buffer;
} {
  const bytes = Buffer.from(entries.map((line) => `${Number.parseInt(line, 10)}\n`).join(''));
  return { script: `head -c ${bytes.length} > "$d/list"`, bytes };
}

/** Returns pg_restore's version, followed by the output of `pg_restore --create --list`. */
export const listArchive = async (runner: ClientRunner, source: ArchiveSource): Promise<string> =>
  await runOnArchive(runner, source, 'pg_restore --version && pg_restore --create --list "$a"');

/** Returns the SQL for these lines of the list. A database's own entries need `--create`. */
export async function printArchiveEntries(
  runner: ClientRunner,
  source: ArchiveSource,
  entries: readonly string[],
  option: '--create' | '' = '',
): Promise<Buffer> {
  const command = `pg_restore --use-list="$d/list" --file="$d/sql" ${option} "$a" && base64 "$d/sql"`;
  return Buffer.from(await runOnArchive(runner, source, command, entries), 'base64');
}

/** Runs a command in which `$a` is the archive, and `$d/list` contains the entries. */
async function runOnArchive(
  runner: ClientRunner,
  source: ArchiveSource,
  command: string,
  entries: readonly string[] = [],
): Promise<string> {
  const list = passList(entries);
  const script = `${TEMPORARY_DIRECTORY} && ${list.script} && ${provideArchive(source)} && ${command}`;
  const input = 'head' in source ? [list.bytes, source.head] : [list.bytes];
  return await runClient(runner, { script, database: 'template1' }, input);
}

function provideArchive(source: ArchiveSource): string {
  if ('folder' in source) return `a=${quoteShellArgument(source.folder)}`;
  return source.isCustom ? 'a="$d/dump" && cat > "$a"' : `a="$d" && cat > "$a/${TOC_FILE}"`;
}
