/** The request for a dump that a server streams to `pgswarm dump`. */

/** The directory format cannot be streamed. Extracting a tar archive produces it. */
export const DUMP_FORMATS = ['plain', 'custom', 'tar'] as const;

/** The server sends an empty frame at this interval, so that silence means that it is lost. */
export const DUMP_KEEPALIVE_MS = 10_000;

export interface StreamedDumpRequest {
  readonly database: string;
  readonly format: (typeof DUMP_FORMATS)[number];
  readonly schemas: readonly string[];
  readonly tables: readonly string[];
  /** The ID of the preview to dump, or null for the running server. */
  readonly preview: string | null;
  /** Whether to dump even if rows would be omitted. */
  readonly acceptsDataLoss?: boolean;
  readonly isDataOnly?: boolean;
  /** The name of a new table that the dump creates for the rows of the one selected table. */
  readonly into?: string;
}

/** Ends every dump, in the frame type that Docker uses for standard error. */
export interface StreamedDumpResult {
  readonly error: string | null;
  readonly warnings: readonly string[];
}

/** pg_dump ignores `--schema` beside `--table`, and could then find the table in the wrong schema. */
export const listTablePatterns = ({ schemas, tables }: StreamedDumpRequest): readonly string[] =>
  tables.flatMap((table) =>
    schemas.length === 0 || table.replaceAll(/"[^"]*"/g, '').includes('.')
      ? table
      : schemas.map((schema) => `${schema}.${table}`),
  );

/** `--table` alone dumps none of a partitioned table's rows. */
export const TABLE_AND_CHILDREN_SINCE = 16;

export function buildStreamedDumpArguments(
  request: StreamedDumpRequest,
  version: number,
): readonly string[] {
  const table = version >= TABLE_AND_CHILDREN_SINCE ? '--table-and-children' : '--table';
  return [
    `--format=${request.format}`,
    '--strict-names',
    ...request.schemas.map((pattern) => `--schema=${pattern}`),
    ...listTablePatterns(request).map((pattern) => `${table}=${pattern}`),
  ];
}
