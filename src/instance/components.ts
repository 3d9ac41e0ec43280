/** Adapts the background components to the `InstanceComponent` interface. */
import {
  HEARTBEAT_INTERVAL_MS,
  type Assignment,
  type PostgresReport,
} from '../core/model/protocol';
import { type Archive } from './archive/archive';
import { isStreaming } from './postgres/stream-failures';
import { type InstanceComponent } from './instance-component';
import { isTimelineForkRequested } from './outdated-state/timeline-fork';
import { findWalEndToArchive } from './archive/archive-workers';
import { type MonitoredPostgres } from './wiring/postgres';

export function createServerComponents(context: MonitoredPostgres): readonly InstanceComponent[] {
  const { postgres, secrets, certificate, supervisor, endpoints, diskSpace } = context;
  return [
    {
      report: () => {
        const { logicalSlots = [], closedDatabases = [] } = postgres.details ?? {};
        return {
          ...(logicalSlots.length === 0 ? {} : { logicalSlots }),
          ...(closedDatabases.length === 0 ? {} : { closedDatabases }),
        };
      },
    },
    {
      report: () => certificate.report(),
      follow: ({ assignment: { settings, names } }) => {
        secrets.use(settings);
        if (names !== undefined) certificate.follow(names);
      },
    },
    { report: () => ({ workers: supervisor.report() }) },
    { report: () => endpoints.report(), follow: () => endpoints.changed() },
    { report: () => ({ dataVolume: diskSpace.report() }) },
    context.diskHealth,
  ];
}

export function createArchiveComponents(
  context: MonitoredPostgres,
  retention: InstanceComponent,
): readonly InstanceComponent[] {
  const { archive, backups, recall, remote, scratchRestores } = context;
  return [
    {
      report: () => ({ archive: archive.monitor.report(findWalEndToArchive(context)) }),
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
      report: () => ({ ...backups.report(), ...recall.report() }),
      follow: ({ assignment, postgres }) => {
        const { others, settings, backup, load } = assignment;
        recall.spec = settings.archive.remote;
        recall.continuesOffSiteCopy = settings.continuesOffSiteCopy === true;
        backups.setPeers(isTimelineForkRequested(assignment) ? [] : others);
        backups.applyOrder(backup);
        backups.noteLastBackup(assignment.lastBackupId);
        backups.followRole(postgres.state === 'primary');
        backups.load(load ?? null);
      },
    },
    retention,
    { report: () => remote.report() },
    {
      report: () => scratchRestores.report(),
      follow: ({ assignment: { scratchRestore, settings } }) =>
        scratchRestores.applyOrder(scratchRestore, settings),
      abortBackgroundWork: (because) => void scratchRestores.giveUp(because),
    },
  ];
}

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
