/** Generates the metrics reference from the metric definitions. */
import { clusterFamilies } from '../src/core/metrics/cluster';
import { type Families } from '../src/core/metrics/family';
import { instanceEventFamilies, instanceFamilies } from '../src/core/metrics/instance';
import { operatorEventFamilies, operatorFamilies } from '../src/core/metrics/operator';
import { processFamilies } from '../src/core/metrics/process';

export const renderMetrics = (): string => `# Metrics

Generated from \`src/core/metrics\` by \`npm run generate\`. See
[Monitoring](../manual/monitoring.md) for the Prometheus setup. A metric whose value is unknown is
omitted rather than reported as 0.

## Operator

Every operator exports these metrics about itself.

${renderTable({ ...operatorFamilies, ...operatorEventFamilies })}

The leading operator exports these metrics for each cluster. They match \`pgswarm status\`.

${renderTable(clusterFamilies)}

## Instance manager

Every instance manager exports these metrics with the labels \`cluster\` and \`server\`, even if
no operator is running.

${renderTable({ ...instanceFamilies, ...instanceEventFamilies })}

## Process metrics

Operators and instance managers both export these metrics.

${renderTable(processFamilies)}
`;

function renderTable(families: Families): string {
  const rows = Object.entries(families).map(([name, { kind, labels, help }]) => {
    const shown = labels.map((label) => `\`${label}\``).join(', ');
    return `| \`${name}\` | ${kind} | ${shown} | ${help} |`;
  });
  return ['| Metric | Type | Labels | Description |', '| --- | --- | --- | --- |', ...rows].join(
    '\n',
  );
}
