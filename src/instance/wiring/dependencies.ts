/** The parts of the instance manager that exist before the instance and its state. */
import { chooseSpawnMethod } from '../../adapters/child-process/spawn';
import { PeerClient } from '../../adapters/control/peer-client';
import { deriveEndpointKey } from '../../adapters/keys';
import { createLog, type Log } from '../../adapters/log';
import { preloadStoreClient } from '../../adapters/stores/client-loader';
import { type ServerEnvironment } from '../../core/databases/settings';
import { readClusterKeys, type ClusterKeys } from '../cluster-keys';
import { parseInstanceEnvironment, type InstanceEnvironment } from '../environment';
import { EndpointCoordinator } from '../endpoint-coordinator';
import { InstanceMetrics } from '../instance-metrics';
import { prepareServerEnvironment } from '../machine';
import { ServerCertificate } from '../server-certificate';
import { LocalAddressResolver } from '../local-address';
import { SuperuserAccess } from '../postgres/superuser-access';
import { inspectDataVolume, type InitialVolumeState } from '../volume/startup';
import { dataDirectory } from '../volume/volume';
import { WorkerSupervisor } from '../workers/supervisor';
import { InstalledPrograms } from '../major-upgrade/installed-programs';
import { Probes } from '../probes';

export interface BaseDependencies {
  readonly environment: InstanceEnvironment;
  /** The data directory. */
  readonly directory: string;
  readonly secrets: ClusterKeys;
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

export interface Startup extends InitialVolumeState {
  readonly base: BaseDependencies;
}

/** Reads the environment and the keys, inspects the data volume, and selects its programs. */
export async function startUp(variables: NodeJS.ProcessEnv): Promise<Startup> {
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
  const directory = dataDirectory(environment.dataVolume);
  if (volume.kind === 'tagged') await programs.selectFor(directory);
  log.info('Instance manager started', { volume: volume.kind, postgres: machine.majorVersion });
  const base = {
    environment,
    directory,
    secrets: keys,
    machine,
    programs,
    certificate,
    peers: new PeerClient({ cluster, key: keys.controls, port: environment.peerPort }),
    metrics: new InstanceMetrics(environment),
    ownAddress: new LocalAddressResolver(),
    endpoints: new EndpointCoordinator(keys.controls.map(deriveEndpointKey), log),
    superusers: new SuperuserAccess({ address: machine, secrets: keys, log }),
    supervisor,
    log,
    probes: new Probes(),
  };
  return { base, volume, persisted };
}
