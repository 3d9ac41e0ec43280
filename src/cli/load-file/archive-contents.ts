/** Reads an archive's table of contents, before any of its rows are sent. */
import { listArchive, printArchiveEntries } from '../../adapters/postgres/load/archive-reader';
import { createLoadError, type ClientRunner } from '../../adapters/postgres/load/client';
import { isDatabaseTocEntry, parseTocEntry } from '../../core/backups/dump';
import { parseSourceVersion } from '../../core/databases/dump-file/source-version';
import { listStatements } from '../../core/databases/dump-file/sql-scanner';
import { listPolicyRoles } from '../../core/databases/dump-file/statements';
import { errorMessage } from '../../core/base/errors';
import { MAX_CONTENTS_BYTES, type DumpInput } from './input';
import { peek, type Bytes } from './streams';

export type ArchiveInput = Exclude<DumpInput, { format: 'sql' }>;

export interface ArchiveContents {
  /** The whole archive. */
  readonly bytes: Bytes;
  /** The lines of `pg_restore --list` that pg_restore loads itself. */
  readonly entries: readonly string[];
  /** The SQL of the other entries, as a string of bytes. It must be adapted. */
  readonly statements: readonly string[];
  readonly policyRoles: readonly string[];
  readonly restoreMajorVersion: number;
  readonly sourceMajorVersion: number;
}

const FIRST_HEAD_BYTES = 1024 ** 2;
const HEAD_GROWTH = 8;
/** Older minor releases of pg_restore load a subscription's comment despite `--no-subscriptions`. */
const ADAPTED_ENTRY =
  /^(SCHEMA - public |COMMENT - SUBSCRIPTION |ACL .* FUNCTION "?pg_stat_statements)/;

const isAdapted = (line: string): boolean =>
  isDatabaseTocEntry(line) || ADAPTED_ENTRY.test(parseTocEntry(line) ?? '');

export async function readArchiveContents(
  input: ArchiveInput,
  runner: ClientRunner,
  note: (text: string) => void,
): Promise<ArchiveContents> {
  const isCustom = input.format === 'custom';
  const listContents = async (head: Buffer): Promise<string> =>
    await listArchive(runner, { head, isCustom });
  const { head, bytes, list } =
    input.format === 'custom'
      ? await findContents(input.bytes, listContents)
      : { head: input.contents, bytes: input.bytes, list: await listContents(input.contents) };
  const all = list.split('\n').filter((line) => parseTocEntry(line) !== undefined);
  const print = async (
    entries: readonly string[],
    option?: '--create',
  ): Promise<readonly string[]> => {
    if (entries.length === 0) return [];
    const sql = await printArchiveEntries(runner, { head, isCustom }, entries, option);
    return listStatements(sql.toString('latin1'));
  };
  // pg_restore refuses to print a database whose name contains a line break.
  const database = await print(all.filter(isDatabaseTocEntry), '--create').catch(
    (error: unknown) => {
      note(
        `The database's locale and settings could not be read from the archive: ${errorMessage(error)}`,
      );
      return [];
    },
  );
  const objects = await print(all.filter((line) => isAdapted(line) && !isDatabaseTocEntry(line)));
  const policies = await print(
    all.filter((line) => parseTocEntry(line)?.startsWith('POLICY ') === true),
  );
  return {
    bytes,
    policyRoles: policies
      .flatMap(listPolicyRoles)
      .map((name) => Buffer.from(name, 'latin1').toString()),
    entries: all.filter((line) => !isAdapted(line)),
    statements: [...database, ...objects],
    restoreMajorVersion: Number(/\d+/.exec(list)?.[0]),
    sourceMajorVersion: parseSourceVersion(list),
  };
}

/** A custom archive does not record the length of its table of contents. */
async function findContents(
  stream: Bytes,
  listContents: (head: Buffer) => Promise<string>,
  size = FIRST_HEAD_BYTES,
): Promise<{ readonly head: Buffer; readonly bytes: Bytes; readonly list: string }> {
  const { head, bytes } = await peek(stream, size);
  try {
    return { head, bytes, list: await listContents(head) };
  } catch (error) {
    if (head.length < size || !errorMessage(error).includes('end of file')) throw error;
    if (size >= MAX_CONTENTS_BYTES) {
      throw createLoadError('its table of contents is damaged or too large');
    }
    return await findContents(bytes, listContents, size * HEAD_GROWTH);
  }
}
