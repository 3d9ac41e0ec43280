import { expect } from 'chai';
import { buildAssignment } from '../../../src/core/reconcile/assignment';
import { type StandbyReport } from '../../../src/core/model/protocol';
import { buildClusterView } from '../../../src/core/reconcile/build-view';
import { type ClusterState } from '../../../src/core/model/state';
import { endRestore } from '../../../src/core/reconcile/transitions/restore';
import { buildRouteReport } from '../../../src/instance/endpoint-report';
import { running } from '../../support/world';

describe('the read-only endpoint after an in-place restore', () => {
  const situation = running({
    endpoint: { port: 6432, readOnlyPort: 6433, pooling: 'session', clientsMax: 100, networks: [] },
  });
  const ended = (outcome: 'accepted' | 'undone'): ClusterState =>
    endRestore({ ...situation.state!, timeline: 3 }, outcome, '', situation.now);

  /** Returns what a standby serves on timelines 1 to 4. */
  function trafficByTimeline(state: ClusterState): string {
    const view = buildClusterView(situation, state);
    const standby = view.servers[1]!;
    const input = {
      assignment: buildAssignment(view, standby),
      ...{ isClientAccessDisabled: false, address: '10.0.0.3', port: 5432 },
    };
    return [1, 2, 3, 4]
      .map((timeline): StandbyReport => ({ ...standby.asStandby!, timeline }))
      .map((postgres) => buildRouteReport({ ...input, postgres })?.serves)
      .join(' ');
  }

  it('avoids a standby that has not reached the restored timeline', () => {
    expect(trafficByTimeline(ended('accepted'))).to.equal('nothing nothing reads reads');
  });

  it('keeps using a standby during a later change of primary', () => {
    for (const timeline of [null, 4]) {
      const state = { ...ended('accepted'), timeline };
      expect(trafficByTimeline(state)).to.equal('nothing nothing reads reads');
    }
  });

  it('follows a primary that was promoted to a lower timeline', () => {
    const state = { ...ended('accepted'), timeline: 2 };
    expect(trafficByTimeline(state)).to.equal('nothing reads reads reads');
  });

  it('uses every standby if the restore was undone', () => {
    expect(trafficByTimeline(ended('undone'))).to.equal('reads reads reads reads');
  });
});
