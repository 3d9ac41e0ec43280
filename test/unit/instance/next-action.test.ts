import { type PhysicalSlotInfo } from '../../../src/adapters/postgres/observe';
import { type LogicalSlotReport } from '../../../src/core/postgres/types';
import { expect } from 'chai';
import { type PostgresReport, type AssignedTask } from '../../../src/core/model/protocol';
import { type Upstream } from '../../../src/core/postgres/replication-types';
import { type InPlaceRestoreRequest } from '../../../src/core/model/types/restore';
import { isActionSuperseded, type InstanceAction } from '../../../src/instance/next-action/action';
import { type LocalServerState } from '../../../src/instance/next-action/facts';
import { chooseNextAction } from '../../../src/instance/next-action/next-action';
import { needsUpstream, type UpstreamComparison } from '../../../src/instance/rejoin/rejoin-method';
import { EMPTY_VOLUME_MARKERS } from '../../../src/instance/volume/volume';

const UPSTREAM: Upstream = {
  server: 'pg2',
  host: 'pg2',
  port: 5432,
  slot: 'pgswarm_pg1',
  systemIdentifier: '7',
};
const OTHER_UPSTREAM: Upstream = { ...UPSTREAM, server: 'pg3', host: 'pg3' };
const CASCADED: Upstream = {
  ...UPSTREAM,
  through: { server: 'pg3', host: 'pg3', port: 5432 },
};

const stopped = (standbySignal: boolean, clusterState = 'shut down'): PostgresReport => ({
  state: 'stopped',
  standbySignal,
  control: {
    systemIdentifier: '7',
    timeline: 1,
    clusterState,
    checkpointLsn: '0/28',
    endLsn: '0/A0',
  },
});
const both = { systemIdentifier: '7', timeline: 1, pendingRestart: [] };
const runsPrimary: PostgresReport = {
  state: 'primary',
  ...both,
  lsn: '0/A0',
  standbys: [],
  syncNames: '',
  isSyncInForce: true,
};
const runsStandby: PostgresReport = {
  state: 'standby',
  ...both,
  receivedLsn: '0/A0',
  replayedLsn: '0/A0',
  upstreamLsn: null,
  receiver: null,
};
const runsWarm: PostgresReport = { ...runsStandby, isWarm: true };
const nothing: PostgresReport = { state: 'stopped', control: null, standbySignal: false };

const STREAMING = { status: 'streaming', host: 'pg2' };
const DIVERGED: UpstreamComparison = { kind: 'diverged', fork: { timeline: 1, endLsn: '0/60' } };
const standing = (seen: UpstreamComparison | null) => ({
  upstream: UPSTREAM,
  comparison: seen,
  replicationError: null,
  isDivergenceRuledOut: false,
  failed: {},
});

const wait: AssignedTask = { kind: 'wait', because: 'test' };
const stop: AssignedTask = { kind: 'stop', because: 'test' };
const standby = {
  kind: 'standby',
  upstream: UPSTREAM,
  slots: [],
  sync: null,
  restartFor: null,
} satisfies AssignedTask;
const at = (address: string): Upstream => ({ ...UPSTREAM, address });
const standbyAt = (address: string): AssignedTask => ({ ...standby, upstream: at(address) });
const initialise: AssignedTask = { kind: 'initialise', volumeId: 'v1' };
const clone: AssignedTask = { kind: 'clone', volumeId: 'v1', from: UPSTREAM };
const primary = (
  changes: Partial<Extract<AssignedTask, { kind: 'primary' }>> = {},
): AssignedTask => ({
  kind: 'primary',
  slots: [],
  checkpointFor: null,
  contract: null,
  sync: null,
  restartFor: null,
  ...changes,
});

const SILENCE = {
  reason: 'NotAnswering',
  message: 'role "postgres" is not permitted to log in',
} as const;

/** The facts of a healthy, fully configured server. */
const facts = (changes: Partial<LocalServerState>): LocalServerState => ({
  task: null,
  term: 4,
  markers: { ...EMPTY_VOLUME_MARKERS, primaryTerm: 4 },
  rejoin: null,
  volume: {
    kind: 'tagged',
    tag: { cluster: 'orders', server: 'pg1', systemIdentifier: '7', volumeId: 'v1' },
  },
  postgres: stopped(false),
  upstream: UPSTREAM,
  mustDetach: false,
  isDetached: false,
  isPreparedForSwitchover: false,
  hasSettings: true,
  hasRoles: true,
  mayStartPrimary: true,
  mayPromote: true,
  syncApplied: '',
  syncAttempted: [],
  overrideEndLsn: null,
  restartedFor: null,
  positions: {},
  slots: [],
  logicalSlots: [],
  synchronizedSlots: null,
  checkpointedFor: null,
  queryProblem: null,
  streamProblem: null,
  isUpstreamUnreachable: false,
  unreachableAddress: null,
  isClientAccessDisabled: false,
  isUnreadable: false,
  recovered: null,
  ...changes,
});
const empty = { volume: { kind: 'empty' }, postgres: nothing } as const;
const foreign = { volume: { kind: 'foreign', detail: 'not ours' }, postgres: nothing } as const;

interface Row {
  readonly name: string;
  readonly facts: Partial<LocalServerState>;
  readonly heldBack?: readonly InstanceAction['kind'][];
  readonly action?: InstanceAction;
  readonly problem?: string;
}

const order: InPlaceRestoreRequest = {
  id: 'r1',
  target: { point: { kind: 'latest' }, isExclusive: false, timeline: 'latest', action: 'pause' },
  backup: null,
  by: 'ann',
  at: '2026-01-01T00:00:00Z',
};
const restored: AssignedTask = { kind: 'restored', order };
const withCopy = { ...EMPTY_VOLUME_MARKERS, primaryTerm: 4, restored: 'r1' };

/** The failover slot of a logical subscriber that must wait for standby pg2. */
const feed: LogicalSlotReport = {
  ...{ name: 'feed', failover: true, synced: false, usable: true, active: false },
  confirmedLsn: '0/90',
};
const slotOf = (name: string, lost = false): PhysicalSlotInfo => ({
  ...{ name, lost, active: true, restartLsn: '0/90', keepsRows: false },
});
const awaiting = { slots: ['pgswarm_pg2'], subscribersAwait: ['pgswarm_pg2'] };

const rows: readonly Row[] = [
  // Logical subscribers.
  {
    name: 'subscribers wait for a standby before it becomes synchronous',
    facts: {
      task: primary({ ...awaiting, sync: { number: 1, names: ['pg2'] } }),
      postgres: runsPrimary,
      slots: [slotOf('pgswarm_pg2')],
    },
    action: { kind: 'set-awaited', slots: ['pgswarm_pg2'] },
  },
  {
    name: 'subscribers do not wait for an invalidated slot',
    facts: {
      task: primary(awaiting),
      postgres: runsPrimary,
      slots: [slotOf('pgswarm_pg2', true)],
    },
    action: { kind: 'set-awaited', slots: [] },
  },
  {
    name: 'slot settings are kept if the operator does not know the failover slots yet',
    facts: {
      task: primary(),
      postgres: runsPrimary,
      logicalSlots: [feed],
      synchronizedSlots: ['pgswarm_pg2'],
    },
  },
  {
    name: 'slot settings are cleared when the last failover slot is dropped',
    facts: { task: primary(), postgres: runsPrimary, synchronizedSlots: ['pgswarm_pg2'] },
    action: { kind: 'set-awaited', slots: null },
  },
  {
    name: 'a former primary drops a slot that is newer on the current primary',
    facts: {
      task: { ...standby, subscribersAwait: [], outdatedSlots: ['feed'] },
      postgres: { ...runsStandby, receiver: STREAMING },
      synchronizedSlots: [],
      logicalSlots: [feed, { ...feed, name: 'other' }],
    },
    action: { kind: 'drop-outdated-slots', slots: ['feed'] },
  },
  {
    name: 'a synchronized slot is not dropped',
    facts: {
      task: { ...standby, subscribersAwait: [], outdatedSlots: ['feed'] },
      postgres: { ...runsStandby, receiver: STREAMING },
      synchronizedSlots: [],
      logicalSlots: [{ ...feed, synced: true }],
    },
  },
  // Delayed, warm and archive-fed standbys.
  {
    name: 'a warm standby skips actions that need a connection',
    facts: {
      task: { ...standby, slots: ['pgswarm_pg3'], sync: { number: 1, names: ['pg2'] } },
      postgres: runsWarm,
    },
  },
  {
    name: 'a warm standby applies new settings',
    facts: { task: standby, postgres: runsWarm, hasSettings: false },
    action: { kind: 'reconfigure' },
  },
  {
    name: 'a warm standby is stopped for a restart as a hot standby before promotion',
    facts: { task: primary(), postgres: runsWarm },
    action: { kind: 'stop' },
  },
  {
    name: 'an archive-fed standby completes its rejoin without streaming',
    facts: {
      task: { ...standby, upstream: { ...UPSTREAM, slot: null } },
      upstream: { ...UPSTREAM, slot: null },
      postgres: runsStandby,
      markers: { ...EMPTY_VOLUME_MARKERS, primaryTerm: 4, hasOldCopy: true },
    },
    action: { kind: 'settle' },
  },
  {
    name: 'a standby switches from streaming to the archive',
    facts: { task: { ...standby, upstream: { ...UPSTREAM, slot: null } }, postgres: runsStandby },
    action: { kind: 'follow', upstream: { ...UPSTREAM, slot: null } },
  },
  // In-place restores.
  {
    name: 'a primary is stopped before a restore',
    facts: { task: restored, postgres: runsPrimary },
    action: { kind: 'stop' },
  },
  {
    name: 'a stopped server is restored',
    facts: { task: restored, postgres: stopped(false) },
    action: { kind: 'restore', order },
  },
  {
    name: 'a restored copy starts isolated from clients',
    facts: { task: restored, postgres: stopped(false), markers: withCopy },
    action: { kind: 'start-restored', id: 'r1' },
  },
  {
    name: 'a running copy is checked if its recovery was interrupted before the check',
    facts: {
      task: restored,
      postgres: runsPrimary,
      markers: withCopy,
      isClientAccessDisabled: true,
    },
    action: { kind: 'start-restored', id: 'r1' },
  },
  {
    name: 'a new restore request replaces the restored copy',
    facts: {
      task: { kind: 'restored', order: { ...order, id: 'r2' } },
      postgres: stopped(false),
      markers: withCopy,
    },
    action: { kind: 'restore', order: { ...order, id: 'r2' } },
  },
  {
    name: 'an unaccepted restore is rolled back before the server becomes primary',
    facts: { task: primary(), postgres: stopped(true), markers: withCopy },
    action: { kind: 'leave-restored' },
  },
  {
    name: 'a running restored copy is stopped before the rollback',
    facts: { task: primary(), postgres: runsStandby, markers: withCopy },
    action: { kind: 'stop' },
  },
  {
    name: 'a restore is rolled back before the server becomes a standby',
    facts: { task: standby, postgres: stopped(true), markers: withCopy },
    action: { kind: 'leave-restored' },
  },
  {
    name: 'an accepted copy is stopped so that it can restart without isolation',
    facts: {
      task: primary({ accepted: 'r1' }),
      postgres: runsPrimary,
      isClientAccessDisabled: true,
      markers: withCopy,
    },
    action: { kind: 'end-inspection' },
  },
  {
    name: 'an accepted copy does not start without a lease',
    facts: {
      task: primary({ accepted: 'r1' }),
      postgres: stopped(false),
      markers: withCopy,
      mayStartPrimary: false,
    },
  },
  {
    name: 'an accepted copy starts as primary with a lease',
    facts: { task: primary({ accepted: 'r1' }), postgres: stopped(false), markers: withCopy },
    action: { kind: 'start-primary' },
  },
  {
    name: 'the original data is deleted once the accepted copy is primary',
    facts: { task: primary({ accepted: 'r1' }), postgres: runsPrimary, markers: withCopy },
    action: { kind: 'keep-restored' },
  },
  // Without an assignment.
  { name: 'a server with an empty volume stays idle', facts: empty },
  { name: 'a server with a foreign volume stays idle', facts: foreign },
  {
    name: 'a stopped standby starts immediately',
    facts: { postgres: stopped(true, 'shut down in recovery') },
    action: { kind: 'start-standby', upstream: null },
  },
  {
    name: 'a crashed standby starts immediately',
    facts: { postgres: stopped(true, 'in archive recovery') },
    action: { kind: 'start-standby', upstream: null },
  },
  { name: 'a former primary waits for an assignment', facts: { postgres: stopped(false) } },
  {
    name: 'a crashed former primary waits for an assignment',
    facts: { postgres: stopped(false, 'in production') },
  },

  // The `wait` task.
  { name: 'wait does not start a standby', facts: { task: wait, postgres: stopped(true) } },
  { name: 'wait does not start a primary', facts: { task: wait, postgres: stopped(false) } },
  { name: 'wait leaves a primary alone', facts: { task: wait, postgres: runsPrimary } },
  { name: 'wait leaves a standby alone', facts: { task: wait, postgres: runsStandby } },
  { name: 'wait does not report a foreign volume', facts: { task: wait, ...foreign } },

  // The `initialise` and `clone` tasks.
  {
    name: 'initialise populates an empty volume',
    facts: { task: initialise, ...empty },
    action: { kind: 'initialise', volumeId: 'v1' },
  },
  { name: 'initialise does not change a populated volume', facts: { task: initialise } },
  {
    name: 'initialise refuses a foreign volume',
    facts: { task: initialise, ...foreign },
    problem: 'VolumeForeign',
  },
  {
    name: 'clone populates an empty volume',
    facts: { task: clone, ...empty },
    action: { kind: 'clone', volumeId: 'v1', from: UPSTREAM },
  },
  { name: 'clone does not change a populated volume', facts: { task: clone } },
  {
    name: 'clone refuses an unusable volume',
    facts: { task: clone, ...empty, volume: { kind: 'unusable', detail: 'read-only' } },
    problem: 'VolumeUnusable',
  },

  // The `primary` task.
  {
    name: 'a former primary starts as primary',
    facts: { task: primary() },
    action: { kind: 'start-primary' },
  },
  {
    name: 'a stopped standby becomes primary only through a promotion',
    facts: { task: primary(), postgres: stopped(true) },
    action: { kind: 'start-standby', upstream: null },
  },
  {
    name: 'a standby is promoted',
    facts: { task: primary(), postgres: runsStandby },
    action: { kind: 'promote' },
  },
  {
    name: 'a primary does not start on an empty volume',
    facts: { task: primary(), ...empty },
    problem: 'VolumeEmpty',
  },
  {
    name: 'a primary does not start on a foreign volume',
    facts: { task: primary(), ...foreign },
    problem: 'VolumeForeign',
  },
  {
    name: 'a fully configured primary needs no action',
    facts: { task: primary(), postgres: runsPrimary },
  },
  {
    name: 'a starting primary is not interrupted',
    facts: {
      task: primary(),
      postgres: { state: 'starting', recoveryBytes: null },
      hasRoles: false,
    },
  },
  {
    name: 'a briefly unresponsive primary is left alone',
    facts: { task: primary(), postgres: { state: 'unknown' }, hasSettings: false },
  },
  ...[primary(), standby].map((task): Row => ({
    name: `a ${task.kind} that rejects connections still receives new settings`,
    facts: { task, postgres: { state: 'unknown' }, hasSettings: false, queryProblem: SILENCE },
    action: { kind: 'reconfigure' },
    problem: 'NotAnswering',
  })),
  ...[primary({ restartFor: 'r1' }), { ...standby, restartFor: 'r1' }].map((task): Row => ({
    name: `a ${task.kind} that rejects connections is restarted on request`,
    facts: { task, postgres: { state: 'unknown' }, queryProblem: SILENCE },
    action: { kind: 'restart', requestId: 'r1' },
    problem: 'NotAnswering',
  })),
  {
    name: 'a switchover CHECKPOINT takes priority over maintenance',
    facts: {
      task: primary({ checkpointFor: '4-1', slots: ['pgswarm_pg2'] }),
      postgres: runsPrimary,
      hasRoles: false,
      hasSettings: false,
    },
    action: { kind: 'checkpoint', changeId: '4-1' },
  },
  {
    name: 'a primary prepares for a switchover before its final CHECKPOINT',
    facts: {
      task: primary({ checkpointFor: '4-1', isAboutToStop: true }),
      postgres: runsPrimary,
    },
    action: { kind: 'get-ready', isRoleChangeImminent: true },
  },
  {
    name: 'the final CHECKPOINT is marked as preceding a shutdown',
    facts: {
      task: primary({ checkpointFor: '4-1', isAboutToStop: true }),
      ...{ postgres: runsPrimary, isPreparedForSwitchover: true },
    },
    action: { kind: 'checkpoint', changeId: '4-1', isAboutToStop: true },
  },
  {
    name: 'a CHECKPOINT runs only once per role change',
    facts: {
      task: primary({ checkpointFor: '4-1' }),
      postgres: runsPrimary,
      checkpointedFor: '4-1',
    },
  },
  {
    name: 'roles are reconciled after the server becomes primary',
    facts: { task: primary(), postgres: runsPrimary, hasRoles: false },
    action: { kind: 'ensure-roles' },
  },
  {
    name: 'a failing action does not block other actions',
    facts: { task: primary({ slots: ['pgswarm_pg2'] }), postgres: runsPrimary, hasRoles: false },
    heldBack: ['ensure-roles'],
    action: { kind: 'ensure-slots', slots: ['pgswarm_pg2'] },
  },
  {
    name: 'slots are not changed until they have been observed',
    facts: { task: primary({ slots: ['pgswarm_pg2'] }), postgres: runsPrimary, slots: null },
  },
  {
    name: 'an active slot is never dropped',
    facts: {
      task: primary(),
      postgres: runsPrimary,
      slots: [
        { name: 'pgswarm_pg9', active: true, lost: false, restartLsn: null, keepsRows: false },
      ],
    },
  },
  {
    name: 'the slot of a removed server is dropped',
    facts: {
      task: primary(),
      postgres: runsPrimary,
      slots: [
        { name: 'pgswarm_pg9', active: false, lost: false, restartLsn: null, keepsRows: false },
      ],
    },
    action: { kind: 'ensure-slots', slots: [] },
  },
  {
    name: 'an invalidated slot is recreated',
    facts: {
      task: primary({ slots: ['pgswarm_pg2'] }),
      postgres: runsPrimary,
      slots: [
        { name: 'pgswarm_pg2', active: false, lost: true, restartLsn: null, keepsRows: false },
      ],
    },
    action: { kind: 'ensure-slots', slots: ['pgswarm_pg2'] },
  },
  {
    name: 'changed settings are applied',
    facts: { task: primary(), postgres: runsPrimary, hasSettings: false },
    action: { kind: 'reconfigure' },
  },

  // The `standby` task.
  {
    name: 'a former primary is compared with its successor first',
    facts: { task: standby },
    action: { kind: 'compare', upstream: UPSTREAM, replicationError: null },
  },
  {
    name: 'a former primary skips the comparison if its successor took over at its final LSN',
    facts: { task: { ...standby, endsAt: '0/A0' } },
    action: { kind: 'start-standby', upstream: UPSTREAM, isAligned: true },
  },
  {
    name: 'a former primary with WAL past the switchover LSN is compared',
    facts: { task: { ...standby, endsAt: '0/50' } },
    action: { kind: 'compare', upstream: UPSTREAM, replicationError: null },
  },
  {
    name: 'a former primary is compared after it fails to follow its successor',
    facts: {
      task: { ...standby, endsAt: '0/A0' },
      rejoin: { ...standing(null), replicationError: 'forked off' },
    },
    action: { kind: 'compare', upstream: UPSTREAM, replicationError: 'forked off' },
  },
  {
    name: 'a former primary starts as a standby if it has not diverged',
    facts: { task: standby, rejoin: standing({ kind: 'aligned' }) },
    action: { kind: 'start-standby', upstream: UPSTREAM },
  },
  {
    name: 'a comparison with a different upstream is ignored',
    facts: {
      task: standby,
      rejoin: { ...standing({ kind: 'aligned' }), upstream: OTHER_UPSTREAM },
    },
    action: { kind: 'compare', upstream: UPSTREAM, replicationError: null },
  },
  {
    name: 'a standby starts without a comparison',
    facts: { task: standby, postgres: stopped(true) },
    action: { kind: 'start-standby', upstream: UPSTREAM },
  },
  {
    name: 'a standby is compared after a WAL error prevents its start',
    facts: {
      task: standby,
      postgres: stopped(true),
      rejoin: { ...standing(null), replicationError: 'requested timeline 2 is not a child' },
    },
    action: {
      kind: 'compare',
      upstream: UPSTREAM,
      replicationError: 'requested timeline 2 is not a child',
    },
  },
  {
    name: 'a standby is compared after a timeline error',
    facts: {
      task: standby,
      postgres: runsStandby,
      streamProblem: { reason: 'TimelineDiverged', message: 'forked off' },
    },
    action: { kind: 'compare', upstream: UPSTREAM, replicationError: 'forked off' },
  },
  {
    name: "a standby before a gap in the primary's WAL is compared without an error",
    facts: { task: standby, postgres: runsStandby, timelineBeforeGap: 1 },
    action: { kind: 'compare', upstream: UPSTREAM, replicationError: null },
  },
  {
    name: 'a standby that never becomes consistent is compared while it starts',
    facts: {
      task: standby,
      postgres: { state: 'starting', recoveryBytes: null },
      streamProblem: { reason: 'WalRemoved', message: 'removed' },
    },
    action: { kind: 'compare', upstream: UPSTREAM, replicationError: 'removed' },
  },
  {
    name: 'errors from the previous upstream are ignored when the upstream changes',
    facts: {
      task: standby,
      postgres: runsStandby,
      upstream: OTHER_UPSTREAM,
      streamProblem: { reason: 'TimelineDiverged', message: 'forked off' },
    },
    action: { kind: 'follow', upstream: UPSTREAM },
  },
  {
    name: 'a diverged server is rewound',
    facts: { task: standby, rejoin: standing(DIVERGED) },
    action: {
      kind: 'rewind',
      upstream: UPSTREAM,
      because: 'the local WAL extends past 0/60, where pg2 forked from timeline 1',
    },
  },
  {
    name: 'a partially rewound server is recloned without a comparison',
    facts: { task: standby, markers: { ...EMPTY_VOLUME_MARKERS, isRewindInterrupted: true } },
    action: {
      kind: 'reclone',
      upstream: UPSTREAM,
      because:
        'an interrupted rewind left the data directory unusable; ' +
        'an interrupted rewind cannot be retried',
    },
  },
  {
    name: 'a streaming standby is recloned on request',
    facts: {
      task: { ...standby, recloneFor: 'r7' },
      postgres: { ...runsStandby, receiver: STREAMING },
      markers: { ...EMPTY_VOLUME_MARKERS, reclonedFor: 'r6' },
    },
    action: {
      kind: 'reclone',
      upstream: UPSTREAM,
      because: 'a user requested a reclone',
      requestId: 'r7',
    },
  },
  {
    name: 'a standby starts with its existing data after a requested reclone fails',
    facts: {
      task: { ...standby, recloneFor: 'r7' },
      postgres: stopped(true),
    },
    heldBack: ['reclone'],
    action: { kind: 'start-standby', upstream: UPSTREAM },
  },
  {
    name: 'a standby is recloned only once per request',
    facts: {
      task: { ...standby, recloneFor: 'r7' },
      postgres: { ...runsStandby, receiver: STREAMING },
      markers: { ...EMPTY_VOLUME_MARKERS, reclonedFor: 'r7' },
    },
  },
  {
    name: 'a standby with unreadable control data is inspected again instead of started',
    facts: { task: standby, postgres: { state: 'unknown' }, isUnreadable: true },
    action: { kind: 'inspect' },
  },
  {
    name: 'a primary with unreadable control data is inspected again instead of started',
    facts: { task: primary(), postgres: { state: 'unknown' }, isUnreadable: true },
    action: { kind: 'inspect' },
  },
  {
    name: 'a standby with unreadable control data is recloned on request',
    facts: {
      task: { ...standby, recloneFor: 'r7' },
      postgres: { state: 'unknown' },
      isUnreadable: true,
    },
    action: {
      kind: 'reclone',
      upstream: UPSTREAM,
      because: 'a user requested a reclone',
      requestId: 'r7',
    },
  },
  {
    name: 'a running standby is recloned if it replayed WAL that its upstream never wrote',
    facts: {
      task: standby,
      postgres: { ...runsStandby, receiver: STREAMING },
      markers: { ...EMPTY_VOLUME_MARKERS, strayLsn: '0/60' },
    },
    action: {
      kind: 'reclone',
      upstream: UPSTREAM,
      because:
        'this server has replayed WAL that pg2 never wrote, starting at 0/60; pg_rewind can only repair a timeline divergence',
    },
  },
  {
    name: 'a standby that replayed stray WAL does not start without an assignment',
    facts: { postgres: stopped(true), markers: { ...EMPTY_VOLUME_MARKERS, strayLsn: '0/60' } },
  },
  {
    name: 'a partially rewound server does not start without an assignment',
    facts: {
      postgres: stopped(true),
      markers: { ...EMPTY_VOLUME_MARKERS, isRewindInterrupted: true },
    },
  },
  {
    name: 'a partially rewound server does not become primary',
    facts: { task: primary(), markers: { ...EMPTY_VOLUME_MARKERS, isRewindInterrupted: true } },
    problem: 'RewindCutShort',
  },
  {
    name: 'the old data directory is kept until the clone is streaming',
    facts: {
      task: standby,
      postgres: { ...runsStandby, receiver: STREAMING },
      markers: { ...EMPTY_VOLUME_MARKERS, hasOldCopy: true },
    },
  },
  {
    name: 'the old data directory is removed once the clone is streaming',
    facts: {
      task: standby,
      postgres: { ...runsStandby, receiver: STREAMING, upstreamLsn: '0/A0' },
      markers: { ...EMPTY_VOLUME_MARKERS, hasOldCopy: true },
    },
    action: { kind: 'settle' },
  },
  {
    name: 'a restored copy is kept during a wait task',
    facts: { task: wait, postgres: stopped(false), markers: withCopy },
  },
  {
    name: 'a restore is rolled back if the cluster state has been recreated',
    facts: { task: wait, term: 0, postgres: stopped(false), markers: withCopy },
    action: { kind: 'leave-restored' },
  },
  {
    name: 'a promoted server removes the old copy, which would block its next reclone',
    facts: {
      task: primary(),
      postgres: runsPrimary,
      markers: { ...EMPTY_VOLUME_MARKERS, primaryTerm: 4, hasOldCopy: true },
    },
    action: { kind: 'settle' },
  },
  {
    name: 'a primary records its term',
    facts: { task: primary(), postgres: runsPrimary, term: 5 },
    action: { kind: 'note-term', term: 5 },
  },
  {
    name: 'a primary is stopped before it becomes a standby',
    facts: { task: standby, postgres: runsPrimary },
    action: { kind: 'stop' },
  },
  {
    name: 'an upstream with a different system identifier is rejected',
    facts: { task: { ...standby, upstream: { ...UPSTREAM, systemIdentifier: '8' } } },
    problem: 'UpstreamForeign',
  },
  {
    name: 'a standby does not start on an empty volume',
    facts: { task: standby, ...empty },
    problem: 'VolumeEmpty',
  },
  {
    name: 'a fully configured standby needs no action',
    facts: { task: standby, postgres: runsStandby },
  },
  {
    name: 'a standby prepares for its promotion',
    facts: { task: { ...standby, isRoleChanging: true }, postgres: runsStandby },
    action: { kind: 'get-ready', isRoleChangeImminent: true },
  },
  {
    name: 'a standby undoes its preparation if the promotion is cancelled',
    facts: { task: standby, postgres: runsStandby, isPreparedForSwitchover: true },
    action: { kind: 'get-ready', isRoleChangeImminent: false },
  },
  {
    name: 'a standby detaches from its upstream before answering a roll call',
    facts: { task: standby, postgres: runsStandby, mustDetach: true },
    action: { kind: 'leave-upstream' },
  },
  {
    name: 'a detached standby does not reconnect',
    facts: {
      ...{ task: standbyAt('10.0.0.7'), postgres: runsStandby, upstream: null },
      ...{ mustDetach: true, isDetached: true },
    },
  },
  {
    name: 'a detached standby restarts without an upstream',
    facts: { task: standby, postgres: stopped(true), upstream: null, mustDetach: true },
    action: { kind: 'start-standby', upstream: null },
  },
  {
    name: 'a detached standby reconnects when the roll call is cancelled',
    facts: { task: standby, postgres: runsStandby, upstream: null, isDetached: true },
    action: { kind: 'follow', upstream: UPSTREAM },
  },
  {
    name: 'a standby follows its new upstream',
    facts: { task: standby, postgres: runsStandby, upstream: OTHER_UPSTREAM },
    action: { kind: 'follow', upstream: UPSTREAM },
  },
  {
    name: 'a standby switches to cascading replication',
    facts: { task: { ...standby, upstream: CASCADED }, postgres: runsStandby },
    action: { kind: 'follow', upstream: CASCADED },
  },
  {
    name: 'a cascaded standby keeps its upstream',
    facts: {
      task: { ...standby, upstream: CASCADED },
      postgres: runsStandby,
      upstream: { ...CASCADED, address: '10.0.0.7' },
    },
  },
  {
    name: 'a cascaded standby is reconfigured when the primary changes',
    facts: {
      task: { ...standby, upstream: CASCADED },
      postgres: runsStandby,
      upstream: { ...CASCADED, host: 'pg4' },
    },
    action: { kind: 'follow', upstream: CASCADED },
  },
  {
    name: 'a cascaded standby is not rewound after an upstream error, because the primary may have its WAL',
    facts: {
      task: { ...standby, upstream: CASCADED },
      postgres: runsStandby,
      upstream: CASCADED,
      streamProblem: { reason: 'TimelineDiverged', message: 'ahead of the WAL flush position' },
    },
    problem: 'TimelineDiverged',
  },
  {
    name: 'a standby uses the assigned upstream address',
    facts: { task: standbyAt('10.0.0.7'), postgres: runsStandby },
    action: { kind: 'follow', upstream: at('10.0.0.7') },
  },
  {
    name: 'a standby keeps the upstream address if a new operator leader does not know it',
    facts: { task: standby, postgres: runsStandby, upstream: at('10.0.0.7') },
  },
  {
    name: 'a standby falls back to the host name if the address is unreachable',
    facts: {
      task: standbyAt('10.0.0.7'),
      postgres: runsStandby,
      upstream: at('10.0.0.7'),
      isUpstreamUnreachable: true,
    },
    action: { kind: 'follow', upstream: UPSTREAM, unreachableAddress: '10.0.0.7' },
  },
  {
    name: 'a standby does not return to an unreachable address',
    facts: { task: standbyAt('10.0.0.7'), postgres: runsStandby, unreachableAddress: '10.0.0.7' },
  },
  {
    name: 'a standby accepts a new address after an unreachable address',
    facts: { task: standbyAt('10.0.0.8'), postgres: runsStandby, unreachableAddress: '10.0.0.7' },
    action: { kind: 'follow', upstream: at('10.0.0.8') },
  },
  {
    name: 'a standby that is still starting is configured with its new upstream',
    facts: { task: standby, postgres: { state: 'starting', recoveryBytes: null }, upstream: null },
    action: { kind: 'follow', upstream: UPSTREAM },
  },
  {
    name: 'a former primary drops its old slots, which would retain WAL indefinitely',
    facts: {
      task: standby,
      postgres: runsStandby,
      slots: [
        { name: 'pgswarm_pg2', active: false, lost: false, restartLsn: null, keepsRows: false },
      ],
    },
    action: { kind: 'ensure-slots', slots: [] },
  },
  {
    name: 'a former primary releases the xmin of its slots',
    facts: {
      task: { ...standby, slots: ['pgswarm_pg1', 'pgswarm_pg3'] },
      postgres: runsStandby,
      slots: [
        { name: 'pgswarm_pg1', active: false, lost: false, restartLsn: null, keepsRows: true },
        { name: 'pgswarm_pg3', active: false, lost: false, restartLsn: null, keepsRows: false },
      ],
    },
    action: { kind: 'release-rows', slots: ['pgswarm_pg1'] },
  },

  {
    name: 'a standby reports why it is not streaming',
    facts: {
      task: standby,
      postgres: runsStandby,
      streamProblem: { reason: 'SlotMissing', message: 'no slot' },
    },
    problem: 'SlotMissing',
  },

  // The `stop` task.
  { name: 'stop does nothing on a stopped server', facts: { task: stop } },
  {
    name: 'stop shuts down a primary',
    facts: { task: stop, postgres: runsPrimary },
    action: { kind: 'stop' },
  },
  {
    name: 'stop shuts down a starting server',
    facts: { task: stop, postgres: { state: 'starting', recoveryBytes: null } },
    action: { kind: 'stop' },
  },
  {
    name: 'stop shuts down an unresponsive server',
    facts: { task: stop, postgres: { state: 'unknown' } },
    action: { kind: 'stop' },
  },
  {
    name: 'stop waits for a shutdown in progress',
    facts: { task: stop, postgres: { state: 'stopping' } },
  },
  {
    name: 'an action is skipped during its backoff',
    facts: { task: primary() },
    heldBack: ['start-primary'],
  },
];

describe('the next action', () => {
  for (const { name, facts: changes, heldBack = [], action = null, problem = null } of rows) {
    it(name, () => {
      const decision = chooseNextAction(facts(changes), heldBack);
      expect(decision.action).to.deep.equal(action);
      expect(decision.problem?.reason ?? null).to.equal(problem);
    });
  }
});

describe('a stopped standby whose primary is lost during a rejoin', () => {
  const COMPARISONS: readonly (UpstreamComparison | null)[] = [
    null,
    { kind: 'aligned' },
    DIVERGED,
    { ...DIVERGED, hasGap: true },
    { kind: 'outrun', segment: '000000010000000000000001' },
    { kind: 'outrun', segment: null },
  ];
  const rejoins = COMPARISONS.flatMap((comparison) =>
    [null, 'failed'].flatMap((replicationError) =>
      [{}, { start: 'failed' }, { rewind: 'failed' }].map((failed) => ({
        ...standing(comparison),
        replicationError,
        failed,
      })),
    ),
  );

  it('says that it needs its upstream exactly if it would not start, so that it can be forced', () => {
    const waiting = rejoins.filter((rejoin) => {
      const known = facts({ task: standby, postgres: stopped(true), mustDetach: true, rejoin });
      return chooseNextAction(known, []).action?.kind !== 'start-standby';
    });
    expect(waiting).to.have.length(29);
    expect(rejoins.filter(needsUpstream)).to.deep.equal(waiting);
  });
});

describe('an action in progress', () => {
  const cases: readonly {
    readonly name: string;
    readonly action: InstanceAction;
    readonly task: AssignedTask;
    readonly superseded: boolean;
  }[] = [
    {
      name: 'a clone continues during a wait task',
      action: { kind: 'clone', volumeId: 'v1', from: UPSTREAM },
      task: wait,
      superseded: false,
    },
    {
      name: 'a clone continues for the same volume ID',
      action: { kind: 'clone', volumeId: 'v1', from: UPSTREAM },
      task: clone,
      superseded: false,
    },
    {
      name: 'a clone is aborted for a different volume ID',
      action: { kind: 'clone', volumeId: 'v0', from: UPSTREAM },
      task: clone,
      superseded: true,
    },
    {
      name: 'a start as primary is aborted by a stop task',
      action: { kind: 'start-primary' },
      task: stop,
      superseded: true,
    },
    {
      name: 'a start as primary continues if the primary task changes',
      action: { kind: 'start-primary' },
      task: primary({ slots: ['pgswarm_pg2'] }),
      superseded: false,
    },
    {
      name: 'a start as standby is re-evaluated for each new task',
      action: { kind: 'start-standby', upstream: null },
      task: primary(),
      superseded: true,
    },
    {
      name: 'a CHECKPOINT is aborted when its switchover is cancelled',
      action: { kind: 'checkpoint', changeId: '4-1' },
      task: primary(),
      superseded: true,
    },
    {
      name: 'a reclone continues for the same upstream',
      action: { kind: 'reclone', upstream: UPSTREAM, because: 'test' },
      task: standby,
      superseded: false,
    },
    {
      name: 'a reclone is aborted when the upstream changes',
      action: { kind: 'reclone', upstream: OTHER_UPSTREAM, because: 'test' },
      task: standby,
      superseded: true,
    },
    {
      name: 'a requested reclone continues while the request exists',
      action: { kind: 'reclone', upstream: UPSTREAM, because: 'test', requestId: 'r7' },
      task: { ...standby, recloneFor: 'r7' },
      superseded: false,
    },
    {
      name: 'a requested reclone is aborted when the request is withdrawn',
      action: { kind: 'reclone', upstream: UPSTREAM, because: 'test', requestId: 'r7' },
      task: standby,
      superseded: true,
    },
    {
      name: 'a rewind is never aborted',
      action: { kind: 'rewind', upstream: OTHER_UPSTREAM, because: 'test' },
      task: stop,
      superseded: false,
    },
    {
      name: 'removing the old data directory is aborted by a shutdown',
      action: { kind: 'settle' },
      task: stop,
      superseded: true,
    },
    {
      name: 'a shutdown is never aborted',
      action: { kind: 'stop' },
      task: primary(),
      superseded: false,
    },
    {
      name: 'a promotion is never aborted',
      action: { kind: 'promote' },
      task: stop,
      superseded: false,
    },
    {
      name: 'a comparison is aborted when the upstream address changes',
      action: { kind: 'compare', upstream: at('10.0.0.7'), replicationError: null },
      task: standbyAt('10.0.0.8'),
      superseded: true,
    },
    {
      name: 'a comparison continues if the new task has no upstream address',
      action: { kind: 'compare', upstream: at('10.0.0.7'), replicationError: null },
      task: standby,
      superseded: false,
    },
  ];
  for (const { name, action, task, superseded } of cases) {
    it(name, () => {
      expect(isActionSuperseded(action, task)).to.equal(superseded);
    });
  }
});
