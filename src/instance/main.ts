/** The instance manager's composition root. */
import { randomUUID } from 'node:crypto';
import { type Server } from 'node:http';
import { join } from 'node:path';
import { chooseSpawnMethod } from '../adapters/child-process/spawn';
import { ControlClient } from '../adapters/control/client';
import { PeerClient } from '../adapters/control/peer-client';
import { createPeerServer } from '../adapters/control/peer-server';
import { deriveEndpointKey } from '../adapters/keys';
import { createLog, type Log } from '../adapters/log';
import { preloadStoreClient } from '../adapters/remote/client-loader';
import { openOffSiteRepository } from '../adapters/remote/off-site-repository';
import { selectVerifiedBackups } from '../core/archive/backups';
import { getReportedWalEndPosition } from '../core/archive/archive-lag';
import { type Upstream, type VolumeReport } from '../core/protocol';
import { type ServerEnvironment } from '../core/postgres/settings';
import { Archive } from './archive/archive';
import { BackupManager } from './backup/backups';
import { OffSiteUploader } from './remote/off-site-uploader';
import { readClusterKeys, type ClusterKeys } from './cluster-keys';
import { parseInstanceEnvironment, type InstanceEnvironment } from './environment';
import { EndpointCoordinator } from './endpoint-coordinator';
import {
  buildRouteReport,
  createClosureTracker,
  createStalenessTracker,
  createProxyReporter,
} from './endpoint-report';
import { DatabaseInspector } from './postgres/database-inspector';
import { startWatchdog } from './lease/watchdog';
import { startHealthServer } from './health-server';
import { Instance } from './instance';
import { InstanceMetrics } from './instance-metrics';
import { LocalPostgres } from './postgres/local-postgres';
import { prepareServerEnvironment } from './machine';
import { type LocalState } from './local-state';
import { performAction } from './perform';
import { createInstanceComponents } from './components';
import { type InstanceRuntime } from './ports';
import { scratchRootDirectory } from './restore/scratch-copy';
import { ScratchRestoreRunner } from './restore/scratch-restores';
import { WalSegmentSwitcher } from './restore/wal-switcher';
import { createRolesWorker } from './postgres/roles';
import { DeclaredObjectsReconciler } from './postgres/declared-objects-reconciler';
import { holdSubscriptions, LogicalReplicationReconciler } from './postgres/logical-reconciler';
import { ServerCertificate } from './server-certificate';
import { DiskSpaceMonitor } from './volume/disk-space-monitor';
import { RestoreMonitor } from './restore/restore-monitor';
import { createIdleArchiveWorker } from './shared-storage/idle-archive';
import { SharedStorageMonitor } from './shared-storage/shared-storage-monitor';
import { LocalAddressResolver } from './local-address';
import { ParameterLimitsMonitor } from './postgres/limits-monitor';
import { WalConsistencyMonitor } from './postgres/wal-consistency-monitor';
import { SuperuserAccess } from './postgres/superuser-access';
import { allowSuperuserLogins } from './postgres/configuration';
import { WalSummarizerController } from './postgres/wal-summarizer';
import { inspectDataVolume, isVolumeRejected, createVolumeCheckWorker } from './volume/startup';
import { dataDirectory, probeFilePath, spoolDirectoryPath } from './volume/volume';
import { WorkerSupervisor } from './workers/supervisor';
import { isDiskHung } from '../core/servers/disk-health';
import { createWriteProbe } from '../adapters/write-probe';
import { DiskHealthMonitor } from './volume/disk-health-monitor';
import { openLedgerFile } from './rollback/ledger-file';
import { Importer } from './import/importer';
import { UpgradeFollowUpRunner } from './major-upgrade/follow-up';
import { InstalledPrograms } from './major-upgrade/installed-programs';
import { ensureArchiveOpen } from './postgres/starting';
import { LoadCleaner } from './backup/load-cleaner';
import { Probes } from './probes';
import { openBundle } from './major-upgrade/bundle';
import { OffSiteRecall } from './remote/recall';

/** Runs until SIGTERM or SIGINT, waits for PostgreSQL to stop, and returns the exit code. */
export async function runInstance(variables: NodeJS.ProcessEnv): Promise<number> {
  const configured = parseInstanceEnvironment(variables);
  const { cluster, server } = configured;
  const log = createLog({ component: 'instance', cluster, server });
  const supervisor = new WorkerSupervisor(log);
  await chooseSpawnMethod();
  const programs = await InstalledPrograms.find(configured);
  const environment = { ...configured, binDirectory: programs.binDirectory };
  await preloadStoreClient(environment.secretsDirectory, log);
  const keys = await readClusterKeys(environment.secretsDirectory);
  const certificate = new ServerCertificate(environment, keys, log);
  const machine: ServerEnvironment = {
    ...(await prepareServerEnvironment(environment, keys, await certificate.prepare())),
    get majorVersion() {
      return programs.version;
    },
  };
  const { volume, persisted } = await inspectDataVolume(environment, log);
  if (volume.kind === 'tagged') await programs.selectFor(dataDirectory(environment.dataVolume));
  log.info('Instance manager started', { volume: volume.kind, postgres: machine.majorVersion });
  const metrics = new InstanceMetrics(environment);
  const { operators, operatorPort } = environment;
  const peers = new PeerClient({ cluster, key: keys.controls, port: environment.peerPort });
  const ownAddress = new LocalAddressResolver();
  const superusers = new SuperuserAccess({ address: machine, secrets: keys, log });
  const endpoints = new EndpointCoordinator(keys.controls.map(deriveEndpointKey), log);
  const base = {
    ...{ environment, keys, machine, programs, certificate, peers },
    ...{ metrics, ownAddress, endpoints, superusers, supervisor, log },
    probes: new Probes(),
  };
  const dependencies = { ...base, ...(await openArchives(base)) };
  const instance = new Instance({
    identity: { cluster, server, bootId: randomUUID() },
    taskId: environment.taskId,
    volume,
    persisted,
    ledger: await openLedgerFile(environment.dataVolume, volume),
    stopGraceMs: environment.stopGraceMs,
    isStorageShared: environment.sharedFolder !== null,
    control: metrics.timed(
      new ControlClient({ cluster, key: keys.controls, operators, operatorPort }),
    ),
    peers,
    log,
    ownAddress: (subnet) => ownAddress.getAddress(subnet),
    onInterruption: (reason) => metrics.interrupted(reason),
    assemble: (state, onChange) => assemble(dependencies, state, onChange),
  });
  metrics.show(() => instance.health());
  const servers = [
    servePeers(dependencies, instance),
    await startHealthServer(environment.httpPort, () => instance.health(), metrics.exposition, log),
  ];
  await runUntilShutdown(instance, volume, base);
  await dependencies.archive.finish();
  for (const each of servers) {
    each.closeAllConnections();
    each.close();
  }
  supervisor.stop();
  dependencies.archive.close();
  dependencies.backups.close();
  dependencies.remote.close();
  await dependencies.scratchRestores.close();
  peers.close();
  log.info('Instance manager stopped');
  return 0;
}

interface BaseDependencies {
  readonly environment: InstanceEnvironment;
  readonly keys: ClusterKeys;
  readonly machine: ServerEnvironment;
  readonly programs: InstalledPrograms;
  readonly metrics: InstanceMetrics;
  readonly certificate: ServerCertificate;
  readonly ownAddress: LocalAddressResolver;
  readonly endpoints: EndpointCoordinator;
  readonly superusers: SuperuserAccess;
  readonly probes: Probes;
  readonly peers: PeerClient;
  readonly supervisor: WorkerSupervisor;
  readonly log: Log;
}

interface Archives {
  readonly archive: Archive;
  readonly backups: BackupManager;
  readonly remote: OffSiteUploader;
  readonly recall: OffSiteRecall;
  readonly scratchRestores: ScratchRestoreRunner;
}

type Dependencies = BaseDependencies & Archives;

/** Creates the components that use the archive volume. */
async function openArchives({
  environment,
  machine,
  programs,
  metrics,
  peers,
  supervisor,
  log,
}: BaseDependencies): Promise<Archives> {
  const { archiveVolume, dataVolume, binDirectory, runDirectory } = environment;
  const archive: Archive = new Archive({
    volume: archiveVolume,
    socket: machine.wal.socket,
    walDirectory: join(dataDirectory(dataVolume), 'pg_wal'),
    spoolDirectory: spoolDirectoryPath(dataVolume),
    peers,
    backups: () => selectVerifiedBackups(backups.listed),
    meter: metrics,
    log,
  });
  await archive.listen();
  const { cluster, secretsDirectory, remoteVolume } = environment;
  const offSite = { cluster, secretsDirectory, volume: remoteVolume };
  const recall = new OffSiteRecall({
    ...offSite,
    archive,
    catalogue: () => backups.catalogue(),
    log,
  });
  const backups: BackupManager = new BackupManager({
    ...{ cluster, recall },
    machine,
    volume: archiveVolume,
    dataDirectory: dataDirectory(dataVolume),
    binDirectory,
    peers,
    wal: archive,
    supervisor,
    log,
  });
  const remote = new OffSiteUploader({
    ...{ cluster, archive, archiveVolume, backups, supervisor, log },
    spoolDirectory: spoolDirectoryPath(dataVolume),
    listIntervalMs: environment.remoteListMs,
    connect: async (spec) =>
      await openOffSiteRepository({ spec, secretsDirectory, volume: remoteVolume }),
  });
  const { walCommand, previewPort } = environment;
  const paths = { archiveVolume, dataVolume, runDirectory, walCommand, previewPort, binDirectory };
  const scratchRestores = new ScratchRestoreRunner({
    ...paths,
    ...{ archive, backups, recall, programs, log },
    remote: offSite,
  });
  return { archive, backups, remote, recall, scratchRestores };
}

function servePeers(
  { environment, keys, archive, backups, endpoints, superusers, probes, log }: Dependencies,
  instance: Instance,
): Server {
  const { cluster, server, peerPort, volumeProblem } = environment;
  const peerServer = createPeerServer({
    cluster,
    server,
    key: keys.controls,
    onPromise: (request) => instance.promise(request),
    onSuperuser: (request) => superusers.open(request),
    onActivity: () => probes.inspectActivity(),
    openUpgradeBundle: (id) => openBundle(environment.dataVolume, id),
    archive,
    backups,
    endpoints,
    log,
  });
  peerServer.on('error', ({ message }) => {
    log.error('Could not listen for requests from peers', { port: peerPort, error: message });
  });
  // Do not serve peers without the volume lock. Another container may be running as this server,
  // and it would not honor lease extensions granted by this process.
  return volumeProblem === null ? peerServer.listen(peerPort) : peerServer;
}

/**
 * Runs until a shutdown signal arrives or a rejected volume becomes usable. In the latter case, the
 * process must exit so that the entrypoint runs again.
 */
async function runUntilShutdown(
  instance: Instance,
  volume: VolumeReport,
  { environment, supervisor, log }: BaseDependencies,
): Promise<void> {
  const terminate = (signal: NodeJS.Signals): void => {
    log.info('Received a shutdown signal; stopping PostgreSQL', { signal });
    instance.terminate();
  };
  process.on('SIGTERM', terminate).on('SIGINT', terminate);
  if (isVolumeRejected(volume)) {
    supervisor.start(createVolumeCheckWorker(environment, log, () => instance.terminate()));
  }
  await instance.run();
  process.off('SIGTERM', terminate).off('SIGINT', terminate);
}

/** Wires up PostgreSQL, its watchdog, the workers and the action handlers. */
function assemble(
  dependencies: Dependencies,
  state: LocalState,
  onChange: () => void,
): InstanceRuntime {
  const {
    environment,
    keys: secrets,
    machine,
    archive,
    backups,
    scratchRestores,
    metrics,
    log,
  } = dependencies;
  const { certificate, endpoints, ownAddress, programs, supervisor } = dependencies;
  const directory = dataDirectory(environment.dataVolume);
  const { binDirectory, startTimeoutMs } = environment;
  const diskHealth: DiskHealthMonitor = new DiskHealthMonitor({
    probe: createWriteProbe(probeFilePath(environment.dataVolume)),
    postgres: () => postgres.report,
    log,
    onChange,
  });
  if (!isVolumeRejected(state.values.volume)) supervisor.start(diskHealth);
  const postgres = new LocalPostgres({
    directory,
    binDirectory,
    address: machine,
    startTimeoutMs,
    shippedLsn: () => archive.shippedLsn,
    segmentBytes: () => archive.database?.segmentBytes ?? null,
    provision: () => state.provision,
    meter: metrics,
    log,
    onInterruption: (reason, message) => state.interrupted(reason, message),
    holdSubscriptions: async () => await holdSubscriptions(state, machine),
    isDiskHung: () => isDiskHung(diskHealth.report().dataDisk),
    onCheckpointProgress: (isCheckpointing) => state.set({ isCheckpointing }),
    withClientsPaused: async (stop) => {
      const task = state.values.assignment?.task;
      await endpoints.drainAndRun(stop, task?.kind === 'stop' ? task.drainMs : undefined);
    },
    onChange: () => {
      archive.stopping(postgres.report.state === 'stopping');
      endpoints.changed();
      onChange();
    },
  });
  certificate.startRenewal(supervisor, async () => await postgres.reload());
  dependencies.superusers.setHbaUpdater(async () => {
    await allowSuperuserLogins({ environment, postgres, state });
  });
  const { proxySubnet } = environment;
  const reportProxy = createProxyReporter(() =>
    proxySubnet === null ? null : ownAddress.getAddress(proxySubnet),
  );
  const isClosedToClients = createClosureTracker();
  const isStale = createStalenessTracker();
  endpoints.setReportSource(() => {
    const { assignment, settingsApplied } = state.values;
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
      isStale: isStale(postgres.report, assignment?.term, performance.now()),
      // A pg_hba.conf that an older version wrote does not admit endpoints to that database.
      hasLookupDatabase: settingsApplied !== null && postgres.details?.hasLookupDatabase === true,
      proxy: reportProxy(postgres.hasSeenReload ? settingsApplied : null, assignment?.settings),
    });
  });
  const diskSpace = new DiskSpaceMonitor({
    volume: environment.dataVolume,
    postgres,
    walPilingUp: () => archive.walBacklogGrowthRate,
    log,
    onChange,
  });
  const summaries = new WalSummarizerController({
    ...{ directory, postgres, log },
    get majorVersion() {
      return machine.majorVersion;
    },
  });
  const walConsistency = new WalConsistencyMonitor({ environment, secrets, postgres, state, log });
  const restored = (): string | null => state.values.markers.restored;
  // After a restore, do not copy the current WAL segment until the restored data is accepted,
  // because the new WAL may still be discarded.
  archive.startWorkers(supervisor, () =>
    restored() === null ? getReportedWalEndPosition(postgres.report) : null,
  );
  const unreachedRestoreId = (): string | null => state.values.unreachedRestoreId;
  const upstream = (): Upstream | null => state.values.upstream;
  const password = (): string => secrets.replication;
  const present = new WalSegmentSwitcher({ archive, postgres, upstream, password, log });
  scratchRestores.setWalSwitcher(present);
  const restoreMonitor = new RestoreMonitor({
    ...{ archive, present, backups, log, recall: dependencies.recall },
    freeSpace: () => scratchRestores.close('a restore needs the disk space'),
    ensureArchiveOpen: async () => await ensureArchiveOpen({ archive, backups, environment }),
    postgres,
    isStarting: () =>
      state.values.assignment?.task.kind === 'primary' &&
      state.values.problem === null &&
      ['stopped', 'starting'].includes(postgres.report.state),
    restored,
    unreachedRestoreId,
    onChange,
    binDirectory,
    volume: environment.dataVolume,
    scratch: scratchRootDirectory(environment.archiveVolume),
  });
  const { cluster, secretsDirectory } = environment;
  const importer = new Importer({ environment, machine, postgres, supervisor, log, onChange });
  const loads = new LoadCleaner({ state, postgres, machine, log, space: () => diskSpace.report() });
  const probes = dependencies.probes.start(supervisor, {
    otherFindings: () => loads.findings(),
    ...{ state, postgres, machine, directory, log },
    onSample: (each) => metrics.sampled(each),
  });
  for (const worker of [
    diskSpace,
    summaries,
    walConsistency,
    restoreMonitor,
    loads,
    createRolesWorker({ machine, secrets, state, postgres }),
    ...(environment.sharedFolder === null
      ? []
      : [createIdleArchiveWorker({ ...dependencies, state })]),
    new DatabaseInspector({ state, postgres, address: machine, directory, binDirectory, log }),
    new ParameterLimitsMonitor({ state, machine, directory, binDirectory }),
    new DeclaredObjectsReconciler({ machine, secrets, secretsDirectory, state, postgres, log }),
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
  ]) {
    supervisor.start(worker);
  }
  return {
    postgres,
    others: createInstanceComponents({
      ...createSharedStorageMonitor(dependencies, onChange),
      supervisor,
      keys: secrets,
      diskSpace,
      diskHealth,
      archive,
      backups,
      remote: dependencies.remote,
      recall: dependencies.recall,
      scratchRestores,
      restoreMonitor,
      endpoints,
      importer,
      probes,
      upgrades: new UpgradeFollowUpRunner({ ...dependencies, postgres, state }, supervisor),
      certificate,
      postgres,
    }),
    watchdog: startWatchdog({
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
    }),
    perform: async (action, signal) =>
      await performAction(
        {
          environment,
          secrets,
          machine,
          postgres,
          diskSpace,
          archive,
          backups,
          restoreMonitor,
          summaries,
          walConsistency,
          endpoints,
          importer,
          programs,
          peers: dependencies.peers,
          state,
          log,
        },
        action,
        signal,
      ),
  };
}

/**
 * Creates the shared storage monitor. Returns an empty object if the server uses node-local
 * storage.
 */
const createSharedStorageMonitor = (
  { environment: { sharedFolder, dataVolume }, supervisor }: BaseDependencies,
  onChange: () => void,
): { readonly shared?: SharedStorageMonitor } =>
  sharedFolder === null
    ? {}
    : { shared: new SharedStorageMonitor({ sharedFolder, dataVolume, supervisor, onChange }) };
