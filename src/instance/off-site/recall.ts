/**
 * Brings backups and WAL that only the off-site store still has back into the local archive, for as
 * long as a restore, a preview or a load needs them. Retention deletes the WAL again.
 */
import { randomUUID } from 'node:crypto';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { type Log } from '../../adapters/log';
import { type OffSiteRepositoryOptions } from '../../adapters/stores/off-site-repository';
import { type RestoreRequest } from '../../core/backups/archive/choose-backup';
import { iterateSegments, containsSegment } from '../../core/backups/archive/inventory';
import {
  segmentFile,
  formatWalFileName,
  type WalFile,
  parseWalSegmentName,
} from '../../core/backups/archive/wal-files';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { type Report } from '../../core/model/protocol';
import { buildCorruptionReport } from '../../core/backups/off-site/damage';
import { type DownloadDamage, type RemoteArchiveSpec } from '../../core/model/types/off-site';
import { type UploadPart } from '../../core/backups/off-site/parts';
import { type PresentFiles } from '../../core/backups/off-site/recall';
import { DRILL_RECOVERY_TARGET } from '../../core/backups/restore/scratch-restore';
import { type Archive, type WalArchiveReader } from '../archive/archive';
import { ArchiveStore } from '../archive/archive-store';
import { BackupCatalogue, type BackupPin } from '../backup/catalogue';
import { planWithRecall, type RecallablePlan, planWithReplacedWal } from './plan-with-recall';
import { downloadInThread } from './fetch-in-thread';
import { checkWalSpaceReserve, whileSpaceLasts } from '../backup/disk-space';
import { isBackupCorrupt } from '../../core/backups/damage';
import { newestTimelineHistory } from '../../core/postgres/timelines';
import { filterSegmentsByTimelineHistory } from '../../core/backups/archive/lineage-segments';
import { listPartialSegments, padPartialSegment } from '../archive/open-segment';
import { putUnfinished } from '../archive/last-wal';

export interface OffSiteRecallOptions extends Omit<OffSiteRepositoryOptions, 'spec'> {
  readonly cluster: string;
  readonly binDirectory: string;
  readonly archive: Archive;
  readonly catalogue: () => Promise<BackupCatalogue>;
  readonly log: Log;
}

interface RecallContext extends OffSiteRecallOptions {
  readonly onDamage: (found: Omit<DownloadDamage, 'id'>) => void;
}

interface Work {
  /** The cluster's timeline, if PostgreSQL is stopped and the store may have more of it than the archive. */
  readonly extendsTimeline?: number;
  /** Set if the archive volume may have been lost together with the data. */
  readonly mayLackBackups?: boolean;
  readonly signal: AbortSignal;
  readonly onProgress: (message: string) => void;
}

export class OffSiteRecall {
  /** The assigned destination. */
  spec: RemoteArchiveSpec | undefined;
  continuesOffSiteCopy = false;
  readonly #options: RecallContext;
  #damage: DownloadDamage | null = null;

  constructor(options: OffSiteRecallOptions) {
    const onDamage = (found: Omit<DownloadDamage, 'id'>): void => {
      this.#damage = { ...found, id: randomUUID() };
    };
    this.#options = { ...options, onDamage };
  }

  report(): Pick<Report, 'offSiteDamage'> {
    return this.#damage === null ? {} : { offSiteDamage: this.#damage };
  }

  begin(): RecalledFiles {
    return new RecalledFiles(this.#options, this);
  }

  /**
   * Downloads a dump for the duration of `use`, which receives a catalogue that has it. The dump may
   * belong to a system that a major upgrade has replaced. Returns false if there is no store.
   */
  async withDump(
    backup: string,
    work: Work,
    use: (catalogue: BackupCatalogue) => Promise<void>,
  ): Promise<boolean> {
    const { spec } = this;
    if (spec === undefined) return false;
    const request = { backup, target: DRILL_RECOVERY_TARGET };
    const present = { backups: [], inventory: [], stopsAtNextBackup: true };
    const onDamage: RecallContext['onDamage'] = (found) =>
      this.#options.onDamage({ ...found, dump: backup });
    await withDownload(
      { ...this.#options, onDamage },
      { spec, request, present, work },
      (fetched) => use(fetched.catalogue),
    );
    return true;
  }
}

interface Download {
  readonly spec: RemoteArchiveSpec;
  readonly request: RestoreRequest;
  readonly present: PresentFiles;
  readonly work: Work;
}

async function withDownload(
  options: RecallContext,
  { spec, request: { target, backup }, present, work }: Download,
  use: (fetched: { directory: string; catalogue: BackupCatalogue }) => Promise<void>,
): Promise<void> {
  const { cluster, secretsDirectory, volume, binDirectory, log } = options;
  const own = await options.catalogue();
  const check = () =>
    checkWalSpaceReserve(own.directory, 'could not download from the off-site store');
  await own.withWorkDirectory('copy', randomUUID(), async (directory) => {
    const request = {
      order: { volume: '', remoteOf: cluster, target, backup },
      repository: { spec, secretsDirectory, volume },
      present,
      directory,
      binDirectory,
      preferredSystem: own.systemIdentifier,
    };
    const damaged = new Map<string, UploadPart>();
    const { systemIdentifier } = await whileSpaceLasts(check, work.signal, (signal) =>
      downloadInThread(request, { ...work, signal, log, damaged }),
    ).finally(() => {
      if (damaged.size > 0) options.onDamage(buildCorruptionReport(damaged));
    });
    const catalogue = BackupCatalogue.view({ volume: directory, systemIdentifier });
    await use({ directory, catalogue });
  });
}

type Destination = Pick<OffSiteRecall, 'spec' | 'continuesOffSiteCopy'>;

/** What one operation has recalled. */
export class RecalledFiles {
  readonly #options: RecallContext;
  readonly #destination: Destination;
  readonly #pins = new Map<string, BackupPin>();

  constructor(options: RecallContext, destination: Destination) {
    this.#options = options;
    this.#destination = destination;
  }

  /** Runs `planLocally`, and again after a download if the local archive cannot reach the target. */
  async plan<Plan extends RecallablePlan>(
    request: RestoreRequest,
    work: Work,
    planLocally: () => Promise<Plan>,
  ): Promise<Plan> {
    const { spec, continuesOffSiteCopy } = this.#destination;
    const planWithRepair = (): Promise<Plan> =>
      spec === undefined
        ? planLocally()
        : planWithReplacedWal({
            planLocally,
            hasDamage: () => this.#options.archive.lacksWal,
            download: () => this.#download(request, false, work),
          });
    const plan = await (spec?.retention === undefined &&
    !continuesOffSiteCopy &&
    work.mayLackBackups !== true
      ? planWithRepair()
      : planWithRecall(request, {
          planLocally: planWithRepair,
          download: (stopsAtNextBackup) => this.#download(request, stopsAtNextBackup, work),
          listRecalled: async () => (await this.#options.catalogue()).recalledIds,
        }));
    await this.#share(plan.backup);
    return plan;
  }

  /** Adds any WAL that the store has beyond the end of the local archive. */
  async fetchLastWal(timeline: number, work: Work): Promise<void> {
    const request = { target: { ...DRILL_RECOVERY_TARGET, timeline }, backup: null };
    await this.#download(request, false, { ...work, extendsTimeline: timeline });
  }

  async fetchLostWal(request: RestoreRequest, work: Work): Promise<void> {
    await this.#download(request, false, work);
  }

  /** Keeps a backup that a different operation has recalled. */
  async #share(id: string): Promise<void> {
    const catalogue = await this.#options.catalogue();
    if (catalogue.recalledIds.includes(id) && !this.#pins.has(id)) {
      this.#pins.set(id, await catalogue.lease(id));
    }
  }

  async release(): Promise<void> {
    const { catalogue, log } = this.#options;
    for (const [id, pin] of [...this.#pins].toReversed()) {
      this.#pins.delete(id);
      pin.release();
      try {
        await (await catalogue()).removeRecalled(id);
      } catch (error) {
        log.info('Left a downloaded backup for retention to delete', {
          id,
          because: errorMessage(error),
        });
      }
    }
  }

  async #download(request: RestoreRequest, stopsAtNextBackup: boolean, work: Work): Promise<void> {
    const { archive, log } = this.#options;
    const [spec, catalogue, local] = [
      this.#destination.spec,
      await this.#options.catalogue(),
      await archive.stored(),
    ];
    if (spec === undefined || local === null) return;
    const { systemIdentifier, inventory } = local;
    const listIntact = async (): Promise<readonly string[]> =>
      (await catalogue.list()).backups.flatMap((each) => (isBackupCorrupt(each) ? [] : each.id));
    const present = { backups: await listIntact(), inventory, stopsAtNextBackup };
    await withDownload(this.#options, { spec, request, present, work }, async ({ directory }) => {
      // A dump of an earlier system is not added to the archive.
      const fetched = BackupCatalogue.view({ volume: directory, systemIdentifier });
      for (const id of await fetched.ids()) {
        if ((await listIntact()).includes(id)) continue;
        const pin = await catalogue.addRecalled(fetched.folderOf(id), id);
        if (pin !== null) this.#pins.set(id, pin);
        log.info('Downloaded a backup from the off-site store', { id });
      }
      work.onProgress('adding the downloaded WAL to the archive');
      await this.#moveWal(directory, local, work);
    });
  }

  async #moveWal(
    volume: string,
    { systemIdentifier, segmentBytes, histories, locate }: WalArchiveReader,
    { signal, extendsTimeline }: Work,
  ): Promise<void> {
    const source = new ArchiveStore({
      volume,
      systemIdentifier,
      segmentBytes,
      compression: 'none',
      mayDiffer: () => true,
      onCorrupt: () => undefined,
    });
    await source.open();
    const move = async (file: WalFile): Promise<void> => {
      signal.throwIfAborted();
      const name = formatWalFileName(file);
      const path = join(volume, name);
      if (!(await source.get(file, path))) {
        throw new OperatingError(
          'transient',
          'WalFileUnreadable',
          `the downloaded file ${name} is damaged`,
        );
      }
      await this.#options.archive.put(file, path, { isArchived: true });
      await rm(path);
      const downloaded = source.locate(file);
      if (downloaded !== null) await rm(downloaded.path);
    };
    for (const { file } of source.historyFiles()) {
      if (file.timeline <= (extendsTimeline ?? 0) && locate(file) === null) await move(file);
    }
    if (extendsTimeline !== undefined) await this.#options.archive.contents();
    // A recovered cluster lacks the history files of abandoned timelines. A later timeline belongs to
    // a different cluster.
    const lineage = newestTimelineHistory(histories());
    const { timeline } = lineage;
    const others = source.otherFiles.filter(
      ({ file }) => file.timeline < timeline && locate(file) === null,
    );
    for (const { file } of others) await move(file);
    // An abandoned timeline can end in an open segment, which will never be completed.
    const current = filterSegmentsByTimelineHistory(lineage, segmentBytes);
    for (const open of await listPartialSegments(source)) {
      const { file } = open;
      const segment = parseWalSegmentName(file.segment, segmentBytes);
      const isAbandoned =
        file.timeline < timeline && segment !== null && !containsSegment(current, segment);
      if (!isAbandoned || locate(file) !== null) continue;
      await padPartialSegment(open, open.path, segmentBytes);
      await this.#options.archive.put(file, open.path);
    }
    for (const each of iterateSegments(source.inventory)) {
      if (each.timeline <= timeline) await move(segmentFile(each, segmentBytes));
    }
    if (extendsTimeline !== undefined) await putUnfinished(this.#options.archive, null, source);
  }
}
