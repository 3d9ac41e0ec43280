/**
 * Rules that establish the first primary. `initdb` runs on one server, and only after every volume
 * has been reported empty, because an uninspected volume may hold the only copy of the data.
 */
import { isSuccessor } from '../../backups/off-site/uploader';
import { getAdoptedRetention, getDeclaredRetention } from '../../backups/retention/active-policy';
import { highestReceivedLsn } from '../../availability/failover/candidate-wal';
import { initialLeaseContract } from '../../availability/failover/contract';
import { type Report, type VolumeTag } from '../../model/protocol';
import { describeAbandonedLocation } from '../../availability/recovery-files/identity';
import { withInheritedPasswords } from '../transitions/inherited-passwords';
import { describeBootstrapRestore, RESTORE_REFUSALS } from '../../backups/restore/bootstrap';
import { withCopyHold } from '../../backups/restore/held-copy';
import {
  findInitializingServer,
  type ServerView,
  type ClusterView,
  getServerVolumeTag,
} from '../../model/situation';
import { hasServiceDrifted, isContainerBeingReplaced } from '../../swarm/services/drift';
import { usesSharedStorage } from '../../swarm/storage/shared-storage';
import { type ClusterState } from '../../model/state';
import { recordInitialPrimary } from '../transitions/roles';
import { rule, type Rule } from './rule';
import { describeUnresponsiveServer, isServerStuck } from '../../swarm/servers/unresponsive';
import {
  getDataPosition,
  describeDataPosition,
  isPositionAhead,
  isWalEndReportPending,
} from '../../model/data-position';
import { inheritTermHistory } from '../../availability/outdated-state/adoption';
import { describeImport } from '../../migration/import/spec';
import { withImportTask } from '../../model/import-task';
import { type Spec } from '../../model/spec/spec';
import { type Reason } from '../../base/reasons';
import { type FailedCondition } from '../../model/condition-result';

const notReady = (reason: Reason): FailedCondition => ({ type: 'Ready', reason });

const isNew = ({ state }: ClusterView): boolean => state.systemIdentifier === null;

/** The server that is being initialized for a new cluster. */
const findFirstPrimary = (view: ClusterView): ServerView | null =>
  view.servers.find(({ name }) => isNew(view) && name === view.state.initializingServer) ?? null;

/**
 * The data volumes that already hold data when a cluster is created. Determined only after all
 * servers have reported.
 */
interface ExistingVolumes {
  readonly tags: readonly VolumeTag[];
  /** Why the declared primary cannot be started on its existing data; null if it can. */
  readonly obstacle: string | null;
}

/** Why the end of a server's WAL is not known yet; null if it is known. */
function whyUnknown(server: ServerView, view: ClusterView): string | null {
  const { name, report, asStandby } = server;
  if (report === null) return describeUnresponsiveServer(server, view);
  if (isRevertingRestore(report)) {
    return `${name} is reverting to its original data because an earlier in-place restore was not accepted`;
  }
  if (isWalEndReportPending(server) && getDataPosition(server)?.wasPrimary === false) {
    return `${name} is still reading its WAL`;
  }
  // Until the standby has read all its local WAL, its reported LSN may be too low.
  const isReading = asStandby !== null && highestReceivedLsn(server) === null;
  return isReading ? `${name} is still replaying local WAL` : null;
}

/**
 * Whether the server is undoing an in-place restore that was never accepted. Until it has finished,
 * its report describes the restored copy rather than the original data.
 */
const isRevertingRestore = ({ restored }: Report): boolean => restored !== null;

function describeLostServerAdvice(view: ClusterView): string {
  const hasData = view.servers.some((server) => getServerVolumeTag(server) !== null);
  const isAnyLost = view.servers.some(
    (server) => server.report === null && isServerStuck(server, view),
  );
  return hasData && isAnyLost
    ? '. If a server does not return, make sure that it is down, remove it from the cluster file, and run pgswarm apply. This gives up the commits that only it has'
    : '';
}

function findExistingVolumes(view: ClusterView): ExistingVolumes | null {
  if (!isNew(view) || findInitializingServer(view) !== null) return null;
  if (view.servers.some((server) => whyUnknown(server, view) !== null)) return null;
  const tags = view.servers.map(getServerVolumeTag).filter((tag) => tag !== null);
  return tags.length === 0 ? null : { tags, obstacle: adoptionObstacle(view, tags) };
}

function adoptionObstacle(view: ClusterView, tags: readonly VolumeTag[]): string | null {
  return (
    strayVolume(view) ??
    findAbandonedLocation(view) ??
    differentClusters(tags) ??
    checkNewestData(view, tags)
  );
}

function findAbandonedLocation({ state, servers }: ClusterView): string | null {
  const problems = servers.flatMap((server) => {
    const tag = getServerVolumeTag(server);
    return tag === null ? [] : (describeAbandonedLocation(state, server.spec, tag) ?? []);
  });
  return problems[0] ?? null;
}

/** Rejects a volume that is tagged for a different server or cluster. */
function strayVolume(view: ClusterView): string | null {
  for (const server of view.servers) {
    const tag = getServerVolumeTag(server);
    if (tag === null || (tag.cluster === view.spec.cluster && tag.server === server.name)) continue;
    return `the data volume attached to ${server.name} belongs to server ${tag.server} of cluster ${tag.cluster}; attach the correct volume`;
  }
  return null;
}

function differentClusters(tags: readonly VolumeTag[]): string | null {
  const identifiers = new Set(tags.map(({ systemIdentifier }) => systemIdentifier));
  if (identifiers.size === 1) return null;
  const held = tags
    .map((tag) => `${tag.server} has system identifier ${tag.systemIdentifier}`)
    .join(', ');
  return `the volumes contain different database clusters (${held}); remove the volume that does not belong to this cluster`;
}

/** Checks that the declared primary has the most recent data. */
function checkNewestData(view: ClusterView, tags: readonly VolumeTag[]): string | null {
  const { primary } = view.spec;
  const declared = view.servers.find(({ name }) => name === primary);
  const own =
    declared === undefined || getServerVolumeTag(declared) === null
      ? null
      : getDataPosition(declared);
  if (own === null) {
    const other = tags.find(({ server }) => server !== primary)?.server ?? '';
    return `the declared primary ${primary} has no data, but ${other} does; declare ${other} as primary`;
  }
  for (const server of view.servers) {
    if (server === declared || getServerVolumeTag(server) === null) continue;
    const position = getDataPosition(server);
    if (position === null) return `the WAL position of ${server.name} is not yet known`;
    if (isPositionAhead(position, own)) {
      return `${server.name} ${position.isOpen ? 'was the primary and did not shut down cleanly, so it may have' : 'has'} newer data (${describeDataPosition(position)}) than the declared primary ${primary} (${describeDataPosition(own)}); declare ${server.name} as primary, and switch back once both servers are running`;
    }
  }
  return null;
}

/** Returns the updated cluster state with `server` as the first primary. */
function stateWithFirstPrimary(
  view: ClusterView,
  server: ServerView,
  begun: { readonly kind: 'initialised' | 'adopted'; readonly tags: readonly VolumeTag[] },
): ClusterState {
  // With shared storage, only the primary's directory holds current data. The other directories are
  // outdated.
  const tags = begun.tags.filter((tag) => !usesSharedStorage(view) || tag.server === server.name);
  const first = recordInitialPrimary(view.state, server.name, {
    ...begun,
    tags,
    timeline: begun.kind === 'initialised' ? (getDataPosition(server)?.timeline ?? null) : null,
    contract: initialLeaseContract(view, server.name),
    at: view.situation.now,
  });
  const source = view.spec.bootstrap?.import;
  const next = source === undefined ? first : withImportTask(first, source, view.situation.now);
  const hasArchives = begun.kind === 'adopted' || isSuccessor(view.spec);
  const retention = hasArchives
    ? getAdoptedRetention(view.state)
    : getDeclaredRetention(view.spec, view.state);
  return withInheritedPasswords(withCopyHold({ ...next, retention }, view.spec), view.spec);
}

const findUnusableVolume = (view: ClusterView): ServerView | null =>
  view.servers.find(({ volume }) => volume?.kind === 'foreign' || volume?.kind === 'unusable') ??
  null;

function describeInitialization({ primary, bootstrap }: Spec): {
  readonly summary: string;
  readonly message: string;
} {
  if (bootstrap?.restore !== undefined) {
    const what = `${primary} from ${describeBootstrapRestore(bootstrap.restore)}`;
    return { summary: `restore ${what}`, message: `restoring ${what}` };
  }
  if (bootstrap?.import !== undefined) {
    const what = `into ${primary}: ${describeImport(bootstrap.import)}`;
    return { summary: `import ${what}`, message: `importing ${what}` };
  }
  return { summary: `initialize ${primary} with initdb`, message: `initializing ${primary}` };
}

/** Returns why an import is not making progress. The error of an earlier attempt is ignored. */
function findImportFailure(view: ClusterView): string | null {
  const report = findFirstPrimary(view)?.report;
  if (view.spec.bootstrap?.import === undefined || report?.busy !== null) return null;
  return report.problem?.message ?? null;
}

function findRestoreRefusal(view: ClusterView): string | null {
  const server = findFirstPrimary(view);
  if (view.spec.bootstrap?.restore === undefined || server?.report?.busy !== null) return null;
  const { problem } = server.report;
  // The user may have corrected the image, which the reporting container does not run yet.
  const isOutdated = hasServiceDrifted(server, view) || isContainerBeingReplaced(server, view);
  if (problem?.reason === 'VersionMismatch' && isOutdated) return null;
  return problem !== null && RESTORE_REFUSALS.includes(problem.reason) ? problem.message : null;
}

function describeInitializing(server: ServerView, view: ClusterView): string {
  const { name, report } = server;
  if (report === null) {
    return `${describeUnresponsiveServer(server, view)}; to initialize a different server, remove ${name} from spec.servers`;
  }
  const problem = view.spec.bootstrap?.import === undefined ? report.problem?.message : undefined;
  return problem ?? `${name} is ${report.busy ?? 'being initialized'}`;
}

/**
 * Builds the message that announces the first primary. For a restored cluster, it suggests taking a
 * backup, because the new timeline has none.
 */
function firstPrimaryText(
  { name }: ServerView,
  { spec: { bootstrap, cluster } }: ClusterView,
): string {
  if (bootstrap?.restore === undefined) {
    return `${name} was initialized as the cluster's first primary`;
  }
  const from = describeBootstrapRestore(bootstrap.restore);
  return `${name} was restored from ${from}, and is now the primary. To take the new cluster's first backup, run: pgswarm backup ${cluster}`;
}

export const bootstrapRules: readonly Rule[] = [
  rule<ServerView>({
    id: 'initialised',
    about: 'Starts the first primary in term 1 once its data directory has been initialized.',
    when: (view) => {
      const server = findFirstPrimary(view);
      return server !== null && getServerVolumeTag(server) !== null ? server : null;
    },
    because: ({ name }) => `${name} has been initialized`,
    update: (server, view) => {
      const tags = [getServerVolumeTag(server)].filter((tag) => tag !== null);
      return {
        next: stateWithFirstPrimary(view, server, { kind: 'initialised', tags }),
        summary: `start ${server.name} as primary`,
        message: firstPrimaryText(server, view),
      };
    },
  }),
  rule<ServerView>({
    id: 'volume-unusable',
    about:
      'A data volume contains unexpected files or cannot be used. Such a volume is never overwritten.',
    when: (view) => (isNew(view) ? findUnusableVolume(view) : null),
    because: ({ name, nodeName, volume }) => {
      const detail = volume?.kind === 'foreign' || volume?.kind === 'unusable' ? volume.detail : '';
      return `could not use the data volume for ${name} on ${nodeName ?? 'its node'}: ${detail}`;
    },
    condition: ({ volume }) =>
      notReady(volume?.kind === 'foreign' ? 'VolumeForeign' : 'VolumeUnusable'),
  }),
  rule<ExistingVolumes>({
    id: 'adopt-kept-volumes',
    about:
      'When a cluster is recreated, starts the declared primary with its existing data, provided that no other server has newer data.',
    when: (view) => {
      const found = findExistingVolumes(view);
      return found?.obstacle === null && findUnusableVolume(view) === null ? found : null;
    },
    because: ({ tags }) =>
      `found existing data for this cluster on ${tags.map(({ server }) => server).join(' and ')}`,
    update: ({ tags }, view) => {
      const { primary } = view.spec;
      const server = view.servers.find(({ name }) => name === primary);
      if (server === undefined) throw new Error(`server ${primary} is not in the spec`);
      const adopted = stateWithFirstPrimary(view, server, { kind: 'adopted', tags });
      return {
        next: inheritTermHistory(adopted, view, server),
        summary: `start ${primary} as primary with its existing data`,
        message: `starting ${primary} as primary with its existing data`,
      };
    },
  }),
  rule<string>({
    id: 'kept-volumes-refused',
    about:
      'The volumes contain existing data, but the declared primary does not have the newest data.',
    when: (view) => findExistingVolumes(view)?.obstacle ?? null,
    condition: notReady('KeptVolumesRefused'),
  }),
  rule<readonly ServerView[]>({
    id: 'initialise',
    about: 'Initializes the declared primary once every server has reported an empty data volume.',
    when: (view) => {
      const isEmpty = view.servers.every(({ volume }) => volume?.kind === 'empty');
      return isNew(view) && findInitializingServer(view) === null && isEmpty ? view.servers : null;
    },
    because: () => 'all data volumes are empty and the cluster was never initialized',
    update: (_, view) => {
      const { primary } = view.spec;
      const filling = describeInitialization(view.spec);
      return {
        next: { ...view.state, initializingServer: primary },
        summary: filling.summary,
        message: `${filling.message}: all data volumes are empty`,
      };
    },
  }),
  rule<string>({
    id: 'import-failed',
    about: 'The first primary could not import the source, and keeps retrying.',
    when: findImportFailure,
    condition: notReady('ImportFailed'),
  }),
  rule<string>({
    id: 'bootstrap-restore-refused',
    about: 'The first primary cannot be restored as the spec declares, and keeps retrying.',
    when: findRestoreRefusal,
    condition: notReady('RestoreRefused'),
  }),
  rule<ServerView>({
    id: 'await-initialise',
    about: 'The first primary is being initialized.',
    when: findFirstPrimary,
    because: describeInitializing,
    condition: notReady('Initialising'),
  }),
  rule<string>({
    id: 'await-servers',
    about:
      'Waits for every server to report the contents of its data volume before choosing the first primary.',
    when: (view) => {
      const unknown = view.servers.flatMap((server) => whyUnknown(server, view) ?? []);
      return isNew(view) && unknown.length > 0 ? unknown.join('; ') : null;
    },
    because: (unknown, view) => unknown + describeLostServerAdvice(view),
    condition: notReady('AwaitingServers'),
  }),
  rule<ServerView>({
    id: 'await-database',
    about: 'The primary accepts writes, but the declared database or its owner does not exist yet.',
    when: ({ primary }) => (primary?.asPrimary?.isProvided === false ? primary : null),
    because: ({ name, report }, { spec: { postgres } }) =>
      report?.problem?.message ??
      `${name} is creating the database ${postgres.database} and its owner ${postgres.owner}`,
    condition: notReady('DatabaseMissing'),
  }),
];
