import { expect } from 'chai';
import { type ObservedNode } from '../../../../src/core/model/observation';
import {
  updateLeadershipTransferAttempts,
  findPreferredLeaderNode,
  isLeadershipTransferDue,
  listNodesToAvoid,
  topologyKey,
  trackTopologyStability,
} from '../../../../src/core/availability/failover/placement';
import { type ClusterSnapshot } from '../../../../src/core/model/situation';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { empty, running, spec, withReport, withState } from '../../../support/world';

const nodes = empty().observation.swarm!.nodes;
const without = (hostname: string, change: Partial<ObservedNode>): readonly ObservedNode[] =>
  nodes.map((node) => (node.hostname === hostname ? { ...node, ...change } : node));

const rows: readonly {
  readonly name: string;
  readonly own?: string;
  readonly nodes?: readonly ObservedNode[];
  readonly primaries: readonly string[];
  readonly onlyStandbys?: readonly string[];
  readonly better: string | null;
}[] = [
  { name: 'its node runs a primary', primaries: ['id-n1'], better: 'n2' },
  { name: 'n2 runs the only standby', primaries: ['id-n1'], onlyStandbys: ['id-n2'], better: 'n3' },
  { name: 'it runs the only standby', primaries: ['id-n2'], onlyStandbys: ['id-n1'], better: 'n3' },
  {
    name: 'it runs only standbys, and the other nodes run primaries',
    primaries: ['id-n2', 'id-n3'],
    onlyStandbys: ['id-n1', 'id-n1'],
    better: null,
  },
  { name: 'two nodes run primaries', primaries: ['id-n1', 'id-n2'], better: 'n3' },
  { name: 'its node runs no primary', primaries: ['id-n2'], better: null },
  { name: 'all nodes run primaries', primaries: ['id-n1', 'id-n2', 'id-n3'], better: null },
  {
    name: 'another node runs fewer primaries',
    primaries: ['id-n1', 'id-n1', 'id-n2', 'id-n2', 'id-n3'],
    better: 'n3',
  },
  {
    name: 'the free node is drained',
    nodes: without('n3', { availability: 'drain' }),
    primaries: ['id-n1', 'id-n2'],
    better: null,
  },
  {
    name: 'the free node is down',
    nodes: without('n3', { state: 'down' }),
    primaries: ['id-n1', 'id-n2'],
    better: null,
  },
  {
    name: 'the free node is not a manager',
    nodes: without('n3', { isManager: false }),
    primaries: ['id-n1', 'id-n2'],
    better: null,
  },
  {
    name: 'its host name is ambiguous',
    nodes: without('n2', { hostname: 'n1' }),
    primaries: ['id-n1'],
    better: null,
  },
  {
    name: 'its node has left an obsolete entry',
    nodes: [{ ...nodes[0]!, id: 'old', state: 'down' }, ...nodes],
    primaries: ['id-n1'],
    better: 'n2',
  },
  { name: 'its own node is not known', own: 'n9', primaries: ['id-n1'], better: null },
];

describe('the operator leader', () => {
  for (const {
    name,
    own = 'n1',
    nodes: seen = nodes,
    primaries,
    onlyStandbys = [],
    better,
  } of rows) {
    it(`${better === null ? 'stays' : `moves to ${better}`} when ${name}`, () => {
      expect(findPreferredLeaderNode(own, seen, { primaries, onlyStandbys })).to.equal(better);
    });
  }
});

describe("Swarm's leader", () => {
  it('avoids the only standby if a third manager is free', () => {
    const critical = { primaries: ['id-n1'], onlyStandbys: ['id-n2'] };
    expect([...listNodesToAvoid(nodes, critical)]).to.deep.equal(['id-n1', 'id-n2']);
    const few = without('n3', { isManager: false });
    expect([...listNodesToAvoid(few, critical)]).to.deep.equal(['id-n1']);
  });
});

describe('a leadership transfer', () => {
  const attempts = { count: 3, lastMs: 0 };

  it('is retried with backoff and a different target after a failure', () => {
    const failed = updateLeadershipTransferAttempts(attempts, 2500);
    expect([
      isLeadershipTransferDue(failed, 239_000),
      isLeadershipTransferDue(failed, 240_000),
    ]).to.deep.equal([false, true]);
    const targets = [0, 1, 2].map((count) =>
      findPreferredLeaderNode('n1', nodes, { primaries: ['id-n1'], onlyStandbys: [] }, count),
    );
    expect(targets).to.deep.equal(['n2', 'n3', 'n2']);
  });

  it('is not delayed by earlier successful transfers', () => {
    expect(
      isLeadershipTransferDue(updateLeadershipTransferAttempts(attempts, 45_000), 75_000),
    ).to.equal(true);
  });
});

describe('topology stability', () => {
  it('ignores a failed standby once the lease no longer depends on it', () => {
    const keyOf = (snapshot: ClusterSnapshot): string | null =>
      topologyKey(buildClusterView(snapshot, snapshot.state!));
    const pair = running({ failover: { ...spec().failover, mode: 'automatic' } });
    const failed = withReport(pair, 'pg2', null);
    const removed = withState(failed, { contract: { ...failed.state!.contract!, peers: [] } });
    expect([pair, failed, removed].map(keyOf)).to.deep.equal(['pg1 pg2', null, 'pg1']);
  });

  /** A node that has just returned may have a standby that is still starting. */
  it('resets when a server or node joins or leaves, and during a role change', () => {
    let seen = trackTopologyStability(null, 'pg1 pg2', 0);
    seen = trackTopologyStability(seen, 'pg1 pg2', 20_000);
    expect(seen?.sinceMs).to.equal(0);
    seen = trackTopologyStability(seen, 'pg1', 30_000);
    seen = trackTopologyStability(seen, 'pg1 pg2', 40_000);
    expect(seen?.sinceMs).to.equal(40_000);
    expect(trackTopologyStability(seen, null, 50_000)).to.equal(null);
  });
});
