/**
 * Backs up the local server to its archive volume. This file contains the steps common to all
 * backup methods.
 */
import { join } from 'node:path';
import { writeFileDurably, readTextFileIfExists } from '../../adapters/postgres/durable-files';
import { BACKUP_SOURCE_INFO_SQL } from '../../adapters/postgres/sql';
import { rejectExternalTablespaces } from '../../adapters/postgres/tablespaces';
import { describeTimelineMismatch, selectBaseBackups } from '../../core/backups/archive/backups';
import { isPhysicalBackup } from '../../core/backups/backup';
import {
  type Backup,
  type BackupMethod,
  type CataloguedBackup,
} from '../../core/model/types/backup';
import { estimateBackupBytes } from '../../core/backups/base-backup';
import { totalFileBytes } from '../../core/backups/file-list';
import { OperatingError } from '../../core/base/errors';
import { parseTimelineHistory, timelineHistoryFileName } from '../../core/postgres/timelines';
import { RECOVERY_STATUS_SQL, type RecoveryStatusRow } from '../restore/recovery-sql';
import { writeBaseBackup } from './base-backup';
import { UNVERIFIED_MARKER_FILE, type StoredBackup } from './catalogue';
import { supportsReflinks } from './copy-files';
import { writeDump } from './dump';
import { explainBackupFailure } from './failures';
import { listFilesWithChecksums } from './list-files';
import { checkWalSpaceReserve, requireDiskSpace, whileSpaceLasts } from './disk-space';
import { writeSnapshot } from './snapshot';
import {
  type BackupOutput,
  type TakeBackupOptions,
  type BackupContext,
  type BackupSource,
} from './backup-context';
import {
  INCREMENTAL_DEFECT,
  mayHaveWrongVisibilityMaps,
} from '../../core/backups/incremental-defect';
import { type Reason } from '../../core/base/reasons';

/** The database size query reads the attributes of every file and reports no progress. */
const FACTS_TIMEOUT_MS = 15 * 60_000;
/** The file that is cloned to test for reflink support. It is small and always exists. */
const VERSION_FILE = 'PG_VERSION';

type BackupWriter = (directory: string, context: BackupContext) => Promise<BackupOutput>;

const BACKUP_WRITERS: Readonly<Record<BackupMethod, BackupWriter>> = {
  base: writeBaseBackup,
  dump: writeDump,
  snapshot: writeSnapshot,
};

interface Facts {
  readonly system_identifier: string;
  readonly version: string;
  readonly database_bytes: string;
}

/**
 * Takes a backup and syncs it to disk, leaving nothing behind on failure. An existing backup with
 * the same ID is returned unchanged, because the operator's instruction may be delivered twice.
 */
export async function takeBackup(options: TakeBackupOptions): Promise<CataloguedBackup> {
  const { order, catalogue, signal } = options;
  const existing = await catalogue.find(order.id);
  if (existing !== null) return existing;
  signal.throwIfAborted();
  const lease = order.parent === null ? null : await catalogue.leaseChain(order.parent);
  try {
    const facts = await prepare(options);
    const versions = { postgresVersion: facts.version, primaryVersion: order.primaryVersion };
    if (
      mayHaveWrongVisibilityMaps([...(lease?.chain ?? []).map(({ backup }) => backup), versions])
    ) {
      throw new OperatingError('refused', 'IncrementalUnsafe', INCREMENTAL_DEFECT);
    }
    if (lease !== null) await requireParentsInHistory(lease.chain, options.source);
    const context = {
      ...options,
      parent: lease?.chain.at(-1) ?? null,
      attempted: errorPrefix(options),
    };
    return await catalogue.withWorkDirectory(
      'backup',
      order.id,
      async (directory) => await writeBackup(directory, facts, context),
    );
  } catch (error) {
    signal.throwIfAborted();
    throw explainBackupFailure(error, errorPrefix(options));
  } finally {
    lease?.release();
  }
}

/** See `describeAbandonedParent`. Without the history file, only this timeline is known to qualify. */
async function requireParentsInHistory(
  parents: readonly StoredBackup[],
  { connection, dataDirectory }: BackupSource,
): Promise<void> {
  const query = { timeoutMs: FACTS_TIMEOUT_MS };
  const [status] = await connection.query<RecoveryStatusRow>(RECOVERY_STATUS_SQL, query);
  const timeline = status?.timeline ?? 0;
  const path = join(dataDirectory, 'pg_wal', timelineHistoryFileName(timeline));
  const history = parseTimelineHistory((await readTextFileIfExists(path)) ?? '');
  for (const parent of selectBaseBackups(
    parents.map(({ backup }) => ({ ...backup, verification: null })),
  )) {
    const mismatch = describeTimelineMismatch(parent, { timeline, history });
    if (mismatch !== null) throw new OperatingError('refused', 'TimelineUnreachable', mismatch);
  }
}

async function writeBackup(
  directory: string,
  facts: Facts,
  context: BackupContext,
): Promise<CataloguedBackup> {
  const { order, source, catalogue, signal } = context;
  const startedAt = new Date().toISOString();
  const { known, remark, problem, ...content } = await whileSpaceLasts(
    () => checkWalSpaceReserve(catalogue.directory, context.attempted),
    signal,
    (limited) =>
      BACKUP_WRITERS[order.method](directory, { ...context, signal: limited }).finally(() =>
        limited.throwIfAborted(),
      ),
  );
  const list = await listFilesWithChecksums(directory, known, signal);
  signal.throwIfAborted();
  const backup: Backup = {
    id: order.id,
    method: order.method,
    parent: order.parent,
    ...content,
    cluster: source.cluster,
    server: source.machine.server,
    systemIdentifier: facts.system_identifier,
    postgresVersion: facts.version,
    ...(order.primaryVersion === undefined ? {} : { primaryVersion: order.primaryVersion }),
    startedAt,
    stoppedAt: new Date().toISOString(),
    bytes: totalFileBytes(list.files),
    because: remark === undefined ? order.because : `${order.because}; ${remark}`,
    spec: source.spec,
  };
  await writeFileDurably(join(directory, UNVERIFIED_MARKER_FILE), '');
  const stored = await catalogue.commit(directory, backup, list);
  if (problem === undefined) return stored;
  const verification = { at: new Date().toISOString(), problem };
  await catalogue.recordVerification(order.id, verification);
  return { ...stored, verification };
}

/** Checks the backup's preconditions before anything is written. */
async function prepare(options: TakeBackupOptions): Promise<Facts> {
  const { order, source, catalogue } = options;
  const [facts] = await source.connection.query<Facts>(BACKUP_SOURCE_INFO_SQL, {
    timeoutMs: FACTS_TIMEOUT_MS,
  });
  const refuse = (code: Reason, because: string): never => {
    throw new OperatingError('refused', code, `${errorPrefix(options)}: ${because}`);
  };
  if (facts === undefined) {
    return refuse('BackupFailed', 'PostgreSQL did not return its system identifier and version');
  }
  const { system_identifier: identifier } = facts;
  if (identifier !== catalogue.systemIdentifier) {
    const archive = `the archive belongs to database system ${catalogue.systemIdentifier}`;
    refuse('OtherDatabase', `the server's system identifier is ${identifier}, but ${archive}`);
  }
  if (order.method !== 'base' && order.parent !== null) {
    refuse('MethodUnsuitable', `the ${order.method} method does not support incremental backups`);
  }
  if (isPhysicalBackup(order.method)) {
    await rejectExternalTablespaces(source.dataDirectory, errorPrefix(options));
  }
  await requireDiskSpace(catalogue.directory, {
    errorPrefix: errorPrefix(options),
    volumeLabel: `the archive volume for ${source.machine.server}`,
    bytes: await bytesNeeded(options, Number(facts.database_bytes)),
    hint: 'Nothing was written. Enlarge the volume, or retain fewer backups',
  });
  return facts;
}

/**
 * Estimates the disk space that the backup needs. A reflink copy uses no space until the original
 * data changes.
 */
async function bytesNeeded(
  { order, source, catalogue }: TakeBackupOptions,
  databaseBytes: number,
): Promise<number> {
  const isCloned =
    order.method === 'snapshot' &&
    (await catalogue.withWorkDirectory(
      'backup',
      order.id,
      async (directory) =>
        await supportsReflinks(join(source.dataDirectory, VERSION_FILE), directory),
    ));
  if (isCloned) return 0;
  const { backups } = await catalogue.list();
  const own = backups.filter(({ server }) => server === source.machine.server);
  return estimateBackupBytes(order, databaseBytes, own);
}

const errorPrefix = ({ order, source }: TakeBackupOptions): string =>
  `could not take backup ${order.id} on ${source.machine.server}`;
