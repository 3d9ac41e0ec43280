/** The instance manager's composition root. */
import { randomUUID } from 'node:crypto';
import { type Server } from 'node:http';
import { join } from 'node:path';
import { ControlClient } from '../adapters/control/client';
import { PeerClient } from '../adapters/control/peer-client';
import { createPeerServer } from '../adapters/control/peer-server';
import { deriveEndpointKey } from '../adapters/keys';
import { createLog, type Log } from '../adapters/log';
import { preloadS3Client } from '../adapters/remote/s3-loader';
import { openRemote } from '../adapters/remote/remote';
import { baseBackupsOf } from '../core/archive/backups';
import { walEndOf } from '../core/archive/behind';
import { type Upstream, type VolumeReport } from '../core/protocol';
import { type Machine } from '../core/postgres/settings';
import { Archive } from './archive/archive';
import { Backups } from './backup/backups';
import { RemoteCopies } from './remote/remote-copies';
import { readClusterKeys, type ClusterKeys } from './cluster-keys';
import { parseEnvironment, type InstanceEnvironment } from './environment';
import { EndpointDesk } from './endpoint-desk';
import { reportForEndpoints } from './endpoint-report';
import { ContentsWatch } from './postgres/contents-watch';
import { startGuard } from './lease/guard';
import { serveHealth } from './health-server';
import { Instance } from './instance';
import { InstanceMetrics } from './instance-metrics';
import { LocalPostgres } from './postgres/local-postgres';
import { prepareMachine } from './machine';
import { type LocalState } from './local-state';
import { perform } from './perform';
import { partsOf } from './parts';
import { type InstanceParts } from './ports';
import { scratchFolder } from './restore/copy';
import { TrialRestores } from './restore/trials';
import { Present } from './restore/present';
import { rolesWorker } from './postgres/roles';
import { DeclaredWatch } from './postgres/declared-watch';
import { LogicalWatch } from './postgres/logical-watch';
import { ServerCertificate } from './server-certificate';
import { DiskSpaceKeeper } from './volume/disk-space-keeper';
import { Restoring } from './restore/restoring';
import { SharedData } from './shared-storage/shared-data';
import { OwnAddress } from './own-address';
import { LimitsWatch } from './postgres/limits-watch';
import { StrayWatch } from './postgres/stray-watch';
import { SuperuserAccess } from './postgres/superuser-access';
import { admitSuperusers } from './postgres/configuration';
import { Summaries } from './postgres/summaries';
import { examineVolume, isRefused, volumeCheck } from './volume/startup';
import { dataDirectory, spoolFolder } from './volume/volume';
import { Supervisor } from './workers/supervisor';

/** Runs until SIGTERM or SIGINT, waits for PostgreSQL to stop, and returns the exit code. */
export async function runInstance(variables: NodeJS.ProcessEnv): Promise<number> {
  const environment = parseEnvironment(variables);
  const { cluster, server } = environment;
  const log = createLog({ component: 'instance', cluster, server });
  const supervisor = new Supervisor(log);
  await preloadS3Client(environment.secretsDirectory, log);
  const keys = await readClusterKeys(environment.secretsDirectory);
  const certificate = new ServerCertificate(environment, keys, log);
  const machine = await prepareMachine(environment, keys, await certificate.prepare());
  const { volume, remembered } = await examineVolume(environment, log);
  log.info('Instance manager started', { volume: volume.kind, postgres: machine.majorVersion });
  const metrics = new InstanceMetrics(environment);
  const { operators, operatorPort } = environment;
  const peers = new PeerClient({ cluster, key: keys.controls, port: environment.peerPort });
  const ownAddress = new OwnAddress();
  const superusers = new SuperuserAccess({ address: machine, secrets: keys, log });
  const endpoints = new EndpointDesk(keys.controls.map(deriveEndpointKey), log);
  const base = {
    ...{ environment, keys, machine, certificate },
    ...{ metrics, ownAddress, endpoints, superusers, supervisor, log },
  };
  const surroundings = { ...base, ...(await openArchives(base, peers)) };
  const instance = new Instance({
    identity: { cluster, server, bootId: randomUUID() },
    taskId: environment.taskId,
    volume,
    remembered,
    stopGraceMs: environment.stopGraceMs,
    control: metrics.timed(
      new ControlClient({ cluster, key: keys.controls, operators, operatorPort }),
    ),
    peers,
    log,
    ownAddress: (subnet) => ownAddress.in(subnet),
    onInterruption: (reason) => metrics.interrupted(reason),
    assemble: (state, onChange) => assemble(surroundings, state, onChange),
  });
  metrics.show(() => instance.health());
  const servers = [
    servePeers(surroundings, instance),
    await serveHealth(environment.httpPort, () => instance.health(), metrics.exposition, log),
  ];
  await untilEnded(instance, volume, base);
  await surroundings.archive.finish();
  for (const each of servers) {
    each.closeAllConnections();
    each.close();
  }
  supervisor.stop();
  surroundings.archive.close();
  surroundings.backups.close();
  surroundings.remote.close();
  await surroundings.trials.close();
  peers.close();
  log.info('Instance manager stopped');
  return 0;
}

interface Base {
  readonly environment: InstanceEnvironment;
  readonly keys: ClusterKeys;
  readonly machine: Machine;
  readonly metrics: InstanceMetrics;
  readonly certificate: ServerCertificate;
  readonly ownAddress: OwnAddress;
  readonly endpoints: EndpointDesk;
  readonly superusers: SuperuserAccess;
  readonly supervisor: Supervisor;
  readonly log: Log;
}

interface Archives {
  readonly archive: Archive;
  readonly backups: Backups;
  readonly remote: RemoteCopies;
  readonly trials: TrialRestores;
}

type Assembly = Base & Archives;

/** Creates the components that use the archive volume. */
async function openArchives(
  { environment, machine, metrics, supervisor, log }: Base,
  peers: PeerClient,
): Promise<Archives> {
  const { archiveVolume, dataVolume, binDirectory, runDirectory } = environment;
  const archive: Archive = new Archive({
    volume: archiveVolume,
    socket: machine.wal.socket,
    walDirectory: join(dataDirectory(dataVolume), 'pg_wal'),
    spoolDirectory: spoolFolder(dataVolume),
    peers,
    backups: () => baseBackupsOf(backups.listed),
    meter: metrics,
    log,
  });
  await archive.listen();
  const backups: Backups = new Backups({
    cluster: environment.cluster,
    machine,
    volume: archiveVolume,
    dataDirectory: dataDirectory(dataVolume),
    binDirectory,
    peers,
    wal: archive,
    supervisor,
    log,
  });
  const { cluster, secretsDirectory, remoteVolume } = environment;
  const remote = new RemoteCopies({
    ...{ cluster, archive, backups, supervisor, log },
    spoolDirectory: spoolFolder(dataVolume),
    listEveryMs: environment.remoteListMs,
    connect: async (spec) => await openRemote({ spec, secretsDirectory, volume: remoteVolume }),
  });
  const { walCommand, previewPort } = environment;
  const places = { volume: archiveVolume, runDirectory, walCommand, previewPort, binDirectory };
  const offSite = { cluster, secretsDirectory, volume: remoteVolume };
  const trials = new TrialRestores({ ...places, archive, backups, remote: offSite, log });
  return { archive, backups, remote, trials };
}

function servePeers(
  { environment, keys, archive, backups, endpoints, superusers, log }: Assembly,
  instance: Instance,
): Server {
  const { cluster, server, peerPort, volumeProblem } = environment;
  const peerServer = createPeerServer({
    cluster,
    server,
    key: keys.controls,
    onPromise: (request) => instance.promise(request),
    onSuperuser: (wanted) => superusers.open(wanted),
    archive,
    backups,
    endpoints,
    log,
  });
  peerServer.on('error', ({ message }) => {
    log.error('Could not listen for requests from peers', { port: peerPort, error: message });
  });
  // Without the volume lock, another container may be running as this server, and would not be
  // bound by a promise made here.
  return volumeProblem === null ? peerServer.listen(peerPort) : peerServer;
}

/**
 * Runs until a signal arrives or a rejected volume becomes usable, which requires rerunning the
 * entrypoint.
 */
async function untilEnded(
  instance: Instance,
  volume: VolumeReport,
  { environment, supervisor, log }: Base,
): Promise<void> {
  const terminate = (signal: NodeJS.Signals): void => {
    log.info('Received a shutdown signal; stopping PostgreSQL', { signal });
    instance.terminate();
  };
  process.on('SIGTERM', terminate).on('SIGINT', terminate);
  if (isRefused(volume)) {
    supervisor.start(volumeCheck(environment, log, () => instance.terminate()));
  }
  await instance.run();
  process.off('SIGTERM', terminate).off('SIGINT', terminate);
}

/** Wires up PostgreSQL, its guard, the workers and the action handlers. */
function assemble(surroundings: Assembly, state: LocalState, onChange: () => void): InstanceParts {
  const {
    environment,
    keys: secrets,
    machine,
    archive,
    backups,
    trials,
    metrics,
    log,
  } = surroundings;
  const { certificate, endpoints, ownAddress, supervisor } = surroundings;
  const directory = dataDirectory(environment.dataVolume);
  const { binDirectory, startTimeoutMs } = environment;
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
    whileHeld: async (stop) => await endpoints.hold(stop),
    onChange: () => {
      archive.stopping(postgres.report.state === 'stopping');
      endpoints.changed();
      onChange();
    },
  });
  certificate.startRenewal(supervisor, async () => await postgres.reload());
  surroundings.superusers.include(async () => {
    await admitSuperusers({ environment, postgres, state });
  });
  endpoints.include(() => {
    const { assignment } = state.values;
    return reportForEndpoints({
      assignment,
      postgres: postgres.report,
      isSecluded: postgres.isSecluded,
      address: assignment === null ? null : ownAddress.in(assignment.settings.subnet),
      port: machine.port,
    });
  });
  const { majorVersion } = machine;
  const room = new DiskSpaceKeeper({
    volume: environment.dataVolume,
    postgres,
    walPilingUp: () => archive.walPilingUp,
    log,
    onChange,
  });
  const summaries = new Summaries({ directory, majorVersion, postgres, log });
  const strays = new StrayWatch({ environment, secrets, postgres, state, log });
  const restored = (): string | null => state.values.marks.restored;
  // Do not copy the open segment of an unaccepted restore, whose WAL may still be discarded.
  archive.startWorkers(supervisor, () => (restored() === null ? walEndOf(postgres.report) : null));
  const missed = (): string | null => state.values.missed;
  const upstream = (): Upstream | null => state.values.upstream;
  const password = (): string => secrets.replication;
  const present = new Present({ archive, postgres, upstream, password, log });
  trials.include(present);
  const restoring = new Restoring({
    archive,
    present,
    backups,
    postgres,
    restored,
    missed,
    onChange,
    binDirectory,
    volume: environment.dataVolume,
    scratch: scratchFolder(environment.archiveVolume),
  });
  const { cluster, secretsDirectory } = environment;
  for (const worker of [
    room,
    summaries,
    strays,
    restoring,
    rolesWorker({ machine, secrets, state, postgres }),
    new ContentsWatch({ state, postgres, address: machine }),
    new LimitsWatch({ state, machine, directory, binDirectory }),
    new DeclaredWatch({ machine, secrets, secretsDirectory, state, postgres, log }),
    new LogicalWatch({
      ...{ cluster, machine, binDirectory, secretsDirectory, state, postgres, log },
      isLoading: () => backups.report().load?.state === 'running',
    }),
  ]) {
    supervisor.start(worker);
  }
  return {
    postgres,
    others: partsOf({
      ...sharedDataOf(surroundings, onChange),
      supervisor,
      keys: secrets,
      diskSpace: room,
      archive,
      backups,
      remote: surroundings.remote,
      trials,
      restoring,
      endpoints,
      certificate,
      postgres,
    }),
    guard: startGuard({
      directory,
      log,
      onEnd: onChange,
      onReady: onChange,
      onKill: () =>
        state.interrupted(
          'ManagerHung',
          'was killed by the watchdog: the instance manager did not stop it before its lease expired',
        ),
    }),
    perform: async (action, signal) =>
      await perform(
        {
          environment,
          secrets,
          machine,
          postgres,
          room,
          archive,
          backups,
          restoring,
          summaries,
          strays,
          state,
          log,
        },
        action,
        signal,
      ),
  };
}

/** Returns an empty object for node-local storage. */
const sharedDataOf = (
  { environment: { sharedFolder, dataVolume }, supervisor }: Base,
  onChange: () => void,
): { readonly shared?: SharedData } =>
  sharedFolder === null
    ? {}
    : { shared: new SharedData({ sharedFolder, dataVolume, supervisor, onChange }) };
