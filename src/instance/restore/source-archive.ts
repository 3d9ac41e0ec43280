/**
 * Reads another cluster's archive. The archive is mounted read-only and is never modified or
 * cleaned up, because its server may still be using it.
 */
import { mkdir, readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type Log } from '../../adapters/log';
import { selectBaseBackups } from '../../core/backups/archive/backups';
import { type SegmentInventory } from '../../core/model/types/archive';
import { formatStoredWalFileName } from '../../core/backups/archive/stored-files';
import {
  formatWalFileName,
  DEFAULT_WAL_SEGMENT_BYTES,
  type WalFile,
} from '../../core/backups/archive/wal-files';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { describeRestoreSource } from '../../core/backups/restore/bootstrap';
import { type BootstrapRestoreConfig } from '../../core/model/types/restore';
import {
  withBackupTimelines,
  type ArchiveWithKnownPositions,
} from '../../core/backups/restore/later-wal';
import { parseTimelineHistory, type TimelineHistoryFiles } from '../../core/postgres/timelines';
import { ArchiveStore } from '../archive/archive-store';
import {
  openRecoverySource,
  type RecoverySource,
  type RecoverySourceOptions,
} from '../archive/recovery-source';
import { type WalRestorerOptions } from '../archive/restorer';
import { describeStoredWal, readStoredWal } from '../archive/stored-wal';
import { getErrno } from '../archive/volume-errors';
import { BackupCatalogue, type BrokenBackup } from '../backup/catalogue';
import {
  chooseSystemByHistory,
  describeSystemWithoutBackup,
  type ArchivedSystem,
} from '../../core/backups/earlier-systems/history';
import { readSystemChanges } from '../major-upgrade/earlier-archives';
import { type Backup } from '../../core/model/types/backup';
import { type Reason } from '../../core/base/reasons';

export interface SourceArchiveOptions {
  /** Where the volume is mounted. */
  readonly directory: string;
  /** A scratch directory on the data volume. Its contents are always disposable. */
  readonly spoolDirectory: string;
  readonly log: Log;
}

const SYSTEM_IDENTIFIER = /^\d{1,20}$/;

export class SourceArchive {
  readonly catalogue: BackupCatalogue;
  readonly #store: ArchiveStore;
  readonly #spoolDirectory: string;
  #histories: TimelineHistoryFiles = {};

  /**
   * Finds the archive to restore from. Throws if several systems on the volume have a suitable
   * backup, unless the history of major upgrades decides between them.
   */
  static async find(
    order: BootstrapRestoreConfig,
    options: SourceArchiveOptions,
  ): Promise<SourceArchive> {
    const names = await readdir(options.directory).catch((error: unknown) => {
      if (getErrno(error) !== 'ENOENT') {
        throw createRestoreSourceError(order, 'SourceUnreadable', errorMessage(error));
      }
      return [];
    });
    const identifiers = names.filter((name) => SYSTEM_IDENTIFIER.test(name));
    if (identifiers.length === 0) {
      throw createRestoreSourceError(order, 'SourceEmpty', NO_ARCHIVE_MESSAGE);
    }
    const found: string[] = [];
    const newest: string[] = [];
    const broken: BrokenBackup[] = [];
    const systems: ArchivedSystem[] = [];
    for (const systemIdentifier of identifiers) {
      const listing = await BackupCatalogue.view({
        volume: options.directory,
        systemIdentifier,
      }).list();
      const base = selectBaseBackups(listing.backups);
      const isNamed = order.backup === null || base.some(({ id }) => id === order.backup);
      if (base.length > 0 && isNamed) found.push(systemIdentifier);
      newest.push(...base.slice(-1).map(({ id }) => id));
      broken.push(...listing.broken);
      const changes = await readSystemChanges(options.directory, systemIdentifier);
      systems.push({ systemIdentifier, changes, newestBackup: listing.backups.at(-1)?.id });
    }
    const [only, ...others] = found;
    if (only === undefined) {
      throw createRestoreSourceError(order, 'NoBackup', noBackup(order, broken));
    }
    const current = chooseSystemByHistory(order, systems);
    if (current !== null) {
      if (found.includes(current)) return new SourceArchive(current, options);
      throw createRestoreSourceError(
        order,
        'SourceAmbiguous',
        describeSystemWithoutBackup(current, newest.join(', ')),
      );
    }
    if (others.length === 0) return new SourceArchive(only, options);
    const choice = `the archive contains backups from ${found.length} different clusters (system identifiers ${found.join(', ')}). Specify a backup in spec.bootstrap.restore.backup. Latest backup per cluster: ${newest.join(', ')}`;
    throw createRestoreSourceError(order, 'SourceAmbiguous', choice);
  }

  private constructor(systemIdentifier: string, options: SourceArchiveOptions) {
    const { directory, spoolDirectory, log } = options;
    this.catalogue = BackupCatalogue.view({ volume: directory, systemIdentifier });
    this.#spoolDirectory = spoolDirectory;
    this.#store = new ArchiveStore({
      volume: directory,
      systemIdentifier,
      segmentBytes: DEFAULT_WAL_SEGMENT_BYTES,
      compression: 'none',
      isReadOnly: true,
      mayDiffer: () => true,
      onCorrupt: (stored, because) => {
        const file = formatStoredWalFileName(stored);
        log.error("Found a corrupt file in the source cluster's archive", { file, because });
      },
    });
  }

  /** Lists the available WAL. */
  async contents(): Promise<Omit<ArchiveWithKnownPositions, 'backups'>> {
    await this.#store.open();
    // This comes first, because reading the history files removes any corrupt ones from the file list.
    const wal = await describeStoredWal(this.#store, DEFAULT_WAL_SEGMENT_BYTES);
    await this.#readHistories();
    const { backups } = await this.catalogue.list();
    const histories = withBackupTimelines(this.#histories, selectBaseBackups(backups));
    return { ...wal, histories };
  }

  /** Segments that failed verification and have not been replaced. */
  damaged(): SegmentInventory {
    return this.#store.losses.segments('damaged');
  }

  /** Extracts a file to `path`. Returns false if it is not in the archive. */
  async fetchForRestore(file: WalFile, path: string): Promise<boolean> {
    return await readStoredWal(this.#store, file, path, DEFAULT_WAL_SEGMENT_BYTES);
  }

  /**
   * Equivalent to `Archive.recoverySource`, except that missing WAL is not fetched from other
   * servers.
   */
  async recoverySource(
    options: Omit<RecoverySourceOptions, 'store' | 'fetchFromPeer'>,
  ): Promise<RecoverySource> {
    const fetchFromPeer = async (): Promise<'absent'> => await Promise.resolve('absent');
    const store: WalRestorerOptions['store'] = {
      has: (file) => this.#store.has(file),
      get: async (file, path) => await this.fetchForRestore(file, path),
    };
    return await openRecoverySource({ ...options, store, fetchFromPeer });
  }

  async #readHistories(): Promise<void> {
    await mkdir(this.#spoolDirectory, { recursive: true, mode: 0o700 });
    for (const { file } of this.#store.historyFiles()) {
      if (file.timeline in this.#histories) continue;
      const path = join(this.#spoolDirectory, `${formatWalFileName(file)}.read`);
      if (!(await this.#store.get(file, path))) continue;
      const history = parseTimelineHistory(await readFile(path, 'utf8'));
      this.#histories = { ...this.#histories, [file.timeline]: history };
    }
  }
}

const NO_ARCHIVE_MESSAGE =
  'the volume contains no archive. Docker creates an empty volume if no volume with that name exists on the node. ' +
  'Use `docker volume ls` to find the node that has the archive, and declare a server on that node as the primary';

function noBackup({ backup }: BootstrapRestoreConfig, broken: readonly BrokenBackup[]): string {
  const named = broken.filter(({ id }) => backup === null || id === backup);
  const problems = named
    .map(({ id, problem }) => `; backup ${id} is unusable: ${problem}`)
    .join('');
  return backup === null
    ? `the archive contains no usable base backup${problems}`
    : `the archive contains no usable base backup with ID ${backup}${problems}`;
}

export function createRestoreSourceError(
  order: BootstrapRestoreConfig,
  code: Reason,
  because: string,
): OperatingError {
  const place =
    order.remoteOf === undefined ? `volume ${order.volume}` : describeRestoreSource(order);
  return new OperatingError('refused', code, `could not restore from ${place}: ${because}`);
}

export function requireBackupVersion(
  order: BootstrapRestoreConfig,
  backup: Backup | undefined,
  majorVersion: number,
): void {
  const version = parseInt(backup?.postgresVersion ?? '', 10);
  if (backup === undefined || version === majorVersion) return;
  const because = `backup ${backup.id} was taken with PostgreSQL ${backup.postgresVersion}, but this cluster uses PostgreSQL ${majorVersion}. Set spec.postgres.version to ${version}, with a matching spec.image (pgswarm image build --postgres ${version})`;
  throw createRestoreSourceError(order, 'VersionDiffers', because);
}
