/** Loads a dump file into the primary. A failure at any point leaves the existing databases intact. */
import { createLoadError } from '../../adapters/postgres/load/client';
import { ScriptLoader } from '../../adapters/postgres/load/script';
import { loadWithStaging } from '../../adapters/postgres/load/staged-load';
import { type Staging } from '../../adapters/postgres/load/staging';
import { fillsInitialDatabase } from '../../core/databases/dump-file/statements';
import { quoteSqlIdentifier } from '../../core/databases/declared';
import { type DumpInput } from './input';
import { loadArchive } from './load-archive';
import { peek, type Bytes } from './streams';
import {
  assertKeepsTables,
  noteSortOrder,
  noteUnreadableTables,
  type LoadFileOptions,
  adoptTableOwner,
} from './target';

/** The first statement with contents is expected within this many bytes. */
const SCRIPT_HEAD_BYTES = 128 * 1024;

/** Returns the names of the loaded databases. */
export async function loadFile(
  input: DumpInput,
  options: LoadFileOptions,
): Promise<readonly string[]> {
  const { database } = options;
  return await loadWithStaging(options, async (staging) => {
    // A script may name its own databases.
    if (input.format !== 'sql' || options.isDatabaseChosen) await staging.checkTarget(database);
    const targets =
      input.format === 'sql'
        ? await loadScript(input.bytes, staging, options)
        : new Map([[await loadArchive(input, staging, options), database]]);
    for (const staged of targets.keys()) await noteUnreadableTables(staged, options);
    return targets;
  });
}

async function loadScript(
  stream: Bytes,
  staging: Staging,
  options: LoadFileOptions,
): Promise<ReadonlyMap<string, string>> {
  const { database, note } = options;
  const { head, bytes } = await peek(stream, SCRIPT_HEAD_BYTES);
  const start = head.toString('latin1');
  // Such a database can hold any bytes, so there is no encoding to convert from.
  const isUnencoded = /^SET client_encoding = '(\w+)';$/m.exec(start)?.[1] === 'SQL_ASCII';
  if (fillsInitialDatabase(start)) await staging.checkTarget(database);
  const initial = await createInitialDatabase(isUnencoded, staging, options);
  const keepsNames = !options.isDatabaseChosen;
  const loader = new ScriptLoader({ ...options, staging, initial, keepsNames });
  const { databases, sorted, notes, sourceVersion } = await loader.run(bytes);
  for (const text of notes) note(text);
  const targets = await chooseTargets(databases, initial, staging, options);
  if (targets.has(initial)) {
    await assertKeepsTables(initial, staging, options);
    if (staging.findExisting(database) === undefined) await adoptTableOwner(initial, options);
    else await staging.copyProperties(initial, database);
  }
  const recorded = [...sorted].map((name) => databases.get(name));
  for (const [staged, name] of targets) {
    const outdated = await staging.listOutdatedColumns(staged, name, sourceVersion);
    options.onOutdatedColumns?.(outdated);
    if (!recorded.includes(staged)) await noteSortOrder(staged, name, null, options);
  }
  return targets;
}

async function createInitialDatabase(
  isUnencoded: boolean,
  staging: Staging,
  { database, owner, fixedLocales = [] }: LoadFileOptions,
): Promise<string> {
  const existing = staging.findExisting(database);
  const isFixed = existing?.encoding === 'SQL_ASCII' || fixedLocales.includes(database);
  return isUnencoded && !isFixed
    ? await staging.createWithOptions({
        encoding: "'SQL_ASCII'",
        owner: quoteSqlIdentifier(existing?.owner ?? owner),
      })
    : await staging.create(database);
}

async function chooseTargets(
  databases: ReadonlyMap<string, string>,
  initial: string,
  staging: Staging,
  { database, isDatabaseChosen, acceptsDataLoss, note }: LoadFileOptions,
): Promise<ReadonlyMap<string, string>> {
  const template = databases.get('template1');
  if (template !== undefined && !(await staging.isEmpty(template))) {
    if (acceptsDataLoss !== true) {
      throw createLoadError(
        'it has contents in template1, which cannot be loaded; to omit them, add --accept-data-loss',
      );
    }
    note('The contents of template1 were not loaded.');
  }
  const named = [...databases].filter(([name]) => name !== 'template1');
  const targets = new Map(named.map(([name, staged]) => [staged, name]));
  if (!(await staging.isEmpty(initial))) {
    if (databases.has(database)) {
      throw createLoadError(
        `it has database ${database} as well as contents outside it; choose a database for those with --database`,
      );
    }
    return targets.set(initial, database);
  }
  const [only] = targets.keys();
  return only !== undefined && targets.size === 1 && isDatabaseChosen
    ? new Map([[only, database]])
    : targets;
}
