/** Concurrent Swarm observations are batched, but never return data older than requested. */
import { expect } from 'chai';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Docker } from '../../../src/adapters/swarm/docker';
import { observeAllClusters, observeSwarm } from '../../../src/adapters/swarm/observe';
import { BatchedSwarmObserver } from '../../../src/adapters/swarm/batched-observer';
import { type ObservedSwarm } from '../../../src/core/model/observation';
import { pairs } from '../../bench/scale/clusters';
import { DockerStandIn } from '../../bench/scale/docker';

const nothing: Omit<ObservedSwarm, 'seenAtMs'> = {
  ...{ nodes: [], services: [], networks: [], secrets: [], tasks: [] },
};

describe('the batched Swarm observer', () => {
  let nowMs: number;
  /** The queries sent to Docker, in order. */
  let asked: string[];
  let isDown: boolean;
  let look: BatchedSwarmObserver;

  const answer = (question: string): Promise<ObservedSwarm> => {
    asked.push(question);
    const seen = { ...nothing, seenAtMs: nowMs };
    return isDown ? Promise.reject(new Error('no leader')) : Promise.resolve(seen);
  };

  beforeEach(() => {
    [nowMs, asked, isDown] = [1_000, [], false];
    look = new BatchedSwarmObserver({
      one: (cluster) => answer(cluster),
      all: () => answer('all').then((seen) => () => seen),
      nowMs: () => nowMs,
    });
  });

  it('queries only one cluster for a single request', async () => {
    await look.observe('orders');
    expect(asked).to.deep.equal(['orders']);
  });

  it('queries all clusters once for several requests in the same event loop turn', async () => {
    await Promise.all([look.observe('orders'), look.observe('invoices'), look.observe('orders')]);
    expect(asked).to.deep.equal(['all']);
  });

  it('does not reuse a query that started before the request', async () => {
    const before = [look.observe('orders'), look.observe('invoices')];
    while (asked.length === 0) await new Promise(setImmediate);
    nowMs += 5;
    const { seenAtMs } = await look.observe('invoices');
    await Promise.all(before);
    expect(seenAtMs).to.equal(nowMs);
    expect(asked).to.deep.equal(['all', 'invoices']);
  });

  it('reuses a query if the caller accepts its age', async () => {
    const first = await look.observe('orders', nowMs - 500);
    nowMs += 400;
    const second = await look.observe('invoices', nowMs - 500);
    nowMs += 400;
    const third = await look.observe('audit', nowMs - 500);
    expect([first, second, third].map((seen) => seen.seenAtMs)).to.deep.equal([1000, 1000, 1800]);
    expect(asked).to.deep.equal(['all', 'all']);
  });

  it('fails all requests in a batch and retries on the next request', async () => {
    isDown = true;
    const outcomes = await Promise.allSettled([look.observe('a', 900), look.observe('b', 900)]);
    expect(outcomes.map(({ status }) => status)).to.deep.equal(['rejected', 'rejected']);
    isDown = false;
    await look.observe('a', 900);
    expect(asked).to.deep.equal(['all', 'all']);
  });
});

describe('observing all clusters', () => {
  const folder = mkdtempSync(join(tmpdir(), 'pgswarm-look-'));
  const three = pairs(3);
  const standIn = new DockerStandIn(three);
  const socket = join(folder, 'docker.sock');
  const docker = new Docker({ address: `unix://${socket}`, certificates: null });

  before(() => standIn.listen(socket));
  after(() => {
    standIn.close();
    rmSync(folder, { recursive: true });
  });

  it('returns the same data as observing each cluster separately', async () => {
    const sight = await observeAllClusters(docker, () => 7);
    for (const { name, swarm } of three) {
      const alone = await observeSwarm(docker, name, () => 7);
      expect(sight(name)).to.deep.equal(alone);
      expect(alone.services.map((each) => each.name)).to.deep.equal(
        swarm.services.map((each) => each.name),
      );
      expect(alone.tasks).to.have.length(2);
      expect(alone.secrets).to.have.length(3);
    }
  });

  it('returns the nodes and networks for a cluster that has no objects yet', async () => {
    const sight = await observeAllClusters(docker, () => 7);
    expect(sight('new')).to.deep.equal(await observeSwarm(docker, 'new', () => 7));
    expect(sight('new').networks).to.have.length(3);
  });
});
