/** Normal progress is no alarm, but work that is failing or stuck is. */
import { expect } from 'chai';
import { formatConditions } from '../../../../src/cli/text/condition-text';
import { plainTextStyler } from '../../../../src/cli/text/output';
import { type ClusterSnapshot } from '../../../../src/core/model/situation';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { decide } from '../../../../src/core/reconcile/decide';
import { buildClusterSummary } from '../../../../src/core/reporting/overview';
import { buildClusterStatus, type ClusterStatus } from '../../../../src/core/reporting/status';
import {
  afterRecord,
  empty,
  round,
  running,
  settle,
  withReport,
  withSpec,
  withSwarm,
} from '../../../support/world';

const statusOf = (situation: ClusterSnapshot): ClusterStatus =>
  buildClusterStatus(buildClusterView(situation, situation.state!), decide(situation));

function alarmsOf(situation: ClusterSnapshot): readonly string[] {
  const { conditions, inProgress = [] } = statusOf(situation);
  return conditions
    .filter(({ status, reason }) => status === 'False' && !inProgress.includes(reason))
    .map(({ type, reason }) => `${type} ${reason}`);
}

const applied = (situation: ClusterSnapshot): ClusterSnapshot => ({
  ...situation,
  record: { ...situation.record, appliedAt: situation.now },
});

const later = (situation: ClusterSnapshot, minutes: number): ClusterSnapshot => ({
  ...situation,
  now: new Date(Date.parse(situation.now) + minutes * 60_000).toISOString(),
});

const textOf = (situation: ClusterSnapshot): string =>
  formatConditions(statusOf(situation), new Date(situation.now), plainTextStyler).join('\n');

/** The services exist, but no server has reported. */
function awaitingServers(): ClusterSnapshot {
  let now = afterRecord(applied(empty()));
  while (now.observation.swarm?.services.length === 0) now = round(now).situation;
  return withReport(withReport(now, 'pg1', null), 'pg2', null);
}

describe('normal progress', () => {
  const third = { name: 'pg3', node: { hostname: 'n3' }, port: 5432 };
  const changes: Readonly<Record<string, () => ClusterSnapshot>> = {
    'a creation': () => empty(),
    'a switchover': () => withSpec(running(), { primary: 'pg2' }),
    'a rolling update': () => withSpec(running(), { image: 'pgswarm:next' }),
    'a new server': () => withSpec(running(), { servers: [...empty().record.spec.servers, third] }),
  };
  for (const [name, begin] of Object.entries(changes)) {
    it(`raises no alarm at any step of ${name}`, () => {
      const reasons: string[] = [];
      settle(applied(begin()), (now, { rule }) => {
        if (now.state === null) return;
        expect(alarmsOf(now), rule).to.deep.equal([]);
        reasons.push(...(statusOf(now).inProgress ?? []));
      });
      expect(reasons).to.not.deep.equal([]);
    });
  }

  it('is shown without a warning, and its conditions remain false', () => {
    const status = statusOf(awaitingServers());
    expect(status.conditions[0]).to.include({ type: 'Ready', status: 'False' });
    expect(buildClusterSummary('orders', status).troubles).to.deep.equal([]);
    expect(textOf(awaitingServers()))
      .to.match(/^In progress: /)
      .and.not.include('Warning');
  });

  it('becomes an alarm if the creation is stuck, and identical alarms are shown once', () => {
    const stuck = later(awaitingServers(), 3);
    expect(alarmsOf(stuck)).to.deep.equal([
      'Ready AwaitingServers',
      'ServersReady Creating',
      'WalArchived Creating',
    ]);
    expect(textOf(stuck).match(/Warning: cluster is being created/g)).to.have.length(1);
  });

  it('becomes an alarm at once if a container cannot start', () => {
    const waiting = awaitingServers();
    const task = {
      id: 't1',
      service: 'pgswarm-orders-pg2',
      nodeId: 'id-n2',
      createdAt: waiting.now,
    };
    const tasks = [
      { ...task, state: 'rejected', desiredState: 'shutdown', error: 'No such image' },
    ];
    expect(alarmsOf(withSwarm(waiting, { tasks }))).to.include('Ready AwaitingServers');
  });

  it('does not cover a server that falls silent just after an edit', () => {
    const alarms = alarmsOf(withReport(applied(running()), 'pg2', null));
    expect(alarms).to.include('ServersReady StandbyNotStreaming');
  });
});
