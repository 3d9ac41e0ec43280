/** The cluster must not share a timeline ID with a standby that was promoted by hand. */
import { expect } from 'chai';
import { buildClusterView } from '../../src/core/build-view';
import { evaluateFailoverCandidates } from '../../src/core/failover/candidates';
import { buildPendingPromotion } from '../../src/core/failover/pending-promotion';
import { type Report } from '../../src/core/protocol';
import { type ClusterView } from '../../src/core/situation';
import { type ClusterState } from '../../src/core/state';
import { beginFailover } from '../../src/core/transitions/roles';
import { running, stoppedReport, withReport } from '../support/world';

const LSN = '0/3000000';
const pair = running();
const at = pair.now;

/** pg1 has failed, and a user forces the promotion of pg2, which was promoted by hand to timeline 2. */
function forcing(changes: Partial<ClusterState>): ClusterView {
  const electing = beginFailover(
    { ...pair.state!, ...changes },
    { generation: 1, at, reason: 'lost', harmless: 'exited', knownLsn: LSN },
  );
  const request = { to: 'pg2', at, by: 'ada', acceptsLoss: true, primaryIsDead: true };
  const { obeys } = pair.observation.reports['pg2']!.report;
  const failed = withReport(pair, 'pg1', { postgres: stoppedReport('in production') });
  const situation = withReport(failed, 'pg2', {
    obeys: { ...obeys!, task: 'stop', rollCall: electing.change!.id },
    postgres: { ...stoppedReport('shut down', LSN, 2), manualTimeline: 2 } as Report['postgres'],
    walEndLsn: LSN,
  });
  return buildClusterView(situation, { ...electing, request });
}

const eligibleIn = (view: ClusterView): readonly string[] =>
  evaluateFailoverCandidates(view).eligible.map(({ server }) => server.name);

describe('a stopped standby that was promoted by hand', () => {
  it('can be promoted while its timeline ID is unused', () => {
    expect(eligibleIn(forcing({ timeline: 1 }))).to.deep.equal(['pg2']);
  });

  const promotion = { term: pair.state!.term, start: { timeline: 1, lsn: LSN }, fallback: null };
  const REUSES: Readonly<Record<string, Partial<ClusterState>>> = {
    'is on its timeline ID': { timeline: 2 },
    'has passed its timeline ID': { timeline: 3 },
    'has a promotion with an unknown outcome': {
      timeline: 1,
      promotion: { ...promotion, reservedTimeline: 1, isStopped: false },
    },
  };
  for (const [name, changes] of Object.entries(REUSES)) {
    it(`is rejected if the cluster ${name}`, () => {
      const { eligible, rejected } = evaluateFailoverCandidates(forcing(changes));
      expect(eligible).to.deep.equal([]);
      expect(rejected[0]?.because).to.include(
        'promoted by hand, and wrote its own WAL on timeline 2',
      );
    });
  }

  it('is accepted once all other servers and the store have been removed from the cluster file', () => {
    const view = forcing({ timeline: 2 });
    const servers = view.servers.map((each) => ({ ...each, isRemoved: each.name !== 'pg2' }));
    expect(eligibleIn({ ...view, servers })).to.deep.equal(['pg2']);
    const spec = { ...view.spec, archive: { ...view.spec.archive, remote: {} as never } };
    expect(eligibleIn({ ...view, servers, spec })).to.deep.equal([]);
  });

  it('has its timeline ID skipped by the promotion of another server', () => {
    const view = forcing({ timeline: 1 });
    const pending = buildPendingPromotion(view, view.state.change!, { timeline: 1, lsn: LSN });
    expect(pending.reservedTimeline).to.equal(2);
  });
});
