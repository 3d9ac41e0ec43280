import { expect } from 'chai';
import { decide } from '../../../../src/core/reconcile/decide';
import { type ClusterSnapshot } from '../../../../src/core/model/situation';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { buildClusterStatus } from '../../../../src/core/reporting/status';
import { running, withReport, withState } from '../../../support/world';

function describeStatus(situation: ClusterSnapshot): readonly (string | undefined)[] {
  const view = buildClusterView(situation, situation.state!);
  const { conditions, plannedWork } = buildClusterStatus(view, decide(situation));
  return [conditions.find(({ type }) => type === 'ServersReady')?.reason, plannedWork];
}

describe('a standby that is being cloned', () => {
  const cluster = running();
  const { currentAssignment } = cluster.observation.reports['pg2']!.report;
  const cloning = withReport(cluster, 'pg2', {
    currentAssignment: { ...currentAssignment!, task: 'clone' },
    volume: { kind: 'empty' },
    busy: 'cloning from pg1',
    postgres: { state: 'stopped', control: null, standbySignal: false },
  });
  const added = withState(cloning, { volumes: { pg1: cluster.state!.volumes['pg1']! } });

  it('is planned work if it is new', () => {
    expect(describeStatus(added)).to.deep.equal(['ServerJoining', 'adding pg2']);
  });

  it('is a problem if the clone fails', () => {
    const failing = withReport(added, 'pg2', { problem: { reason: 'CloneFailed', message: '' } });
    expect(describeStatus(failing)).to.deep.equal(['CloneFailed', undefined]);
  });

  it('is a problem if it has lost its data', () => {
    expect(describeStatus(cloning)[1]).to.equal(undefined);
  });
});
