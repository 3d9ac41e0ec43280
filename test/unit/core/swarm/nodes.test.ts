import { expect } from 'chai';
import { resolveNode } from '../../../../src/core/model/node-selection';
import { type ObservedNode } from '../../../../src/core/model/observation';
import { type NodeSelector } from '../../../../src/core/model/spec/spec';
import { node } from '../../../support/swarm-objects';

interface Row {
  readonly name: string;
  readonly selector: NodeSelector;
  readonly nodes: readonly ObservedNode[];
  readonly id?: string;
  readonly problem?: RegExp;
}

const rackA = node({ id: 'a1', labels: { rack: 'a', disk: 'ssd' } });
const rackB = node({ id: 'b1', labels: { rack: 'b', disk: 'ssd' } });

const rows: readonly Row[] = [
  { name: 'a host name', selector: { hostname: 'a1' }, nodes: [rackA, rackB], id: 'a1' },
  { name: 'an id', selector: { id: 'b1' }, nodes: [rackA, rackB], id: 'b1' },
  { name: 'an ID prefix', selector: { id: 'b' }, nodes: [rackA, rackB], id: 'b1' },
  { name: 'a label', selector: { labels: { rack: 'b' } }, nodes: [rackA, rackB], id: 'b1' },
  {
    name: 'multiple labels',
    selector: { labels: { rack: 'a', disk: 'ssd' } },
    nodes: [rackA, rackB],
    id: 'a1',
  },
  {
    name: 'a node that is down',
    selector: { hostname: 'a1' },
    nodes: [node({ id: 'a1', state: 'down' }), rackB],
    id: 'a1',
  },
  {
    name: 'the ready entry of a machine that rejoined the Swarm',
    selector: { hostname: 'n1' },
    nodes: [
      node({ id: 'old', hostname: 'n1', state: 'down' }),
      node({ id: 'new', hostname: 'n1' }),
    ],
    id: 'new',
  },
  {
    name: 'an unknown host name',
    selector: { hostname: 'n9' },
    nodes: [rackA],
    problem:
      /^No Swarm node has the host name n9\. The Swarm has a1 \(a1\)\. .*add the machine to the Swarm/,
  },
  {
    name: 'an unknown label',
    selector: { labels: { rack: 'z' } },
    nodes: [rackA, node({ id: 'c1', state: 'down' })],
    problem:
      /the label rack=z\. The Swarm has a1 \(a1\), c1 \(c1, down\)\..*docker node update --label-add/,
  },
  {
    name: 'an empty Swarm',
    selector: { id: 'x' },
    nodes: [],
    problem: /The Swarm has no nodes/,
  },
  {
    name: 'labels that match two nodes',
    selector: { labels: { disk: 'ssd' } },
    nodes: [rackA, rackB],
    problem: /^More than one node has the label disk=ssd: a1 \(a1\), b1 \(b1\)\./,
  },
  {
    name: 'two entries that are both down',
    selector: { hostname: 'n1' },
    nodes: [
      node({ id: 'x', hostname: 'n1', state: 'down' }),
      node({ id: 'y', hostname: 'n1', state: 'down' }),
    ],
    problem: /More than one node has the host name n1.*docker node rm/,
  },
  {
    name: 'an empty label set',
    selector: { labels: {} },
    nodes: [rackA],
    problem: /No Swarm node/,
  },
];

describe('resolving a node', () => {
  for (const { name, selector, nodes, id, problem } of rows) {
    it(`${id === undefined ? 'rejects' : 'resolves'} ${name}`, () => {
      const resolved = resolveNode(selector, nodes);
      if ('nodeId' in resolved) expect(resolved.nodeId).to.equal(id);
      else expect(resolved.problem).to.match(problem ?? /^$/);
    });
  }
});
