/** Wires up the WAL archive, backups, off-site copies and restores. */
import { join } from 'node:path';
import { readControlDataWithEndLsn } from '../../adapters/postgres/control-data';
import { openOffSiteRepository } from '../../adapters/stores/off-site-repository';
import { selectVerifiedBackups } from '../../core/backups/archive/backups';
import { type Upstream } from '../../core/postgres/replication-types';
import { Archive } from '../archive/archive';
import { BackupManager } from '../backup/backups';
import { OffSiteUploader } from '../off-site/off-site-uploader';
import { type LocalPostgres } from '../postgres/local-postgres';
import { type LocalState } from '../local-state';
import { archiveRemainingWal } from '../restore/restore-copy';
import { scratchRootDirectory } from '../restore/scratch-copy';
import { ScratchRestoreRunner } from '../restore/scratch-restores';
import { WalSegmentSwitcher } from '../restore/wal-switcher';
import { getAssignedSettings } from '../postgres/configuration';
import { RestoreMonitor } from '../restore/restore-monitor';
import { hasRewindMarker, spoolDirectoryPath } from '../volume/volume';
import { prepareForRestore } from '../postgres/starting';
import { OffSiteRecall } from '../off-site/recall';
import { type BaseDependencies } from './dependencies';
import { findWalEndToArchive, startArchiveWorkers } from '../archive/archive-workers';

export interface Archives {
  readonly archive: Archive;
  readonly backups: BackupManager;
  readonly remote: OffSiteUploader;
  readonly recall: OffSiteRecall;
  readonly scratchRestores: ScratchRestoreRunner;
}

export type Dependencies = BaseDependencies & Archives;

export interface InstanceDependencies extends Dependencies {
  readonly state: LocalState;
  /** Called whenever a component's state may have changed. */
  readonly onChange: () => void;
}

/** Creates the components that use the archive volume. */
export async function openArchives(base: BaseDependencies): Promise<Archives> {
  const { environment, directory, machine, programs, metrics, peers, supervisor, log } = base;
  const { archiveVolume, dataVolume, binDirectory, runDirectory } = environment;
  const archive: Archive = new Archive({
    volume: archiveVolume,
    socket: machine.wal.socket,
    walDirectory: join(directory, 'pg_wal'),
    isWalUnusable: () => hasRewindMarker(dataVolume),
    spoolDirectory: spoolDirectoryPath(dataVolume),
    readControl: async () => await readControlDataWithEndLsn(directory, binDirectory),
    peers,
    backups: () => selectVerifiedBackups(backups.listed),
    meter: metrics,
    log,
  });
  await archive.server.listen();
  const { cluster, secretsDirectory, remoteVolume } = environment;
  const offSite = { cluster, secretsDirectory, volume: remoteVolume, binDirectory };
  const recall = new OffSiteRecall({
    ...offSite,
    archive,
    catalogue: () => backups.catalogue(),
    log,
  });
  const backups: BackupManager = new BackupManager({
    cluster,
    recall,
    machine,
    volume: archiveVolume,
    dataDirectory: directory,
    binDirectory,
    peers,
    wal: archive,
    findTimelineHistory: (timeline) => archive.findTimelineHistory(timeline),
    supervisor,
    log,
  });
  const remote = new OffSiteUploader({
    ...offSite,
    archive,
    archiveVolume,
    backups,
    supervisor,
    log,
    spoolDirectory: spoolDirectoryPath(dataVolume),
    listIntervalMs: environment.remoteListMs,
    connect: async (spec) => await openOffSiteRepository({ ...offSite, spec }),
  });
  const { walCommand, previewPort } = environment;
  const paths = { archiveVolume, dataVolume, runDirectory, walCommand, previewPort, binDirectory };
  const scratchRestores = new ScratchRestoreRunner({
    ...paths,
    archive,
    backups,
    recall,
    programs,
    log,
    remote: offSite,
  });
  return { archive, backups, remote, recall, scratchRestores };
}

export async function closeArchives(archives: Archives): Promise<void> {
  archives.archive.server.close();
  archives.backups.close();
  archives.remote.close();
  await archives.scratchRestores.close();
}

/** Starts the archive's workers, and returns the restore monitor. */
export function connectArchives(
  context: InstanceDependencies & { readonly postgres: LocalPostgres },
): RestoreMonitor {
  const { environment, secrets, archive, scratchRestores, postgres, state } = context;
  startArchiveWorkers(archive, context.supervisor, () => findWalEndToArchive(context));
  const upstream = (): Upstream | null => state.values.upstream;
  const password = (): string => secrets.replication;
  const present = new WalSegmentSwitcher({ ...context, upstream, password });
  scratchRestores.setWalSwitcher(present);
  context.backups.walSwitcher = present;
  archive.switchWal = async () => await present.trySwitch();
  return new RestoreMonitor({
    ...context,
    present,
    copy: () => ({ ...environment, ...context, settings: getAssignedSettings(state) }),
    freeSpace: () => scratchRestores.giveUp('a restore needs the disk space'),
    ensureArchiveOpen: async () => await prepareForRestore(context),
    reachedPositions: () => {
      const { assignment, reachedPositions } = state.values;
      const timeline = assignment?.replacementVolume?.timeline ?? 1;
      return [
        { timeline, lsn: '0/0' },
        ...reachedPositions.filter((each) => each.timeline === timeline),
      ];
    },
    archiveRemainingWal: () => archiveRemainingWal(context),
    isStarting: () =>
      state.values.assignment?.task.kind === 'primary' &&
      state.values.problem === null &&
      ['stopped', 'starting', 'standby'].includes(postgres.report.state),
    restored: () => state.values.markers.restored,
    recovered: () => state.values.recovered,
    binDirectory: environment.binDirectory,
    volume: environment.dataVolume,
    scratch: scratchRootDirectory(environment.archiveVolume),
  });
}
