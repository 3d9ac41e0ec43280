/**
 * Runs pg_dump for `pgswarm dump`. It runs beside the server, because only this image is certain to have the
 * server's major version.
 */
import { Readable, Transform, type Writable } from 'node:stream';
import { finished } from 'node:stream/promises';
import { encodeFrame } from '../../adapters/frames';
import { runPostgresClient, type ClientProgramOptions } from '../../adapters/postgres/clients';
import { dumpLocalDatabase, type DumpGuard } from '../../adapters/postgres/dump-guard';
import { type LocalPostgresAddress } from '../../adapters/postgres/local-connection';
import { detectPostgresMajorVersion } from '../../adapters/postgres/new-data-directory';
import {
  buildStreamedDumpArguments,
  DUMP_KEEPALIVE_MS,
  listTablePatterns,
  TABLE_AND_CHILDREN_SINCE,
  type StreamedDumpRequest,
  type StreamedDumpResult,
} from '../../core/backups/streamed-dump';
import {
  buildOmissionRisksSql,
  describeOmittedRows,
  type OmissionRisk,
} from '../../core/backups/omitted-rows';
import {
  buildSequenceAdvancesSql,
  buildSequenceNamesSql,
  buildTableCopyScript,
  ROW_DUMP_SETTINGS,
} from '../../core/backups/row-dumps';
import { errorMessage, OperatingError } from '../../core/base/errors';

const MAX_WARNINGS = 50;

export interface DumpSource {
  readonly address: LocalPostgresAddress;
  readonly binDirectory: string;
  /** The server that the state record names as the primary can be a standby during a role change. */
  readonly awaitLatestCommits?: (signal: AbortSignal) => Promise<void>;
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
  { address, binDirectory, awaitLatestCommits }: DumpSource,
  signal: AbortSignal,
  { output, onLine }: Required<Pick<ClientProgramOptions, 'output' | 'onLine'>>,
): Promise<void> {
  await awaitLatestCommits?.(signal);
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
  const needsChildren = version < TABLE_AND_CHILDREN_SINCE && request.tables.length > 0;
  const children = needsChildren ? await listChildTables(selection, options) : [];
  const all = [...selection, ...children.map((name) => `--table=${name}`)];
  if (request.acceptsDataLoss !== true) {
    await assertNoOmittedRows(request, isPartial ? all : null, options);
  }
  if (request.into !== undefined) {
    const script = buildTableCopyScript(await findOnlyTable(request, options), request.into);
    return printQuery(script, { ...options, output });
  }
  const advancesSequences = request.isDataOnly === true && request.format === 'plain';
  const oids =
    advancesSequences && isPartial ? await listSelectedOids(all, options, 'SEQUENCE') : null;
  const sequences = advancesSequences
    ? await queryList<string>(buildSequenceNamesSql(oids), options)
    : [];
  const omitted = [
    ...(request.isDataOnly === true ? ['--data-only'] : []),
    ...sequences.map((name) => `--exclude-table-data=${name}`),
  ];
  const dump = {
    address: { ...address, database: request.database },
    signal,
    listSelectedOids: isPartial ? async () => await listSelectedOids(all, options) : undefined,
  };
  await dumpLocalDatabase(dump, async (guard, dumpArguments) => {
    const gate = holdUntilChecked(guard, output);
    try {
      const streams = { signal: guard.signal, output: gate, onLine };
      await runPostgresClient('pg_dump', [...all, ...omitted, ...dumpArguments], {
        ...options,
        ...streams,
      });
      await finished(gate.end());
    } finally {
      gate.unpipe(output).destroy();
    }
  });
  if (advancesSequences) await printQuery(buildSequenceAdvancesSql(oids), { ...options, output });
}

async function printQuery(script: string, options: ClientProgramOptions): Promise<void> {
  await runPostgresClient('psql', ['-XAtq', '--set=ON_ERROR_STOP=on'], {
    ...options,
    settings: ROW_DUMP_SETTINGS,
    input: Readable.from([script]),
  });
}

async function findOnlyTable(
  request: StreamedDumpRequest,
  options: ClientProgramOptions,
): Promise<string> {
  const selection = listTablePatterns(request).map((pattern) => `--table=${pattern}`);
  const [oid, ...others] = selection.length === 0 ? [] : await listSelectedOids(selection, options);
  if (oid !== undefined && others.length === 0) return oid;
  const message = '--into requires a --table that matches exactly one table';
  throw new OperatingError('refused', 'ProgramFailed', message);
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
  type: 'TABLE' | 'SEQUENCE' = 'TABLE',
): Promise<readonly string[]> {
  const schema = await runPostgresClient(
    'pg_dump',
    [...selection, '--format=plain', '--section=pre-data', '--verbose'],
    options,
  );
  const entry =
    /^-- TOC entry \d+ \(class 1259 OID (\d+)\)\n(?:-- Dep.*\n)?-- Name: [^\n]*; Type: (?:FOREIGN )?(TABLE|SEQUENCE);/gm;
  return [...schema.matchAll(entry)].flatMap(([, oid = '', found]) => (found === type ? oid : []));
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

/** `selection` is null for a whole database. */
async function assertNoOmittedRows(
  { preview }: StreamedDumpRequest,
  selection: readonly string[] | null,
  options: ClientProgramOptions,
): Promise<void> {
  const risks = await queryList<OmissionRisk>(buildOmissionRisksSql(preview !== null), options);
  const selected =
    selection === null || risks.length === 0 ? null : await listSelectedOids(selection, options);
  const message = describeOmittedRows(risks, selected);
  if (message !== null) throw new OperatingError('refused', 'ProgramFailed', message);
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
