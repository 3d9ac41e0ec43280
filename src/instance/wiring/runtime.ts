/** Combines PostgreSQL, the archives and migration into the instance's runtime. */
import { type LocalState } from '../local-state';
import { performAction } from '../perform';
import { createInstanceComponents } from '../components';
import { type InstanceRuntime } from '../ports';
import { createRolesWorker } from '../postgres/roles';
import { createIdleArchiveWorker } from '../shared-storage/idle-archive';
import { SharedStorageMonitor } from '../shared-storage/shared-storage-monitor';
import { DockerDiskMonitor } from '../volume/docker-disk-monitor';
import { dataDirectory } from '../volume/volume';
import { connectArchives, type Dependencies } from './archives';
import { type BaseDependencies } from './dependencies';
import { wireMigration } from './migration';
import { createDatabaseWorkers, startPostgresWatchdog, wirePostgres } from './postgres';
import { RetentionComponent } from '../retention/retention-component';

/** Starts the workers and the watchdog, and provides the components and the action handlers. */
export function assembleRuntime(
  dependencies: Dependencies,
  state: LocalState,
  onChange: () => void,
): InstanceRuntime {
  const { environment, keys: secrets, machine, metrics, supervisor, log } = dependencies;
  const monitored = wirePostgres(dependencies, state, onChange);
  const { postgres, diskHealth, diskSpace, summaries, walConsistency } = monitored;
  const restoreMonitor = connectArchives(dependencies, postgres, state, onChange);
  const { importer, loads, startUpgradeFollowUp } = wireMigration(
    dependencies,
    monitored,
    state,
    onChange,
  );
  const probes = dependencies.probes.start(supervisor, {
    otherFindings: () => loads.findings(),
    environment,
    state,
    postgres,
    machine,
    directory: dataDirectory(environment.dataVolume),
    log,
    onSample: (each) => metrics.sampled(each),
  });
  const dockerDisk = new DockerDiskMonitor(environment);
  for (const worker of [
    diskSpace,
    dockerDisk,
    summaries,
    walConsistency,
    restoreMonitor,
    loads,
    createRolesWorker({ machine, secrets, state, postgres }),
    ...(environment.sharedFolder === null
      ? []
      : [createIdleArchiveWorker({ ...dependencies, state })]),
    ...createDatabaseWorkers(dependencies, postgres, state),
  ]) {
    supervisor.start(worker);
  }
  const { archive, backups, endpoints, programs, peers } = dependencies;
  const context = {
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
    peers,
    state,
    log,
  };
  const retention = new RetentionComponent({ ...dependencies, ...monitored, state });
  return {
    postgres,
    others: createInstanceComponents({
      ...dependencies,
      ...monitored,
      ...createSharedStorageMonitor(dependencies, onChange),
      state,
      restoreMonitor,
      importer,
      probes,
      dockerDisk,
      retention,
      upgrades: startUpgradeFollowUp(retention.earlierArchives),
    }),
    watchdog: startPostgresWatchdog(dependencies, diskHealth, state, onChange),
    perform: async (action, signal) => await performAction(context, action, signal),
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
