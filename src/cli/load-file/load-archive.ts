/** Loads an archive of pg_dump into a temporary database that has the recorded properties. */
import { passList, TEMPORARY_DIRECTORY } from '../../adapters/postgres/load/archive-reader';
import {
  buildPsqlCommand,
  createDataOnlyError,
  createLoadError,
  runClient,
  type ClientRunner,
} from '../../adapters/postgres/load/client';
import { type Staging } from '../../adapters/postgres/load/staging';
import { parseTocEntry } from '../../core/backups/dump';
import {
  hasSortOrder,
  parseDatabaseOptions,
  selectSortOptions,
} from '../../core/databases/dump-file/database-options';
import { adaptStatement, classifyStatement } from '../../core/databases/dump-file/statements';
import { errorMessage } from '../../core/base/errors';
import { quoteSqlIdentifier } from '../../core/databases/declared';
import { readArchiveContents, type ArchiveContents, type ArchiveInput } from './archive-contents';
import { limit, type Bytes } from './streams';
import { assertKeepsTables, noteSortOrder, type LoadFileOptions } from './target';

/** A manager needs free space for Swarm's Raft log. */
const MANAGER_RESERVE_BYTES = 1024 ** 3;
/** pg_restore sets `transaction_timeout` since this version, and older servers reject that. */
const TRANSACTION_TIMEOUT_VERSION = 17;

/** pg_restore can accept a truncated compressed data file, and load only a part of the table. */
const TEST_COMPRESSED_FILES = Object.entries({ gz: 'gzip', lz4: 'lz4', zst: 'zstd' })
  .map(
    ([suffix, program]) =>
      `find "$d" -name '*.${suffix}' -print0 | xargs -0 -r -n 1 ${program} -tq`,
  )
  .join(' && ');

const DATA_ENTRY = /^(TABLE DATA|SEQUENCE SET) /;
const SCHEMA_ENTRY = /^(TABLE (?!DATA )|SEQUENCE (?!SET )|EXTENSION )/;

const hasEntry = ({ entries }: ArchiveContents, pattern: RegExp): boolean =>
  entries.some((line) => pattern.test(parseTocEntry(line) ?? ''));

/** Returns the name of the temporary database. */
export async function loadArchive(
  input: ArchiveInput,
  staging: Staging,
  options: LoadFileOptions,
): Promise<string> {
  const { runner, database, note } = options;
  const contents = await readArchiveContents(input, runner, note);
  if (hasEntry(contents, DATA_ENTRY) && !hasEntry(contents, SCHEMA_ENTRY)) {
    throw createDataOnlyError();
  }
  const staged = await createDatabase(contents, staging, options);
  if (hasEntry(contents, /^EXTENSION - pg_cron\b/)) await staging.createCronExtension(staged);
  if (!options.keepsOwners) await staging.createMissingRoles(contents.policyRoles, 'a policy');
  const space = input.format === 'custom' ? Infinity : await measureTemporarySpace(runner);
  if (('size' in input ? input.size : 0) > space) throw createSpaceError();
  const list = passList(contents.entries);
  const script = `${TEMPORARY_DIRECTORY} && ${list.script} && ${buildRestoreScript(input, contents, staging, options)}`;
  async function* listAndArchive(): Bytes {
    yield list.bytes;
    // The size of a compressed or piped archive is not known in advance.
    yield* limit(contents.bytes, space, createSpaceError);
  }
  await staging.restore(staged, script, listAndArchive());
  await assertKeepsTables(staged, staging, options);
  await staging.copyProperties(staged, database);
  await applyStatements(contents, staged, staging, options);
  const outdated = await staging.listOutdatedColumns(staged, database, contents.sourceMajorVersion);
  options.onOutdatedColumns?.(outdated);
  return staged;
}

async function createDatabase(
  { statements }: ArchiveContents,
  staging: Staging,
  options: LoadFileOptions,
): Promise<string> {
  const { database, owner, fixedLocales = [] } = options;
  const creation = statements
    .map(classifyStatement)
    .find((each) => each.kind === 'database' && each.isCreation);
  const recorded = creation?.kind === 'database' ? parseDatabaseOptions(creation.around[1]) : null;
  const existing = staging.findExisting(database);
  const isFixed = existing !== undefined && fixedLocales.includes(database);
  if (recorded === null || !hasSortOrder(recorded) || isFixed) {
    const staged = await staging.create(database);
    await noteSortOrder(
      staged,
      database,
      isFixed ? 'The cluster file declares a locale' : null,
      options,
    );
    return staged;
  }
  const staged = await staging.createWithOptions({
    ...selectSortOptions(recorded),
    owner: quoteSqlIdentifier(existing?.owner ?? owner),
  });
  await noteSortOrder(staged, database, 'The archive records a locale', options);
  return staged;
}

function buildRestoreScript(
  { format }: ArchiveInput,
  contents: ArchiveContents,
  { majorVersion }: Staging,
  { keepsOwners }: LoadFileOptions,
): string {
  const program = `pg_restore --use-list="$d/list" --exit-on-error --enable-row-security --no-tablespaces --no-subscriptions${keepsOwners ? '' : ' --no-owner --no-acl'}`;
  const isServerOlder =
    majorVersion < TRANSACTION_TIMEOUT_VERSION &&
    contents.restoreMajorVersion >= TRANSACTION_TIMEOUT_VERSION;
  // The shell reports only the status of a pipeline's last command.
  const restore = (archive: string, jobs = 1): string =>
    isServerOlder
      ? `{ ${program} --file=- ${archive} && touch "$d/printed"; } | LC_ALL=C sed '1,30{/^SET transaction_timeout = 0;$/d}' | ${buildPsqlCommand()} -o /dev/null && test -e "$d/printed"`
      : `${program} --dbname="$PGDATABASE" --jobs=${jobs} ${archive}`;
  // TimescaleDB's catalog cannot be loaded in parallel.
  const jobs = hasEntry(contents, /^EXTENSION - timescaledb *$/) ? 1 : 2;
  return {
    // Read the rest of the input after pg_restore has finished, so that its errors are noticed.
    custom: `${restore('--format=custom')} && cat > /dev/null`,
    // Test the archive first, because pg_restore can hang on a truncated one.
    tar: `cat > "$d/dump" && tar -tf "$d/dump" > /dev/null && ${restore('"$d/dump"')}`,
    directory: `mkdir "$d/dump" && tar -xf - -C "$d/dump" && ${TEST_COMPRESSED_FILES} && ${restore('"$d/dump"', jobs)}`,
  }[format];
}

/** A setting or a role that this server lacks is not worth the loss of the whole load. */
async function applyStatements(
  { statements }: ArchiveContents,
  staged: string,
  staging: Staging,
  { runner, database, keepsOwners, note }: LoadFileOptions,
): Promise<void> {
  const setup = statements.filter((text) =>
    /^SET (client_encoding|standard_conforming_strings) /.test(text),
  );
  const isReplacing = staging.findExisting(database) !== undefined;
  for (const original of statements) {
    const text = selectStatement(original, staged, { keepsOwners, isReplacing });
    if (text === '') continue;
    const shown = Buffer.from(original, 'latin1').toString();
    try {
      await runClient(runner, { script: buildPsqlCommand(), database: staged }, [
        Buffer.from([...setup, text].join('\n'), 'latin1'),
      ]);
      if (isReplacing && text.includes(staged)) note(`Applied to database ${database}: ${shown}`);
    } catch (error) {
      if (!errorMessage(error).includes('ERROR:')) throw error;
      note(`Skipped: ${shown} (${errorMessage(error).replace(/^[^]*ERROR: +/, '')})`);
    }
  }
}

function selectStatement(
  text: string,
  staged: string,
  { keepsOwners, isReplacing }: { readonly keepsOwners: boolean; readonly isReplacing: boolean },
): string {
  const statement = classifyStatement(text);
  if (statement.kind === 'ownership') {
    return keepsOwners && !/^(re)?set /i.test(text) ? adaptStatement(text) : '';
  }
  if (statement.kind !== 'database' || statement.isCreation) return '';
  const [before, after] = statement.around;
  // An existing database keeps its owner, and a new one does not go to the superuser.
  const keepsOwner =
    after.startsWith(' OWNER TO ') && (isReplacing || after === ' OWNER TO postgres;');
  return keepsOwner || (statement.isOwnership && !keepsOwners) ? '' : `${before}${staged}${after}`;
}

async function measureTemporarySpace(runner: ClientRunner): Promise<number> {
  const script = 'df -k --output=avail "${TMPDIR:-/tmp}" | tail -n 1';
  const free = Number(await runClient(runner, { script, database: 'template1' }, [])) * 1024;
  return free - MANAGER_RESERVE_BYTES;
}

const createSpaceError = (): Error =>
  createLoadError(
    'the manager has too little disk space for a copy of the dump; pipe the output of pg_restore -f - into pgswarm load, with - as the file name',
  );
