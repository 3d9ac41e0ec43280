/** Loads a dump file into the primary. A failure at any point leaves the existing databases intact. */
import { createLoadError, runClient, type ClientRunner } from '../../adapters/postgres/load/client';
import { ScriptLoader } from '../../adapters/postgres/load/script';
import { loadWithStaging, type StagedLoadOptions } from '../../adapters/postgres/load/staged-load';
import { type Staging } from '../../adapters/postgres/load/staging';
import { type DumpInput } from './input';

export interface LoadFileOptions extends StagedLoadOptions {
  /** Receives the contents for which the file names no database. */
  readonly database: string;
  /** Whether the user chose `database`, which then also renames a file's only database. */
  readonly isDatabaseChosen: boolean;
  readonly keepsOwners: boolean;
  readonly allowsSuperusers: boolean;
}

/** A manager needs free space for Swarm's Raft log. */
const MANAGER_RESERVE_BYTES = 1024 ** 3;

/** pg_restore can accept a truncated compressed data file, and load only a part of the table. */
const TEST_COMPRESSED_FILES = Object.entries({ gz: 'gzip', lz4: 'lz4', zst: 'zstd' })
  .map(
    ([suffix, program]) =>
      `find "$d" -name '*.${suffix}' -print0 | xargs -0 -r -n 1 ${program} -tq`,
  )
  .join(' && ');

/** TimescaleDB's catalog cannot be loaded in parallel. */
const DIRECTORY_JOBS = `$(pg_restore --list "$d" | grep -q ' EXTENSION - timescaledb *$' && echo 1 || echo 2)`;

/** Returns the names of the loaded databases. */
export async function loadFile(
  input: DumpInput,
  options: LoadFileOptions,
): Promise<readonly string[]> {
  const { database, note } = options;
  return await loadWithStaging(options, async (staging) => {
    if (staging.leftovers.length > 0) {
      note(
        `Unless another load is running, you can drop these databases: ${staging.leftovers.join(', ')}`,
      );
    }
    // A script may name its own databases, so its targets are known only at the end.
    if (input.format !== 'sql' || options.isDatabaseChosen) await staging.checkTarget(database);
    const initial = await staging.create(database);
    const targets =
      input.format === 'sql'
        ? await loadScript(input.bytes, { staging, initial }, options)
        : await loadArchive(input, { staging, initial }, options);
    if (targets.has(initial)) await staging.copyProperties(initial, database);
    return targets;
  });
}

async function loadScript(
  bytes: AsyncIterable<Buffer>,
  { staging, initial }: { readonly staging: Staging; readonly initial: string },
  options: LoadFileOptions,
): Promise<ReadonlyMap<string, string>> {
  const { database, isDatabaseChosen, note } = options;
  const result = await new ScriptLoader({ ...options, staging, initial }).run(bytes);
  for (const text of result.notes) note(text);
  const template = result.databases.get('template1');
  if (template !== undefined && !(await staging.isEmpty(template))) {
    note('The contents of template1 were not loaded.');
  }
  const named = [...result.databases].filter(([name]) => name !== 'template1');
  const targets = new Map(named.map(([name, staged]) => [staged, name]));
  if (!(await staging.isEmpty(initial))) {
    if (result.databases.has(database)) {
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

async function loadArchive(
  input: Exclude<DumpInput, { format: 'sql' }>,
  { staging, initial: staged }: { readonly staging: Staging; readonly initial: string },
  { runner, database, keepsOwners }: LoadFileOptions,
): Promise<ReadonlyMap<string, string>> {
  await staging.beginRestore(staged);
  const restore = `pg_restore --dbname=${staged} --exit-on-error --no-tablespaces --no-subscriptions${keepsOwners ? '' : ' --no-owner --no-acl'}`;
  if (input.format !== 'custom') {
    await requireTemporarySpace(runner, 'size' in input ? input.size : 0);
  }
  const temporary = `d=$(mktemp -d) && trap 'rm -rf "$d"' EXIT`;
  const script = {
    // Read the rest of the input after pg_restore has finished, so that its errors are noticed.
    custom: `${restore} --format=custom && cat > /dev/null`,
    // Test the archive first, because pg_restore can hang on a truncated one.
    tar: `${temporary} && cat > "$d/dump" && tar -tf "$d/dump" > /dev/null && ${restore} "$d/dump"`,
    directory: `${temporary} && tar -xf - -C "$d" && ${TEST_COMPRESSED_FILES} && ${restore} --jobs=${DIRECTORY_JOBS} "$d"`,
  }[input.format];
  await runClient(runner, { script, database: staged }, input.bytes);
  return new Map([[staged, database]]);
}

async function requireTemporarySpace(runner: ClientRunner, bytes: number): Promise<void> {
  const script = 'df -k --output=avail "${TMPDIR:-/tmp}" | tail -n 1';
  const free = Number(await runClient(runner, { script, database: 'template1' }, [])) * 1024;
  if (free >= bytes + MANAGER_RESERVE_BYTES) return;
  throw createLoadError(
    'the manager has too little disk space for a copy of the dump; pipe the output of pg_restore -f - into pgswarm load, with - as the file name',
  );
}
