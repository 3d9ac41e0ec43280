/**
 * Computes each instance manager's assignment. Assignments are derived from the stored records and
 * the reported volumes, so they do not change when a different operator becomes the leader. A
 * cascading standby's upstream is chosen based on the server reports (`availability/replication/cascade.ts`).
 */
import {
  buildTimelineFields,
  isPromotionOverdue,
  isShutDownAt,
  isStoppedCandidate,
} from '../availability/failover/pending-promotion';
import { buildReplacementVolume } from '../swarm/servers/lost-volume';
import { nodeAddresses } from '../model/node-selection';
import { isTransparentEndpoint } from '../swarm/endpoint/status';
import { runsProxy } from '../swarm/services/endpoints';
import { holdSubscriptionsAndJobs, isHeldCopy } from '../backups/restore/held-copy';
import { isRestoring } from '../backups/restore/task';
import { buildEndpointSettings } from '../swarm/endpoint/settings';
import { assignedLeaseContract } from '../availability/failover/contract';
import { type BackupInstruction, type DumpLoadInstruction } from '../model/types/backup';
import { findUnconfirmedColumns } from '../migration/major-upgrade/readiness';
import { buildDumpLoadInstruction } from '../backups/load';
import {
  cascadingStandbys,
  cascadingStandbyLsns,
  chooseUpstream,
} from '../availability/replication/cascade';
import { hasDelayedReplay, usesLogShipping } from '../model/delayed-standby';
import { type Lsn } from '../postgres/lsn';
import {
  endpointAlias,
  isEndpointService,
  POSTGRES_PORT,
  serverHostName,
  slotName,
} from '../base/names';
import {
  HEARTBEAT_INTERVAL_MS,
  type Assignment,
  type InstanceSettings,
  type AssignedTask,
} from '../model/protocol';
import {
  chooseOffSiteUploader,
  assignedArchiveSettings,
  isSuccessor,
} from '../backups/off-site/uploader';
import { activeRecloneId } from '../availability/replication/reclone';
import { type ScratchRestoreInstruction } from '../model/types/restore';
import {
  listSlotsPendingSync,
  findOutdatedLogicalSlots,
  synchronizedStandbySlots,
} from '../availability/replication/subscribers';
import { findServersWithAbandonedSlots } from '../availability/replication/abandoned-slots';
import { findDataVolumeProblem } from '../swarm/servers/volume';
import { syncStateForNewPrimary } from '../availability/replication/sync-candidates';
import { activeRestartId } from '../availability/restarts/gate';
import { promotableStandbys } from '../availability/restarts/rollout';
import {
  volumeIdForTerm,
  buildIdleTask,
  usesSharedStorage,
  buildTakeoverTask,
} from '../swarm/storage/shared-storage';
import { endpointNodes, type ServerView, type ClusterView } from '../model/situation';
import { type DelayedStandbySpec, type ServerSpec, type Spec } from '../model/spec/spec';
import { withAdoptedDatabase } from '../databases/adopted-database';
import { type ClusterState } from '../model/state';
import { isRecoverySourceMissing } from '../availability/recovery-files/identity';
import { buildPasswordSettings } from './transitions/inherited-passwords';
import { findOldestNeededLsn } from '../backups/retention/without-backups';
import { withRollbackProtection } from '../availability/outdated-state/assignment';
import { extendHbaToSecondLogins } from '../databases/access/login-hba';
import { secondLoginName } from '../databases/logins';
import { closeForImport } from '../migration/import/settings';
import { buildImportOrder, isClosedForImport } from '../model/import-task';
import { withMajorUpgrade } from '../migration/major-upgrade/assignment';
import { type ServerLocation, type Upstream } from '../postgres/replication-types';
import { isUnsupported } from '../model/unsupported-servers';
import { LastResult } from './last-result';
import { type EndpointSettings } from '../model/types/endpoint';

/**
 * The report interval while the old primary is stopping. The switchover target already reports
 * every LSN change immediately, so a shorter interval would only take CPU time away from the
 * switchover.
 */
const STOPPING_REPORT_INTERVAL_MS = 100;
const CHECKPOINTING_REPORT_INTERVAL_MS = 250;
const ELECTING_REPORT_INTERVAL_MS = 250;

/** Builds the complete assignment for a server. */
export function buildAssignment(view: ClusterView, server: ServerView): Assignment {
  const assignment = withImport(withHold(assignmentFromRecord(view, server), view), view, server);
  const upstream = (): Upstream => primaryAsUpstream(view, server.spec);
  return withRollbackProtection(withMajorUpgrade(assignment, view, server, upstream), view, server);
}

const withHold = (assignment: Assignment, view: ClusterView): Assignment =>
  isHeldCopy(view)
    ? { ...assignment, settings: holdSubscriptionsAndJobs(assignment.settings) }
    : assignment;

function withImport(
  assignment: Assignment,
  { state, spec }: ClusterView,
  server: ServerView,
): Assignment {
  if (state.import === null) return assignment;
  const isPrimary = server.name === state.primary;
  const order = isPrimary ? buildImportOrder(state.import, server.lastReport?.bootId) : null;
  return {
    ...assignment,
    ...(isClosedForImport(state) ? { settings: closeForImport(assignment.settings) } : {}),
    ...(order === null ? {} : { import: order }),
    ...(order !== null && spec.replication.synchronous !== null
      ? { isImportSynchronous: true }
      : {}),
  };
}

function assignmentFromRecord(view: ClusterView, server: ServerView): Assignment {
  const { spec, state } = view;
  const effective = withLoginRules(spec, state);
  const oldestNeededLsn = findOldestNeededLsn(view);
  return {
    cluster: spec.cluster,
    server: server.name,
    leaderEpoch: state.leaderEpoch,
    term: state.term,
    task: taskFor(view, server),
    settings: {
      ...buildInstanceSettings(
        effective,
        server.name === state.primary ? undefined : server.spec.delayed,
      ),
      // Such a server ignores the backups that the off-site retention policy still needs.
      ...(isUnsupported(server) ? { retention: { keep: null, maxAgeMs: null } } : {}),
      ...endpointField(effective, view),
      ...buildPasswordSettings(state),
      ...buildLogicalSettings(withAdoptedDatabase(view.situation.record.spec, state)),
      ...(state.key === null ? {} : { activeKey: state.key }),
      ...(runsRestoredCopy(state, server.name) ? { isIsolated: true } : {}),
    },
    ...((spec.bootstrap?.restore ?? spec.bootstrap?.import) && { hasInheritedData: true }),
    generation: view.generation,
    // After a restart, an instance manager no longer knows which lease extensions it granted.
    // Before promoting its server, it must therefore wait for the longest possible lease to expire.
    ttlMs: Math.max(spec.failover.ttlMs, state.contract?.ttlMs ?? 0),
    rollCall: activeRollCall(state),
    ...(isFinalRollCall(state) ? { leaveUpstream: true } : {}),
    ...nodeNamesField(view, server),
    others: spec.servers.map(({ name }) => name).filter((name) => name !== server.name),
    backup: backupOrder(view, server),
    scratchRestore: scratchRestoreOrder(view, server),
    plannedRestore: state.restore?.server === server.name ? state.restore.wanted : null,
    ...buildReplacementVolume(state, server.name),
    load: loadOrder(view, server),
    ...(state.fileLoads.length === 0 ? {} : { fileLoads: state.fileLoads.map(({ id }) => id) }),
    reportEveryMs: reportEveryMs(state, server.name),
    ...(chooseOffSiteUploader(view) === server.name ? { copiesOffSite: true as const } : {}),
    ...(oldestNeededLsn === null ? {} : { oldestNeededLsn }),
    ...(state.lastBackup?.problem === null ? { lastBackupId: state.lastBackup.id } : {}),
  };
}

/**
 * Returns the ID of the backup that needs a checkpoint on the primary, or null if there is none. A
 * standby starts a backup at the last checkpoint it has replayed. For an incremental backup, that
 * checkpoint must not be older than the parent backup, so the primary first performs a new
 * checkpoint.
 */
function checkpointForBackup({ state, servers }: ClusterView): string | null {
  const begun = state.backup?.begun ?? null;
  if (begun === null || begun.order.parent === null || begun.server === state.primary) return null;
  const isUnderWay =
    servers.find(({ name }) => name === begun.server)?.lastReport?.backup?.id === begun.order.id;
  return isUnderWay || state.change !== null ? null : begun.order.id;
}

/**
 * Returns the backup that this server should take, or null if there is none. A new backup is
 * assigned only when PostgreSQL is running and the primary has completed any checkpoint that the
 * backup needs. Once the server has started the backup, these checks no longer apply. An outdated
 * report is sufficient evidence of that, because withdrawing the order would abort the backup.
 */
function backupOrder(
  view: ClusterView,
  { name, lastReport, ...server }: ServerView,
): BackupInstruction | null {
  const begun = view.state.backup?.begun ?? null;
  if (begun?.server !== name) return null;
  const { order } = begun;
  if (lastReport?.backup?.id === order.id) return order;
  const awaited = checkpointForBackup(view);
  const isDone = awaited === null || view.primary?.report?.checkpointedFor === awaited;
  return isDone && (server.asPrimary ?? server.asStandby) !== null ? order : null;
}

/**
 * Returns the restore drill or preview that this server should run, or null if there is none. It
 * can start only while PostgreSQL is running. The result is also null while the server is fenced or
 * changing role, and during an in-place restore.
 */
function scratchRestoreOrder(
  { state }: ClusterView,
  server: ServerView,
): ScratchRestoreInstruction | null {
  const { name, lastReport, asPrimary, asStandby } = server;
  const begun = state.scratchRestore?.begun;
  if (begun?.server !== name || hasHigherPriorityWork(state, name)) return null;
  const isUnderWay = lastReport?.scratchRestore?.id === begun.order.id;
  return isUnderWay || (asPrimary ?? asStandby) !== null ? begun.order : null;
}

/** A restore that may still be rejected needs only its own server, for the space to extract a backup. */
const hasHigherPriorityWork = (state: ClusterState, server: string): boolean =>
  isRestoring(state) ||
  [state.restore?.server, state.change?.from, state.change?.to, ...state.fenced].includes(server);

/**
 * Returns the dump that the primary should load, or null if there is none. The result becomes null
 * if the instance manager restarts, so that the same dump is never loaded twice.
 */
function loadOrder(view: ClusterView, server: ServerView): DumpLoadInstruction | null {
  const { load, primary, recomputedAt } = view.state;
  if (load === null || load.begun?.server !== server.name || primary !== server.name) return null;
  if (server.report?.bootId !== load.begun.bootId) return null;
  const outdatedBefore = findUnconfirmedColumns(view) === null ? recomputedAt : load.request.at;
  return { ...buildDumpLoadInstruction(load), ...(outdatedBefore && { outdatedBefore }) };
}

/**
 * Returns the names for a server's certificate: those of its node, and those of any transparent
 * endpoints, which pass TLS connections through to the server.
 */
function nodeNamesField(view: ClusterView, { nodeId }: ServerView): Pick<Assignment, 'names'> {
  const node = view.swarm?.nodes.find(({ id }) => id === nodeId);
  if (node === undefined) return {};
  return {
    names: [
      ...new Set([...nodeAddresses(node), ...(view.spec.tls.names ?? []), ...listProxyNames(view)]),
    ],
  };
}

/** A server whose container is being stopped has no time for a longer drain. */
function drainField({ spec }: ClusterView, { report }: ServerView): { readonly drainMs?: number } {
  const drainMs = spec.endpoint?.drainTimeoutMs;
  return drainMs === undefined || report?.isLeaving === true ? {} : { drainMs };
}

/** Adds `hba` rules for the second login of each role whose password has been rotated. */
export function withLoginRules(spec: Spec, { logins }: ClusterState): Spec {
  const isDeclared = (login: string): boolean =>
    spec.postgres.owner === login || spec.roles?.some(({ name }) => name === login) === true;
  const roles = Object.keys(logins ?? {}).filter((role) => !isDeclared(secondLoginName(role)));
  if (roles.length === 0) return spec;
  const hba = extendHbaToSecondLogins(spec.postgres.hba, roles);
  return { ...spec, postgres: { ...spec.postgres, hba } };
}

/**
 * Whether the servers must accept proxied clients. After a change to a pooled mode, they must until
 * the last transparent endpoint has been replaced. The reports cover a container that outlives its
 * service's update, and a new operator leader that has not observed the Swarm yet.
 */
const servesProxies = ({ spec, swarm, servers }: ClusterView): boolean =>
  spec.endpoint?.pooling === 'none' ||
  (swarm?.services ?? []).some(
    ({ name, spec: each }) => isEndpointService(name) && runsProxy(each),
  ) ||
  servers.some(({ report }) => report?.endpoints?.some(isTransparentEndpoint) === true);

const ENDPOINT_SETTINGS = new LastResult<EndpointSettings>();

function endpointField(spec: Spec, view: ClusterView): Pick<InstanceSettings, 'endpoint'> {
  const { endpoint } = spec;
  if (endpoint === undefined) return {};
  const isProxied = servesProxies(view);
  const build = (): EndpointSettings => buildEndpointSettings(spec, endpoint, isProxied);
  return { endpoint: ENDPOINT_SETTINGS.get(spec, isProxied, build) };
}

function listProxyNames(view: ClusterView): readonly string[] {
  const { spec, swarm, servers } = view;
  const { cluster, endpoint } = spec;
  if (endpoint === undefined || !servesProxies(view)) return [];
  const nodes =
    endpoint.nodes === undefined
      ? servers.flatMap(({ nodeId }) => swarm?.nodes.find(({ id }) => id === nodeId) ?? [])
      : endpointNodes(endpoint.nodes, swarm);
  return [
    endpointAlias(cluster, 'rw'),
    endpointAlias(cluster, 'ro'),
    ...endpoint.networks.flatMap((each) => [...each.aliases, ...each.readOnlyAliases]),
    ...nodes.flatMap(nodeAddresses),
  ];
}

const ASSIGNMENTS = new WeakMap<ClusterView, Map<string, Assignment>>();

/** Looks up an assignment by server name. Returns null for a server that is not a member. */
export function findAssignment(view: ClusterView | null, name: string): Assignment | null {
  const server = view?.servers.find((each) => each.name === name);
  if (view === null || server === undefined) return null;
  const built = ASSIGNMENTS.get(view) ?? new Map<string, Assignment>();
  const assignment = built.get(name) ?? buildAssignment(view, server);
  ASSIGNMENTS.set(view, built.set(name, assignment));
  return assignment;
}

/**
 * The flush LSN of each server, from the primary's last report. Cascading standbys are not visible
 * to the primary, so their own reports are used.
 */
export function collectFlushLsns(view: ClusterView): Readonly<Record<string, Lsn>> {
  const { primary } = view;
  const postgres = primary?.lastReport?.postgres;
  if (primary === null || postgres?.state !== 'primary') return {};
  const flushed = postgres.standbys.flatMap(({ server, flushedLsn }) =>
    flushedLsn === null ? [] : [[server, flushedLsn] as const],
  );
  return {
    ...cascadingStandbyLsns(view),
    ...Object.fromEntries([...flushed, [primary.name, postgres.lsn]]),
  };
}

/**
 * Builds a server's settings from the spec. `delayed` holds the delayed standby settings. Callers must
 * omit it for the primary, because a promoted delayed standby must accept connections.
 */
function buildInstanceSettings(
  spec: Spec,
  delayed: DelayedStandbySpec | undefined,
): InstanceSettings {
  const { version, parameters, hba, database, owner } = spec.postgres;
  const { network, backup } = spec;
  const { retention } = backup;
  const { subnet } = network;
  const own = { version, parameters, hba, database, owner };
  const { roles, databases } = spec;
  const settings = {
    ...own,
    subnet,
    archive: assignedArchiveSettings(spec),
    ...(isSuccessor(spec) ? { continuesOffSiteCopy: true as const } : {}),
    ...(spec.servers.some(usesArchiveReplication) ? {} : { leavesSegmentsOpen: true as const }),
    retention,
    ...(roles === undefined ? {} : { roles }),
    ...(databases === undefined ? {} : { databases }),
    ...(spec.tls.mode === 'required' ? { isTlsRequired: true as const } : {}),
    ...(spec.postgres.allowMd5Passwords === true ? { allowsMd5Passwords: true as const } : {}),
  };
  return delayed === undefined ? settings : { ...settings, delayed };
}

/**
 * Builds the logical replication settings. Empty lists are included so that the instance manager
 * drops any publications and subscriptions that pgswarm created earlier.
 */
function buildLogicalSettings({
  publications = [],
  subscriptions = [],
  replication,
}: Spec): Pick<InstanceSettings, 'logical'> {
  const isSynchronous = subscriptions.length > 0 && replication.synchronous !== null;
  return {
    logical: { publications, subscriptions, ...(isSynchronous ? { isSynchronous: true } : {}) },
  };
}

/**
 * Whether a standby replicates from the archive and therefore needs completed WAL segments. Other
 * standbys and their archives also receive the segment that is still being written.
 */
const usesArchiveReplication = ({ delayed }: ServerSpec): boolean =>
  delayed?.replication === 'archive';

/**
 * Returns the ID of the active roll call, or null if there is none. A roll call runs while the old
 * primary is being replaced: every server must report its WAL position and stop extending the old
 * primary's lease.
 */
const activeRollCall = ({ change }: ClusterState): string | null =>
  change?.phase === 'electing' || change?.phase === 'stopping' ? change.id : null;

/**
 * Whether the standbys must now disconnect from the old primary. They keep streaming for as long as
 * the old primary can accept writes, so that its final writes are not lost.
 */
const isFinalRollCall = ({ change }: ClusterState): boolean =>
  change?.phase === 'electing' && change.stopEvidence !== null;

function reportEveryMs({ change }: ClusterState, server: string): number {
  if (change?.phase === 'electing') return ELECTING_REPORT_INTERVAL_MS;
  if (change === null || (server !== change.from && server !== change.to)) {
    return HEARTBEAT_INTERVAL_MS;
  }
  if (change.phase === 'checkpointing') return CHECKPOINTING_REPORT_INTERVAL_MS;
  return server === change.to ? STOPPING_REPORT_INTERVAL_MS : HEARTBEAT_INTERVAL_MS;
}

const wait = (because: string): AssignedTask => ({ kind: 'wait', because });

function taskFor(view: ClusterView, server: ServerView): AssignedTask {
  const { state } = view;
  if (view.situation.record.deletion !== null) return wait('the cluster is being deleted');
  if (state.systemIdentifier === null) return bootstrapTask(view, server);
  if (state.fenced.includes(server.name)) {
    return { kind: 'stop', because: 'the server was fenced with `pgswarm fence`' };
  }
  const obstacle = findDataVolumeProblem(server, view);
  if (obstacle !== null) return wait(obstacle);
  return restoreTask(state, server.name) ?? taskInRole(view, server);
}

const taskInRole = (view: ClusterView, server: ServerView): AssignedTask =>
  server.name === view.state.primary ? primaryTask(view, server) : standbyTask(view, server);

/**
 * Returns a server's task during an in-place restore. Servers other than the one being restored
 * stay stopped, with their data untouched, until the restore is accepted or abandoned.
 */
function restoreTask(state: ClusterState, server: string): AssignedTask | null {
  const { restore } = state;
  if (restore?.current == null) return null;
  if (server !== restore.server) {
    return { kind: 'stop', because: `${restore.server} is being restored` };
  }
  const keepsRestoredCopy = restore.decision === null || restore.decision === 'accept';
  if (!keepsRestoredCopy) return null;
  const { reservedTimeline } = buildTimelineFields(state);
  return {
    kind: 'restored',
    order: restore.current,
    ...(reservedTimeline && { reservedTimeline }),
  };
}

const runsRestoredCopy = (state: ClusterState, server: string): boolean =>
  restoreTask(state, server)?.kind === 'restored';

/**
 * Returns a server's task during bootstrap. One server initialises its volume while the others
 * wait.
 */
function bootstrapTask({ state, spec }: ClusterView, server: ServerView): AssignedTask {
  const { name, volume } = server;
  if (state.initializingServer !== name) return wait('the cluster has no primary yet');
  if (isRecoverySourceMissing(spec, state)) {
    return wait('the cluster file does not specify a backup to restore');
  }
  // It might ignore an import, and create an empty database.
  if (isUnsupported(server)) return wait('this server is older than pgswarm 0.5.0');
  const { replacesOriginal: _, ...source } = spec.bootstrap ?? {};
  return volume?.kind === 'empty'
    ? { kind: 'initialise', volumeId: volumeIdForTerm(state, name), ...source }
    : wait('the server is initialized and is about to become the first primary');
}

function primaryTask(view: ClusterView, server: ServerView): AssignedTask {
  const { volume } = server;
  const { state } = view;
  const { change } = state;
  const takeoverTask = usesSharedStorage(view) ? buildTakeoverTask(state, server.name) : null;
  if (volume?.kind === 'empty' && takeoverTask === null) {
    return wait("the primary's data volume is empty");
  }
  if (change?.phase === 'stopping') {
    return {
      kind: 'stop',
      because: `a switchover to ${change.to ?? 'another server'} is in progress`,
      ...drainField(view, server),
    };
  }
  if (change?.phase === 'electing') {
    return { kind: 'stop', because: `a failover is replacing this primary: ${change.reason}` };
  }
  if (takeoverTask !== null) return takeoverTask;
  const slots = slotsOfOthers(view, server);
  const isAboutToStop =
    change?.phase === 'checkpointing' && listSlotsPendingSync(view).length === 0;
  return {
    kind: 'primary',
    slots,
    ...idleSlots(view),
    checkpointFor: isAboutToStop ? change.id : checkpointForBackup(view),
    ...(isAboutToStop ? { isAboutToStop } : {}),
    contract: assignedLeaseContract(view),
    ...successorField(view),
    sync: state.sync.wanted,
    ...synchronizedStandbySlots(view, server, slots),
    restartFor: activeRestartId(view, server),
    ...(hasOldPrimaryShutDown(state) ? { isHandedOver: true } : {}),
    ...acceptedRestore(state),
    ...buildTimelineFields(state),
  };
}

const successorField = (view: ClusterView): { readonly hasSuccessor?: true } =>
  assignedLeaseContract(view) === null && promotableStandbys(view).length > 0
    ? { hasSuccessor: true }
    : {};

/**
 * Whether the old primary has reported that it shut down for this switchover and will stay down
 * until the operator leader starts it.
 */
const hasOldPrimaryShutDown = ({ change }: ClusterState): boolean =>
  change?.phase === 'promoting' && change.kind === 'switchover' && change.shutdownLsn !== null;

const acceptedRestore = ({ restore }: ClusterState): { readonly accepted?: string } =>
  restore?.decision === 'accepted' && restore.current !== null
    ? { accepted: restore.current.id }
    : {};

/** Returns the task of a former primary that must not start as a standby yet, or null. */
function formerPrimaryTask(view: ClusterView, server: ServerView): AssignedTask | null {
  const { state, primary } = view;
  const { change } = state;
  // Keep the old primary stopped during a normal promotion, so that the two servers do not compete for
  // resources, unless the new primary needs it as a synchronous standby.
  const isOldPrimary = change?.phase === 'promoting' && server.name === change.from;
  const isUnderWay = primary?.report !== null && !isPromotionOverdue(view);
  if (isOldPrimary && isUnderWay && !isNeededAsSyncStandby(view, server)) {
    return wait(`${change.to ?? 'another server'} is being promoted`);
  }
  const { endsAt } = endOfOldPrimary(state, server.name);
  const { postgres, needsUpstream = false } = server.report ?? {};
  return isStoppedCandidate(server, view) && (needsUpstream || !isShutDownAt(postgres, endsAt))
    ? { kind: 'stop', because: 'the server may have to take over again', measuresWal: true }
    : null;
}

function standbyTask(view: ClusterView, server: ServerView): AssignedTask {
  const { name, spec, volume } = server;
  const { state, primary } = view;
  if (usesSharedStorage(view)) return buildIdleTask(view, name);
  const held = formerPrimaryTask(view, server);
  if (held !== null) return held;
  const upstream = buildUpstream(view, server);
  if (volume?.kind !== 'empty') {
    const recloneFor = activeRecloneId(view, server);
    // A delayed standby is not a failover candidate, so it needs no slots for other servers.
    const slots = hasDelayedReplay(spec) ? [] : slotsOfOthers(view, server);
    return {
      kind: 'standby',
      upstream,
      slots,
      sync: syncStateForNewPrimary(view, name).wanted,
      ...synchronizedStandbySlots(view, server, slots),
      ...findOutdatedLogicalSlots(view, server),
      restartFor: activeRestartId(view, server),
      ...(recloneFor === null ? {} : { recloneFor }),
      ...endOfOldPrimary(state, name),
      ...(isRoleChanging(state) ? { isRoleChanging: true } : {}),
      ...readableTimeline(state),
    };
  }
  return primary?.asPrimary == null
    ? wait(`cloning cannot start until ${upstream.server} accepts connections`)
    : {
        kind: 'clone',
        volumeId: volumeIdForTerm(state, name),
        from: primaryAsUpstream(view, spec),
      };
}

/** A forced promotion of a server that missed the restore can start a lower timeline. */
const readableTimeline = ({
  restoredTimeline,
  timeline,
}: ClusterState): { readonly readsFromTimeline?: number } =>
  restoredTimeline === null
    ? {}
    : { readsFromTimeline: Math.min(restoredTimeline, timeline ?? restoredTimeline) };

/**
 * Whether to tell the standbys that a switchover or failover is in progress. This is true from the
 * time the new primary is chosen until commits resume.
 */
const isRoleChanging = ({ change, lastChange }: ClusterState): boolean =>
  change === null ? lastChange?.areCommitsWaiting === true : change.phase !== 'electing';

/**
 * Returns the LSN at which the old primary shut down during a switchover. The new primary received
 * all WAL up to this LSN and started its timeline there.
 */
function endOfOldPrimary(
  { change, lastChange, primary }: ClusterState,
  server: string,
): { readonly endsAt?: Lsn } {
  if (change?.phase === 'promoting' && change.kind === 'switchover' && change.from === server) {
    return change.shutdownLsn === null ? {} : { endsAt: change.shutdownLsn };
  }
  const { endsAt, from, to } = lastChange ?? {};
  return endsAt !== undefined && from === server && to === primary ? { endsAt } : {};
}

/**
 * Whether the old primary should start as a standby before the promotion has finished. It should if
 * too few other synchronous standbys are running.
 */
function isNeededAsSyncStandby({ state, servers }: ClusterView, { name }: ServerView): boolean {
  const { wanted } = state.sync;
  if (state.change?.kind !== 'switchover' || state.change.shutdownLsn === null) return false;
  if (wanted?.names.includes(name) !== true) return false;
  const others = servers.filter(
    (other) => other.name !== name && other.asStandby !== null && wanted.names.includes(other.name),
  );
  return others.length < wanted.number;
}

/**
 * Lists the replication slots that this server must maintain for the other servers. Standbys also
 * maintain these slots, in case they are promoted.
 */
function slotsOfOthers(view: ClusterView, server: ServerView): readonly string[] {
  const without = [server.name, ...findServersWithAbandonedSlots(view, server)];
  return view.spec.servers
    .filter((other) => !without.includes(other.name) && !usesLogShipping(other, view.state))
    .map(({ name }) => slotName(name));
}

/** The primary's slots that are unused because their standbys stream from another standby. */
function idleSlots(view: ClusterView): { readonly idleSlots?: readonly string[] } {
  const idle = cascadingStandbys(view).map(({ name }) => slotName(name));
  return idle.length > 0 ? { idleSlots: idle } : {};
}

function buildUpstream(view: ClusterView, server: ServerView): Upstream {
  const primary = primaryAsUpstream(view, server.spec);
  const followed = chooseUpstream(view, server).server;
  return followed === primary.server
    ? primary
    : { ...primary, through: serverLocation(view, followed) };
}

function primaryAsUpstream(view: ClusterView, server: ServerSpec): Upstream {
  const { primary, systemIdentifier } = view.state;
  if (primary === null || systemIdentifier === null) throw new Error('there is no primary yet');
  return {
    ...serverLocation(view, primary),
    slot: usesLogShipping(server, view.state) ? null : slotName(server.name),
    systemIdentifier,
  };
}

/**
 * Returns the connection details for a server. Uses its last reported address, even if the report
 * is stale.
 */
function serverLocation({ situation, state }: ClusterView, server: string): ServerLocation {
  const { address, isEncrypted } = situation.observation.reports[server]?.report ?? {};
  return {
    server,
    // The servers also share an import's network, on which pg_hba.conf rejects replication.
    host: state.import?.network === undefined ? server : serverHostName(state.cluster, server),
    ...(address === undefined ? {} : { address }),
    ...(isEncrypted === undefined ? {} : { isEncrypted }),
    port: POSTGRES_PORT,
  };
}
