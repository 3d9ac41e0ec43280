/** Loads the Prometheus and Grafana files for tests. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { load } from 'js-yaml';

export interface AlertRule {
  readonly alert: string;
  readonly expr: string;
  readonly for?: string;
  readonly labels: { readonly severity: string };
  readonly annotations: { readonly summary: string; readonly runbook_url: string };
}

export const MONITORING = join(__dirname, '../../manifests/monitoring');

export const readMonitoring = (file: string): string =>
  readFileSync(join(MONITORING, file), 'utf8');

/** The runbook paths are given as Prometheus expands them without the label `pgswarm_docs`. */
export function alertRules(): readonly AlertRule[] {
  const text = readMonitoring('alerts.yml').replaceAll('{{ $externalLabels.pgswarm_docs }}', '');
  const { groups } = load(text) as {
    groups: readonly { rules: readonly AlertRule[] }[];
  };
  return groups.flatMap(({ rules }) => rules);
}

/** Lists the distinct metric names that occur in a text. */
export const metricsNamedIn = (text: string): readonly string[] => [
  ...new Set(
    text.match(/\b(?:pgswarm_(?:cluster|server|endpoint|operator|instance)|process|nodejs)_\w+/g),
  ),
];
