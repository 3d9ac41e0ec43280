/** Generates the metrics reference from the metric definitions. */
import { clusterMetricFamilies } from '../src/core/reporting/metrics/cluster';
import { type MetricFamilies } from '../src/core/reporting/metrics/family';
import {
  instanceEventMetricFamilies,
  instanceMetricFamilies,
} from '../src/core/reporting/metrics/instance';
import {
  operatorEventMetricFamilies,
  operatorMetricFamilies,
} from '../src/core/reporting/metrics/operator';
import { processMetricFamilies } from '../src/core/reporting/metrics/process';

export const renderMetrics = (): string => `# Metrics

Generated from \`src/core/reporting/metrics\` by \`npm run generate\`. See
[Monitoring](../manual/monitoring.md) for the Prometheus setup. A metric whose value is unknown is
omitted rather than reported as 0.

## Operator

Every operator exports these metrics about itself.

${renderTable({ ...operatorMetricFamilies, ...operatorEventMetricFamilies })}

The operator leader exports these metrics for each cluster. They match \`pgswarm status\`.

${renderTable(clusterMetricFamilies)}

## Instance manager

Every instance manager exports these metrics with the labels \`cluster\` and \`server\`, even if
no operator is running.

${renderTable({ ...instanceMetricFamilies, ...instanceEventMetricFamilies })}

## Process metrics

Operators and instance managers both export these metrics.

${renderTable(processMetricFamilies)}
`;

function renderTable(families: MetricFamilies): string {
  const rows = Object.entries(families).map(([name, { kind, labels, help }]) => {
    const shown = labels.map((label) => `\`${label}\``).join(', ');
    return `| \`${name}\` | ${kind} | ${shown} | ${help} |`;
  });
  return ['| Metric | Type | Labels | Description |', '| --- | --- | --- | --- |', ...rows].join(
    '\n',
  );
}
