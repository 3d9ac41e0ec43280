import { expect } from 'chai';
import { type ObservedNode } from '../../src/core/observation';
import { findBetterLeaderNode, trackTopologyStability } from '../../src/core/failover/placement';
import { empty } from '../support/world';

const nodes = empty().observation.swarm!.nodes;
const without = (hostname: string, change: Partial<ObservedNode>): readonly ObservedNode[] =>
  nodes.map((node) => (node.hostname === hostname ? { ...node, ...change } : node));

const rows: readonly {
  readonly name: string;
  readonly own?: string;
  readonly nodes?: readonly ObservedNode[];
  readonly primaries: readonly string[];
  readonly better: string | null;
}[] = [
  { name: 'its node runs a primary', primaries: ['id-n1'], better: 'n2' },
  { name: 'two nodes run primaries', primaries: ['id-n1', 'id-n2'], better: 'n3' },
  { name: 'its node runs no primary', primaries: ['id-n2'], better: null },
  { name: 'all nodes run primaries', primaries: ['id-n1', 'id-n2', 'id-n3'], better: null },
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
  { name: 'its own node is not known', own: 'n9', primaries: ['id-n1'], better: null },
];

describe('the leading operator', () => {
  for (const { name, own = 'n1', nodes: seen = nodes, primaries, better } of rows) {
    it(`${better === null ? 'stays' : `moves to ${better}`} when ${name}`, () => {
      expect(findBetterLeaderNode(own, seen, new Set(primaries))).to.equal(better);
    });
  }
});

describe('topology stability', () => {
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
