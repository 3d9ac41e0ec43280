/**
 * Checks that neither failover nor commits rely on a delayed standby, and that its readiness
 * accounts for the delay. The tests compare three-server clusters with and without a delayed pg3.
 */
import { expect } from 'chai';
import { buildAssignment } from '../../../../src/core/reconcile/assignment';
import { evaluateFailoverCandidates } from '../../../../src/core/availability/failover/candidates';
import {
  initialLeaseContract,
  desiredLeaseContract,
} from '../../../../src/core/availability/failover/contract';
import { decide } from '../../../../src/core/reconcile/decide';
import {
  type StandbyReport,
  type StreamingStandby,
  type AssignedTask,
} from '../../../../src/core/model/protocol';
import { findSwitchoverBlocker } from '../../../../src/core/availability/failover/switchover-blocker';
import { syncStateForNewPrimary } from '../../../../src/core/availability/replication/sync-candidates';
import { type ClusterSnapshot, type ClusterView } from '../../../../src/core/model/situation';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { type DelayedStandbySpec, type Spec } from '../../../../src/core/model/spec/spec';
import { buildClusterStatus } from '../../../../src/core/reporting/status';
import {
  NOW_MS,
  running,
  spec,
  withDurability,
  withReport,
  withState,
} from '../../../support/world';
import { buildBackupRequest } from '../../../../src/core/backups/backup';

const HOUR_MS = 3_600_000;
const SHIPPED: DelayedStandbySpec = { replication: 'archive', hotStandby: true, applyDelayMs: 0 };
const DELAYED: DelayedStandbySpec = {
  replication: 'streaming',
  hotStandby: true,
  applyDelayMs: HOUR_MS,
};
const BOTH: DelayedStandbySpec = { ...SHIPPED, applyDelayMs: HOUR_MS };

const trioOf = (late: DelayedStandbySpec | null): Partial<Spec> => ({
  failover: { ...spec().failover, mode: 'automatic' },
  servers: ['pg1', 'pg2', 'pg3'].map((name, index) => ({
    name,
    node: { hostname: `n${index + 1}` },
    port: 5432,
    ...(late !== null && name === 'pg3' ? { delayed: late } : {}),
  })),
});
const trio = (late: DelayedStandbySpec | null): ClusterSnapshot => running(trioOf(late));
const view = (situation: ClusterSnapshot): ClusterView =>
  buildClusterView(situation, situation.state!);
const serverOf = (seen: ClusterView, name: string) =>
  seen.servers.find((each) => each.name === name)!;
const taskOf = (situation: ClusterSnapshot, name: string): AssignedTask => {
  const seen = view(situation);
  return buildAssignment(seen, serverOf(seen, name)).task;
};
const isFit = (situation: ClusterSnapshot, name: string): boolean =>
  evaluateFailoverCandidates(view(situation)).eligible.some(({ server }) => server.name === name);
const becauseOf = (situation: ClusterSnapshot, name: string): string | undefined =>
  evaluateFailoverCandidates(view(situation)).rejected.find(({ server }) => server === name)
    ?.because;
/** Returns the state that the status shows for pg3. */
const stateOf = (situation: ClusterSnapshot): string =>
  buildClusterStatus(view(situation), decide(situation)).servers.find(({ name }) => name === 'pg3')!
    .state;
const isReady = (situation: ClusterSnapshot): boolean =>
  buildClusterStatus(view(situation), decide(situation)).conditions.every(
    ({ status }) => status === 'True',
  );
const lateSince = (situation: ClusterSnapshot, agoMs: number): ClusterSnapshot => ({
  ...situation,
  observation: { ...situation.observation, lateSinceMs: { pg3: NOW_MS - agoMs } },
});
/** Limits the primary's streaming standbys to those that match the predicate. */
const withPrimary = (
  situation: ClusterSnapshot,
  isSentTo: (standby: StreamingStandby) => boolean,
): ClusterSnapshot => {
  const { postgres } = situation.observation.reports['pg1']!.report;
  if (postgres.state !== 'primary') throw new Error('pg1 is not a primary');
  const standbys = postgres.standbys.filter(isSentTo);
  return withReport(situation, 'pg1', { postgres: { ...postgres, standbys } });
};
const unstreamed = (situation: ClusterSnapshot): ClusterSnapshot =>
  withPrimary(situation, ({ server }) => server !== 'pg3');
const asked = (situation: ClusterSnapshot, primaryIsDead: boolean): ClusterSnapshot =>
  withState(withReport(situation, 'pg1', null), {
    request: { to: 'pg3', at: '', by: 'ann', waitMs: 3_600_000, acceptsLoss: true, primaryIsDead },
  });

const KINDS: readonly { readonly name: string; readonly late: DelayedStandbySpec }[] = [
  { name: 'archive replication', late: SHIPPED },
  { name: 'an apply delay', late: DELAYED },
  { name: 'an apply delay and archive replication', late: BOTH },
];

describe('a delayed standby', () => {
  it('would be a candidate, a peer and a synchronous standby without the delay', () => {
    const plain = trio(null);
    const some = withDurability(plain, { mode: 'any', number: 1, durability: 'required' });
    expect(isFit(withReport(plain, 'pg1', null), 'pg3')).to.equal(true);
    expect(desiredLeaseContract(view(plain))?.peers).to.deep.equal(['pg2', 'pg3']);
    expect(syncStateForNewPrimary(view(some), 'pg1').wanted?.names).to.deep.equal(['pg2', 'pg3']);
  });

  for (const { name, late } of KINDS) {
    describe(`with ${name}`, () => {
      const cluster = trio(late);
      const lost = withReport(cluster, 'pg1', null);

      it('is rejected as a failover candidate because of its delay', () => {
        expect(isFit(lost, 'pg2')).to.equal(true);
        const { rejected } = evaluateFailoverCandidates(view(lost));
        expect(rejected.map(({ server }) => server)).to.deep.equal(['pg3']);
        expect(rejected[0]?.because).to.match(/only from the archive|delayed by 1h/);
      });

      it('gives no promises', () => {
        expect(desiredLeaseContract(view(cluster))?.peers).to.deep.equal(['pg2']);
        expect(initialLeaseContract(view(cluster), 'pg1')?.peers).to.deep.equal(['pg2']);
      });

      it('is never synchronous, even if no other standby is available', () => {
        const asking = withDurability(cluster, { mode: 'any', number: 1, durability: 'required' });
        expect(syncStateForNewPrimary(view(asking), 'pg1').wanted?.names).to.deep.equal(['pg2']);
        const preferring = withDurability(cluster, {
          mode: 'any',
          number: 1,
          durability: 'preferred',
        });
        const seen = decide(withPrimary(preferring, ({ server }) => server !== 'pg2'));
        expect(seen.steps).to.deep.equal([]);
        const alone = withReport(asking, 'pg2', null);
        expect(syncStateForNewPrimary(view(alone), 'pg1').wanted?.names).to.deep.equal(['pg2']);
      });

      it('is rejected as a switchover target, with a hint', () => {
        const seen = view(cluster);
        const obstacle = findSwitchoverBlocker(seen, serverOf(seen, 'pg3'));
        expect(obstacle?.reason).to.equal('TargetLate');
        expect(obstacle?.because).to.match(/remove .* from pg3 in spec.servers/);
      });

      it('is promoted only if a user accepts data loss and confirms that the primary is dead', () => {
        expect(isFit(asked(cluster, false), 'pg3')).to.equal(false);
        expect(isFit(asked(cluster, true), 'pg3')).to.equal(true);
        expect(decide(asked(cluster, true)).rule).to.equal('failover-begin');
      });

      it('keeps no slots for others', () => {
        expect(taskOf(cluster, 'pg3')).to.deep.include({ kind: 'standby', slots: [] });
        expect(taskOf(cluster, 'pg2')).to.deep.include({ kind: 'standby' });
      });

      it('is ready while it replays archived WAL within the allowed time', () => {
        const allowedMs = late.applyDelayMs + 60_000;
        const quiet = unstreamed(cluster);
        expect(isReady(lateSince(quiet, allowedMs))).to.equal(true);
        expect(isReady(lateSince(quiet, allowedMs + 1))).to.equal(false);
        expect(stateOf(lateSince(quiet, allowedMs + 1))).to.equal('behind the archive');
        expect(decide(lateSince(quiet, allowedMs + 1)).because).to.include('pg3 has fallen behind');
      });

      it('takes a backup only if selected explicitly', () => {
        const alone = withReport(cluster, 'pg2', null);
        const busy = withState(alone, { contract: desiredLeaseContract(view(alone)) });
        const takerOf = (server: string | null): string | undefined => {
          const request = buildBackupRequest({ at: '', by: 'ann', server });
          const [step] = decide(withState(busy, { backup: { request, begun: null } })).steps;
          return step?.kind === 'record' ? step.next.backup?.begun?.server : undefined;
        };
        expect(takerOf(null)).to.equal('pg1');
        expect(takerOf('pg3')).to.equal('pg3');
      });
    });
  }

  it('has a replication slot only if it streams', () => {
    const slotsOf = (late: DelayedStandbySpec): unknown => {
      const task = taskOf(trio(late), 'pg1');
      return task.kind === 'primary' ? task.slots : null;
    };
    expect(slotsOf(DELAYED)).to.deep.equal(['pgswarm_pg2', 'pgswarm_pg3']);
    expect(slotsOf(SHIPPED)).to.deep.equal(['pgswarm_pg2']);
    expect(taskOf(trio(SHIPPED), 'pg3')).to.have.nested.property('upstream.slot', null);
  });

  it('keeps streaming until it has left the synchronous sets', () => {
    const wanted = { number: 1, names: ['pg2', 'pg3'] };
    const sync = { wanted, guaranteed: wanted, barrier: null };
    const leaving = withState(trio(SHIPPED), { sync });
    expect(taskOf(leaving, 'pg3')).to.have.nested.property('upstream.slot', 'pgswarm_pg3');
    expect(taskOf(leaving, 'pg1')).to.deep.include({ slots: ['pgswarm_pg2', 'pgswarm_pg3'] });
  });

  it('ignores its delay settings while it is the primary', () => {
    const settingsOf = (situation: ClusterSnapshot): object => {
      const seen = view(situation);
      return buildAssignment(seen, serverOf(seen, 'pg3')).settings;
    };
    expect(settingsOf(trio(BOTH))).to.deep.include({ delayed: BOTH });
    expect(settingsOf(withState(trio(BOTH), { primary: 'pg3' }))).to.not.have.property('delayed');
  });

  it('shows its delay in the status', () => {
    expect(stateOf(trio(DELAYED))).to.equal('streaming, delayed by 1h on purpose');
    expect(stateOf(unstreamed(trio(SHIPPED)))).to.equal('from the archive');
    expect(stateOf(unstreamed(trio(BOTH)))).to.equal('from the archive, delayed by 1h on purpose');
  });

  it('is not promoted if it accepts no connections', () => {
    const warm = trio({ ...SHIPPED, hotStandby: false });
    const { postgres } = warm.observation.reports['pg3']!.report;
    const unanswering = withReport(asked(warm, true), 'pg3', {
      postgres: { ...(postgres as StandbyReport), isWarm: true },
    });
    expect(isFit(unanswering, 'pg3')).to.equal(false);
    expect(becauseOf(unanswering, 'pg3')).to.include('hotStandby');
  });
});
