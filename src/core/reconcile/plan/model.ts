/**
 * A small model of Swarm and of healthy instance managers. It computes the cluster's state after a
 * step has been applied and every instance has carried out its assignment. `pgswarm plan` runs
 * `decide` against this model, and the tests use it to check convergence from every intermediate
 * state.
 */
import { buildAssignment } from '../assignment';
import { mergeUserSettings } from '../../swarm/services/user-settings';
import { type Lsn } from '../../postgres/lsn';
import { type ObservedSwarm, type ObservedTask } from '../../model/observation';
import {
  PROTOCOL_VERSION,
  type PostgresReport,
  type Report,
  type StreamingStandby,
  type AssignedTask,
  type VolumeReport,
  type VolumeTag,
} from '../../model/protocol';
import { describeBootstrapRestore } from '../../backups/restore/bootstrap';
import { deferredParameters, pendingRestartParameters } from '../../availability/restarts/pending';
import { type ServerView, type ClusterSnapshot, type ClusterView } from '../../model/situation';
import { buildClusterView } from '../build-view';
import { type ReconcileStep } from '../../model/steps';
import { chooseUpstream } from '../../availability/replication/cascade';
import { serviceName } from '../../base/names';
import { readPlacement } from '../../swarm/servers/placement';
import { activeRestartId } from '../../availability/restarts/gate';
import { renderSynchronousStandbyNames } from '../../model/sync-sets';

/** The system identifier of a database cluster that the model has initialised. */
const NEW_SYSTEM_IDENTIFIER = '7000000000000000001';
/** The initial LSN of every modelled cluster. The model never writes WAL. */
const FIRST_LSN: Lsn = '0/3000000';

const EMPTY_CONTENTS = { collations: [], unlogged: { count: 0, names: [] }, slots: [] };

/** Returns the cluster snapshot that results from applying `step`. */
export function simulateStep(situation: ClusterSnapshot, step: ReconcileStep): ClusterSnapshot {
  if (step.kind === 'record') {
    const fingerprints = situation.fingerprints ?? NO_FINGERPRINTS;
    return { ...situation, state: step.next, fingerprints };
  }
  const { observation } = situation;
  if (observation.swarm === null) return situation;
  const swarm = swarmAfter(observation.swarm, step);
  const after = { ...situation, observation: { ...observation, swarm } };
  switch (step.kind) {
    case 'create-service':
      if (step.service.isEndpoint === true) return after;
      return withReport(after, step.service.server, initialReport(situation, step.service.server));
    case 'update-service':
      return step.service.isEndpoint === true ? after : simulateUpdate(situation, after, step);
    case 'remove-service':
      return withoutReport(after, step.name);
    case 'remove-volumes': {
      const volumesRemoved = [...observation.volumesRemoved, step.server];
      return { ...after, observation: { ...after.observation, volumesRemoved } };
    }
    default:
      return after;
  }
}

/**
 * Simulates the replacement of a server's container, which applies its pending parameters. On new
 * storage or a different node, the server starts with an empty data volume.
 */
function simulateUpdate(
  before: ClusterSnapshot,
  after: ClusterSnapshot,
  { id, service: { server } }: Extract<ReconcileStep, { kind: 'update-service' }>,
): ClusterSnapshot {
  const nodeOf = ({ observation }: ClusterSnapshot): string | null =>
    readPlacement(observation.swarm?.services.find((each) => each.id === id) ?? null).nodeId;
  const isRecloned = after.state?.volumes[server] === undefined && nodeOf(before) !== nodeOf(after);
  const isShared = after.record.spec.sharedStorage !== undefined;
  if (after.state?.storageMove?.server === server || (isRecloned && !isShared)) {
    return withReport(after, server, {
      ...initialReport(after, server),
      volume: { kind: 'empty' },
    });
  }
  const view = after.state === null ? null : buildClusterView(after, after.state);
  const updated = view?.servers.find(({ name }) => name === server);
  if (view === null || updated?.report == null) return after;
  const on = { view, server: updated, isRestarted: true };
  const postgres = withPendingRestart(updated.report.postgres, on);
  const starting = { ...updated, asPrimary: null, asStandby: null };
  const restartedFor = activeRestartId(view, starting) ?? updated.report.restartedFor;
  return withReport(after, server, { ...updated.report, postgres, restartedFor });
}

/** Stands for a subnet that Swarm will allocate. It is reserved for documentation (RFC 5737). */
const PLACEHOLDER_SUBNET = '198.51.100.0/24';

/** Placeholder fingerprints for keys that have not been derived yet. */
const NO_FINGERPRINTS = { control: 'new', replication: 'new', owner: 'new', endpoint: 'new' };

function swarmAfter(
  swarm: ObservedSwarm,
  step: Exclude<ReconcileStep, { kind: 'record' }>,
): ObservedSwarm {
  switch (step.kind) {
    case 'create-network': {
      const { subnet, isAttachable: _, ...rest } = step.network;
      const network = {
        ...rest,
        id: rest.name,
        driver: 'overlay',
        subnets: [subnet ?? PLACEHOLDER_SUBNET],
      };
      return { ...swarm, networks: [...swarm.networks, network] };
    }
    case 'create-secret': {
      const { name } = step.secret;
      return { ...swarm, secrets: [...swarm.secrets, { id: name, name }] };
    }
    case 'create-service': {
      const { name, spec, isEndpoint } = step.service;
      const services = [...swarm.services, { id: name, name, version: 1, spec }];
      return {
        ...swarm,
        services,
        tasks: isEndpoint === true ? [...swarm.tasks, runningTask(name)] : swarm.tasks,
      };
    }
    case 'update-service': {
      const services = swarm.services.map((service) =>
        service.id === step.id
          ? {
              ...service,
              spec: mergeUserSettings(
                step.service.spec,
                service.spec,
                step.service.formerImportNetworkId,
              ),
            }
          : service,
      );
      // Assume that the update fixes the previous container's error.
      const tasks = swarm.tasks.map((task) =>
        task.service === step.service.name ? { ...task, error: null } : task,
      );
      return { ...swarm, services, tasks };
    }
    case 'remove-service':
      return {
        ...swarm,
        services: swarm.services.filter(({ id }) => id !== step.id),
        tasks: swarm.tasks.filter(({ service }) => service !== step.name),
      };
    case 'remove-network':
      return { ...swarm, networks: swarm.networks.filter(({ id }) => id !== step.id) };
    case 'remove-secret':
      return { ...swarm, secrets: swarm.secrets.filter(({ id }) => id !== step.id) };
    case 'remove-volumes':
    case 'forget':
      return swarm;
  }
}

/** Builds a simulated Swarm task that is already running. */
const runningTask = (service: string): ObservedTask => ({
  id: service,
  service,
  nodeId: null,
  state: 'running',
  desiredState: 'running',
  error: null,
  createdAt: '',
});

/**
 * Builds the first report from a newly started instance manager. Any existing data on its volume is
 * preserved.
 */
function initialReport({ record, state, observation }: ClusterSnapshot, server: string): Report {
  const before = observation.reports[server]?.report;
  const primary = observation.reports[state?.primary ?? '']?.report;
  const { settings, endpoints } = primary ?? {};
  const contents = state?.primary == null ? EMPTY_CONTENTS : primary?.contents;
  // A standby cannot start with lower limits than the primary has.
  const heldBack = settings?.heldBack ?? [];
  return {
    ...(endpoints === undefined ? {} : { endpoints }),
    ...(contents === undefined ? {} : { contents }),
    ...(heldBack.length === 0 ? {} : { settings: { heldBack, refused: null } }),
    cluster: record.spec.cluster,
    server,
    bootId: 'model',
    protocol: PROTOCOL_VERSION,
    loginsInData: {},
    sequence: 1,
    currentAssignment: null,
    volume: before?.volume ?? { kind: 'empty' },
    postgres: { state: 'stopped', control: null, standbySignal: false },
    busy: null,
    problem: null,
    checkpointedFor: null,
    taskId: null,
    promiseLeftMs: null,
    isLeaving: false,
    restartedFor: null,
    archive: null,
    backup: null,
    backups: [],
    scratchRestore: null,
    dataVolume: null,
    divergence: null,
    restoreFeasibility: null,
    restored: null,
    isPasswordChanged: false,
  };
}

function withReport(situation: ClusterSnapshot, server: string, report: Report): ClusterSnapshot {
  const { observation, nowMs } = situation;
  const reports = { ...observation.reports, [server]: { report, seenAtMs: nowMs } };
  return { ...situation, observation: { ...observation, reports } };
}

function withoutReport(situation: ClusterSnapshot, service: string): ClusterSnapshot {
  const { cluster } = situation.record.spec;
  const reports = Object.fromEntries(
    Object.entries(situation.observation.reports).filter(
      ([server]) => serviceName(cluster, server) !== service,
    ),
  );
  return { ...situation, observation: { ...situation.observation, reports } };
}

/**
 * Clears `heldBack` in the standbys' reports once the primary has no pending restart. This models
 * standbys that cannot lower a limit such as `max_connections` until the primary has restarted.
 */
function withLimitsReplayed(situation: ClusterSnapshot, { postgres }: Report): ClusterSnapshot {
  if (postgres.state !== 'primary' || postgres.pendingRestart.length > 0) return situation;
  return Object.entries(situation.observation.reports).reduce(
    (after, [name, { report }]) =>
      report.settings == null
        ? after
        : withReport(after, name, { ...report, settings: { ...report.settings, heldBack: [] } }),
    situation,
  );
}

export interface SimulatedAction {
  readonly server: string;
  /** A user-facing description; null if the action is omitted from plans. */
  readonly text: string | null;
  /** Whether a running PostgreSQL server is restarted. */
  readonly isRestart: boolean;
}

/** Simulates one round in which each reporting instance manager carries out its assignment. */
export function simulateInstances(situation: ClusterSnapshot): {
  readonly situation: ClusterSnapshot;
  readonly actions: readonly SimulatedAction[];
} {
  if (situation.state === null) return { situation, actions: [] };
  let after = situation;
  const actions: SimulatedAction[] = [];
  for (const { name } of buildClusterView(situation, situation.state).servers) {
    const view = buildClusterView(after, situation.state);
    const server = view.servers.find((each) => each.name === name);
    if (server?.report == null) continue;
    const done = simulateAssignment(view, server, server.report);
    if (done === null) continue;
    actions.push({ server: name, text: done.text, isRestart: done.text === describeRestart(name) });
    after = withReport(after, name, done.report);
    if (server === view.primary) after = withLimitsReplayed(after, done.report);
  }
  return { situation: after, actions };
}

const describeRestart = (server: string): string => `restart PostgreSQL on ${server}`;

interface AssignmentResult {
  readonly report: Report;
  readonly text: string | null;
}

/**
 * Simulates an instance manager carrying out its assignment. Returns null if there is nothing to
 * do.
 */
function simulateAssignment(
  view: ClusterView,
  server: ServerView,
  report: Report,
): AssignmentResult | null {
  const { task, term, leaderEpoch, rollCall } = buildAssignment(view, server);
  const requests = requestsDone(task, report);
  const isRestarted = requests.restartedFor !== report.restartedFor;
  const contract = task.kind === 'primary' ? task.contract : null;
  const done = simulateTask(view, server, task);
  if (done === null) return null;
  const postgres = withPendingRestart(done.postgres, { view, server, isRestarted });
  const checkpointFor = task.kind === 'primary' ? task.checkpointFor : null;
  const currentAssignment = { term, leaderEpoch, task: task.kind, contract, rollCall };
  const through = task.kind === 'standby' ? task.upstream.through : undefined;
  const { follows: _, syncOverride, ...before } = report;
  const changes = {
    postgres,
    volume: done.volume,
    checkpointedFor: checkpointFor ?? report.checkpointedFor,
    currentAssignment,
    ...(through === undefined ? {} : { follows: through.server }),
    ...requests,
    ...simulateDeclaredObjects(view, report),
    ...simulateSlotSync(view, server, task),
    ...simulateLogicalReplication(view, report),
    ...simulateSharedStorage(view, task),
    ...simulateArchiveCopies(view, server),
  };
  const isSame =
    syncOverride === undefined &&
    report.follows === through?.server &&
    Object.entries(changes).every(([name, value]) =>
      sameJson(value, report[name as keyof typeof changes]),
    );
  if (isSame) return null;
  const isRecloned = requests.reclonedFor !== report.reclonedFor;
  const restart = isRestarted ? describeRestart(server.name) : null;
  const isMoved = server.asStandby !== null && report.follows !== through?.server;
  const moved = isMoved
    ? `change the upstream of ${server.name} to ${through?.server ?? view.state.primary ?? ''}`
    : null;
  const text = isRecloned ? `reclone ${server.name}` : (done.text ?? restart ?? moved);
  return { report: { ...before, ...changes }, text };
}

/** Models the background reconciliation of declared roles and databases. */
function simulateDeclaredObjects(
  { spec, state }: ClusterView,
  { declared }: Report,
): Pick<Report, 'declared'> {
  const { logins } = state;
  if ((spec.roles ?? spec.databases ?? logins ?? declared) === undefined) return {};
  const done = logins === null ? {} : { loginsDone: JSON.stringify(logins) };
  return { declared: { problem: null, passwordsChanged: [], ...declared, ...done, isDone: true } };
}

/** Models PostgreSQL's synchronization of the primary's failover slots to a standby. */
function simulateSlotSync(
  { primary }: ClusterView,
  { report }: ServerView,
  task: AssignedTask,
): Pick<Report, 'logicalSlots'> {
  if (task.kind !== 'standby' || task.subscribersAwait == null) return {};
  if (task.upstream.through !== undefined) return {};
  const own = report?.logicalSlots ?? [];
  const copies = (primary?.report?.logicalSlots ?? [])
    .filter(({ name, failover }) => failover && !own.some((slot) => slot.name === name))
    .map((slot) => ({ ...slot, synced: true, active: false }));
  return copies.length === 0 ? {} : { logicalSlots: [...own, ...copies] };
}

/** Models shared storage on which every idle server can read the primary's data. */
function simulateSharedStorage({ state }: ClusterView, task: AssignedTask): Pick<Report, 'shared'> {
  if (task.kind !== 'idle') return {};
  const volumeId = state.volumes[task.holder]?.volumeId ?? null;
  return { shared: { volumeId, canClone: true, bytes: 0 } };
}

/** Models the copying of backups and WAL from the servers that are being removed. */
function simulateArchiveCopies(
  { servers }: ClusterView,
  { report, isRemoved, asPrimary, asStandby }: ServerView,
): Partial<Pick<Report, 'archive' | 'backups' | 'majorUpgrade'>> {
  const sources = servers.flatMap((each) => (each.isRemoved ? (each.report ?? []) : []));
  if (report === null || isRemoved || (asPrimary ?? asStandby) === null) return {};
  const archive = report.archive ?? sources.find((each) => each.archive !== null)?.archive;
  if (sources.length === 0 || archive == null) return {};
  const all = [...sources, report].flatMap(({ backups }) => backups);
  const from = sources.map(({ server }) => server);
  const upgraded = sources.find((each) => each.majorUpgrade?.copiedArchives)?.majorUpgrade;
  const copiedArchives = upgraded?.copiedArchives?.map((each) => ({ ...each, from })) ?? [];
  return {
    ...(upgraded && { majorUpgrade: { ...(report.majorUpgrade ?? upgraded), copiedArchives } }),
    archive: { ...archive, hasWalOf: from },
    backups: [...new Map(all.map((backup) => [backup.id, backup])).values()],
  };
}

/** Models the reconciliation of publications and subscriptions. */
function simulateLogicalReplication(
  { spec }: ClusterView,
  { logical }: Report,
): Pick<Report, 'logical'> {
  if ((spec.publications ?? spec.subscriptions) === undefined) return {};
  return { logical: { problem: null, subscriptions: [], ...logical, isDone: true } };
}

/** Marks the assignment's one-time restart and reclone requests as done. */
function requestsDone(
  task: AssignedTask,
  { restartedFor, reclonedFor }: Report,
): Pick<Report, 'restartedFor' | 'reclonedFor'> {
  const restartFor = 'restartFor' in task ? task.restartFor : null;
  const recloneFor = (task.kind === 'standby' ? task.recloneFor : undefined) ?? reclonedFor;
  return {
    restartedFor: restartFor ?? restartedFor,
    ...(recloneFor === undefined ? {} : { reclonedFor: recloneFor }),
  };
}

/**
 * Models `pendingRestart`. Starting PostgreSQL applies all pending parameters, except those that a
 * standby defers until the primary has restarted.
 */
function withPendingRestart(
  postgres: PostgresReport,
  on: { readonly view: ClusterView; readonly server: ServerView; readonly isRestarted: boolean },
): PostgresReport {
  if (!('pendingRestart' in postgres)) return postgres;
  const { view, server, isRestarted } = on;
  const awaited = view.primary === null ? [] : pendingRestartParameters(view.primary);
  const isStart = isRestarted || (server.asPrimary ?? server.asStandby) === null;
  const pendingRestart = isStart
    ? deferredParameters(server).filter(
        (name) => postgres.state === 'standby' && awaited.includes(name),
      )
    : pendingRestartParameters(server);
  return { ...postgres, pendingRestart };
}

const sameJson = (a: unknown, b: unknown): boolean => JSON.stringify(a) === JSON.stringify(b);

type Outcome = Pick<Report, 'volume' | 'postgres'> & { readonly text: string | null };

function simulateTask(view: ClusterView, server: ServerView, task: AssignedTask): Outcome | null {
  const { name, report } = server;
  const volume: VolumeReport = report?.volume ?? { kind: 'empty' };
  switch (task.kind) {
    case 'wait':
    case 'restored':
      return null;
    case 'initialise': {
      const filled = taggedVolume(view, name, task.volumeId, NEW_SYSTEM_IDENTIFIER);
      const text = describeInitialization(task, name);
      return { ...stoppedServer(filled, null), text };
    }
    case 'clone': {
      const filled = taggedVolume(view, name, task.volumeId, task.from.systemIdentifier);
      const text = `clone ${name} from ${task.from.server} with pg_basebackup`;
      return { ...stoppedServer(filled, lsnOf(view.primary)), text };
    }
    case 'primary':
      return { volume, postgres: primaryReport(view, server), text: startText(server, 'primary') };
    case 'standby':
      return { volume, postgres: standbyReport(view, server), text: startText(server, 'standby') };
    case 'stop':
      return { ...stoppedServer(volume, lsnOf(server), predictTimeline(view)), text: null };
    case 'idle': {
      const kept: VolumeReport = task.isOutdated === true ? { kind: 'empty' } : volume;
      return { ...stoppedServer(kept, null), text: null };
    }
    case 'take-over': {
      const filled = taggedVolume(view, name, task.volumeId, view.state.systemIdentifier ?? '');
      const text = `copy the data directory of ${task.from} on the shared storage`;
      return { ...stoppedServer(filled, lsnOf(view.primary)), text };
    }
  }
}

function taggedVolume(
  view: ClusterView,
  server: string,
  volumeId: string,
  systemIdentifier: string,
): VolumeReport {
  const tag: VolumeTag = { cluster: view.spec.cluster, server, systemIdentifier, volumeId };
  return { kind: 'tagged', tag };
}

function stoppedServer(
  volume: VolumeReport,
  lsn: string | null,
  timeline = 1,
): { readonly volume: VolumeReport; readonly postgres: PostgresReport } {
  const endLsn = lsn ?? FIRST_LSN;
  const control = {
    systemIdentifier: volume.kind === 'tagged' ? volume.tag.systemIdentifier : '',
    timeline,
    clusterState: 'shut down',
    checkpointLsn: endLsn,
    endLsn,
  };
  return { volume, postgres: { state: 'stopped', control, standbySignal: false } };
}

function describeInitialization(
  { restore, import: source }: Extract<AssignedTask, { kind: 'initialise' }>,
  server: string,
): string {
  if (source !== undefined) return `check the source, and copy it to ${server} with pg_dump`;
  return restore === undefined
    ? `run initdb on ${server}`
    : `restore ${server} from ${describeBootstrapRestore(restore)}, on a new timeline`;
}

function startText(server: ServerView, role: 'primary' | 'standby'): string | null {
  const state = server.report?.postgres.state;
  if (state === role) return null;
  if (role === 'primary') {
    return state === 'standby' ? `promote ${server.name}` : `start ${server.name} as primary`;
  }
  return `start ${server.name} as standby`;
}

/** The end of a server's WAL in the model. */
function lsnOf(server: ServerView | null): string | null {
  const postgres = server?.report?.postgres;
  if (postgres?.state === 'primary') return postgres.lsn;
  if (postgres?.state === 'standby') return postgres.replayedLsn;
  return postgres?.state === 'stopped' ? (postgres.control?.endLsn ?? null) : null;
}

const downstreamStandbys = (
  view: ClusterView,
  server: ServerView,
  lsn: Lsn,
): readonly StreamingStandby[] =>
  view.servers
    .filter((other) => other !== server && other.asStandby !== null)
    .filter((other) => chooseUpstream(view, other).server === server.name)
    .map((other) => ({
      server: other.name,
      state: 'streaming' as const,
      sentLsn: lsn,
      flushedLsn: lsn,
      replayedLsn: lsn,
    }));

/** A promotion starts a timeline. Its number is unknown in advance, so the term stands in for it. */
const predictTimeline = ({ state }: ClusterView): number =>
  state.change?.phase === 'promoting' ? state.term : (state.timeline ?? state.term);

function primaryReport(view: ClusterView, server: ServerView): PostgresReport {
  const lsn = lsnOf(server) ?? FIRST_LSN;
  const standbys = downstreamStandbys(view, server, lsn);
  const systemIdentifier = view.state.systemIdentifier ?? NEW_SYSTEM_IDENTIFIER;
  return {
    state: 'primary',
    systemIdentifier,
    timeline: predictTimeline(view),
    lsn,
    standbys,
    syncNames: renderSynchronousStandbyNames(view.state.sync.wanted),
    isSyncInForce: true,
    pendingRestart: [],
  };
}

function standbyReport(view: ClusterView, server: ServerView): PostgresReport {
  const { primary, state } = view;
  const upstream = lsnOf(primary);
  const lsn = upstream ?? lsnOf(server) ?? FIRST_LSN;
  const isDisconnected = buildAssignment(view, server).leaveUpstream === true;
  const standbys = downstreamStandbys(view, server, lsn);
  return {
    state: 'standby',
    systemIdentifier: state.systemIdentifier ?? NEW_SYSTEM_IDENTIFIER,
    timeline: predictTimeline(view),
    receivedLsn: lsn,
    replayedLsn: lsn,
    upstreamLsn: lsn,
    receiver: isDisconnected
      ? null
      : { status: 'streaming', host: chooseUpstream(view, server).server },
    ...(standbys.length === 0 ? {} : { standbys }),
    pendingRestart: [],
  };
}
