import { expect } from 'chai';
import {
  diffDashboardData,
  buildClusterSummary,
  type DashboardData,
} from '../../../../src/core/reporting/overview';
import { detail, overviewOf } from '../../../page/sample';

const NOW = Date.parse('2026-01-01T12:00:00.000Z');

/** The type of the function that browsers use to apply an update. */
type Apply = (before: DashboardData | null, change: object) => DashboardData;
let applyChange: Apply;

describe('an overview update for the web UI', () => {
  before(async () => {
    ({ applyChange } = (await import('../../../../src/page/stream.mjs')) as unknown as {
      applyChange: Apply;
    });
  });

  it('contains the complete overview initially', () => {
    const overview = overviewOf(detail(NOW), NOW);
    expect(diffDashboardData(null, overview)).to.deep.equal(overview);
  });

  it('contains only the time if nothing has changed', () => {
    const change = diffDashboardData(
      overviewOf(detail(NOW), NOW),
      overviewOf(detail(NOW), NOW + 1000),
    );
    expect(change).to.deep.equal({ at: '2026-01-01T12:00:01.000Z', parts: {} });
  });

  it('contains only the changed fields of a cluster', () => {
    const lease = { ttlMs: 5000, leftMs: 100, peers: [] };
    const change = diffDashboardData(
      overviewOf(detail(NOW), NOW),
      overviewOf(detail(NOW, { lease }), NOW),
    );
    expect(change.parts).to.deep.equal({ lease });
    expect(change).not.to.have.any.keys('cluster', 'clusters');
  });

  it('removes an optional field that is no longer present', () => {
    const before = overviewOf(detail(NOW, { swarmLead: 'n1' }), NOW);
    const after = overviewOf(detail(NOW), NOW);
    const update = JSON.parse(JSON.stringify(diffDashboardData(before, after))) as object;
    expect(applyChange(before, update)).to.deep.equal(after);
  });

  const none: DashboardData = { at: '2026-01-01T12:00:00.000Z', clusters: [], cluster: null };
  const other = overviewOf(detail(NOW, { cluster: 'billing', term: 9 }), NOW);
  const journey: readonly (readonly [string, DashboardData])[] = [
    ['none', none],
    ['the first cluster', overviewOf(detail(NOW), NOW)],
    ['a different phase', overviewOf(detail(NOW, { phase: 'Failover', steps: ['x'] }), NOW)],
    ['no cluster', none],
    ['a different cluster', other],
    ['the first cluster again', overviewOf(detail(NOW), NOW)],
  ];
  for (const [index, [name, after]] of journey.entries()) {
    it(`takes the page from ${journey.at(index - 1)?.[0] ?? ''} to ${name}`, () => {
      const before = journey.at(index - 1)?.[1] ?? none;
      expect(applyChange(before, diffDashboardData(before, after))).to.deep.equal(after);
    });
  }

  it('summarizes a cluster even if it has not been observed yet', () => {
    expect(buildClusterSummary('orders', null)).to.include({ name: 'orders', phase: 'Creating' });
    const summary = buildClusterSummary('orders', detail(NOW));
    expect(summary.servers.map(({ name }) => name)).to.deep.equal(['pg1', 'pg2', 'pg3']);
    expect(summary.troubles).to.deep.equal([]);
  });
});
