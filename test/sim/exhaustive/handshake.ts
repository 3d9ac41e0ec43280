/**
 * The handshake that changes the lease contract. One report and one response are in flight. Each can
 * arrive late, repeatedly or never. Standbys come and go, the mode changes, and so does the leader.
 */
import {
  assignedLeaseContract,
  maxUnreachablePeers,
} from '../../../src/core/availability/failover/contract';
import { type LeaseContract } from '../../../src/core/model/protocol';
import { leaseContractRules } from '../../../src/core/reconcile/rules/contract';
import { type ClusterSnapshot } from '../../../src/core/model/situation';
import { type ClusterState } from '../../../src/core/model/state';
import { withReport, withSpec, withState } from '../../support/world';
import { changesOf, clusterOf, nextRecord, viewOf, withCurrentAssignment } from './cluster';
import { memoize, toggled, type Model } from './search';

interface Message {
  readonly leaderEpoch: number;
  readonly contract: LeaseContract | null;
}

interface Leader {
  readonly record: Partial<ClusterState>;
  readonly isManual: boolean;
  readonly silent: readonly string[];
  readonly seen: Message | null;
}

export interface HandshakeState {
  readonly leader: Leader;
  readonly own: Message;
  readonly report: Message;
  readonly response: Message;
  readonly eventsLeft: number;
}

function snapshotOf(
  base: ClusterSnapshot,
  { record, isManual, silent, seen }: Leader,
): ClusterSnapshot {
  const failover = {
    ...base.record.spec.failover,
    mode: isManual ? 'manual' : 'automatic',
  } as const;
  const heard =
    seen === null ? withReport(base, 'pg1', null) : withCurrentAssignment(base, 'pg1', seen);
  return silent.reduce(
    (each, name) => withReport(each, name, null),
    withSpec(withState(heard, record), { failover }),
  );
}

function checkContracts(recorded: LeaseContract | null, own: LeaseContract | null): string | null {
  if (recorded === null || recorded.peers.length === 0) return null;
  const skipped = maxUnreachablePeers(recorded);
  if (recorded.peers.length <= skipped) return 'the recorded peers cannot form a quorum';
  const isKnown = recorded.peers.every((name) => own?.peers.includes(name) === true);
  return isKnown && maxUnreachablePeers(own) <= skipped
    ? null
    : 'the record relies on a lease that the primary lacks';
}

export function handshakeModel(standbys: readonly string[], events: number): Model<HandshakeState> {
  const base = clusterOf(standbys);
  const act = memoize((leader: Leader) => {
    const situation = snapshotOf(base, leader);
    const { leaderEpoch, contract: recorded } = situation.state!;
    const next = nextRecord(leaseContractRules, situation);
    const response = { leaderEpoch, contract: assignedLeaseContract(viewOf(situation)) };
    return { recorded, response, record: next === null ? leader.record : changesOf(base, next) };
  });
  const first = { record: {}, isManual: false, silent: [], seen: null };
  const sent = act(first).response;
  return {
    initial: [
      {
        leader: { ...first, seen: sent },
        own: sent,
        report: sent,
        response: sent,
        eventsLeft: events,
      },
    ],
    check: ({ leader, own }) => checkContracts(act(leader).recorded, own.contract),
    *successors(state) {
      const { leader, own, report, response, eventsLeft } = state;
      const informed = { ...leader, seen: report };
      yield ['report sent', { ...state, report: own }];
      yield ['report answered', { ...state, leader: informed, response: act(informed).response }];
      yield ['response adopted', { ...state, own: response }];
      yield ['record written', { ...state, leader: { ...leader, record: act(leader).record } }];
      if (eventsLeft === 0) return;
      const after = (changes: Partial<Leader>): HandshakeState => ({
        ...state,
        leader: { ...leader, ...changes },
        eventsLeft: eventsLeft - 1,
      });
      const leaderEpoch = act(leader).response.leaderEpoch + 1;
      yield ['leader changed', after({ seen: null, record: { ...leader.record, leaderEpoch } })];
      yield ['mode changed', after({ isManual: !leader.isManual })];
      for (const name of standbys) {
        yield [`${name} left or returned`, after({ silent: toggled(leader.silent, name) })];
      }
    },
  };
}
