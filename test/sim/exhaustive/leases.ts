/**
 * Leases, promises and the roll call of a primary that keeps running, but no longer
 * reaches the leader. Timers are not counted: a grant or a promise expires at any moment, but not before
 * the primary's lease that depends on it. Reports can be outdated.
 */
import { maxUnreachablePeers } from '../../../src/core/availability/failover/contract';
import { answerLeaseExtensionRequest } from '../../../src/core/availability/failover/lease-extension';
import { failoverRules } from '../../../src/core/reconcile/rules/failover';
import { type ClusterSnapshot } from '../../../src/core/model/situation';
import { type ClusterState } from '../../../src/core/model/state';
import { withReport, withState } from '../../support/world';
import { changesOf, clusterOf, nextRecord, withCurrentAssignment, withPostgres } from './cluster';
import { memoize, type Model } from './search';

interface Peer {
  readonly rollCall: string | null;
  readonly hasPromised: boolean;
}

interface Leader {
  readonly record: Partial<ClusterState>;
  readonly isGranted: boolean;
  readonly seen: readonly (Peer | null)[];
}

export interface LeaseState {
  readonly leader: Leader;
  readonly peers: readonly Peer[];
}

function snapshotOf(base: ClusterSnapshot, leader: Leader): ClusterSnapshot {
  const grants = [{ endsAtMs: base.nowMs + (leader.isGranted ? 1000 : -1) }];
  const observed = { ...base, observation: { ...base.observation, grants } };
  return leader.seen.reduce(
    (situation, peer, index) => {
      const name = `pg${index + 2}`;
      if (peer === null) return withReport(situation, name, null);
      const answered = withCurrentAssignment(situation, name, {
        rollCall: peer.hasPromised ? null : peer.rollCall,
      });
      return withReport(withPostgres(answered, name, { receiver: null }), name, {
        promiseLeftMs: peer.hasPromised ? 1000 : null,
      });
    },
    withState(withReport(observed, 'pg1', null), leader.record),
  );
}

const mayPromise = ({ rollCall }: Peer): boolean =>
  answerLeaseExtensionRequest(
    { cluster: 'orders', from: 'pg1', to: 'peer', term: 1, forMs: 5000 },
    { cluster: 'orders', server: 'peer', term: 1, task: 'standby', rollCall },
  ).promised;

/** `record` changes only what the leader believes. The primary keeps its contract. */
export function leaseModel(
  standbys: readonly string[],
  record: Partial<ClusterState> = {},
): Model<LeaseState> {
  const base = clusterOf(standbys);
  const needed = standbys.length - maxUnreachablePeers(base.state!.contract);
  const write = memoize((leader: Leader) => {
    const next = nextRecord(failoverRules, snapshotOf(base, leader));
    return next === null ? leader.record : changesOf(base, next);
  });
  const idle = standbys.map(() => ({ rollCall: null, hasPromised: false }));
  return {
    initial: [
      {
        leader: { record, isGranted: true, seen: idle },
        peers: idle,
      },
    ],
    check({ leader, peers }) {
      if (leader.record.primary === undefined) return null;
      if (leader.isGranted) return 'a standby is promoted before the lease has expired';
      const willing = peers.filter((peer) => peer.hasPromised || mayPromise(peer));
      return willing.length >= needed
        ? 'a standby is promoted while others can extend the lease'
        : null;
    },
    *successors({ leader, peers }) {
      if (leader.record.primary !== undefined) return;
      const after = (changes: Partial<Leader>): LeaseState => ({
        leader: { ...leader, ...changes },
        peers,
      });
      yield ['record written', after({ record: write(leader) })];
      yield ['grant expired', after({ isGranted: false })];
      yield ['leader changed', after({ seen: standbys.map(() => null) })];
      for (const [index, peer] of peers.entries()) {
        const name = standbys[index]!;
        const become = (changes: Partial<Peer>): LeaseState => ({
          leader,
          peers: peers.with(index, { ...peer, ...changes }),
        });
        if (mayPromise(peer)) yield [`${name} promised`, become({ hasPromised: true })];
        yield [`${name} promise expired`, become({ hasPromised: false })];
        yield [`${name} assigned`, become({ rollCall: leader.record.change?.id ?? null })];
        yield [`${name} reported`, after({ seen: leader.seen.with(index, peer) })];
        yield [`${name} silent`, after({ seen: leader.seen.with(index, null) })];
      }
    },
  };
}
