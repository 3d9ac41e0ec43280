/** Captures the metrics that are exposed to Prometheus. */
import { type MetricsRegistry } from '../../src/adapters/metrics/exposition';
import { clusterMetricFamilies } from '../../src/core/reporting/metrics/cluster';
import { type MetricFamilies } from '../../src/core/reporting/metrics/family';
import {
  instanceEventMetricFamilies,
  instanceMetricFamilies,
} from '../../src/core/reporting/metrics/instance';
import {
  operatorEventMetricFamilies,
  operatorMetricFamilies,
} from '../../src/core/reporting/metrics/operator';
import { processMetricFamilies } from '../../src/core/reporting/metrics/process';
import { InstanceMetrics } from '../../src/instance/instance-metrics';
import { OperatorMetrics } from '../../src/operator/operator-metrics';
import { healthOf } from './health';

export interface Metric {
  readonly type: string;
  readonly labels: readonly string[];
  /** The upper bounds of a histogram's buckets, in seconds. */
  readonly buckets?: readonly number[];
}

export type Metrics = Readonly<Record<string, Metric>>;

const FAMILIES: MetricFamilies = {
  ...clusterMetricFamilies,
  ...operatorMetricFamilies,
  ...operatorEventMetricFamilies,
  ...instanceMetricFamilies,
  ...instanceEventMetricFamilies,
  ...processMetricFamilies,
};

/** Returns the metrics, keyed by the program that exposes them. */
export async function metricsOffered(): Promise<Readonly<Record<string, Metrics>>> {
  const operator = new OperatorMetrics();
  operator.show({ leadingLeftMs: () => 0, clusters: () => [], statusOf: () => null });
  const identity = { cluster: 'orders', server: 'pg1' };
  const instance = new InstanceMetrics(identity);
  instance.show(() => healthOf('pg1'));
  return {
    operator: await exposed(operator.exposition, []),
    instance: await exposed(instance.exposition, Object.keys(identity)),
  };
}

/** The `labels` parameter lists the labels that all metrics share. */
async function exposed(exposition: MetricsRegistry, labels: readonly string[]): Promise<Metrics> {
  const types = (await exposition.text()).matchAll(/^# TYPE (?<name>\S+) (?<type>\S+)$/gm);
  return Object.fromEntries(
    [...types].map(({ groups: { name = '', type = '' } = {} }) => {
      const { labels: own = [], buckets } = FAMILIES[name] ?? {};
      const metric = { type, labels: [...labels, ...own] };
      return [name, buckets === undefined ? metric : { ...metric, buckets }];
    }),
  );
}
