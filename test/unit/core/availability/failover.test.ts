/**
 * Checks that a primary is replaced only when it has failed and can no longer write, and only by an
 * eligible standby. Each case modifies a healthy three-server cluster and names the rule that must
 * decide.
 */
import { DRILL_RECOVERY_TARGET } from '../../../../src/core/backups/restore/scratch-restore';
import { recordRestoreRequest } from '../../../../src/core/reconcile/transitions/restore';
import { expect } from 'chai';
import { explainQueryFailure } from '../../../../src/adapters/postgres/failures';
import { CATALOG_LOCKED } from '../../../../src/core/databases/activity/logins';
import { buildAssignment } from '../../../../src/core/reconcile/assignment';
import { describeExpectedDataLoss } from '../../../../src/cli/text/expected-loss';
import { evaluateFailoverCandidates } from '../../../../src/core/availability/failover/candidates';
import { findPrimaryPositionToStore } from '../../../../src/core/availability/failover/primary-position';
import { measureReplayLag } from '../../../../src/core/availability/failover/switchover-blocker';
import { isReplayPending } from '../../../../src/core/migration/major-upgrade/linking';
import {
  assignedLeaseContract,
  desiredLeaseContract,
} from '../../../../src/core/availability/failover/contract';
import { decide, RULES } from '../../../../src/core/reconcile/decide';
import { type LeaseGrant, type ObservedTask } from '../../../../src/core/model/observation';
import {
  type PostgresInterruption,
  type ServerProblem,
  type Report,
} from '../../../../src/core/model/protocol';
import { type ClusterSnapshot, type ClusterView } from '../../../../src/core/model/situation';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { type ClusterState, type PromotionRequest } from '../../../../src/core/model/state';
import { type VolumeSpace } from '../../../../src/core/model/types/storage';
import {
  afterRecord,
  NOW_MS,
  running,
  spec,
  stoppedReport,
  withReport,
  withDurability,
  withSpec,
  withState,
  withSwarm,
} from '../../../support/world';
import { describeForcedPromotion } from '../../../../src/core/availability/failover/forced-promotion';

const automatic = {
  failover: { ...spec().failover, mode: 'automatic' },
  servers: ['pg1', 'pg2', 'pg3'].map((name, index) => ({
    name,
    node: { hostname: `n${index + 1}` },
    port: 5432,
  })),
} as const;

const granted = (situation: ClusterSnapshot, grants: readonly LeaseGrant[]): ClusterSnapshot => ({
  ...situation,
  observation: { ...situation.observation, grants, primaryTaskSinceMs: NOW_MS - 60_000 },
});
const restarting = (servers: readonly string[]): Partial<ClusterState> => ({
  restart: { id: 'r', servers, rollout: { because: 'x', primary: 'last' } },
});
const LEASED: readonly LeaseGrant[] = [{ endsAtMs: NOW_MS + 4000 }];
const OVER: readonly LeaseGrant[] = [{ endsAtMs: NOW_MS - 1 }];

const trio = granted(withReport(running(automatic), 'pg1', { taskId: 't1' }), LEASED);
const REQUIRED = { mode: 'any', number: 1, durability: 'required' } as const;
const sync = { wanted: { number: 1, names: ['pg2', 'pg3'] }, barrier: null };
const synchronous = withState(trio, { sync: { ...sync, guaranteed: sync.wanted } });
/** Disconnects both standbys from the primary. */
const unstreamed = (situation: ClusterSnapshot): ClusterSnapshot =>
  ['pg2', 'pg3'].reduce((before, server) => {
    const { postgres } = before.observation.reports[server]!.report;
    return withReport(before, server, { postgres: { ...postgres, receiver: null } as never });
  }, situation);
const streaming = (situation: ClusterSnapshot, server: string): ClusterSnapshot => {
  const { postgres } = situation.observation.reports[server]!.report;
  const receiver = { status: 'streaming', host: 'pg1' };
  return withReport(situation, server, { postgres: { ...postgres, receiver } as never });
};
const silent = unstreamed(withReport(trio, 'pg1', null));
const lost = granted(silent, OVER);
/** The cluster after `failover-begin` has been applied. */
const electing = afterRecord(lost);
const callId = electing.state!.change!.id;
const task = (state: string): ObservedTask => ({
  id: 't1',
  service: 'pgswarm-orders-pg1',
  nodeId: 'id-n1',
  state,
  desiredState: 'shutdown',
  error: null,
  createdAt: '',
});

/** PostgreSQL is still stopped one second after the primary received its assignment. */
function justTold(situation: ClusterSnapshot, problem: ServerProblem | null): ClusterSnapshot {
  const postgres = stoppedReport('in production');
  const stopped = withReport(situation, 'pg1', { postgres, problem });
  const observation = { ...stopped.observation, primaryTaskSinceMs: NOW_MS - 1000 };
  return { ...stopped, observation };
}

const answering = (
  situation: ClusterSnapshot,
  server: string,
  postgres: object = {},
): ClusterSnapshot => {
  const { report } = situation.observation.reports[server]!;
  return withReport(situation, server, {
    currentAssignment: { ...report.currentAssignment!, rollCall: callId },
    postgres: { ...report.postgres, ...postgres },
  });
};
const answered = answering(answering(electing, 'pg2'), 'pg3');
const bothDamaged = (situation: ClusterSnapshot): ClusterSnapshot =>
  ['pg2', 'pg3'].reduce(
    (now, server) =>
      withReport(now, server, {
        findings: [{ type: 'DataIntact', reason: 'ChecksumFailures', message: 'page 7' }],
      }),
    situation,
  );
const observing = (
  situation: ClusterSnapshot,
  changes: Partial<ClusterSnapshot['observation']>,
): ClusterSnapshot => ({ ...situation, observation: { ...situation.observation, ...changes } });
const unanswering = withReport(trio, 'pg1', {
  postgres: stoppedReport('in production'),
  problem: { reason: 'NotAnswering', message: 'timeout expired' },
});
const withStopEvidence = (
  situation: ClusterSnapshot,
  stopEvidence: string | null,
): ClusterSnapshot =>
  withState(situation, { change: { ...situation.state!.change!, stopEvidence } });
const THREE = ['pg1', 'pg2', 'pg3'];
const withRoom = (
  situation: ClusterSnapshot,
  server: string,
  freeBytes: number,
): ClusterSnapshot => {
  const { postgres } = situation.observation.reports[server]!.report;
  return withReport(situation, server, { postgres: { ...postgres, freeBytes } as never });
};
const FULL: VolumeSpace = { sizeBytes: 1e9, freeBytes: 5e7, fullInMs: null, stage: 'full' };
const far = { receivedLsn: '0/9000000', replayedLsn: '0/9000000' };
const near = { receivedLsn: '0/3000100', replayedLsn: '0/3000100' };
/** The old primary reports again and has stopped as the failover instructed. */
const returned = (situation: ClusterSnapshot, endLsn: string, timeline = 1): ClusterSnapshot => {
  const { report } = trio.observation.reports['pg1']!;
  const currentAssignment = {
    ...report.currentAssignment!,
    task: 'stop',
    rollCall: callId,
    contract: null,
  } as const;
  const reports = {
    ...situation.observation.reports,
    pg1: {
      report: {
        ...report,
        currentAssignment,
        postgres: stoppedReport('shut down', endLsn, timeline),
      },
      seenAtMs: NOW_MS,
    },
  };
  return { ...situation, observation: { ...situation.observation, reports } };
};
const request = (changes: Partial<PromotionRequest> = {}): PromotionRequest => ({
  to: 'pg2',
  at: '',
  by: 'ada',
  waitMs: 3_600_000,
  acceptsLoss: false,
  primaryIsDead: false,
  ...changes,
});
const override = {
  number: 1,
  declared: 'pg1',
  from: 'pg1',
  to: 'pg2',
  reason: 'its lease is over',
  at: '2026-01-01T00:00:00.000Z',
};

/** Advances past the wait for slow standbys. */
const later = (situation: ClusterSnapshot): ClusterSnapshot => ({
  ...situation,
  observation: { ...situation.observation, phaseSinceMs: NOW_MS - 5000 },
});
const confirming = (situation: ClusterSnapshot, changes: object = {}): ClusterSnapshot => {
  const contract = assignedLeaseContract({ state: situation.state! });
  const { currentAssignment } = situation.observation.reports['pg1']!.report;
  return withReport(situation, 'pg1', {
    currentAssignment: { ...currentAssignment!, contract, ...changes },
  });
};
const withOnePeer = withState(trio, { contract: { ttlMs: 5000, peers: ['pg2'] } });
/** Makes the primary require a promise from every peer. */
const needingAll = (situation: ClusterSnapshot): ClusterSnapshot =>
  withState(situation, { contract: { ttlMs: 5000, peers: ['pg2', 'pg3'] } });

interface Case {
  readonly name: string;
  readonly situation: ClusterSnapshot;
  readonly rule: string;
  readonly because?: RegExp;
}

const CRASH: PostgresInterruption = {
  ...{ id: 'boot.1', reason: 'Crashed', message: 'exited unexpectedly: signal SIGKILL' },
};

const CASES: readonly Case[] = [
  { name: 'healthy cluster', situation: trio, rule: 'steady' },

  // ── lost, or not ──
  { name: 'unreachable primary with a valid lease', situation: silent, rule: 'primary-silent' },
  { name: 'unreachable primary with an expired lease', situation: lost, rule: 'failover-begin' },
  {
    name: 'expired lease, but every peer has an active promise',
    situation: ['pg2', 'pg3'].reduce(
      (now, server) => withReport(now, server, { promiseLeftMs: 3000 }),
      lost,
    ),
    rule: 'failover-in-doubt',
    because:
      /^pg1 may still be accepting writes .* a response from pg2 and pg3\. If you are sure that pg1 is down, /,
  },
  {
    name: 'expired lease, one active promise, and the primary may skip a peer',
    situation: withReport(lost, 'pg2', { promiseLeftMs: 3000 }),
    rule: 'failover-in-doubt',
    because: /requires a response from pg2\./,
  },
  {
    name: 'expired lease, one active promise, and the primary needs both',
    situation: needingAll(withReport(lost, 'pg2', { promiseLeftMs: 3000 })),
    rule: 'failover-begin',
  },
  {
    name: 'expired lease and an unreachable peer',
    situation: withReport(lost, 'pg3', null),
    rule: 'failover-in-doubt',
    because: /requires a response from pg3\./,
  },
  {
    name: "expired lease and an unreachable peer, but a synchronous primary's container has exited",
    situation: withState(withReport(withSwarm(lost, { tasks: [task('failed')] }), 'pg3', null), {
      sync: { ...sync, guaranteed: { number: 1, names: ['pg2'] } },
    }),
    rule: 'failover-in-doubt',
  },
  {
    name: 'promotion requested while a peer is unreachable',
    situation: withState(withReport(lost, 'pg3', null), { request: request() }),
    rule: 'failover-in-doubt',
  },
  {
    name: 'promotion requested with --primary-is-dead while a peer is unreachable',
    situation: withState(withReport(lost, 'pg3', null), {
      request: request({ primaryIsDead: true }),
    }),
    rule: 'failover-begin',
  },
  {
    name: 'unreachable primary that may not require a lease',
    situation: withState(lost, { contract: null }),
    rule: 'primary-silent',
  },
  {
    name: 'expired lease in manual failover mode',
    situation: withSpec(lost, { failover: { ...automatic.failover, mode: 'manual' } }),
    rule: 'contract-narrow',
  },
  {
    name: 'expired lease within failover.delay',
    situation: withSpec(lost, { failover: { ...automatic.failover, delayMs: 5000 } }),
    rule: 'primary-silent',
  },
  {
    name: 'expired lease just after an operator takeover',
    situation: {
      ...lost,
      observation: { ...lost.observation, leadingSinceMs: NOW_MS - 1000 },
    },
    rule: 'primary-silent',
  },
  {
    name: 'fenced primary',
    situation: withState(lost, { fenced: ['pg1'] }),
    rule: 'primary-fenced',
  },
  {
    name: 'container exit reported before the lease expires',
    situation: withSwarm(silent, { tasks: [task('failed')] }),
    rule: 'primary-silent',
  },
  {
    name: 'long crash recovery with synchronous replication',
    situation: withReport(synchronous, 'pg1', {
      postgres: { state: 'starting', recoveryBytes: 4 * 1024 ** 3 },
    }),
    rule: 'failover-begin',
    because: /crash recovery/,
  },
  {
    name: 'long crash recovery with asynchronous replication',
    situation: withReport(trio, 'pg1', {
      postgres: { state: 'starting', recoveryBytes: 4 * 1024 ** 3 },
    }),
    rule: 'primary-silent',
  },
  {
    name: 'short crash recovery',
    situation: withReport(synchronous, 'pg1', {
      postgres: { state: 'starting', recoveryBytes: 1024 ** 2 },
    }),
    rule: 'primary-silent',
  },
  {
    name: 'primary persistently fails to start',
    situation: withReport(trio, 'pg1', { postgres: stoppedReport('in production') }),
    rule: 'failover-begin',
    because: /cannot run/,
  },
  {
    name: 'primary fails to start while another server is due to restart',
    situation: withState(
      withReport(trio, 'pg1', { postgres: stoppedReport('in production') }),
      restarting(['pg3', 'pg1']),
    ),
    rule: 'failover-begin',
  },
  {
    name: 'primary reports a startup failure during its own restart',
    situation: withState(
      withReport(trio, 'pg1', {
        postgres: stoppedReport('shut down'),
        problem: { reason: 'StartFailed', message: 'no memory' },
        restartedFor: 'r',
      }),
      restarting(['pg1']),
    ),
    rule: 'failover-begin',
    because: /cannot run: no memory/,
  },
  {
    name: 'primary stopped for a planned restart',
    situation: withState(
      withReport(trio, 'pg1', { postgres: stoppedReport('shut down'), restartedFor: 'r' }),
      restarting(['pg1']),
    ),
    rule: 'restart-waits',
  },
  {
    name: 'primary has just returned and received its assignment',
    situation: justTold(trio, null),
    rule: 'primary-silent',
  },
  {
    name: 'full volume prevents startup, with synchronous replication',
    situation: justTold(synchronous, { reason: 'DataVolumeFull', message: 'no room' }),
    rule: 'failover-begin',
  },
  {
    name: 'full volume prevents startup, with asynchronous replication',
    situation: justTold(trio, { reason: 'DataVolumeFull', message: 'no room' }),
    rule: 'primary-silent',
  },
  {
    name: 'no standby is eligible',
    situation: withState(lost, { fenced: ['pg2', 'pg3'] }),
    rule: 'failover-impossible',
  },
  {
    name: 'no standby is reporting',
    situation: withReport(withReport(lost, 'pg2', null), 'pg3', null),
    rule: 'failover-in-doubt',
  },

  // ── the roll call ──
  {
    name: 'no standby has answered the roll call',
    situation: electing,
    rule: 'failover-await',
    because: /pg2: the server has not reported its WAL position/,
  },
  {
    name: 'one of two standbys has answered',
    situation: answering(electing, 'pg2'),
    rule: 'failover-await',
  },
  { name: 'all standbys have answered', situation: answered, rule: 'failover-promote' },
  {
    name: 'an unreachable standby could be extending the lease',
    situation: later(withReport(answered, 'pg3', null)),
    rule: 'failover-await',
    because:
      /a response from pg3\. If you are sure that pg1 is down, run: pgswarm promote orders pg2 --primary-is-dead/,
  },
  {
    name: 'a standby is unreachable, but the primary needs every promise',
    situation: needingAll(later(withReport(answered, 'pg3', null))),
    rule: 'failover-promote',
  },
  {
    name: 'a standby is unreachable, but a user confirms that the primary is dead',
    situation: withState(later(withReport(answered, 'pg3', null)), {
      request: request({ primaryIsDead: true }),
    }),
    rule: 'failover-promote',
  },
  {
    name: 'a fenced standby answers before its promise expires',
    situation: later(
      withReport(answered, 'pg3', {
        currentAssignment: {
          ...answered.observation.reports['pg3']!.report.currentAssignment!,
          task: 'stop',
        },
        postgres: stoppedReport('shut down in recovery'),
        promiseLeftMs: 3000,
      }),
    ),
    rule: 'failover-await',
    because: /requires a response from pg3/,
  },
  {
    name: 'the only standby answers but keeps streaming, as earlier versions do',
    situation: withReport(streaming(answering(electing, 'pg2'), 'pg2'), 'pg3', null),
    rule: 'failover-await',
    because: /pg2: the standby is still streaming from the old primary/,
  },
  {
    name: 'a synchronous standby is still replaying local WAL',
    situation: answering(withState(answered, { sync: synchronous.state!.sync }), 'pg3', {
      receivedLsn: null,
    }),
    rule: 'failover-await',
    because: /pg3: the standby is replaying local WAL after a restart/,
  },
  {
    name: 'the most advanced standby wins',
    situation: answering(answered, 'pg3', far),
    rule: 'failover-promote',
    because: /pg3 has received/,
  },
  ...[
    { name: 'the smaller replay backlog breaks a tie', replayedLsn: '0/1000000', winner: 'pg3' },
    { name: 'a momentary replay lag is ignored', replayedLsn: '0/FFFFF000', winner: 'pg2' },
  ].map(({ name, replayedLsn, winner }) => ({
    name,
    situation: answering(answering(electing, 'pg2', { receivedLsn: '1/0', replayedLsn }), 'pg3', {
      receivedLsn: '1/0',
      replayedLsn: '1/0',
    }),
    rule: 'failover-promote',
    because: new RegExp(`${winner} has received`),
  })),
  {
    name: 'priority breaks a tie',
    situation: withSpec(answered, {
      failover: { ...automatic.failover, priorities: { pg3: 200 } },
    }),
    rule: 'failover-promote',
    because: /pg3 has received/,
  },
  {
    name: 'the old primary can still write',
    situation: granted(withStopEvidence(answered, null), LEASED),
    rule: 'failover-await',
    because: /may still be accepting writes/,
  },
  {
    name: 'the lease expired after the roll call began',
    situation: withStopEvidence(answered, null),
    rule: 'failover-count-again',
    because: /the lease held by pg1 has expired/,
  },
  {
    name: 'the old primary confirmed its shutdown before the lease expired',
    situation: granted(returned(withStopEvidence(answered, null), '0/3000000'), LEASED),
    rule: 'failover-count-again',
    because: /pg1 has stopped/,
  },
  {
    name: 'both standbys are waiting for their promises to expire',
    situation: ['pg2', 'pg3'].reduce(
      (now, server) => withReport(now, server, { promiseLeftMs: 3000 }),
      electing,
    ),
    rule: 'failover-await',
    because: /pg3: .* extended the primary's lease/,
  },
  {
    name: 'only damaged standbys remain shortly after the failure',
    situation: observing(bothDamaged(answered), { phaseSinceMs: NOW_MS - 19_000 }),
    rule: 'failover-await',
    because: /waiting briefly for pg1 to return, because pg2 has damaged pages/,
  },
  {
    name: 'only damaged standbys remain, and the old primary does not return',
    situation: observing(bothDamaged(answered), { phaseSinceMs: NOW_MS - 20_000 }),
    rule: decide(answered).rule,
  },
  {
    name: 'the old primary returns from a crash while only damaged standbys remain',
    situation: returned(bothDamaged(answered), '0/1000000'),
    rule: 'failover-undo',
  },
  {
    name: 'no server could be queried, and the standbys have only just recovered',
    situation: observing(unanswering, { unansweredAtMs: { pg2: NOW_MS - 9999, pg3: NOW_MS - 1 } }),
    rule: 'primary-silent',
  },
  {
    name: 'the primary cannot be queried, because a catalog is locked',
    situation: withReport(unanswering, 'pg1', { findings: [CATALOG_LOCKED] }),
    rule: 'primary-silent',
  },
  {
    name: 'the primary cannot be queried, because sessions have filled the lock table',
    situation: withReport(unanswering, 'pg1', {
      problem: explainQueryFailure('out of shared memory'),
    }),
    rule: 'primary-silent',
  },
  {
    name: 'the primary cannot be queried, and a standby has recovered for ten seconds',
    situation: observing(unanswering, { unansweredAtMs: { pg2: NOW_MS - 10_000, pg3: NOW_MS } }),
    rule: 'failover-begin',
  },
  {
    name: 'the old primary returns with unreplicated WAL',
    situation: returned(answered, '0/A000000'),
    rule: 'failover-undo',
  },
  {
    name: 'an unusable primary returns and no candidate is reachable',
    situation: ['pg2', 'pg3'].reduce(
      (now, server) => withReport(now, server, null),
      withState(returned(answered, '0/3000000'), {
        change: { ...answered.state!.change!, cause: 'unusable' },
      }),
    ),
    rule: 'failover-undo',
  },
  {
    name: 'the old primary returns slightly ahead of the best standby',
    situation: returned(answered, '0/3000100'),
    rule: 'failover-undo',
  },
  {
    name: 'an unusable primary is replaced even if it is ahead',
    situation: withState(returned(answered, '0/3000100'), {
      change: { ...answered.state!.change!, cause: 'unusable' },
    }),
    rule: 'failover-promote',
  },
  {
    name: 'the old primary returns and the candidates cannot start without it',
    situation: ['pg2', 'pg3'].reduce<ClusterSnapshot>(
      (now, server) => withReport(now, server, { postgres: stoppedReport('shut down') }),
      returned(answered, '0/3000000'),
    ),
    rule: 'failover-undo',
  },
  {
    name: 'the old primary returns and the candidates never finish starting',
    situation: ['pg2', 'pg3'].reduce<ClusterSnapshot>(
      (now, server) =>
        withReport(now, server, { postgres: { state: 'starting', recoveryBytes: null } }),
      {
        ...returned(electing, '0/3000000'),
        observation: {
          ...returned(electing, '0/3000000').observation,
          phaseSinceMs: NOW_MS - 7000,
        },
      },
    ),
    rule: 'failover-undo',
  },
  {
    name: 'all standbys exceed the lag limit',
    situation: withState(answered, {
      change: { ...answered.state!.change!, knownLsn: '0/9000000' },
    }),
    rule: 'failover-no-candidate',
    because: /pg2: the standby is .* behind the primary/,
  },
  {
    name: 'all standbys exceed the lag limit and a user accepts the loss',
    situation: withState(answered, {
      change: { ...answered.state!.change!, knownLsn: '0/9000000' },
      request: request({ acceptsLoss: true }),
    }),
    rule: 'failover-promote',
    because: /pg2 has received/,
  },
  {
    name: 'the synchronous quorum is not met',
    situation: withReport(
      withState(answered, { sync: { ...sync, guaranteed: sync.wanted } }),
      'pg3',
      null,
    ),
    rule: 'failover-no-candidate',
    because: /pg3/,
  },
  {
    name: 'synchronous replication is not guaranteed yet',
    situation: withDurability(
      withState(answered, { sync: { ...sync, guaranteed: null } }),
      REQUIRED,
    ),
    rule: 'failover-no-candidate',
  },
  {
    name: 'an edit has declared synchronous replication, which is not in force yet',
    situation: withSpec(withState(answered, { sync: { ...sync, guaranteed: null } }), {
      replication: { synchronous: REQUIRED },
    }),
    rule: 'failover-no-candidate',
  },
  {
    name: 'all synchronous standbys have answered, one is ahead',
    situation: answering(
      withState(answered, { sync: { ...sync, guaranteed: sync.wanted } }),
      'pg3',
      near,
    ),
    rule: 'failover-promote',
    because: /pg3 has received/,
  },
  {
    name: "no standby is on the primary's timeline",
    situation: withState(answered, { timeline: 5 }),
    rule: 'failover-no-candidate',
    because: /on timeline 1, but the primary's timeline is 5/,
  },
  {
    name: "one standby is on the primary's unrecorded timeline, and the other has a higher LSN",
    situation: answering(
      answering(answered, 'pg2', { ...far, upstreamLsn: far.receivedLsn }),
      'pg3',
      { timeline: 2 },
    ),
    rule: 'failover-promote',
    because: /pg3 has received/,
  },
  {
    name: 'the primary returns on an unrecorded timeline, and a standby has a higher LSN',
    situation: returned(answering(answered, 'pg2', near), '0/3000080', 2),
    rule: 'failover-undo',
  },
  {
    name: 'the new primary fails during promotion',
    situation: granted(withReport(afterRecord(answered), 'pg2', null), OVER),
    rule: 'failover-begin',
    because: /pg2 is unavailable/,
  },

  // ── by hand ──
  {
    name: 'a user confirms that a primary without a lease is dead',
    situation: withState(
      withSpec(silent, { failover: { ...automatic.failover, mode: 'manual' } }),
      {
        contract: null,
        request: request({ primaryIsDead: true }),
      },
    ),
    rule: 'failover-begin',
    because: /a user requested/,
  },
  {
    name: 'the primary differs from the declared primary',
    situation: withState(withSpec(trio, { primary: 'pg2' }), {
      override: { ...override, declared: 'pg2', to: 'pg1' },
    }),
    rule: 'primary-diverged',
    because: /primary: pg1.*pgswarm promote orders pg2/,
  },
  {
    name: 'the spec declares a third server as primary',
    situation: withState(withSpec(trio, { primary: 'pg3' }), {
      override: { ...override, declared: 'pg2', to: 'pg1' },
    }),
    rule: 'override-over',
  },
  {
    name: 'the spec adopts the new primary',
    situation: withState(trio, { override: { ...override, declared: 'pg2', to: 'pg1' } }),
    rule: 'override-over',
    because: /the current primary pg1 matches the cluster file/,
  },
  {
    name: 'the override was cleared after a third server was declared primary',
    situation: afterRecord(
      withState(withSpec(trio, { primary: 'pg3' }), {
        override: { ...override, declared: 'pg2', to: 'pg1' },
      }),
    ),
    rule: 'switchover-begin',
    because: /pg3/,
  },
  {
    name: 'the declared primary has been back for long enough',
    situation: {
      ...withState(
        withSpec(trio, {
          primary: 'pg2',
          failover: { ...automatic.failover, failback: 'auto' },
        }),
        { override: { ...override, declared: 'pg2', to: 'pg1' } },
      ),
      observation: { ...trio.observation, streamingSinceMs: { pg2: NOW_MS - 301_000 } },
    },
    rule: 'switchover-begin',
    because: /failback/,
  },
  {
    name: "the primary's container is shutting down",
    situation: withReport(trio, 'pg1', { isLeaving: true }),
    rule: 'switchover-begin',
    because: /is shutting down/,
  },
  {
    name: "the primary's volume is full and a standby has disk space",
    situation: withRoom(withRoom(trio, 'pg1', 1024), 'pg3', 1024 ** 3),
    rule: 'switchover-begin',
    because: /pg3 .* the data volume for pg1 is full/,
  },
  {
    name: 'the primary is read-only for lack of disk space and a standby has enough',
    situation: withReport(withRoom(trio, 'pg3', 1024 ** 3), 'pg1', { dataVolume: FULL }),
    rule: 'switchover-begin',
    because: /pg3 .* the data volume for pg1 is full/,
  },
  {
    name: 'the primary is read-only and the standby is also low on disk space',
    situation: withReport(
      withReport(withRoom(trio, 'pg3', 1024 ** 3), 'pg1', { dataVolume: FULL }),
      'pg3',
      { dataVolume: { ...FULL, stage: 'short' } },
    ),
    rule: 'volume-full',
  },
  {
    name: "the primary's volume is full, and the declared primary cannot take over",
    situation: withState(
      withSpec(withRoom(withRoom(trio, 'pg1', 1024), 'pg3', 1024 ** 3), { primary: 'pg2' }),
      {
        abortedSwitchover: {
          generation: trio.record.generation + 1,
          to: 'pg2',
          attempts: 1,
          at: trio.now,
          because: 'it lagged',
        },
      },
    ),
    rule: 'switchover-begin',
    because: /pg3 .* the data volume for pg1 is full/,
  },
  {
    name: "the declared primary's volume is full",
    situation: withSpec(withRoom(trio, 'pg2', 1024), { primary: 'pg2' }),
    rule: 'volume-full',
  },
  {
    name: 'all data volumes are full',
    situation: THREE.reduce((now, server) => withRoom(now, server, 1024), trio),
    rule: 'volume-full',
    because: /data on n1 is full \(1kB left\)/,
  },
  {
    name: 'a user requests a different primary',
    situation: withState(trio, { request: request({ to: 'pg3' }) }),
    rule: 'switchover-begin',
    because: /pg3 .* requested by ada/,
  },
  {
    name: 'paused while the primary is lost',
    situation: withState(lost, { paused: { since: 'noon', by: 'ada' } }),
    rule: 'paused',
    because: /paused by ada/,
  },

  // ── what the record relies on ──
  {
    name: 'a peer is removed while the primary needs every promise',
    situation: withSpec(needingAll(trio), { servers: automatic.servers.slice(0, 2) }),
    rule: 'contract-narrow',
  },
  {
    name: 'a peer is removed and the primary must first stop skipping peers',
    situation: afterRecord(withSpec(trio, { servers: automatic.servers.slice(0, 2) })),
    rule: 'member-retained',
  },
  {
    name: 'a peer is removed and the primary has stopped skipping peers',
    situation: confirming(afterRecord(withSpec(trio, { servers: automatic.servers.slice(0, 2) }))),
    rule: 'contract-widen',
    because: /failover candidates: pg2\)$/,
  },
  {
    name: 'skipping is enabled once there are two peers',
    situation: needingAll(trio),
    rule: 'contract-narrow',
    because: /lease extensions tolerate 1 unreachable standby\)$/,
  },
  {
    name: 'another peer is streaming',
    situation: withOnePeer,
    rule: 'contract-offer',
  },
  {
    name: 'the primary has confirmed another peer',
    situation: confirming(afterRecord(withOnePeer)),
    rule: 'contract-widen',
  },
  ...Object.entries({
    term: { term: 0 },
    leader: { leaderEpoch: 0 },
    revision: { contract: { ttlMs: 5000, peers: ['pg2', 'pg3'], revision: 1 } },
  }).map(([what, changes]) => ({
    name: `the primary has confirmed another peer for an earlier ${what}`,
    situation: confirming(afterRecord(withOnePeer), changes),
    rule: 'steady',
  })),
  {
    name: 'the timeline is not recorded yet',
    situation: withState(trio, { timeline: null }),
    rule: 'record-timeline',
  },
  {
    name: 'a server has measured a loss',
    situation: withReport(trio, 'pg2', {
      divergence: {
        term: 1,
        timeline: 1,
        fromLsn: '0/3000000',
        toLsn: '0/3000100',
        bytes: 256,
        transactions: 2,
        firstCommitAt: null,
        lastCommitAt: null,
        keptIn: 'diverged/x',
      },
    }),
    rule: 'record-loss',
    because: /2 transactions/,
  },
  {
    name: 'PostgreSQL has crashed on a server',
    situation: withReport(trio, 'pg2', { interruptions: [CRASH] }),
    rule: 'note-interruption',
    because: /^PostgreSQL on pg2 exited unexpectedly/,
  },
  {
    name: 'a crash is already recorded',
    situation: withReport(withState(trio, { interruptions: { pg2: CRASH.id } }), 'pg2', {
      interruptions: [CRASH],
    }),
    rule: 'steady',
  },
];

/** The ID prefixes of the rules that this file covers. */
const SUBJECT = [
  'volume-full',
  'failover-',
  'contract-',
  'record-loss',
  'record-timeline',
  'note-interruption',
  'primary-diverged',
  'override-over',
];

describe('failover', () => {
  for (const { name, situation, rule, because } of CASES) {
    it(`${name}: ${rule}`, () => {
      const decision = decide(situation);
      expect(decision.rule, decision.because).to.equal(rule);
      if (because !== undefined) expect(decision.because).to.match(because);
    });
  }

  it('has a case for every rule', () => {
    const ids = RULES.map(({ id }) => id).filter((id) => SUBJECT.some((s) => id.startsWith(s)));
    const missing = ids.filter((id) => CASES.every(({ rule }) => rule !== id));
    expect(missing).to.deep.equal([]);
  });

  it('stops the old primary and starts the roll call with the first write', () => {
    const view = buildClusterView(electing, electing.state!);
    const tasks = view.servers.map((server) => buildAssignment(view, server));
    expect(tasks.map(({ task: { kind } }) => kind)).to.deep.equal(['stop', 'standby', 'standby']);
    expect(tasks.map(({ rollCall }) => rollCall)).to.deep.equal([callId, callId, callId]);
  });

  it('records an unknown loss in the write that names the new primary', () => {
    const { losses } = afterRecord(answered).state!;
    expect(losses).to.have.length(1);
    expect(losses[0]).to.include({ term: 1, server: 'pg1', measured: null });
  });

  it("does not measure the next failover's lag against the primary before the last", () => {
    const promoting = afterRecord(answered);
    const change = { ...promoting.state!.change!, knownLsn: far.receivedLsn };
    const failed = granted(withReport(withState(promoting, { change }), 'pg2', null), OVER);
    expect(afterRecord(failed).state!.change).to.include({
      from: 'pg2',
      knownLsn: change.shutdownLsn,
    });
  });

  it('gives the new primary its contract, its term and the override in one write', () => {
    const { state } = afterRecord(answered);
    expect(state).to.deep.include({ term: 2, primary: 'pg2' });
    expect(state!.contract).to.deep.equal({ ttlMs: 5000, peers: ['pg3'] });
    expect(state!.override).to.deep.include({ declared: 'pg1', to: 'pg2', number: 1 });
  });

  // Regression test: a node returned, the Raft election took 20 s, and Swarm replaced the old
  // primary's container. That server had not streamed yet, but its missing promise stopped the
  // healthy new primary.
  describe('a rejoining old primary', () => {
    const peers = (...names: string[]) => ({ ttlMs: 5000, peers: names });
    /** Sets the peers known to the new primary pg1, and whether pg2 streams from it. */
    const failedOver = (told: readonly string[], isStreaming: boolean): ClusterSnapshot => {
      const { report } = trio.observation.reports['pg1']!;
      const currentAssignment = { ...report.currentAssignment!, contract: peers(...told) };
      const alone = { ...report.postgres, standbys: [] } as Report['postgres'];
      return withState(
        withReport(trio, 'pg1', {
          currentAssignment,
          postgres: isStreaming ? report.postgres : alone,
        }),
        { contract: peers('pg3') },
      );
    };
    const peersOf = (situation: ClusterSnapshot): readonly string[] | undefined =>
      desiredLeaseContract(buildClusterView(situation, situation.state!))?.peers;

    it('is not asked for promises before it streams', () => {
      expect(peersOf(failedOver(['pg3'], false))).to.deep.equal(['pg3']);
      expect(peersOf(failedOver(['pg3'], true))).to.deep.equal(['pg2', 'pg3']);
    });

    it('remains a peer once it has been offered to the primary, even if streaming stops', () => {
      const { contractHandshake } = afterRecord(failedOver(['pg3'], true)).state!;
      expect(
        peersOf(withState(failedOver(['pg3'], false), { contractHandshake: contractHandshake! })),
      ).to.deep.equal(['pg2', 'pg3']);
    });

    it('is promoted only if a user confirms that the primary is dead', () => {
      const alone = withReport(withReport(failedOver(['pg3'], false), 'pg1', null), 'pg3', null);
      const fitWhen = (primaryIsDead: boolean): readonly string[] => {
        const asked = withState(alone, { request: request({ acceptsLoss: true, primaryIsDead }) });
        return evaluateFailoverCandidates(buildClusterView(asked, asked.state!)).eligible.map(
          ({ server }) => server.name,
        );
      };
      expect(fitWhen(false)).to.deep.equal([]);
      expect(fitWhen(true)).to.deep.equal(['pg2']);
    });
  });

  // The CLI normally withdraws an unfulfilled request, but it may be disconnected first.
  describe('a promotion request', () => {
    const TERMS = { acceptsLoss: true, primaryIsDead: true };
    const at = new Date(Date.parse(trio.now) - 61_000).toISOString();
    const byHand = (changes: Partial<PromotionRequest>): ClusterSnapshot =>
      afterRecord(withState(lost, { request: request(changes) }));
    const bothAnswer = (situation: ClusterSnapshot): ClusterSnapshot =>
      answering(answering(situation, 'pg2'), 'pg3');

    it('is cleared when the new primary is recorded, so that another failover can follow', () => {
      const named = afterRecord(bothAnswer(byHand(TERMS)));
      expect(named.state).to.deep.include({ primary: 'pg2', request: null });
      expect(decide(granted(withReport(named, 'pg2', null), OVER)).rule).to.equal('failover-begin');
    });

    it('loses its force flags when the primary changes', () => {
      const furthest = answering(bothAnswer(byHand({ primaryIsDead: true })), 'pg3', far);
      const named = afterRecord(furthest);
      expect(named.state).to.deep.include({ primary: 'pg3', request: request() });
    });

    for (const terms of [{}, { acceptsLoss: true }, TERMS]) {
      it(`is rejected if the old primary recovers: ${JSON.stringify(terms)}`, () => {
        const back = returned(bothAnswer(byHand(terms)), '0/3000100');
        expect(decide(back).rule).to.equal('failover-undo');
        const after = afterRecord(back);
        expect(after.state).to.deep.include({ change: null, request: null });
        expect(after.state!.abortedSwitchover).to.deep.include({ to: 'pg2' });
        expect(decide(after).rule).to.equal('primary-silent');
      });
    }

    it('succeeds if the old primary is reporting but cannot start', () => {
      const problem = { reason: 'StartFailed', message: 'no checkpoint record' } as const;
      const broken = withReport(unstreamed(trio), 'pg1', {
        postgres: stoppedReport('in production'),
        problem,
      });
      const asked = afterRecord(withState(broken, { request: request(TERMS) }));
      const back = returned(bothAnswer(asked), '0/3000100');
      expect(decide(back).rule).to.equal('failover-promote');
    });

    describe('while the primary is fenced', () => {
      const { report } = trio.observation.reports['pg1']!;
      const kept = withReport(
        withState(unstreamed(trio), { fenced: ['pg1'], contract: null }),
        'pg1',
        {
          currentAssignment: { ...report.currentAssignment!, task: 'stop', contract: null },
          postgres: stoppedReport('shut down'),
        },
      );
      const asked = (terms: Partial<PromotionRequest>, endLsn: string): ClusterSnapshot => {
        const begun = afterRecord(withState(kept, { request: request(terms) }));
        expect(begun.state!.change?.phase).to.equal('electing');
        return withStopEvidence(returned(bothAnswer(begun), endLsn), 'pg1 has stopped');
      };

      it('succeeds for a standby that has all WAL', () => {
        expect(decide(kept).rule).to.equal('primary-fenced');
        expect(decide(asked({}, '0/3000000')).rule).to.equal('failover-promote');
      });

      it('is rejected if it would lose data, unless the loss is accepted', () => {
        const refused = decide(asked({}, '0/3000100'));
        expect(refused.rule).to.equal('failover-undo');
        expect(refused.because).to.equal('pg1 is fenced and remains the primary');
        expect(decide(afterRecord(asked({}, '0/3000100'))).rule).to.equal('primary-fenced');
        expect(decide(asked({ acceptsLoss: true }, '0/3000100')).rule).to.equal('failover-promote');
      });
    });

    for (const [name, terms, isOver] of [
      ['--primary-is-dead', { primaryIsDead: true }, true],
      ['an old --accept-data-loss', { acceptsLoss: true, at }, true],
      ['a recent --accept-data-loss', { acceptsLoss: true, at: trio.now }, false],
    ] as const) {
      it(`${isOver ? 'drops' : 'keeps'} ${name} if the primary is running`, () => {
        const asked = withState(trio, { request: request({ to: 'pg3', ...terms }) });
        expect(decide(asked).rule).to.equal(isOver ? 'promotion-terms-over' : 'switchover-begin');
        if (!isOver) return;
        const after = afterRecord(asked).state!;
        expect(after.request).to.deep.include({ acceptsLoss: false, primaryIsDead: false });
      });
    }
  });

  it('explains why each server is ineligible', () => {
    const situation = withReport(withState(trio, { fenced: ['pg3'] }), 'pg2', { isLeaving: true });
    const { eligible, rejected } = evaluateFailoverCandidates(
      buildClusterView(situation, situation.state!),
    );
    expect(eligible).to.deep.equal([]);
    expect(rejected.map(({ server, because }) => `${server}: ${because}`)).to.deep.equal([
      "pg2: the server's container is shutting down",
      'pg3: the server was fenced with `pgswarm fence`',
    ]);
  });

  it('prefers a standby with free disk space, unless it has less WAL', () => {
    const best = (situation: ClusterSnapshot): string | undefined =>
      evaluateFailoverCandidates(buildClusterView(situation, situation.state!)).eligible[0]?.server
        .name;
    expect(best(answered)).to.equal('pg2');
    expect(best(withRoom(answered, 'pg2', 1e6))).to.equal('pg3');
    expect(best(withRoom(answering(answered, 'pg2', far), 'pg2', 1e6))).to.equal('pg2');
  });

  describe('whose promotion is forced', () => {
    const request = {
      to: 'pg2',
      at: trio.now,
      by: 'ada',
      waitMs: 3_600_000,
      acceptsLoss: true,
      primaryIsDead: true,
    };
    const forced = withState(answered, { request });

    it('names its problem instead of the same command if it cannot start', () => {
      const { because } = decide(
        withReport(forced, 'pg2', {
          postgres: { state: 'stopped', control: null, standbySignal: true },
          problem: { reason: 'DataVolumeFull', message: 'the data volume is full' },
        }),
      );
      expect(because).to.include('the data volume is full');
      expect(describeForcedPromotion(buildClusterView(forced, forced.state!))).to.equal('');
    });

    it('gets an estimate of the loss only if the end of its WAL is known', () => {
      const ahead = withState(forced, {
        change: { ...forced.state!.change!, knownLsn: '0/3000200' },
      });
      const estimate = (postgres: object): unknown =>
        afterRecord(answering(ahead, 'pg2', postgres)).state!.losses.map(
          (each) => each.estimatedBytes,
        );
      expect(estimate(near)).to.deep.equal([256]);
      expect(estimate({ ...near, receivedLsn: null })).to.deep.equal([null]);
    });
  });

  it('advises unfencing instead of a forced promotion if all standbys are fenced', () => {
    const advise = (fenced: string[]): string => {
      const situation = withState(trio, { fenced });
      return describeForcedPromotion(buildClusterView(situation, situation.state!));
    };
    expect(advise(['pg2', 'pg3'])).to.match(/: pgswarm unfence \w+ pg2$/);
    expect(advise(['pg3'])).to.include('--accept-data-loss');
  });

  it('never promotes a standby with stray WAL, regardless of its LSN', () => {
    const furthest = withReport(answering(answered, 'pg2', far), 'pg2', { strayLsn: '0/3000060' });
    const { eligible, rejected } = evaluateFailoverCandidates(
      buildClusterView(furthest, furthest.state!),
    );
    expect(eligible.map(({ server }) => server.name)).to.deep.equal(['pg3']);
    expect(rejected[0]?.because).to.equal(
      'the standby replayed WAL that its primary never wrote, starting at 0/3000060',
    );
  });

  it('does not wait for such a standby if its forced promotion cannot start it', () => {
    const postgres = { ...stoppedReport('shut down in recovery'), standbySignal: true };
    const stopped = withReport(answered, 'pg2', { postgres, strayLsn: '0/3000060' });
    const request = {
      to: 'pg2',
      at: stopped.now,
      by: 'ada',
      waitMs: 3_600_000,
      acceptsLoss: true,
      primaryIsDead: true,
    };
    const { rejected } = evaluateFailoverCandidates(
      buildClusterView(stopped, { ...stopped.state!, request }),
    );
    expect(rejected[0]).to.include({ server: 'pg2', isTransient: false });
    expect(rejected[0]?.because).to.match(/never wrote.* cannot be started$/);
  });
});

describe('a promotion with --primary-is-dead after the loss of two synchronous servers', () => {
  it('asks for --accept-data-loss instead of the option that was already given', () => {
    const { findings } = decide(
      withState(withReport(lost, 'pg3', null), {
        sync: synchronous.state!.sync,
        request: request({ primaryIsDead: true }),
      }),
    );
    const advice = findings.flatMap(({ because }) => /pgswarm promote.*/.exec(because) ?? []);
    expect(advice).to.deep.equal([
      'pgswarm promote orders SERVER --accept-data-loss --primary-is-dead',
      'pgswarm promote orders pg2 --primary-is-dead --accept-data-loss',
    ]);
  });
});

describe('a failover whose chosen server fails before its promotion', () => {
  /** pg2 is chosen because it has more WAL than pg3, and then falls silent. */
  function evaluate(names: readonly string[]): ReturnType<typeof evaluateFailoverCandidates> {
    const set = { number: 1, names };
    const ahead = withDurability(answering(answered, 'pg2', near), REQUIRED);
    const guaranteed = withState(ahead, {
      sync: { wanted: set, guaranteed: set, barrier: null },
    });
    const chosen = afterRecord(guaranteed);
    expect(chosen.state!.primary).to.equal('pg2');
    const failed = granted(withReport(chosen, 'pg2', null), OVER);
    return evaluateFailoverCandidates(buildClusterView(failed, failed.state!));
  }

  it('falls back to the only synchronous standby, which has every acknowledged commit', () => {
    expect(evaluate(['pg3']).eligible.map(({ server }) => server.name)).to.deep.equal(['pg3']);
  });

  it('rejects the other standby if the chosen server may have confirmed commits alone', () => {
    const { eligible, rejected } = evaluate(['pg2', 'pg3']);
    expect(eligible).to.deep.equal([]);
    expect(rejected.find(({ server }) => server === 'pg3')?.because).to.equal(
      'the server lacks WAL that the new primary had when it was chosen',
    );
  });
});

describe('decisions across timelines', () => {
  const viewOf = (situation: ClusterSnapshot): ClusterView =>
    buildClusterView(situation, situation.state!);
  const eligibleIn = (situation: ClusterSnapshot): readonly string[] =>
    evaluateFailoverCandidates(viewOf(situation)).eligible.map(({ server }) => server.name);
  /** pg2 has the highest LSN, but on the timeline that the other servers have left. */
  const forked = withState(
    answering(
      answering(answering(trio, 'pg1', { timeline: 2, standbys: [] }), 'pg3', { timeline: 2 }),
      'pg2',
      far,
    ),
    { timeline: 2 },
  );

  it('promote the synchronous standby, whatever LSN another branch has', () => {
    const set = { number: 1, names: ['pg2'] };
    const guaranteed = withState(answered, {
      sync: { wanted: set, guaranteed: set, barrier: null },
    });
    for (const position of [{ receivedLsn: '0/100', replayedLsn: '0/100' }, {}, near, far]) {
      expect(eligibleIn(answering(guaranteed, 'pg3', { ...position, timeline: 2 }))).to.deep.equal([
        'pg2',
      ]);
    }
  });

  it('are not blocked by a synchronous standby that is still on the previous timeline', () => {
    const set = { number: 1, names: ['pg2', 'pg3'] };
    const guaranteed = withState(answered, {
      sync: { wanted: set, guaranteed: set, barrier: null },
    });
    expect(eligibleIn(answering(guaranteed, 'pg3', { ...far, timeline: 2 }))).to.deep.equal([
      'pg3',
    ]);
  });

  it('do not let abandoned WAL satisfy failover.maxLag', () => {
    const lagging = answering(answered, 'pg3', { timeline: 2, upstreamLsn: far.receivedLsn });
    expect(eligibleIn(answering(lagging, 'pg2', far))).to.deep.equal([]);
  });

  it('do not take a higher LSN as proof of a lossless failover', () => {
    const situation = returned(answering(answered, 'pg2', { ...near, timeline: 2 }), '0/3000080');
    const { primary, losses } = afterRecord(situation).state!;
    expect([primary, losses.length]).to.deep.equal(['pg2', 1]);
  });

  it('tell the user that the loss of a forced promotion is unknown', () => {
    const view = viewOf(forked);
    expect(describeExpectedDataLoss(view, view.servers[1]!)[1]).to.contain(
      'pg2 is on timeline 1, so the amount of data loss cannot be estimated',
    );
  });

  it("do not report a switchover target's lag as zero", () => {
    const { primary, servers } = viewOf(forked);
    expect(measureReplayLag(primary!.asPrimary!, 'pg2', servers[1]!.asStandby!).bytes).to.equal(
      Infinity,
    );
  });

  it("store the primary's position for the next leader", () => {
    const situation = observing(forked, { primaryPosition: { term: 1, lsn: near.receivedLsn } });
    expect(findPrimaryPositionToStore(viewOf(situation))).to.deep.equal({ lsn: near.receivedLsn });
  });

  it('wait for the replay of a standby that is to link its files', () => {
    const majorUpgrade = { attempt: { linked: ['pg2'] } } as never;
    const view = viewOf(forked);
    expect(
      isReplayPending({ ...view, state: { ...view.state, majorUpgrade } }, near.replayedLsn),
    ).to.equal(true);
  });
});

describe('a restore that is requested during an election', () => {
  const order = { target: DRILL_RECOVERY_TARGET, backup: null, by: 'ann', at: answered.now };
  const state = recordRestoreRequest(answered.state!, order);
  const broken = {
    postgres: { state: 'unknown' },
    problem: { reason: 'ControlDataUnreadable', message: 'lost' },
  } as const;
  const requested = withReport(
    observing(withState(returned(answered, '0/100'), state), { phaseSinceMs: NOW_MS - 60_000 }),
    'pg1',
    {
      ...broken,
      restoreFeasibility: { id: state.restore!.wanted!.id, isPossible: true, words: '' },
    },
  );

  it('begins in every state in which no standby can be promoted', () => {
    const states = [
      null,
      broken,
      { postgres: stoppedReport('shut down in recovery') },
      { postgres: { state: 'starting', recoveryBytes: null } },
    ] as const;
    for (const [pg2, pg3] of states.flatMap((one) =>
      states.map((other) => [one, other] as const),
    )) {
      const stuck = withReport(withReport(requested, 'pg2', pg2), 'pg3', pg3);
      expect([decide(stuck).rule, decide(afterRecord(stuck)).rule]).to.deep.equal([
        'failover-undo',
        'restore-begin',
      ]);
    }
  });

  it('does not delay a promotion', () => {
    expect(decide(requested).rule).to.equal('failover-promote');
  });
});
