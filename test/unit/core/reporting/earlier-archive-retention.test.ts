import { expect } from 'chai';
import { findAssignment } from '../../../../src/core/reconcile/assignment';
import { selectReportedBackups } from '../../../../src/core/backups/backup';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { countUnreportedBackups } from '../../../../src/core/backups/earlier-systems/expiry';
import { forecastDeletions } from '../../../../src/core/reporting/retention-forecast';
import { type ClusterSnapshot } from '../../../../src/core/model/situation';
import { BACKUP, healthy } from '../../../support/healthy';
import { withReport, withSpec, withState } from '../../../support/world';

const retiredSystems = [{ systemIdentifier: '1', at: '2020-01-01T00:00:00Z', hasDumps: false }];
const earlierBackups = [{ ...BACKUP, id: 'old', systemIdentifier: '1', postgresVersion: '16.5' }];
const majorUpgrade = { version: 17, installed: [17], earlierBackups };

function keeping(keep: number | null): ClusterSnapshot {
  const upgraded = withReport(withState(healthy(), { retiredSystems }), 'pg1', {
    majorUpgrade,
    backups: [BACKUP],
  });
  const local = { keep, maxAgeMs: null };
  const backup = { ...upgraded.record.spec.backup, retention: local };
  return withSpec(withState(upgraded, { retention: { local } }), { backup });
}

describe('the retention of an earlier archive', () => {
  it('is part of the plan for a change of the policy', () => {
    const forecast = (before: number | null, after: number): readonly string[] => {
      const next = keeping(after);
      const view = buildClusterView(next, next.state!);
      return forecastDeletions(keeping(before).record.spec, view);
    };
    expect(forecast(null, 1)).to.deep.equal([
      'the whole archive of PostgreSQL 16.5, up to backup old, will be deleted from the archive volumes',
    ]);
    expect([forecast(null, 2), forecast(1, 1)]).to.deep.equal([[], []]);
  });

  it('waits for the delay of a stricter policy', () => {
    const orderOf = (cluster: ClusterSnapshot): unknown =>
      findAssignment(buildClusterView(cluster, cluster.state!), 'pg1')?.upgradeFollowUp?.expired;
    expect(orderOf(keeping(1))).to.deep.equal(['1']);
    expect(orderOf({ ...keeping(1), state: keeping(2).state })).to.equal(undefined);
  });

  it('counts the backups that are too old for a report', () => {
    const increments = Array.from({ length: 99 }, (_, index) => ({
      ...BACKUP,
      id: `${index}`,
      parent: BACKUP.id,
    }));
    const listed = [BACKUP, ...increments];
    const report = {
      backups: selectReportedBackups(listed),
      majorUpgrade: { ...majorUpgrade, unreportedBackups: countUnreportedBackups(listed, 0) },
    };
    const orderFor = (keep: number): unknown => {
      const cluster = withReport(keeping(keep), 'pg1', report);
      return findAssignment(buildClusterView(cluster, cluster.state!), 'pg1')?.upgradeFollowUp;
    };
    expect(orderFor(100))
      .to.deep.include({ expired: ['1'] })
      .and.not.have.property('retained');
    expect(orderFor(101))
      .to.deep.include({ retained: ['1'] })
      .and.not.have.property('expired');
    expect(countUnreportedBackups(listed, Date.parse(BACKUP.stoppedAt))).to.equal(0);
  });
});
