/** Wires up PostgreSQL, its monitors and its watchdog. */
import {
  buildRouteReport,
  createClosureTracker,
  createStalenessTracker,
  createProxyReporter,
} from '../endpoint-report';
import { startWatchdog, type Watchdog } from '../lease/watchdog';
import { LocalPostgres } from '../postgres/local-postgres';
import { holdSubscriptions } from '../postgres/logical-reconciler';
import { DiskSpaceMonitor } from '../volume/disk-space-monitor';
import { WalConsistencyMonitor } from '../postgres/wal-consistency-monitor';
import { allowSuperuserLogins, loadPoolerAddresses } from '../postgres/configuration';
import { PoolerAdmission } from '../pooler-admission';
import { WalSummarizerController } from '../postgres/wal-summarizer';
import { hasNoDataDirectory } from '../../core/swarm/servers/lost-volume';
import { isVolumeRejected } from '../volume/startup';
import { probeFilePath } from '../volume/volume';
import { isDiskHung } from '../../core/swarm/servers/disk-health';
import { createWriteProbe } from '../../adapters/write-probe';
import { DiskHealthMonitor } from '../volume/disk-health-monitor';
import { type InstanceDependencies } from './archives';

export interface MonitoredPostgres extends InstanceDependencies {
  readonly postgres: LocalPostgres;
  readonly diskHealth: DiskHealthMonitor;
  readonly diskSpace: DiskSpaceMonitor;
  readonly summaries: WalSummarizerController;
  readonly walConsistency: WalConsistencyMonitor;
}

/** Creates PostgreSQL and its monitors. Of these, only the disk health monitor is started. */
export function wirePostgres(dependencies: InstanceDependencies): MonitoredPostgres {
  const { environment, archive, endpoints, supervisor, state, log } = dependencies;
  const diskHealth: DiskHealthMonitor = new DiskHealthMonitor({
    ...dependencies,
    probe: createWriteProbe(probeFilePath(environment.dataVolume)),
    postgres: () => postgres.report,
  });
  const { volume } = state.values;
  if (!isVolumeRejected(volume) || hasNoDataDirectory(volume)) supervisor.start(diskHealth);
  const postgres = createPostgres(dependencies, diskHealth);
  const context = { ...dependencies, postgres, diskHealth };
  context.certificate.startRenewal(supervisor, async () => await postgres.reload());
  context.superusers.setHbaUpdater(async () => await allowSuperuserLogins(context));
  endpoints.setAdmission(
    new PoolerAdmission({
      remember: (poolerAddresses) => state.set({ poolerAddresses }),
      load: async () => await loadPoolerAddresses(context),
      log,
    }),
  );
  reportRoutes(dependencies, postgres);
  const walPilingUp = (): number | null => archive.monitor.walBacklogGrowthRate;
  return {
    ...context,
    diskSpace: new DiskSpaceMonitor({ ...context, volume: environment.dataVolume, walPilingUp }),
    summaries: new WalSummarizerController(context),
    walConsistency: new WalConsistencyMonitor(context),
  };
}

function createPostgres(
  dependencies: InstanceDependencies,
  diskHealth: DiskHealthMonitor,
): LocalPostgres {
  const { environment, directory, machine, archive, endpoints, metrics, state, log } = dependencies;
  const { binDirectory, startTimeoutMs } = environment;
  const postgres = new LocalPostgres({
    directory,
    binDirectory,
    address: machine,
    startTimeoutMs,
    shippedLsn: () => archive.server.shippedLsn,
    segmentBytes: () => archive.database?.segmentBytes ?? null,
    provision: () => state.provision,
    meter: metrics,
    log,
    onInterruption: (reason, message) => state.interrupted(reason, message),
    holdSubscriptions: async () => await holdSubscriptions(state, machine),
    findManualTimeline: async (control) =>
      (await archive.manualPromotions.inspectStopped(control))?.timeline,
    isDiskHung: () => isDiskHung(diskHealth.report().dataDisk),
    onCheckpointProgress: (isCheckpointing) => state.set({ isCheckpointing }),
    withClientsPaused: async (stop) => {
      const task = state.values.assignment?.task;
      await endpoints.drainAndRun(stop, task?.kind === 'stop' ? task.drainMs : undefined);
    },
    onChange: () => {
      archive.server.stopping(postgres.report.state === 'stopping');
      endpoints.changed();
      dependencies.onChange();
    },
  });
  return postgres;
}

/** Provides the reports from which the endpoints select their routes. */
function reportRoutes(
  { environment, machine, endpoints, ownAddress, certificate, state }: InstanceDependencies,
  postgres: LocalPostgres,
): void {
  const { proxySubnet } = environment;
  const reportProxy = createProxyReporter(() =>
    proxySubnet === null ? null : ownAddress.getAddress(proxySubnet),
  );
  const isClosedToClients = createClosureTracker();
  const isStale = createStalenessTracker();
  endpoints.setReportSource(() => {
    const { assignment } = state.values;
    const { settingsApplied } = state.run.values;
    const loaded = postgres.hasSeenReload ? settingsApplied : null;
    const isClosed = isClosedToClients(loaded, assignment?.settings);
    return buildRouteReport({
      assignment,
      postgres: postgres.report,
      isClientAccessDisabled: postgres.isClientAccessDisabled || isClosed,
      address: assignment === null ? null : ownAddress.getAddress(assignment.settings.subnet),
      port: machine.port,
      authority: certificate.authority,
      isStale: isStale(postgres.report, assignment?.term, performance.now()),
      // A pg_hba.conf that an older version wrote does not admit endpoints to that database.
      hasLookupDatabase: settingsApplied !== null && postgres.details?.hasLookupDatabase === true,
      proxy: reportProxy(loaded, assignment?.settings),
    });
  });
}

export function startPostgresWatchdog(context: MonitoredPostgres): Watchdog {
  const { environment, directory, diskHealth, state, log, onChange } = context;
  return startWatchdog({
    descriptor: environment.watchdogDescriptor,
    directory,
    log,
    onEnd: onChange,
    onReady: onChange,
    onKill: () => {
      // If the disk is hung, PostgreSQL was killed in time but its processes cannot exit until
      // the disk recovers.
      if (isDiskHung(diskHealth.report().dataDisk)) return;
      state.interrupted(
        'ManagerHung',
        'was killed by the watchdog: the instance manager failed to stop PostgreSQL before the lease expired',
      );
    },
  });
}
