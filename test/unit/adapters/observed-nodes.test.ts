/** Passes every combination of three kinds of Docker node entries through the Swarm adapter. */
import { expect } from 'chai';
import { Docker } from '../../../src/adapters/swarm/docker';
import { observeSwarm } from '../../../src/adapters/swarm/observe';
import { type NodeResponse } from '../../../src/adapters/swarm/responses';
import { buildClusterView } from '../../../src/core/reconcile/build-view';
import { describeUnavailableFailover } from '../../../src/core/availability/failover/readiness';
import { type ObservedNode } from '../../../src/core/model/observation';
import { predictFailureImpact } from '../../../src/core/reporting/what-if/what-if';
import { running, spec, withSwarm } from '../../support/world';

const KINDS = {
  healthy: {},
  'without an operator': {},
  drained: { Spec: { Role: 'manager', Availability: 'drain' } },
  unreachable: { ManagerStatus: { Reachability: 'unreachable' } },
  'promoted without effect': { ManagerStatus: null },
  'failed join': { Description: {}, Status: { State: 'unknown' }, ManagerStatus: null },
  'nameless member': {
    Description: {},
    Status: { State: 'unknown' },
    ManagerStatus: { Reachability: 'unreachable' },
  },
} satisfies Record<string, Partial<NodeResponse>>;
type Kind = keyof typeof KINDS;

const ALL = Object.keys(KINDS) as Kind[];
const VOTERS: readonly Kind[] = ['healthy', 'without an operator', 'drained'];
const COMBINATIONS = ALL.flatMap((a) => ALL.flatMap((b) => ALL.map((c) => [a, b, c])));

/** The primary runs on the manager n1 and its standby on the worker n2. `kinds` are further managers. */
async function observe(kinds: readonly Kind[]): Promise<readonly ObservedNode[]> {
  const all: readonly Kind[] = ['healthy', 'without an operator', ...kinds];
  const nodes = all.map((kind, index) => ({
    ID: `id-n${index + 1}`,
    Spec: { Role: index === 1 ? 'worker' : 'manager', Availability: 'active' },
    Description: { Hostname: `n${index + 1}` },
    Status: { State: 'ready' },
    ManagerStatus: index === 1 ? null : { Reachability: 'reachable' },
    ...KINDS[kind],
  }));
  const tasks = all.map((kind, index) => ({
    NodeID: `id-n${index + 1}`,
    Status: { State: kind === 'without an operator' ? 'rejected' : 'running' },
  }));
  const docker = new Docker({ address: 'unix:///nonexistent', certificates: null });
  docker.get = (path) => Promise.resolve({ '/nodes': nodes, '/tasks': tasks }[path] ?? []);
  return (await observeSwarm(docker, 'orders', () => 0)).nodes;
}

describe('the observed nodes', () => {
  it('omit failed joins, and name every other node', async () => {
    for (const kinds of COMBINATIONS) {
      const names = kinds.flatMap((kind, index) =>
        kind === 'failed join' ? [] : `${kind === 'nameless member' ? 'id-' : ''}n${index + 3}`,
      );
      const nodes = await observe(kinds);
      expect(nodes.map(({ hostname }) => hostname)).to.have.members(['n1', 'n2', ...names]);
    }
  });

  it('promise a failover only if a quorum and an operator would survive', async () => {
    const pair = running({ failover: { ...spec().failover, mode: 'automatic' } });
    for (const kinds of COMBINATIONS) {
      const members = 1 + kinds.filter((kind) => kind !== 'failed join').length;
      const voters = kinds.filter((kind) => VOTERS.includes(kind)).length;
      const isPossible = voters > members / 2 && kinds.includes('healthy');
      const situation = withSwarm(pair, { nodes: await observe(kinds) });
      const lost = { nodes: ['id-n1'], servers: ['pg1'] };
      const { outcome } = predictFailureImpact(situation, pair.state!, lost, { leadingNode: null });
      const warning = describeUnavailableFailover(buildClusterView(situation, pair.state!));
      expect([outcome, warning === null], kinds.join()).to.deep.equal([
        isPossible ? 'promoted' : 'waits',
        isPossible || members < 3,
      ]);
    }
  });
});
