/**
 * `pgswarm backups --key-file`: lists the backups in an off-site store. Does not require a Swarm or
 * a running cluster.
 */
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { FileSystemStore } from '../../adapters/stores/file-system-store';
import { OffSiteRepository, openObjectStore } from '../../adapters/stores/off-site-repository';
import { errorMessage } from '../../core/base/errors';
import { type DatabaseSystemListing, type StoreListing } from '../../core/backups/off-site/listing';
import { parseOffSiteSecret, type OffSiteCredentials } from '../../core/backups/off-site/secret';
import { downloadDump } from '../../instance/restore/download-dump';
import { listOffSiteStoreContents } from '../../instance/restore/list-store';
import { validateClusterFile, printFindings } from '../documents';
import { EXIT_SUCCESS, EXIT_FAILURE, createCommandError, EXIT_USAGE, type ExitCode } from '../exit';
import { type CliPorts } from '../ports';
import {
  wrapText,
  serializeOutput,
  formatTable,
  type OutputFormat,
  type CliOutput,
  type OutputOptions,
} from '../text/output';
import { formatByteCount } from '../text/quantity-text';
import { type ObjectStore } from '../../adapters/stores/object-store';
import { checkObjectStore, type StoreCheckResult } from '../../adapters/stores/store-contract';
import { requireText } from '../../core/base/text';

export interface ListOffSiteBackupsOptions extends OutputOptions {
  readonly keyFile?: string;
  readonly file?: string;
  readonly directory?: string;
  readonly verify?: boolean;
  readonly checkStore?: boolean;
  readonly download?: string;
  readonly to?: string;
}

const MAX_UNREADABLE_ITEMS_SHOWN = 10;

export async function run(
  { output, signal }: CliPorts,
  cluster: string,
  options: ListOffSiteBackupsOptions,
): Promise<ExitCode> {
  const { keyFile, file, download, to } = options;
  if (keyFile === undefined || (file === undefined) === (options.directory === undefined)) {
    output.note(
      'To list the backups in an off-site store, specify --key-file and either --file or --directory.',
    );
    return EXIT_USAGE;
  }
  if ((download === undefined) !== (to === undefined)) {
    output.note('To download a dump, specify both --download and --to.');
    return EXIT_USAGE;
  }
  const secret = await readFile(keyFile).catch((error: unknown) => {
    throw createCommandError(
      'KeyFileUnreadable',
      `Could not read the key file: ${errorMessage(error)}`,
    );
  });
  const keys = parseOffSiteSecret(requireText(secret, keyFile));
  const store =
    file === undefined
      ? new FileSystemStore(options.directory ?? '')
      : openDeclaredStore(file, keys, output);
  if (options.checkStore === true) {
    return printChecks(await checkObjectStore(store, cluster, signal), output, options.output);
  }
  const remote = new OffSiteRepository(store, keys.encryption);
  const directory = await mkdtemp(join(tmpdir(), 'pgswarm-backups-'));
  try {
    const location = { remote, cluster, directory, signal };
    if (download === undefined || to === undefined) {
      return printListing(
        await listOffSiteStoreContents(location, options.verify === true),
        output,
        options.output,
      );
    }
    const remarks = await downloadDump(location, download, to);
    output.note(`Downloaded dump ${download} to ${to}.`);
    if (remarks.length > 0) output.note(`${download}: ${remarks.join('; ')}`);
    return EXIT_SUCCESS;
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}

function printListing(listing: StoreListing, output: CliOutput, format?: OutputFormat): ExitCode {
  output.print(format === undefined ? formatListing(listing) : serializeOutput(listing, format));
  const unreadable = listing.databases
    .flatMap(({ backups }) => backups)
    .filter(({ method, state }) => state === 'unreadable' && method !== undefined);
  for (const { id, method } of unreadable) {
    output.note(`${method === 'dump' ? 'Dump' : 'Backup'} ${id} is unreadable.`);
  }
  return listing.problem === null && unreadable.length === 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}

function printChecks(
  results: readonly StoreCheckResult[],
  output: CliOutput,
  format?: OutputFormat,
): ExitCode {
  const lines = results.map(({ name, outcome, problem }) =>
    wrapText(`${outcome}: ${name}${problem === null ? '' : `: ${problem}`}`, 0),
  );
  output.print(format === undefined ? lines.join('\n') : serializeOutput(results, format));
  return results.some(({ outcome }) => outcome === 'failed') ? EXIT_FAILURE : EXIT_SUCCESS;
}

function openDeclaredStore(file: string, keys: OffSiteCredentials, output: CliOutput): ObjectStore {
  const checked = validateClusterFile(file, []);
  if (checked.spec === null) {
    printFindings(output, checked);
    throw createCommandError(
      'SpecInvalid',
      `Could not list the off-site backups: ${file} is not a valid cluster file.`,
    );
  }
  const { remote } = checked.spec.archive;
  const store = remote === undefined ? null : openObjectStore(remote, keys);
  if (store !== null) return store;
  throw createCommandError(
    'RemoteMissing',
    `Could not list the off-site backups: ${file} does not set archive.remote.s3, sftp or azure. If the backups are on a volume, mount it and use --directory instead of --file.`,
  );
}

function formatListing({ databases, problem, isVerified, current = '' }: StoreListing): string {
  const success = isVerified
    ? 'All objects needed to restore to the latest point were downloaded and decrypted.'
    : 'All objects needed to restore to the latest point are present. To check that they are readable, add --verify.';
  const scope = databases.length > 1 ? `The current database is ${current}. ` : '';
  const verdict =
    problem === null ? scope + success : `Cannot restore to the latest point: ${problem}`;
  return [
    ...databases.map((each) => formatDatabaseListing(each, problem)),
    wrapText(verdict, 0),
  ].join('\n\n');
}

function formatDatabaseListing(
  database: DatabaseSystemListing,
  overallProblem: string | null,
): string {
  const { systemIdentifier, backups, reaches, unreadable, problem } = database;
  const rows = backups.map(({ id, method = '-', parent, stoppedAt = '-', bytes, wal, state }) => [
    id,
    parent == null ? method : 'incremental',
    bytes === undefined ? '-' : formatByteCount(bytes),
    stoppedAt.replace(/\.\d+Z$/, 'Z'),
    String(wal?.timeline ?? '-'),
    state,
  ]);
  const hidden = unreadable.length - MAX_UNREADABLE_ITEMS_SHOWN;
  const version = backups.findLast((each) => each.postgresVersion !== undefined)?.postgresVersion;
  const unusable =
    backups.length === 0
      ? 'This database has no backup.'
      : 'None of the backups can be used to recover to the latest timeline.';
  const notes = [
    reaches === null
      ? unusable
      : `Backup ${reaches.backup} can be recovered up to LSN ${reaches.lsn} on timeline ${reaches.timeline}.`,
    ...(reaches === null || problem === null || problem === overallProblem
      ? []
      : [`Problem: ${problem}`]),
    ...backups.flatMap(({ id, remarks }) =>
      remarks === undefined ? [] : `${id}: ${remarks.join('; ')}`,
    ),
    ...unreadable.slice(0, MAX_UNREADABLE_ITEMS_SHOWN).map((each) => `Unreadable: ${each.problem}`),
    ...(hidden > 0 ? [`${hidden} more items are unreadable. Use -o json to list them all.`] : []),
  ];
  return [
    `Database ${systemIdentifier}${version === undefined ? '' : ` (PostgreSQL ${version})`}`,
    formatTable(['BACKUP', 'METHOD', 'SIZE', 'FINISHED', 'TIMELINE', 'STATE'], rows),
    ...notes.map((note) => wrapText(note, 2)),
  ].join('\n');
}
