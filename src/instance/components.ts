/** Adapts the background components to the `InstanceComponent` interface. */
import {
  HEARTBEAT_INTERVAL_MS,
  type Assignment,
  type PostgresReport,
} from '../core/model/protocol';
import { type Archive } from './archive/archive';
import { type ClusterKeys } from './cluster-keys';
import { type EndpointCoordinator } from './endpoint-coordinator';
import { type BackupManager } from './backup/backups';
import { type LocalPostgres } from './postgres/local-postgres';
import { isStreaming } from './postgres/stream-failures';
import { type InstanceComponent } from './instance-component';
import { type OffSiteUploader } from './off-site/off-site-uploader';
import { type ServerCertificate } from './server-certificate';
import { type ScratchRestoreRunner } from './restore/scratch-restores';
import { type RestoreMonitor } from './restore/restore-monitor';
import { type SharedStorageMonitor } from './shared-storage/shared-storage-monitor';
import { type DiskSpaceMonitor } from './volume/disk-space-monitor';
import { type WorkerSupervisor } from './workers/supervisor';
import { type DiskHealthMonitor } from './volume/disk-health-monitor';
import { isTimelineForkRequested } from './outdated-state/timeline-fork';
import { type OffSiteRecall } from './off-site/recall';
import { findWalEndToArchive } from './archive/archive-workers';
import { type LocalState } from './local-state';

export interface BackgroundComponents {
  readonly supervisor: WorkerSupervisor;
  readonly keys: ClusterKeys;
  readonly diskSpace: DiskSpaceMonitor;
  readonly diskHealth: DiskHealthMonitor;
  readonly dockerDisk: InstanceComponent;
  readonly archive: Archive;
  readonly backups: BackupManager;
  readonly remote: OffSiteUploader;
  readonly recall: OffSiteRecall;
  readonly scratchRestores: ScratchRestoreRunner;
  readonly restoreMonitor: RestoreMonitor;
  readonly endpoints: EndpointCoordinator;
  readonly importer: InstanceComponent;
  readonly retention: InstanceComponent;
  readonly upgrades: InstanceComponent;
  /** The workers that check PostgreSQL as a client would. */
  readonly probes: readonly InstanceComponent[];
  readonly certificate: ServerCertificate;
  readonly postgres: LocalPostgres;
  readonly state: LocalState;
  /** The shared storage monitor. Absent if the server uses node-local storage. */
  readonly shared?: SharedStorageMonitor;
}

export const createInstanceComponents = (
  components: BackgroundComponents,
): readonly InstanceComponent[] => {
  const {
    diskSpace,
    archive,
    backups,
    remote,
    scratchRestores,
    restoreMonitor,
    endpoints,
    certificate,
  } = components;
  return [
    ...(components.shared === undefined ? [] : [components.shared]),
    {
      report: () => {
        const logicalSlots = components.postgres.details?.logicalSlots ?? [];
        return logicalSlots.length === 0 ? {} : { logicalSlots };
      },
    },
    {
      report: () => {
        const closedDatabases = components.postgres.details?.closedDatabases ?? [];
        return closedDatabases.length === 0 ? {} : { closedDatabases };
      },
    },
    {
      report: () => ({}),
      follow: ({ assignment: { settings } }) => components.keys.use(settings),
    },
    {
      report: () => certificate.report(),
      follow: ({ assignment: { names } }) => {
        if (names !== undefined) certificate.follow(names);
      },
    },
    { report: () => ({ workers: components.supervisor.report() }) },
    { report: () => endpoints.report(), follow: () => endpoints.changed() },
    { report: () => ({ dataVolume: diskSpace.report() }) },
    components.diskHealth,
    components.dockerDisk,
    components.importer,
    components.upgrades,
    ...components.probes,
    {
      report: () => ({ archive: archive.monitor.report(findWalEndToArchive(components)) }),
      follow: ({ assignment, archivePauseMs, postgres }) => {
        archive.peers.setPeers(assignment.others);
        archive.pause(archivePauseMs);
        archive.manualPromotions.isAssignedPrimary = assignment.task.kind === 'primary';
        // A server that is chosen as primary after a rollback must replay only its own WAL.
        archive.histories.limitTimeline(
          isTimelineForkRequested(assignment) ? 0 : (assignment.primaryTimeline ?? null),
        );
        deferArchiveWork(archive, assignment, postgres);
      },
    },
    {
      report: () => ({ ...backups.report(), ...components.recall.report() }),
      follow: ({ assignment, postgres }) => {
        const { others, settings, backup, load } = assignment;
        components.recall.spec = settings.archive.remote;
        components.recall.continuesOffSiteCopy = settings.continuesOffSiteCopy === true;
        backups.setPeers(isTimelineForkRequested(assignment) ? [] : others);
        backups.applyOrder(backup);
        backups.noteLastBackup(assignment.lastBackupId);
        backups.followRole(postgres.state === 'primary');
        backups.load(load ?? null);
      },
    },
    components.retention,
    { report: () => remote.report() },
    {
      report: () => scratchRestores.report(),
      follow: ({ assignment: { scratchRestore, settings } }) =>
        scratchRestores.applyOrder(scratchRestore, settings),
      abortBackgroundWork: (because) => void scratchRestores.giveUp(because),
    },
    {
      report: () => restoreMonitor.report(),
      follow: ({ assignment }) => restoreMonitor.follow(assignment),
    },
  ];
};

function deferArchiveWork(
  archive: Archive,
  assignment: Assignment,
  postgres: PostgresReport,
): void {
  const { reportEveryMs, task, rollCall } = assignment;
  const isRoleChangeAnnounced = task.kind === 'standby' && task.isRoleChanging === true;
  // Servers that take part in a role change detect it from their shorter report interval. Other
  // standbys are notified through `isRoleChanging`.
  const isChanging = reportEveryMs < HEARTBEAT_INTERVAL_MS || isRoleChangeAnnounced;
  // Archiving must not compete with PostgreSQL for CPU time during a role change.
  archive.current?.archiver.deferBackgroundWork(
    isChanging ? (rollCall === null ? 'preparing' : 'changing') : null,
  );
  if (!isRoleChangeAnnounced) archive.server.resumeWalRestore();
  else if (rollCall !== null && postgres.state === 'standby' && isStreaming(postgres)) {
    archive.server.suspendWalRestore();
  }
}
