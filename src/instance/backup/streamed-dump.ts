/**
 * Runs pg_dump for `pgswarm dump`. It runs beside the server, because only this image is certain to have the
 * server's major version.
 */
import { Transform, type Readable, type Writable } from 'node:stream';
import { finished } from 'node:stream/promises';
import { encodeFrame } from '../../adapters/frames';
import { runPostgresClient, type ClientProgramOptions } from '../../adapters/postgres/clients';
import { dumpLocalDatabase, type DumpGuard } from '../../adapters/postgres/dump-guard';
import { type LocalPostgresAddress } from '../../adapters/postgres/local-connection';
import { detectPostgresMajorVersion } from '../../adapters/postgres/new-data-directory';
import {
  buildStreamedDumpArguments,
  DUMP_KEEPALIVE_MS,
  TABLE_AND_CHILDREN_SINCE,
  type StreamedDumpRequest,
  type StreamedDumpResult,
} from '../../core/backup/streamed-dump';
import { errorMessage } from '../../core/errors';

const MAX_WARNINGS = 50;

export interface DumpSource {
  readonly address: LocalPostgresAddress;
  readonly binDirectory: string;
}

/** Returns the dump's frames. Destroying the stream stops pg_dump. */
export function streamDump(request: StreamedDumpRequest, source: DumpSource): Readable {
  const abort = new AbortController();
  const warnings: string[] = [];
  let error: string | null = null;
  const output = new Transform({
    transform: (chunk: Buffer, _, done) => done(null, encodeFrame('stdout', chunk)),
    flush: (done) => {
      const result: StreamedDumpResult = { error, warnings };
      done(null, encodeFrame('stderr', Buffer.from(JSON.stringify(result))));
    },
  });
  output.once('close', () => abort.abort());
  const keepAlive = (): void => void output.push(encodeFrame('stdout', Buffer.alloc(0)));
  const timer = setInterval(keepAlive, DUMP_KEEPALIVE_MS);
  keepAlive();
  const onLine = (line: string): void => {
    if (warnings.length < MAX_WARNINGS) warnings.push(line);
  };
  void runDump(request, source, abort.signal, { output, onLine })
    .catch((cause: unknown) => (error = errorMessage(cause)))
    .finally(() => {
      clearInterval(timer);
      output.end();
    });
  return output;
}

async function runDump(
  request: StreamedDumpRequest,
  { address, binDirectory }: DumpSource,
  signal: AbortSignal,
  { output, onLine }: Required<Pick<ClientProgramOptions, 'output' | 'onLine'>>,
): Promise<void> {
  // Unlike --dbname, PGDATABASE is never read as a connection string.
  const variables = {
    PGHOST: address.socketDirectory,
    PGPORT: String(address.port),
    PGUSER: 'postgres',
    PGDATABASE: request.database,
    PGAPPNAME: 'pgswarm dump',
  };
  const options = { binDirectory, variables, signal };
  const version = await detectPostgresMajorVersion(binDirectory);
  const selection = buildStreamedDumpArguments(request, version);
  const isPartial = request.schemas.length + request.tables.length > 0;
  if (isPartial) {
    for (const warning of await describeOmittedRows(request, selection, options)) {
      onLine(warning);
    }
  }
  const needsChildren = version < TABLE_AND_CHILDREN_SINCE && request.tables.length > 0;
  const children = needsChildren ? await listChildTables(selection, options) : [];
  const all = [...selection, ...children.map((name) => `--table=${name}`)];
  const dump = {
    address: { ...address, database: request.database },
    signal,
    listSelectedOids: isPartial ? async () => await listSelectedOids(all, options) : undefined,
  };
  await dumpLocalDatabase(dump, async (guard, dumpArguments) => {
    const gate = holdUntilChecked(guard, output);
    try {
      const streams = { signal: guard.signal, output: gate, onLine };
      await runPostgresClient('pg_dump', [...all, ...dumpArguments], { ...options, ...streams });
      await finished(gate.end());
    } finally {
      gate.unpipe(output).destroy();
    }
  });
}

/** pg_dump writes nothing before it holds its locks. A rejected attempt must not reach the client. */
function holdUntilChecked({ signal, check }: DumpGuard, output: Writable): Transform {
  const gate = new Transform({
    transform: (chunk: Buffer, _, done) =>
      void check().then(() => done(null, signal.aborted ? undefined : chunk)),
  });
  const close = (): void => void gate.destroy();
  signal.addEventListener('abort', close);
  gate.once('close', () => signal.removeEventListener('abort', close));
  gate.pipe(output, { end: false });
  return gate;
}

/** Only pg_dump knows which tables its patterns match. Its verbose comments contain their OIDs. */
async function listSelectedOids(
  selection: readonly string[],
  options: ClientProgramOptions,
): Promise<readonly string[]> {
  const schema = await runPostgresClient(
    'pg_dump',
    [...selection, '--format=plain', '--section=pre-data', '--verbose'],
    options,
  );
  const table =
    /^-- TOC entry \d+ \(class 1259 OID (\d+)\)\n(?:-- Dep.*\n)?-- Name: [^\n]*; Type: (?:FOREIGN )?TABLE;/gm;
  return [...schema.matchAll(table)].map(([, oid = '']) => oid);
}

async function listChildTables(
  selection: readonly string[],
  options: ClientProgramOptions,
): Promise<readonly string[]> {
  const oids = await listSelectedOids(selection, options);
  const query = `with recursive child(id) as (
      select inhrelid from pg_inherits where inhparent = any('{${oids.join()}}')
      union select inhrelid from pg_inherits join child on inhparent = id)
    select coalesce(json_agg(id::regclass::text), '[]') from child`;
  return await queryList<string>(query, options);
}

const CHILDREN_IN_OTHER_SCHEMAS_SQL = `select coalesce(json_agg(pair), '[]') from (
  select p.oid::text as parent, min(c.oid)::text as child,
         p.oid::regclass::text as name, c.relnamespace::regnamespace::text as schema
    from pg_inherits join pg_class p on p.oid = inhparent join pg_class c on c.oid = inhrelid
   where c.relnamespace <> p.relnamespace and c.relkind in ('r', 'p') and c.relpersistence <> 't'
   group by p.oid, c.relnamespace) pair`;

/**
 * `--schema` silently omits the partitions in other schemas, such as all chunks of a hypertable. `--table`
 * includes the chunks, but not the tables that hold their compressed rows.
 */
async function describeOmittedRows(
  { tables }: StreamedDumpRequest,
  selection: readonly string[],
  options: ClientProgramOptions,
): Promise<readonly string[]> {
  const pairs = await queryList<Record<'parent' | 'child' | 'name' | 'schema', string>>(
    CHILDREN_IN_OTHER_SCHEMAS_SQL,
    options,
  );
  const selected = new Set(pairs.length === 0 ? [] : await listSelectedOids(selection, options));
  if (tables.length > 0) {
    return pairs
      .filter(({ parent, schema }) => selected.has(parent) && schema === '_timescaledb_internal')
      .map(
        ({ name }) =>
          `warning: the dump omits the metadata and any compressed rows of hypertable ${name}. To include them, dump the whole database`,
      );
  }
  return pairs
    .filter(({ parent, child }) => selected.has(parent) && !selected.has(child))
    .map(
      ({ name, schema }) =>
        `warning: the dump omits the rows of ${name} that are stored in schema ${schema}. To include them, dump the whole database`,
    );
}

async function queryList<Row>(
  query: string,
  options: ClientProgramOptions,
): Promise<readonly Row[]> {
  const settings = { search_path: 'pg_catalog' };
  return JSON.parse(
    await runPostgresClient('psql', ['-XAtc', query], { ...options, settings }),
  ) as readonly Row[];
}
