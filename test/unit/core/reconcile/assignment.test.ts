import { expect } from 'chai';
import { type InPlaceRestoreRequest } from '../../../../src/core/model/types/restore';
import { findAssignment } from '../../../../src/core/reconcile/assignment';
import { type ClusterSnapshot } from '../../../../src/core/model/situation';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { type Upstream } from '../../../../src/core/postgres/replication-types';
import { type RoleChange } from '../../../../src/core/model/state';
import { running, settle, spec, withReport, withSpec, withState } from '../../../support/world';

const upstreamIn = (situation: ClusterSnapshot): Upstream | null => {
  const task = findAssignment(buildClusterView(situation, situation.state!), 'pg2')?.task;
  return task?.kind === 'standby' ? task.upstream : null;
};

describe('the upstream of a standby', () => {
  const pair = running();
  const known = withReport(pair, 'pg1', { address: '10.0.200.3' });

  it('has no address until the primary reports one', () => {
    expect(upstreamIn(pair)).to.include({ host: 'pg1' }).and.not.have.property('address');
  });

  it('uses the address that the primary reports', () => {
    expect(upstreamIn(known)).to.include({ host: 'pg1', address: '10.0.200.3' });
  });

  it('keeps the last known address of an unresponsive primary', () => {
    expect(upstreamIn({ ...known, nowMs: known.nowMs + 60_000 })?.address).to.equal('10.0.200.3');
  });
});

describe('a primary that is removed from the spec', () => {
  const automatic = running({ failover: { ...spec().failover, mode: 'automatic' } });
  const servers = automatic.record.spec.servers.slice(1);
  const without = withSpec(automatic, { primary: 'pg2', servers });
  const assignmentOf = (name: string) =>
    findAssignment(buildClusterView(without, without.state!), name);

  it('keeps its assignment so that its lease is renewed', () => {
    const told = assignmentOf('pg1')?.task;
    const before = findAssignment(buildClusterView(automatic, automatic.state!), 'pg1')?.task;
    expect(told).to.deep.equal(before);
  });

  it('is the only unlisted server that receives an assignment', () => {
    expect(assignmentOf('pg9')).to.equal(null);
  });
});

describe('an old primary', () => {
  const synchronous = {
    replication: { synchronous: { number: 1, mode: 'any', durability: 'preferred' } },
  } as const;
  for (const { name, changes, kind } of [
    { name: 'waits until the new primary is running', changes: {}, kind: 'wait' },
    {
      name: 'rejoins immediately if it is needed as a synchronous standby',
      changes: synchronous,
      kind: 'standby',
    },
  ] as const) {
    it(name, () => {
      const pair = running(changes);
      let told = '';
      const { situation: end } = settle(withSpec(pair, { primary: 'pg2' }), (situation) => {
        if (situation.state?.change?.phase !== 'promoting') return;
        told ||=
          findAssignment(buildClusterView(situation, situation.state), 'pg1')?.task.kind ?? '';
      });
      expect(told).to.equal(kind);
      const task = findAssignment(buildClusterView(end, end.state!), 'pg1')?.task;
      expect(task).to.include({ kind: 'standby', endsAt: end.state!.lastChange!.endsAt! });
    });
  }
});

it('standbys are notified of a switchover before writes stop', () => {
  const ready = new Set<string>();
  settle(withSpec(running({}), { primary: 'pg2' }), (situation) => {
    const { state } = situation;
    if (state === null) return;
    for (const server of ['pg1', 'pg2']) {
      const { task } = findAssignment(buildClusterView(situation, state), server) ?? {};
      const isReady = task?.kind === 'standby' && task.isRoleChanging === true;
      if (isReady) ready.add(`${server}: ${state.change?.phase ?? 'no change'}`);
    }
  });
  expect([...ready]).to.deep.equal(['pg2: checkpointing', 'pg2: stopping']);
});

describe('a new primary', () => {
  const pair = running({ failover: { ...spec().failover, mode: 'automatic' } });
  const change = {
    kind: 'switchover',
    phase: 'promoting',
    from: 'pg1',
    to: 'pg2',
    shutdownLsn: '0/5000000',
  } as RoleChange;
  const isHandedOver = (changes: Partial<RoleChange>): boolean => {
    const state = { ...pair.state!, primary: 'pg2', change: { ...change, ...changes } };
    const task = findAssignment(buildClusterView({ ...pair, state }, state), 'pg2')?.task;
    return task?.kind === 'primary' && task.isHandedOver === true;
  };

  it('is released from its promises once the old primary has shut down for a switchover', () => {
    expect(isHandedOver({})).to.equal(true);
  });

  it('keeps its promises after a failover or an unconfirmed shutdown', () => {
    expect(isHandedOver({ kind: 'failover' })).to.equal(false);
    expect(isHandedOver({ shutdownLsn: null })).to.equal(false);
  });
});

describe('the open segment', () => {
  it('is not switched unless a standby replicates only from the archive', () => {
    const pair = running();
    const isLeftOpen = (situation: ClusterSnapshot): boolean | undefined =>
      findAssignment(buildClusterView(situation, situation.state!), 'pg1')?.settings
        .leavesSegmentsOpen;
    expect(isLeftOpen(pair)).to.equal(true);
    const late = { replication: 'archive', hotStandby: true, applyDelayMs: 0 } as const;
    const [pg1, ...others] = pair.record.spec.servers;
    const servers = [pg1!, ...others.map((each) => ({ ...each, delayed: late }))];
    expect(isLeftOpen(withSpec(pair, { servers }))).to.equal(undefined);
  });
});

describe('a preview on a standby', () => {
  it('continues until a requested restore has been found possible', () => {
    const scratchRestore = { request: {}, begun: { server: 'pg2', order: { id: 'x' } } } as never;
    const request = { id: 'r', target: { point: { kind: 'latest' } } } as never;
    const orderWith = (current: InPlaceRestoreRequest | null): unknown => {
      const restore = { server: 'pg1', wanted: request, current, decision: null };
      const situation = withState(running(), { scratchRestore, restore });
      return findAssignment(buildClusterView(situation, situation.state!), 'pg2')?.scratchRestore
        ?.id;
    };
    expect([orderWith(null), orderWith(request)]).to.deep.equal(['x', undefined]);
  });
});

describe('a server whose last report is outdated', () => {
  const task = { request: {}, begun: { server: 'pg2', order: { id: 'x', parent: null } } } as never;
  const ordered = withState(running(), { backup: task, scratchRestore: task });
  const ordersOf = (situation: ClusterSnapshot): unknown => {
    const later = { ...situation, nowMs: situation.nowMs + 10_000 };
    const assignment = findAssignment(buildClusterView(later, later.state!), 'pg2');
    return [assignment?.backup?.id, assignment?.scratchRestore?.id];
  };

  it('keeps the backup and the drill that it has started', () => {
    const progress = { id: 'x', state: 'running', words: '' } as const;
    const started = withReport(ordered, 'pg2', {
      backup: progress,
      scratchRestore: progress as never,
    });
    expect(ordersOf(started)).to.deep.equal(['x', 'x']);
  });

  it('is not asked to start them', () => {
    expect(ordersOf(ordered)).to.deep.equal([undefined, undefined]);
  });
});
