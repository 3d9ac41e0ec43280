/** Replaces `instance/perform`, applying the instance manager's actions to the model. */
import { setTimeout as pause } from 'node:timers/promises';
import { OperatingError } from '../../../src/core/base/errors';
import { findForkPoint } from '../../../src/core/postgres/timelines';
import { compareLsn } from '../../../src/core/postgres/lsn';
import { type Reason } from '../../../src/core/base/reasons';
import { type Upstream } from '../../../src/core/postgres/replication-types';
import { type LocalState } from '../../../src/instance/local-state';
import { type InstanceAction } from '../../../src/instance/next-action/action';
import { PERMANENT_STREAMING_FAILURES } from '../../../src/instance/next-action/standby-actions';
import {
  applyComparisonResult,
  getRejoinState,
  type UpstreamComparison,
} from '../../../src/instance/rejoin/rejoin-method';
import { type VolumeMarkers } from '../../../src/instance/volume/volume';
import { type Random } from '../kernel/random';
import { type Volume } from './container';
import { type SimLocalPostgres } from './local-postgres';
import { preserveOutdatedWal } from './outdated-wal';
import { type Data, type Postgres, type PostgresWorld } from './postgres';
import { commonAncestor, lineageOf, lsnText } from './wal';
import { findPrimaryTermWithIntactWal } from '../../../src/instance/rejoin/lossless';
import { renderSynchronousStandbyNames } from '../../../src/core/model/sync-sets';

export interface Performer {
  readonly world: PostgresWorld;
  readonly random: Random;
  readonly cluster: string;
  readonly image: string;
  readonly model: Postgres;
  readonly postgres: SimLocalPostgres;
  readonly state: LocalState;
  readonly volume: Volume;
  readonly newSystemIdentifier: () => string;
}

const SETTLE_MS = 50;
const NOTE_MS = 3;
const STUCK_POLL_MS = 200;

type Perform<Kind extends InstanceAction['kind']> = (
  performer: Performer,
  action: Extract<InstanceAction, { kind: Kind }>,
  signal: AbortSignal,
) => Promise<void>;

const notSimulated = async (): Promise<void> => {
  await Promise.reject(new Error('restores are not simulated'));
};

const notSubscribed = async (): Promise<void> => {
  await Promise.reject(new Error('slot synchronization is not simulated'));
};

const PERFORM: { readonly [Kind in InstanceAction['kind']]: Perform<Kind> } = {
  initialise: async (performer, { volumeId }, signal) => {
    await takes(performer, 150, 400, signal);
    performer.model.initialise(performer.newSystemIdentifier());
    await fill(performer, volumeId);
  },
  clone,
  'take-over': takeOver,
  'get-ready': async ({ state }, { isRoleChangeImminent }) => {
    await pause(NOTE_MS);
    state.run.set({ isPreparedForSwitchover: isRoleChangeImminent });
  },
  'discard-data': async (performer, { holder }) => {
    const { model, postgres, state, volume, world } = performer;
    await pause(NOTE_MS);
    const saved = preserveOutdatedWal(performer, holder);
    world.happen({ kind: 'discarded', server: model.server, had: model.end, has: null, ...saved });
    model.data = null;
    volume.tag = null;
    volume.ledger = null;
    await postgres.inspect();
    state.set({
      volume: { kind: 'empty' },
      markers: volume.markers,
      divergence: volume.divergence,
    });
  },
  compare: async (performer, { upstream, replicationError }, signal) => {
    const standing = await standingTo(performer, upstream, signal);
    const before = getRejoinState(performer.state.values.rejoin, upstream);
    performer.state.set({
      rejoin: applyComparisonResult({ ...before, replicationError }, standing),
    });
  },
  rewind,
  reclone,
  'release-rows': async () =>
    await Promise.reject(new Error('hot standby feedback is not simulated')),
  settle: async ({ model, state, volume, world }) => {
    state.set({ rejoin: null });
    const { oldCopy } = volume;
    if (oldCopy === null) return;
    await pause(SETTLE_MS);
    volume.oldCopy = null;
    mark(volume, state, { hasOldCopy: false });
    world.happen({ kind: 'discarded', server: model.server, had: oldCopy.end, has: model.end });
  },
  'note-term': async ({ state, volume }, { term }) => {
    await pause(NOTE_MS);
    const { losslessTerm: _, ...marks } = volume.markers;
    volume.markers = marks;
    mark(volume, state, { primaryTerm: term });
  },
  'measure-wal': async ({ model, state }) => {
    await pause(NOTE_MS);
    state.set({ walEndLsn: lsnText(model.end.lsn) });
  },
  'start-primary': start,
  'start-standby': startStandby,
  promote: async ({ model, postgres, state, volume }) => {
    const { task, term = null } = state.values.assignment ?? {};
    const { losslessTerm: _, ...marks } = volume.markers;
    volume.markers = marks;
    mark(volume, state, { primaryTerm: term });
    model.highestArchivedTimeline =
      task?.kind === 'primary' ? Math.max(task.forkAbove ?? 0, task.reservedTimeline ?? 0) : 0;
    await postgres.promote();
  },
  stop: async ({ postgres }) => await postgres.stop(),
  inspect: async ({ postgres }) => await postgres.inspect(),
  follow: async ({ model, postgres, state }, { upstream }) => {
    if (model.data !== null) model.data.upstream = upstream;
    state.run.set({ isDetached: false });
    state.set({ upstream });
    await postgres.reload();
  },
  'leave-upstream': async (performer, _, signal) => {
    const { model, postgres, state } = performer;
    state.set({ upstream: null });
    if (model.data !== null) model.data.upstream = null;
    await takes(performer, 2, 20, signal);
    await postgres.reload();
    while (model.receiver?.isStreaming === true) await pause(2, undefined, { signal });
    await postgres.refreshStatus();
    state.run.set({ isDetached: true });
  },
  reconfigure: async (performer) => {
    await takes(performer, 5, 20);
    const settings = performer.state.values.assignment?.settings ?? null;
    const { data } = performer.model;
    const refusal = findRefusal(performer, settings?.parameters);
    if (refusal !== null) throw refusal;
    if (settings !== null && data !== null) data.parameters = settings.parameters;
    await performer.postgres.reload();
    // The real instance manager reports the settings only together with `pending_restart`.
    await performer.postgres.refreshStatus();
    performer.state.run.set({ settingsApplied: settings });
  },
  'ensure-roles': async (performer) => {
    await takes(performer, 5, 20);
    const settings = performer.state.values.assignment?.settings ?? null;
    performer.state.run.set({ rolesEnsured: settings });
  },
  'ensure-slots': async (performer, { slots }) => {
    await takes(performer, 2, 10);
    const seen = performer.model.data?.slots;
    for (const name of seen ?? []) if (!slots.includes(name)) seen?.delete(name);
    for (const name of slots) seen?.add(name);
    await performer.postgres.refreshStatus();
  },
  'advance-slots': async (performer) => await takes(performer, 2, 10),
  'set-sync': setSync,
  'restore-sync': async (performer, action) => {
    await pause(NOTE_MS);
    mark(performer.volume, performer.state, { syncOverride: action.override });
    performer.state.set({ overrideEndLsn: null });
    await setSync(performer, action);
  },
  'note-override-end': async ({ state }, { lsn }) => {
    state.set({ overrideEndLsn: lsn });
    await Promise.resolve();
  },
  'clear-override': async ({ state, volume }) => {
    await pause(NOTE_MS);
    const { syncOverride: _, ...markers } = volume.markers;
    volume.markers = markers;
    state.set({ markers, overrideEndLsn: null });
  },
  'set-awaited': async ({ model, postgres, state }, { slots }) => {
    await postgres.reload();
    model.awaitedSlots = slots;
    state.run.set({ synchronizedSlots: slots });
  },
  'drop-outdated-slots': notSubscribed,
  restart: async ({ postgres, state, world, model }, { requestId }) => {
    world.happen({ kind: 'restarted', server: model.server });
    await postgres.stop();
    state.set({ restartedFor: requestId });
  },
  checkpoint: async (performer, { changeId }, signal) => {
    const { checkpointMs = 0 } = performer.model.temper;
    await takes(performer, checkpointMs + 20, checkpointMs + 300, signal);
    if (performer.model.phase !== 'running') throw unreachable('CheckpointFailed');
    performer.state.set({ checkpointedFor: changeId });
  },
  'checkpoint-before-exit': async () => await Promise.resolve(),
  restore: notSimulated,
  'start-restored': notSimulated,
  'leave-restored': notSimulated,
  'end-inspection': notSimulated,
  'keep-restored': notSimulated,
  'major-upgrade': notSimulated,
  'cancel-upgrade': notSimulated,
};

export async function perform(
  performer: Performer,
  action: InstanceAction,
  signal: AbortSignal,
): Promise<void> {
  if (performer.model.disk.state !== 'ok' && action.kind !== 'stop') {
    const error = await performer.model.disk.write();
    if (error !== null) throw new Error(error.message);
  }
  // The compiler cannot see that the entry and the action are of the same kind.
  await (PERFORM[action.kind] as Perform<InstanceAction['kind']>)(performer, action, signal);
}

async function setSync(
  performer: Performer,
  { sync }: Pick<Extract<InstanceAction, { kind: 'set-sync' }>, 'sync'>,
): Promise<void> {
  const { model, postgres, state } = performer;
  await takes(performer, 2, 10);
  if (model.data !== null) model.data.sync = sync;
  await postgres.reload();
  state.run.set({ syncApplied: renderSynchronousStandbyNames(sync) });
  await postgres.refreshStatus();
}

async function start(performer: Performer, _: unknown, signal: AbortSignal): Promise<void> {
  const { model, postgres, state } = performer;
  const { assignment } = state.values;
  const task = assignment?.task;
  const sync = task?.kind === 'primary' || task?.kind === 'standby' ? task.sync : null;
  if (task !== undefined && model.data !== null) model.data.sync = sync;
  const syncApplied = task === undefined ? null : renderSynchronousStandbyNames(sync);
  state.beginRun({ syncApplied, synchronizedSlots: state.run.values.synchronizedSlots });
  state.recordRestart();
  // If the assigned settings are refused, PostgreSQL starts with the previous ones.
  const isAccepted =
    assignment !== null && findRefusal(performer, assignment.settings.parameters) === null;
  if (isAccepted && model.data !== null) model.data.parameters = assignment.settings.parameters;
  const refusal = findRefusal(performer, model.data?.parameters);
  if (refusal !== null) throw refusal;
  await postgres.start(signal);
  if (isAccepted) state.run.set({ settingsApplied: assignment.settings });
}

/** A simulated image has the library that its name ends with. */
function findRefusal({ image }: Performer, parameters: Data['parameters']): Error | null {
  const library = parameters?.['shared_preload_libraries'];
  return library === undefined || image.endsWith(library)
    ? null
    : new OperatingError('refused', 'ParameterRefused', `could not access file "${library}"`);
}

/** Mirrors how `instance/perform` starts a standby. */
async function startStandby(
  performer: Performer,
  { upstream }: Extract<InstanceAction, { kind: 'start-standby' }>,
  signal: AbortSignal,
): Promise<void> {
  const { model, postgres, state } = performer;
  if (model.data === null) throw new Error('could not start the standby: no data directory exists');
  if (upstream !== null) {
    model.data.upstream = upstream;
    state.set({ upstream });
  }
  model.data.isStandby = true;
  const known = upstream === null ? null : getRejoinState(state.values.rejoin, upstream);
  state.set({ rejoin: known && { ...known, comparison: null, replicationError: null } });
  const stuck = new AbortController();
  const watch = setInterval(() => {
    if (postgres.streamProblem !== null) stuck.abort();
  }, STUCK_POLL_MS);
  try {
    await start(performer, null, AbortSignal.any([signal, stuck.signal]));
  } catch (error) {
    if (stuck.signal.aborted && !signal.aborted) return;
    if (
      known !== null &&
      error instanceof OperatingError &&
      PERMANENT_STREAMING_FAILURES.includes(error.code)
    ) {
      state.set({ rejoin: { ...known, comparison: null, replicationError: error.message } });
    }
    throw error;
  } finally {
    clearInterval(watch);
  }
}

async function clone(
  performer: Performer,
  { volumeId, from }: Extract<InstanceAction, { kind: 'clone' }>,
  signal: AbortSignal,
): Promise<void> {
  const { happen } = performer.world;
  const cloneMs = performer.world.cloneMs?.() ?? 0;
  if (cloneMs > 0) await pause(cloneMs, undefined, { signal });
  performer.model.data = await copyOf(performer, from, signal);
  happen({ kind: 'cloned', server: performer.model.server });
  await fill(performer, volumeId);
  performer.state.set({ upstream: from });
}

/**
 * Mirrors `instance/shared-storage`: the copy is repeated if the source changed in the meantime.
 */
async function takeOver(
  performer: Performer,
  { from, volumeId }: Extract<InstanceAction, { kind: 'take-over' }>,
  signal: AbortSignal,
): Promise<void> {
  const { model, world } = performer;
  if (model.temper.isDiskFull) throw unreachable('DataVolumeFull');
  const source = world.find(from);
  for (;;) {
    const data = source?.data ?? null;
    if (data === null) throw unreachable('SharedDataMissing');
    const { end } = data;
    await takes(performer, 50, 400, signal);
    if (source?.data?.end !== end) continue;
    model.data = {
      ...data,
      isStandby: true,
      upstream: null,
      sync: null,
      slots: new Set(),
    };
    await fill(performer, volumeId);
    return;
  }
}

async function reclone(
  performer: Performer,
  { upstream, requestId }: Extract<InstanceAction, { kind: 'reclone' }>,
  signal: AbortSignal,
): Promise<void> {
  const { model, postgres, state, volume } = performer;
  if (requestId !== undefined) await postgres.stop();
  else if (!volume.markers.isRewindInterrupted) await standingTo(performer, upstream, signal);
  if (volume.oldCopy !== null && model.data?.isStandby === false) {
    throw new OperatingError('refused', 'OldCopyInTheWay', 'an old copy already exists');
  }
  const copy = await copyOf(performer, upstream, signal);
  volume.oldCopy ??= model.data;
  model.data = copy;
  if (requestId !== undefined) mark(volume, state, { reclonedFor: requestId });
  mark(volume, state, { hasOldCopy: true, isRewindInterrupted: false, primaryTerm: null });
  await postgres.inspect();
  state.set({ rejoin: null, upstream });
}

async function rewind(
  performer: Performer,
  { upstream }: Extract<InstanceAction, { kind: 'rewind' }>,
  signal: AbortSignal,
): Promise<void> {
  const { model, postgres, state, volume, world } = performer;
  const comparison = await standingTo(performer, upstream, signal);
  state.set({ rejoin: { ...getRejoinState(state.values.rejoin, upstream), comparison } });
  if (comparison.kind !== 'diverged' || model.data === null) return;
  await takes(performer, 100, 600, signal);
  const source = primaryOn(performer, upstream);
  const had = model.data.end;
  mark(volume, state, { isRewindInterrupted: true });
  const has = commonAncestor(had, source.end);
  // The data directory is unusable until the rewind completes.
  model.data = { ...model.data, end: has, isStandby: true, upstream, slots: new Set() };
  world.happen({ kind: 'discarded', server: model.server, had, has });
  try {
    await takes(performer, 100, 1_500);
    model.data.consistentFrom = primaryOn(performer, upstream).end;
    model.data.clusterState = 'in archive recovery';
    mark(volume, state, { isRewindInterrupted: false });
    state.set({ rejoin: null });
  } finally {
    await postgres.inspect();
  }
}

/**
 * Mirrors `instance/rejoin/compare`, which compares timeline IDs and LSNs rather than the true WAL
 * history.
 */
async function standingTo(
  performer: Performer,
  upstream: Upstream,
  signal: AbortSignal,
): Promise<UpstreamComparison> {
  const { model, postgres } = performer;
  await takes(performer, 5, 50, signal);
  primaryOn(performer, upstream);
  if (postgres.report.state !== 'stopped') await postgres.stop();
  const { end } = primaryOn(performer, upstream);
  // As in the control file, a rewound copy is positioned at its minimum recovery point.
  const own = model.data?.consistentFrom ?? model.end;
  const fork = findForkPoint(lineageOf(own), lineageOf(end));
  if (fork === 'unrelated') {
    throw new OperatingError(
      'refused',
      'NoCommonTimeline',
      `no timeline in common with ${upstream.server}`,
    );
  }
  if (fork === 'endless') {
    if (own.lsn <= end.lsn) return { kind: 'aligned' };
    throw new OperatingError('refused', 'AheadOfUpstream', `${upstream.server} has lost WAL`);
  }
  const isBeyond =
    own.branch.timeline !== fork.timeline || compareLsn(lsnText(own.lsn), fork.endLsn) > 0;
  if (isBeyond) return { kind: 'diverged', fork };
  noteLossless(performer);
  return { kind: 'aligned' };
}

function noteLossless({ postgres, state, volume }: Performer): void {
  const losslessTerm = findPrimaryTermWithIntactWal(postgres.report, volume.markers);
  if (losslessTerm !== null) mark(volume, state, { losslessTerm, primaryTerm: null });
}

async function copyOf(performer: Performer, from: Upstream, signal: AbortSignal): Promise<Data> {
  for (let part = 0; part < 4; part += 1) {
    await takes(performer, 50, 400, signal);
    primaryOn(performer, from);
  }
  const { data } = primaryOn(performer, from);
  if (data === null) throw unreachable('CloneFailed');
  return {
    ...data,
    clusterState: 'in archive recovery',
    isStandby: true,
    upstream: from,
    sync: null,
    slots: new Set(),
    hasUnloggedRows: false,
  };
}

/** Returns the upstream, or throws unless it is a reachable primary. */
function primaryOn({ model, world }: Performer, { host }: Upstream): Postgres {
  const upstream = world.find(host);
  const isThere =
    upstream?.isWritable === true &&
    upstream.process?.isFrozen !== true &&
    world.network.isOpenBothWays('replication', model.host, upstream.host);
  if (upstream === null || !isThere) throw unreachable('UpstreamUnreachable');
  return upstream;
}

async function fill(performer: Performer, volumeId: string): Promise<void> {
  const { cluster, model, postgres, state, volume } = performer;
  const { systemIdentifier } = model.end.branch;
  const tag = { cluster, server: model.server, systemIdentifier, volumeId };
  volume.tag = tag;
  model.volumeId = volumeId;
  await postgres.inspect();
  state.set({ volume: { kind: 'tagged', tag } });
}

function mark(volume: Volume, state: LocalState, marks: Partial<VolumeMarkers>): void {
  volume.markers = { ...volume.markers, ...marks };
  state.set({ markers: volume.markers });
}

async function takes(
  { random }: Performer,
  minMs: number,
  maxMs: number,
  signal?: AbortSignal,
): Promise<void> {
  await pause(random.between(minMs, maxMs), undefined, signal === undefined ? {} : { signal });
}

const unreachable = (code: Reason): OperatingError =>
  new OperatingError('transient', code, 'the server is not responding');
