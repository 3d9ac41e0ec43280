/** Combines PostgreSQL, the archives and the workers into the instance's runtime. */
import { performAction } from '../perform';
import { createArchiveComponents, createServerComponents } from '../components';
import { type InstanceRuntime } from '../ports';
import { createRolesWorker } from '../postgres/roles';
import { createIdleArchiveWorker } from '../shared-storage/idle-archive';
import { SharedStorageMonitor } from '../shared-storage/shared-storage-monitor';
import { DockerDiskMonitor } from '../volume/docker-disk-monitor';
import { LoadCleaner } from '../backup/load-cleaner';
import { Importer } from '../import/importer';
import { UpgradeFollowUpRunner } from '../major-upgrade/follow-up';
import { createStandbyMonitor } from '../manual-runs/standby-monitor';
import { DatabaseInspector } from '../postgres/database-inspector';
import { DeclaredObjectsReconciler } from '../postgres/declared-objects-reconciler';
import { createParameterLimitsMonitor } from '../postgres/limits-monitor';
import { LogicalReplicationReconciler } from '../postgres/logical-reconciler';
import { ConsistencyPointMonitor } from '../rejoin/consistency-point';
import { RetentionComponent } from '../retention/retention-component';
import { connectArchives, type InstanceDependencies } from './archives';
import { startPostgresWatchdog, wirePostgres } from './postgres';

/** Starts the workers and the watchdog, and provides the components and the action handlers. */
export function assembleRuntime(dependencies: InstanceDependencies): InstanceRuntime {
  const monitored = wirePostgres(dependencies);
  const restoreMonitor = connectArchives(monitored);
  const context = { ...monitored, restoreMonitor, importer: new Importer(monitored) };
  const { environment, diskSpace, metrics, supervisor } = context;
  const { sharedFolder, dataVolume } = environment;
  const loads = new LoadCleaner({ ...context, space: () => diskSpace.report() });
  const probes = dependencies.probes.start(supervisor, {
    ...context,
    otherFindings: () => loads.findings(),
    onSample: (each) => metrics.sampled(each),
  });
  const dockerDisk = new DockerDiskMonitor(environment);
  for (const worker of [
    diskSpace,
    dockerDisk,
    context.summaries,
    context.walConsistency,
    loads,
    createRolesWorker(context),
    ...(sharedFolder === null ? [] : [createIdleArchiveWorker(context)]),
    new DatabaseInspector(context),
    createParameterLimitsMonitor(context),
    new ConsistencyPointMonitor(context),
    createStandbyMonitor(context),
    new DeclaredObjectsReconciler(context),
    new LogicalReplicationReconciler(context),
  ]) {
    supervisor.start(worker);
  }
  const retention = new RetentionComponent(context);
  const shared =
    sharedFolder === null
      ? []
      : [new SharedStorageMonitor({ ...context, sharedFolder, dataVolume })];
  const upgrades = new UpgradeFollowUpRunner(context, supervisor, retention.earlierArchives);
  return {
    postgres: context.postgres,
    others: [
      ...shared,
      ...createServerComponents(context),
      dockerDisk,
      context.importer,
      upgrades,
      ...probes,
      ...createArchiveComponents(context, retention),
      {
        report: () => restoreMonitor.report(),
        follow: ({ assignment }) => restoreMonitor.follow(assignment),
      },
    ],
    watchdog: startPostgresWatchdog(context),
    perform: async (action, signal) => await performAction(context, action, signal),
  };
}
