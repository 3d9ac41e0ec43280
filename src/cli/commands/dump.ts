/** `pgswarm dump`: streams a dump of the primary, or of a copy that is restored to a recovery target. */
import { addAbortSignal } from 'node:stream';
import { createDockerStreamDemuxer } from '../../adapters/frames';
import {
  type StreamedDumpRequest,
  type StreamedDumpResult,
} from '../../core/backups/streamed-dump';
import { formatTableName } from '../../core/backups/restore/target';
import { errorMessage } from '../../core/base/errors';
import { omitUndefined } from '../../core/base/objects';
import { PROTOCOL_0_6_0 } from '../../core/model/protocol';
import { type ClusterState } from '../../core/model/state';
import { cancelOperations } from '../../core/reconcile/transitions/cancellation';
import { type DumpRelayRequest } from '../../operator/dump-relay';
import { loadCluster, readActiveSpec, readState } from '../cluster';
import { writeDumpOutput } from '../dump-output';
import { createCommandError } from '../exit';
import { queryLeaderWithRetry } from '../operator/leader';
import { type CliPorts } from '../ports';
import { parseTableName, RECOVERY_TARGET_OPTIONS } from '../restore-target';
import { submitRequest } from '../submit-request';
import { describeOmittedLosses } from '../text/data-loss-text';
import { requestPreview, waitForPreview, type PreviewCommandOptions } from './preview';

export interface DumpOptions extends PreviewCommandOptions {
  readonly schema?: readonly string[];
  readonly table?: readonly string[];
  readonly format: StreamedDumpRequest['format'];
  readonly dataOnly?: boolean;
  readonly into?: string;
  readonly output?: string;
  readonly transaction?: boolean;
  readonly preview?: boolean;
  readonly acceptDataLoss?: boolean;
}

/** These are treated like Ctrl-C, so that the preview and the partial file are removed. */
const ENDING_SIGNALS = ['SIGHUP', 'SIGTERM'] as const;
const interrupt = (): void => {
  process.kill(process.pid, 'SIGINT');
};

export async function run(ports: CliPorts, cluster: string, given: DumpOptions): Promise<void> {
  const options = selectDroppedTable(given);
  const { format, output = '-', transaction = false } = options;
  // pg_dump writes a COMMIT after a database's large objects, which would end the transaction early.
  if (transaction && (format !== 'plain' || (options.table ?? options.schema) === undefined)) {
    throw createCommandError(
      'ChoiceRefused',
      '--transaction requires the plain format, and --table or --schema. For a whole database, pass the dump to pgswarm load.',
    );
  }
  if (format !== 'plain' && output === '-' && process.stdout.isTTY) {
    throw createCommandError(
      'ChoiceRefused',
      `The ${format} format is binary. Specify a file with --output.`,
    );
  }
  if (options.dataOnly === true || options.into !== undefined) {
    const { servers } = (await loadCluster(ports, cluster)).view;
    // An older server would ignore these options.
    const old = servers.find(
      ({ lastReport }) => (lastReport?.protocol ?? Infinity) < PROTOCOL_0_6_0,
    );
    if (old !== undefined) {
      const sentence = `--data-only and --into require version 0.6.0 on ${old.name}. To update it, run: pgswarm upgrade ${cluster}`;
      throw createCommandError('ChoiceRefused', sentence);
    }
  }
  const hasTarget = RECOVERY_TARGET_OPTIONS.some((name) => options[name] !== undefined);
  const chunks = (hasTarget ? dumpAtTarget : dump)(ports, cluster, options);
  for (const signal of ENDING_SIGNALS) process.once(signal, interrupt);
  try {
    await writeDumpOutput(output, transaction ? inTransaction(chunks) : chunks);
  } finally {
    for (const signal of ENDING_SIGNALS) process.off(signal, interrupt);
  }
}

/** With `--before-drop`, the default is to dump only that table. */
export function selectDroppedTable(options: DumpOptions): DumpOptions {
  if (options.beforeDrop === undefined || (options.table ?? options.schema)) return options;
  const table = parseTableName(options.beforeDrop);
  return { ...options, table: [`${table.schema === null ? '*.' : ''}${formatTableName(table)}`] };
}

/** `words` is the server's description of the restored copy. */
export const adviseOnTruncation = (words: string, { dataOnly, into }: DumpOptions): string[] =>
  words.includes(' was truncated at ') && (dataOnly ?? into) === undefined
    ? [
        'This dump creates the table, which fails if it still exists. To add the rows to it, use --data-only. To get them as a new table, use --into NAME.',
      ]
    : [];

/** `psql --single-transaction` is no substitute, because it commits when its input is cut short. */
async function* inTransaction(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  let start = '\\set ON_ERROR_STOP on\nBEGIN;\n';
  for await (const chunk of chunks) {
    if (chunk.length === 0) continue;
    if (start !== '') yield Buffer.from(start);
    start = '';
    yield chunk;
  }
  yield Buffer.from('COMMIT;\n');
}

async function* dumpAtTarget(
  ports: CliPorts,
  cluster: string,
  options: DumpOptions,
): AsyncGenerator<Buffer> {
  const { after, request } = await requestPreview(ports, cluster, options, { isForDump: true });
  try {
    const { id, words } = await waitForPreview(ports, after, options.wait);
    const losses = describeOmittedLosses(after.losses, request.target);
    for (const note of [`${words}.`, ...losses, ...adviseOnTruncation(words, options)]) {
      ports.output.note(note);
    }
    yield* dump(ports, cluster, { ...options, preview: true }, id);
  } catch (error) {
    throw ports.signal.aborted
      ? createCommandError('Interrupted', 'The dump was interrupted.')
      : error;
  } finally {
    await submitRequest(ports, cluster, {
      verb: 'dump',
      message: `${ports.user} ended the preview`,
      grant: (state) =>
        state.scratchRestore?.request.at === request.at
          ? cancelOperations(state, ['drill'], 'its dump has ended')
          : state,
    }).catch((error: unknown) => {
      ports.output.note(
        `Could not end the preview, so its server will remove it: ${errorMessage(error)}`,
      );
    });
  }
}

function chooseSource(
  { cluster, primary, scratchRestore }: ClusterState,
  isPreview: boolean,
): { readonly server: string; readonly id: string | null } {
  if (!isPreview) return { server: primary ?? '', id: null };
  if (scratchRestore?.begun?.order.kind === 'preview') {
    return { server: scratchRestore.begun.server, id: scratchRestore.begun.order.id };
  }
  throw createCommandError('NoPreview', `There is no preview of ${cluster}.`);
}

async function* dump(
  ports: CliPorts,
  cluster: string,
  options: DumpOptions,
  previewId?: string,
): AsyncGenerator<Buffer> {
  const { store } = ports.connect();
  const { postgres } = await readActiveSpec(store, cluster);
  const state = (await readState(store, cluster))?.value;
  if (state?.primary == null) {
    throw createCommandError('NoPrimary', `${cluster} has no primary yet.`);
  }
  const {
    database = postgres.database,
    schema: schemas = [],
    table: tables = [],
    format,
    acceptDataLoss: acceptsDataLoss = false,
  } = options;
  const { server, id } = chooseSource(state, options.preview === true);
  const request = {
    ...{ database, schemas, tables, format, preview: previewId ?? id, acceptsDataLoss },
    ...omitUndefined({ isDataOnly: options.dataOnly, into: options.into }),
  };
  try {
    yield* readDump(ports, { cluster, uid: state.uid, server, dump: request });
  } catch (error) {
    const cause = errorMessage(error).replace(/^pgswarm: /, '');
    throw createCommandError('DumpFailed', `Could not dump ${database} on ${server}: ${cause}`);
  }
}

/** Only the server's final frame proves that the dump is complete. */
async function* readDump(ports: CliPorts, request: DumpRelayRequest): AsyncGenerator<Buffer> {
  const command = ['pgswarm', 'dump-relay', JSON.stringify(request)];
  const stream = await queryLeaderWithRetry(ports, () => ports.connect().readOutput(command));
  const parts = { stdout: [] as Buffer[], stderr: [] as Buffer[] };
  const demultiplex = createDockerStreamDemuxer((name, bytes) => parts[name].push(bytes));
  for await (const chunk of addAbortSignal(ports.signal, stream)) {
    demultiplex(chunk as Buffer);
    yield* parts.stdout.splice(0);
  }
  const result = Buffer.concat(parts.stderr).toString();
  if (!result.endsWith(']}')) throw new Error('the connection ended before the dump was complete');
  const { error, warnings } = JSON.parse(result) as StreamedDumpResult;
  if (error !== null) throw new Error(error);
  for (const warning of warnings) ports.output.note(warning);
}
