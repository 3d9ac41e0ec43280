/**
 * Checks that no standby can be promoted while peers could extend the primary's lease, and that
 * contract changes converge. The tests interleave updates of the primary and the state record, and
 * try every partition of the peers.
 */
import { expect } from 'chai';
import { decide } from '../../../../src/core/reconcile/decide';
import {
  assignedLeaseContract,
  maxUnreachablePeers,
} from '../../../../src/core/availability/failover/contract';
import { simulateStep } from '../../../../src/core/reconcile/plan/model';
import { type LeaseContract } from '../../../../src/core/model/protocol';
import { type ClusterSnapshot } from '../../../../src/core/model/situation';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { type ServerSpec } from '../../../../src/core/model/spec/spec';
import { running, spec, withReport, withSpec } from '../../../support/world';
import fc from '../../../support/properties';

const NAMES = ['pg1', 'pg2', 'pg3', 'pg4'];
/** pg4 shares a node with pg3, because there are only three nodes. */
const serverOf = (name: string): ServerSpec =>
  name === 'pg4'
    ? { name, node: { hostname: 'n3' }, port: 5433 }
    : { name, node: { hostname: `n${name.slice(2)}` }, port: 5432 };
const failover = { ...spec().failover, mode: 'automatic' } as const;
const withServers = (names: readonly string[]): ClusterSnapshot =>
  running({ failover, servers: names.map(serverOf) });

const told = (situation: ClusterSnapshot): LeaseContract | null =>
  situation.observation.reports['pg1']!.report.currentAssignment!.contract;

/** The primary receives its assignment and acknowledges the contract. */
const heard = (situation: ClusterSnapshot): ClusterSnapshot => {
  const { currentAssignment } = situation.observation.reports['pg1']!.report;
  const contract = assignedLeaseContract(buildClusterView(situation, situation.state!));
  return withReport(situation, 'pg1', { currentAssignment: { ...currentAssignment!, contract } });
};

/** Applies the next decision only if it is a contract update. */
const written = (situation: ClusterSnapshot): ClusterSnapshot => {
  const { rule, steps } = decide(situation);
  return rule.startsWith('contract-') ? steps.reduce(simulateStep, situation) : situation;
};

/** Whether one group of peers could extend the lease while the rest permit a promotion. */
function canBeTwo(primary: LeaseContract, record: LeaseContract): boolean {
  const needed = primary.peers.length - maxUnreachablePeers(primary);
  return Array.from({ length: 2 ** primary.peers.length }, (_, set) => set).some((set) => {
    const promised = primary.peers.filter((_, index) => (set & (2 ** index)) !== 0);
    const free = record.peers.filter((name) => !promised.includes(name));
    return promised.length >= needed && free.length > maxUnreachablePeers(record);
  });
}

describe('a lease contract', () => {
  it('has no peers if none of them may be promoted', () => {
    const peersWith = (priorities: Record<string, number>): readonly string[] | undefined => {
      const changed = withSpec(withServers(['pg1', 'pg2', 'pg3']), {
        failover: { ...failover, priorities },
      });
      return told(heard(written(heard(written(changed)))))?.peers;
    };
    expect(peersWith({ pg2: 0 })).to.deep.equal(['pg2', 'pg3']);
    expect(peersWith({ pg2: 0, pg3: 0 })).to.deep.equal([]);
  });

  it('lets the primary skip one of several peers', () => {
    expect(withServers(NAMES.slice(0, 2)).state!.contract).to.deep.equal({
      ttlMs: 5000,
      peers: ['pg2'],
    });
    const several = { ttlMs: 5000, peers: ['pg2', 'pg3'], maySkip: 1 };
    const trio = withServers(NAMES.slice(0, 3));
    expect(trio.state!.contract).to.deep.equal(several);
    expect(told(trio)).to.deep.equal({ ...several, revision: 2 });
  });

  it('records that peers may be skipped before it tells the primary', () => {
    const trio = withServers(NAMES.slice(0, 3));
    const contract = { ttlMs: 5000, peers: ['pg2', 'pg3'] };
    const renewed = { ...trio, state: { ...trio.state!, contract } };
    // The state record must be updated before the primary.
    expect(maxUnreachablePeers(told(heard(renewed)))).to.equal(0);
    const later = heard(written(renewed));
    expect(maxUnreachablePeers(later.state!.contract)).to.equal(1);
    expect(maxUnreachablePeers(told(later))).to.equal(1);
  });

  it('does not enable skipping while the primary is not reporting', () => {
    const trio = withServers(NAMES.slice(0, 3));
    const contract = { ttlMs: 5000, peers: ['pg2', 'pg3'] };
    const silent = withReport({ ...trio, state: { ...trio.state!, contract } }, 'pg1', null);
    expect(written(silent).state!.contract).to.deep.equal(contract);
  });

  it('never permits a promotion while the primary holds enough promises', () => {
    const all = withServers(NAMES);
    const event = fc.oneof(
      fc.constant(heard),
      fc.constant(written),
      fc
        .subarray(NAMES.slice(1))
        .map(
          (peers) => (now: ClusterSnapshot) =>
            withSpec(now, { servers: ['pg1', ...peers].map(serverOf) }),
        ),
    );
    fc.assert(
      fc.property(fc.array(event, { maxLength: 30, size: 'max' }), (events) => {
        let now = all;
        for (const next of events) {
          now = next(now);
          const [primary, record] = [told(now)!, now.state!.contract!];
          expect(canBeTwo(primary, record), JSON.stringify({ primary, record })).to.equal(false);
        }
        for (let round = 0; round < 6; round += 1) now = heard(written(now));
        expect(told(now)).to.deep.equal({
          ...now.state!.contract,
          revision: now.state!.contractHandshake!.revision,
        });
        expect(now.state!.contract!.peers).to.have.length(now.record.spec.servers.length - 1);
      }),
      { numRuns: 100 },
    );
  });
});
