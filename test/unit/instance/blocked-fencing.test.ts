import { expect } from 'chai';
import sinon from 'sinon';
import { createLogger } from 'winston';
import { elapsedMs } from '../../../src/adapters/clock';
import { findAssignment } from '../../../src/core/reconcile/assignment';
import { buildClusterView } from '../../../src/core/reconcile/build-view';
import { LeaseKeeper } from '../../../src/instance/lease/lease-keeper';
import { running, spec } from '../../support/world';

describe('fencing of processes that cannot exit', () => {
  it('gives the expired deadline to the watchdog only once', () => {
    const cluster = running({ failover: { ...spec().failover, mode: 'automatic' } });
    const assignment = findAssignment(buildClusterView(cluster, cluster.state!), 'pg1')!;
    const setDeadline = sinon.spy();
    const keeper = new LeaseKeeper({
      identity: { cluster: 'orders', server: 'pg1', bootId: 'boot' },
      postgres: { mayWrite: true, fence: () => new Promise(() => undefined) },
      watchdog: { isAlive: true, setDeadline, release: sinon.spy(), close: sinon.spy() },
      peers: { prepare: sinon.spy(), requestPromises: sinon.stub() },
      log: createLogger({ silent: true }),
      isStorageShared: false,
      onChange: sinon.spy(),
      onFence: sinon.spy(),
    });
    const response = { assignment, leaseMs: 5000, positions: {}, archivePauseMs: null };
    keeper.handleResponse(response, elapsedMs() - 6000);
    keeper.refresh();
    expect(setDeadline.callCount).to.equal(1);
  });
});
