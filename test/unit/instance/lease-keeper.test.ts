import { expect } from 'chai';
import sinon from 'sinon';
import { createLogger } from 'winston';
import { elapsedMs } from '../../../src/adapters/clock';
import { findAssignment } from '../../../src/core/reconcile/assignment';
import { type Assignment } from '../../../src/core/model/protocol';
import { buildClusterView } from '../../../src/core/reconcile/build-view';
import { LeaseKeeper } from '../../../src/instance/lease/lease-keeper';
import { running } from '../../support/world';

function assignmentWith(peers: readonly string[]): Assignment {
  const cluster = running();
  const assignment = findAssignment(buildClusterView(cluster, cluster.state!), 'pg1')!;
  const task = { ...assignment.task, contract: { ttlMs: 5000, peers } };
  return { ...assignment, task };
}

/** Each list of peers arrives with a lease that has already expired. */
function isFenced(isStorageShared: boolean, ...peerLists: readonly (readonly string[])[]): boolean {
  const fence = sinon.stub().returns(new Promise(() => undefined));
  const keeper = new LeaseKeeper({
    identity: { cluster: 'orders', server: 'pg1', bootId: 'boot' },
    postgres: { mayWrite: true, fence },
    watchdog: { isAlive: true, setDeadline: sinon.spy(), release: sinon.spy(), close: sinon.spy() },
    peers: { prepare: sinon.spy(), requestPromises: sinon.stub() },
    log: createLogger({ silent: true }),
    ...{ isStorageShared, onChange: sinon.spy(), onFence: sinon.spy() },
  });
  for (const peers of peerLists) {
    const response = { leaseMs: 5000, positions: {}, archivePauseMs: null };
    keeper.handleResponse({ ...response, assignment: assignmentWith(peers) }, elapsedMs() - 6000);
  }
  keeper.close();
  return fence.called;
}

describe('a primary whose lease has expired', () => {
  it('keeps running if no server could be promoted', () => {
    expect(isFenced(false, [])).to.equal(false);
  });

  it('is fenced as soon as it has a peer', () => {
    expect(isFenced(false, [], ['pg2'])).to.equal(true);
  });

  it('is always fenced on shared storage', () => {
    expect(isFenced(true, [])).to.equal(true);
  });
});
