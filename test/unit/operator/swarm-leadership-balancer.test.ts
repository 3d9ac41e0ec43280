/**
 * Swarm leadership moves away from primaries only when safe, and interrupted moves are completed.
 */
import { expect } from 'chai';
import {
  findSwarmLeaderOnPrimaryNode,
  SWARM_LEADERSHIP_TRANSFER_LABEL,
  planSwarmLeadershipTransfer,
  formatTransferFinishedLabel,
  formatTransferStartedLabel,
} from '../../../src/core/availability/failover/swarm-lead';
import { type Log } from '../../../src/adapters/log';
import { type ObservedNode } from '../../../src/core/model/observation';
import { SwarmLeadershipBalancer } from '../../../src/operator/swarm-leadership-balancer';
import { workloadsWith } from '../../support/workloads';

const NOW = '2026-01-01T12:00:00.000Z';
const EARLIER = '2026-01-01T11:55:00.000Z';
const LONG_AGO = '2026-01-01T11:00:00.000Z';

const node = (number: number, changes: Partial<ObservedNode> = {}): ObservedNode => ({
  ...{ id: `id${number}`, hostname: `n${number}`, labels: {}, state: 'ready' },
  ...{ availability: 'active', isManager: true, isSwarmLeader: number === 1 },
  address: `192.0.2.${number}`,
  ...changes,
});
const THREE = [node(1), node(2), node(3)];
const on = (...numbers: readonly number[]): ReadonlySet<string> =>
  new Set(numbers.map((number) => `id${number}`));
/** Creates a logger that captures warnings. */
const logger = (warned: (message: string) => void): Pick<Log, 'info' | 'warn'> => ({
  info: (() => undefined) as unknown as Log['info'],
  warn: ((message: string) => {
    warned(message);
  }) as unknown as Log['warn'],
});
const labelled = (text: string): Pick<ObservedNode, 'labels'> => ({
  labels: { [SWARM_LEADERSHIP_TRANSFER_LABEL]: text },
});

describe('Swarm leader placement', () => {
  const places: readonly [string, readonly ObservedNode[], ReadonlySet<string>, string | null][] = [
    ["on a primary's node", THREE, on(1), 'n1'],
    ['on a node without a primary', THREE, on(2), null],
    ['where every manager has a primary', THREE, on(1, 2, 3), null],
    ['with only two managers', [node(1), node(2), node(3, { isManager: false })], on(1), null],
    ['while a manager is down', [node(1), node(2), node(3, { state: 'down' })], on(1), null],
  ];
  for (const [name, nodes, primaries, expected] of places) {
    it(`${name}: ${expected === null ? 'stays' : 'should move'}`, () => {
      expect(findSwarmLeaderOnPrimaryNode(nodes, primaries)?.hostname ?? null).to.equal(expected);
    });
  }

  const kindOf = (nodes: readonly ObservedNode[], mayStartTransfer: boolean): string | null =>
    planSwarmLeadershipTransfer(nodes, on(1), { mayStartTransfer, now: NOW })?.kind ?? null;

  it('moves the leader only when allowed, and not twice within a few minutes', () => {
    expect(kindOf(THREE, true)).to.equal('begin');
    expect(kindOf(THREE, false)).to.equal(null);
    expect(
      kindOf([node(1), node(2, labelled(formatTransferFinishedLabel(EARLIER))), node(3)], true),
    ).to.equal(null);
    expect(
      kindOf([node(1), node(2, labelled(formatTransferFinishedLabel(LONG_AGO))), node(3)], true),
    ).to.equal('begin');
  });

  it('promotes a worker only if an interrupted move demoted it', () => {
    const left = { isManager: false, ...labelled(formatTransferStartedLabel(LONG_AGO)) };
    expect(kindOf([node(1), node(2, left), node(3)], false)).to.equal('finish');
    const demoted = { isManager: false, ...labelled(formatTransferFinishedLabel(LONG_AGO)) };
    expect(kindOf([node(1), node(2, demoted), node(3)], true)).to.equal(null);
  });

  for (const [nodeId, fields, runsCommands, advice] of [
    ['id1', { constraints: ['node.role == manager'] }, false, 'would evict panel'],
    ['id1', { constraints: ['node.labels.a==b', 'Node.Role!=worker'] }, false, 'would evict panel'],
    ['id4', { constraints: ['node.role==worker'], isGlobal: true }, false, 'would evict panel'],
    ['id1', {}, true, 'pgswarm psql'],
    ['id2', { constraints: ['node.role==manager'] }, false, null],
    ['id4', { constraints: ['node.role==worker'] }, false, null],
  ] as const) {
    it(`${advice === null ? 'moves' : 'stays'} beside ${JSON.stringify(fields)} on ${nodeId}`, async () => {
      const moved: string[] = [];
      const move = (id: string) => Promise.resolve(void moved.push(id));
      const lead = new SwarmLeadershipBalancer({
        isEnabled: true,
        move,
        finish: move,
        workloads: () => workloadsWith(nodeId, fields),
        runsCommands: () => Promise.resolve(runsCommands),
        nowMs: () => 0,
        log: logger((message) => moved.push(message)),
      });
      await lead.transferIfNeeded(THREE, on(1), true);
      expect(moved).to.deep.equal(advice === null ? ['id1'] : []);
      expect(lead.advice)
        .to.include(advice ?? 'The operator moves')
        .and.not.include('--move');
    });
  }

  it('runs one move at a time and resumes after an error', async () => {
    const calls: string[] = [];
    let fail: (error: Error) => void = () => undefined;
    const lead = new SwarmLeadershipBalancer({
      isEnabled: true,
      workloads: () => workloadsWith('id1', {}),
      runsCommands: () => Promise.resolve(false),
      nowMs: () => 0,
      move: async (id) => {
        calls.push(`move ${id}`);
        await new Promise<void>((_, reject) => (fail = reject));
      },
      finish: async (id) => {
        calls.push(`finish ${id}`);
        await Promise.resolve();
      },
      log: logger((message) => calls.push(message)),
    });
    const first = lead.transferIfNeeded(THREE, on(1), true);
    await lead.transferIfNeeded(THREE, on(1), true);
    await new Promise(setImmediate);
    expect(calls).to.deep.equal(['move id1']);
    fail(new Error('the connection broke'));
    await first;
    const left = node(1, { isManager: false, ...labelled(formatTransferStartedLabel(NOW)) });
    await lead.transferIfNeeded([left, node(2), node(3)], on(1), false);
    expect(calls.slice(1)).to.deep.equal(['Could not transfer Swarm leadership', 'finish id1']);
  });
});
