/** A stack deployment has replaced the operators although the servers are older than 0.5.0. */
import { expect } from 'chai';
import { type Report } from '../../../src/core/model/protocol';
import { type ClusterSnapshot } from '../../../src/core/model/situation';
import { findAssignment } from '../../../src/core/reconcile/assignment';
import { buildClusterView } from '../../../src/core/reconcile/build-view';
import { decide } from '../../../src/core/reconcile/decide';
import { buildClusterStatus } from '../../../src/core/reporting/status';
import { ARCHIVE, WORKERS } from '../../support/healthy';
import { leaderOf } from '../../support/leader';
import { running, spec, withReport, withSpec } from '../../support/world';

const TTL_MS = 5000;
const pair = running({
  failover: { ...spec().failover, mode: 'automatic', ttlMs: TTL_MS },
  backup: { ...spec().backup, retention: { keep: 2, maxAgeMs: null } },
});

/** The fields of a report of release 0.1.0, other than `archive`. */
const FIRST_FIELDS = [
  ...['cluster', 'server', 'bootId', 'sequence', 'obeys', 'taskId', 'promiseLeftMs', 'isLeaving'],
  ...['restartedFor', 'divergence', 'volume', 'postgres', 'settings', 'busy', 'problem'],
  ...['checkpointedFor', 'dataVolume', 'backup', 'backups', 'rehearsal', 'prospect', 'restored'],
];

const FIRST_ARCHIVE = { ...ARCHIVE, hasWalOf: undefined, behindMs: undefined };

const RELEASES: Readonly<Record<string, (report: Report) => object>> = {
  '0.1.0': (report) => ({
    ...Object.fromEntries(Object.entries(report).filter(([key]) => FIRST_FIELDS.includes(key))),
    archive: FIRST_ARCHIVE,
  }),
  '0.4.0': (report) => ({ ...report, protocol: 18, workers: WORKERS, archive: ARCHIVE }),
};

const viewOf = (situation: ClusterSnapshot) => buildClusterView(situation, situation.state!);

/** The standby keeps reporting, but the primary has been silent for longer than its lease. */
const withFailedPrimary = (situation: ClusterSnapshot): ClusterSnapshot =>
  withReport({ ...situation, nowMs: situation.nowMs + 30_000 }, 'pg2', {});

for (const [release, convert] of Object.entries(RELEASES)) {
  describe(`a cluster whose servers run ${release}`, () => {
    const reports = Object.fromEntries(
      Object.entries(pair.observation.reports).map(([server, seen]) => [
        server,
        { ...seen, report: convert(seen.report) as Report },
      ]),
    );
    const old = { ...pair, observation: { ...pair.observation, reports } };

    it('keeps the lease of its primary, and the tasks of its servers', () => {
      const { answers, close } = leaderOf(old);
      const [primary, standby] = ['pg1', 'pg2'].map((server) =>
        answers.report({ ...reports[server]!.report, sequence: 2, busy: 'something new' }),
      );
      close();
      expect(primary?.leaseMs).to.equal(TTL_MS);
      expect(primary?.assignment.task).to.eql(findAssignment(viewOf(pair), 'pg1')?.task);
      expect(standby?.assignment.task).to.eql(findAssignment(viewOf(pair), 'pg2')?.task);
    });

    it('is neither switched over, updated nor failed over', () => {
      const changes = [
        (each: ClusterSnapshot) => withSpec(each, { primary: 'pg2' }),
        (each: ClusterSnapshot) => withSpec(each, { image: 'pgswarm:other' }),
        withFailedPrimary,
      ];
      for (const change of changes) {
        expect(decide(change(pair)).steps).not.to.eql([]);
        expect(decide(change(old))).to.deep.include({ rule: 'servers-too-old', steps: [] });
      }
    });

    it('deletes no backups', () => {
      const { retention } = findAssignment(viewOf(old), 'pg2')!.settings;
      expect(retention).to.eql({ keep: null, maxAgeMs: null });
    });

    it('names the remedy in its status', () => {
      const { conditions, warnings } = buildClusterStatus(viewOf(old), decide(old));
      const upToDate = conditions.find(({ type }) => type === 'UpToDate');
      expect(upToDate).to.include({ status: 'False', reason: 'ServersTooOld' });
      expect(upToDate?.message).to.match(
        /0\.5\.0: pg1, pg2\. .*0\.5\.0 image, run pgswarm upgrade orders/,
      );
      expect(conditions.map(({ reason }) => reason)).not.to.include('EvaluationFailed');
      expect(JSON.stringify([conditions, warnings])).to.include(
        'a server is older than pgswarm 0.5.0',
      );
    });

    it('is managed again once every server reports 0.5.0', () => {
      const upgraded = (situation: ClusterSnapshot, server: string): ClusterSnapshot =>
        withReport(situation, server, {
          ...pair.observation.reports[server]!.report,
          protocol: 19,
        });
      expect(decide(upgraded(old, 'pg2')).rule).to.equal('servers-too-old');
      expect(decide(upgraded(upgraded(old, 'pg2'), 'pg1')).rule).to.equal('steady');
    });
  });
}
