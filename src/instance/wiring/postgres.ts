/** Wires up PostgreSQL, its monitors and reconcilers, and its watchdog. */
import {
  buildRouteReport,
  createClosureTracker,
  createStalenessTracker,
  createProxyReporter,
} from '../endpoint-report';
import { DatabaseInspector } from '../postgres/database-inspector';
import { startWatchdog, type Watchdog } from '../lease/watchdog';
import { LocalPostgres } from '../postgres/local-postgres';
import { type LocalState } from '../local-state';
import { DeclaredObjectsReconciler } from '../postgres/declared-objects-reconciler';
import { holdSubscriptions, LogicalReplicationReconciler } from '../postgres/logical-reconciler';
import { DiskSpaceMonitor } from '../volume/disk-space-monitor';
import { StandbyMonitor } from '../manual-runs/standby-monitor';
import { ParameterLimitsMonitor } from '../postgres/limits-monitor';
import { ConsistencyPointMonitor } from '../rejoin/consistency-point';
import { WalConsistencyMonitor } from '../postgres/wal-consistency-monitor';
import { allowSuperuserLogins, loadPoolerAddresses } from '../postgres/configuration';
import { PoolerAdmission } from '../pooler-admission';
import { WalSummarizerController } from '../postgres/wal-summarizer';
import { hasNoDataDirectory } from '../../core/swarm/servers/lost-volume';
import { isVolumeRejected } from '../volume/startup';
import { dataDirectory, probeFilePath } from '../volume/volume';
import { isDiskHung } from '../../core/swarm/servers/disk-health';
import { createWriteProbe } from '../../adapters/write-probe';
import { DiskHealthMonitor } from '../volume/disk-health-monitor';
import { type Worker } from '../workers/worker';
import { type Dependencies } from './archives';

export interface MonitoredPostgres {
  readonly postgres: LocalPostgres;
  readonly diskHealth: DiskHealthMonitor;
  readonly diskSpace: DiskSpaceMonitor;
  readonly summaries: WalSummarizerController;
  readonly walConsistency: WalConsistencyMonitor;
}

/** Creates PostgreSQL and its monitors. Of these, only the disk health monitor is started. */
export function wirePostgres(
  dependencies: Dependencies,
  state: LocalState,
  onChange: () => void,
): MonitoredPostgres {
  const {
    environment,
    keys: secrets,
    machine,
    archive,
    certificate,
    supervisor,
    log,
  } = dependencies;
  const directory = dataDirectory(environment.dataVolume);
  const diskHealth: DiskHealthMonitor = new DiskHealthMonitor({
    probe: createWriteProbe(probeFilePath(environment.dataVolume)),
    postgres: () => postgres.report,
    log,
    onChange,
  });
  const { volume } = state.values;
  if (!isVolumeRejected(volume) || hasNoDataDirectory(volume)) supervisor.start(diskHealth);
  const postgres = createPostgres(dependencies, state, diskHealth, onChange);
  certificate.startRenewal(supervisor, async () => await postgres.reload());
  dependencies.superusers.setHbaUpdater(async () => {
    await allowSuperuserLogins({ environment, postgres, state });
  });
  dependencies.endpoints.setAdmission(
    new PoolerAdmission({
      remember: (poolerAddresses) => {
        if (poolerAddresses.join() !== state.values.poolerAddresses.join()) {
          state.set({ poolerAddresses });
        }
      },
      load: async () => await loadPoolerAddresses({ environment, postgres, state }),
      log,
    }),
  );
  reportRoutes(dependencies, postgres, state);
  const diskSpace = new DiskSpaceMonitor({
    volume: environment.dataVolume,
    postgres,
    walPilingUp: () => archive.monitor.walBacklogGrowthRate,
    log,
    onChange,
  });
  const summaries = new WalSummarizerController({
    directory,
    postgres,
    log,
    get majorVersion() {
      return machine.majorVersion;
    },
  });
  const walConsistency = new WalConsistencyMonitor({ environment, secrets, postgres, state, log });
  return { postgres, diskHealth, diskSpace, summaries, walConsistency };
}

function createPostgres(
  { environment, machine, archive, endpoints, metrics, log }: Dependencies,
  state: LocalState,
  diskHealth: DiskHealthMonitor,
  onChange: () => void,
): LocalPostgres {
  const { binDirectory, startTimeoutMs } = environment;
  const postgres = new LocalPostgres({
    directory: dataDirectory(environment.dataVolume),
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
      onChange();
    },
  });
  return postgres;
}

/** Provides the reports from which the endpoints select their routes. */
function reportRoutes(
  { environment, machine, endpoints, ownAddress, certificate }: Dependencies,
  postgres: LocalPostgres,
  state: LocalState,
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
    const isClosed = isClosedToClients(
      postgres.hasSeenReload ? settingsApplied : null,
      assignment?.settings,
    );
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
      proxy: reportProxy(postgres.hasSeenReload ? settingsApplied : null, assignment?.settings),
    });
  });
}

/** Creates the workers that inspect the databases and reconcile the declared objects. */
export function createDatabaseWorkers(
  { archive, environment, keys: secrets, machine, log }: Dependencies,
  postgres: LocalPostgres,
  state: LocalState,
): readonly Worker[] {
  const { cluster, binDirectory, secretsDirectory } = environment;
  const directory = dataDirectory(environment.dataVolume);
  return [
    new DatabaseInspector({ state, postgres, address: machine, directory, binDirectory, log }),
    new ParameterLimitsMonitor({ state, postgres, machine, directory, binDirectory }),
    new ConsistencyPointMonitor({ environment, log, postgres, secrets, state }),
    new StandbyMonitor({ archive, postgres, state }),
    new DeclaredObjectsReconciler({
      machine,
      secrets,
      secretsDirectory,
      binDirectory,
      state,
      postgres,
      log,
    }),
    new LogicalReplicationReconciler({
      cluster,
      machine,
      directory,
      binDirectory,
      secretsDirectory,
      state,
      postgres,
      log,
    }),
  ];
}

export function startPostgresWatchdog(
  { environment, log }: Dependencies,
  diskHealth: DiskHealthMonitor,
  state: LocalState,
  onChange: () => void,
): Watchdog {
  return startWatchdog({
    descriptor: environment.watchdogDescriptor,
    directory: dataDirectory(environment.dataVolume),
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
