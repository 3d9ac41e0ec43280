/** Tests that the Prometheus and Grafana files refer only to existing metrics and runbooks. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { load } from 'js-yaml';
import { decide } from '../../../../src/core/reconcile/decide';
import { clusterMetricFamilies } from '../../../../src/core/reporting/metrics/cluster';
import { type MetricFamilies } from '../../../../src/core/reporting/metrics/family';
import {
  instanceEventMetricFamilies,
  instanceMetricFamilies,
} from '../../../../src/core/reporting/metrics/instance';
import {
  operatorEventMetricFamilies,
  operatorMetricFamilies,
} from '../../../../src/core/reporting/metrics/operator';
import { processMetricFamilies } from '../../../../src/core/reporting/metrics/process';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { buildClusterStatus } from '../../../../src/core/reporting/status';
import { alertRules, metricsNamedIn, readMonitoring } from '../../../support/monitoring';
import { running } from '../../../support/world';

const ROOT = join(__dirname, '../../../..');

const families: MetricFamilies = {
  ...{ ...clusterMetricFamilies, ...operatorMetricFamilies, ...operatorEventMetricFamilies },
  ...{ ...instanceMetricFamilies, ...instanceEventMetricFamilies, ...processMetricFamilies },
};
const names = Object.entries(families).flatMap(([name, { kind }]) =>
  kind === 'histogram' ? [`${name}_bucket`, `${name}_sum`, `${name}_count`] : [name],
);

describe('the monitoring files', () => {
  for (const file of ['alerts.yml', 'dashboard.json']) {
    it(`${file} refers only to existing metrics`, () => {
      const named = metricsNamedIn(readMonitoring(file));
      expect(named).to.have.length.above(10);
      expect(named.filter((name) => !names.includes(name))).to.deep.equal([]);
    });
  }

  it('the dashboard covers workers, the off-site recovery point and certificate expiry', () => {
    expect(metricsNamedIn(readMonitoring('dashboard.json'))).to.include.members([
      'pgswarm_server_worker_failing_seconds',
      'pgswarm_server_worker_last_success_age_seconds',
      'pgswarm_cluster_off_site_restorable_until_timestamp_seconds',
      'pgswarm_server_certificate_expiry_timestamp_seconds',
    ]);
  });

  it('dashboard panels have unique IDs and positions', () => {
    const { panels } = load(readMonitoring('dashboard.json')) as {
      panels: readonly { id: number; gridPos: { x: number; y: number } }[];
    };
    const places = panels.map(({ gridPos: { x, y } }) => `${x} ${y}`);
    expect(new Set(places).size).to.equal(panels.length);
    expect(new Set(panels.map(({ id }) => id)).size).to.equal(panels.length);
  });

  for (const { alert, labels, annotations, ...rule } of alertRules()) {
    it(`${alert} has a severity, a duration and a runbook`, () => {
      expect(rule.for).to.match(/^\d+[smh]$/);
      expect(labels.severity).to.be.oneOf(['critical', 'warning', 'info']);
      expect(annotations.summary).to.have.length.above(20);
      expect(existsSync(join(ROOT, annotations.runbook_url))).to.equal(true);
      const index = readFileSync(join(ROOT, 'docs/runbooks/README.md'), 'utf8');
      expect(index).to.include(`\`${alert}\``);
    });
  }

  it('every condition has an alert and a runbook', () => {
    const pair = running();
    const { conditions } = buildClusterStatus(buildClusterView(pair, pair.state!), decide(pair));
    for (const { type } of conditions) {
      const pages = alertRules().filter(
        ({ annotations }) => annotations.runbook_url === `docs/runbooks/${type}.md`,
      );
      expect(pages, type).to.not.be.empty;
      // The alert for `Ready` uses the more direct metric of whether a primary accepts writes.
      const named = pages.some(({ expr }) => expr.includes(`{type="${type}"}`));
      expect(named || type === 'Ready', type).to.equal(true);
    }
  });

  it('every metric follows the naming conventions', () => {
    for (const [name, { kind }] of Object.entries(families)) {
      expect(name).to.match(/^(pgswarm|process|nodejs)_[a-z0-9_]+[a-z0-9]$/);
      expect(name.endsWith('_total'), name).to.equal(kind === 'counter');
      if (kind === 'histogram') expect(name).to.match(/_seconds$/);
    }
  });
});
