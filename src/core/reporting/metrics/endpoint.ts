/** Metrics for the endpoints' clients and connection pools. */
import { type EndpointStatus } from '../../model/types/endpoint';
import {
  buildMetricSamples,
  gauge,
  msToSeconds,
  type MetricFamilies,
  type MetricSample,
} from './family';

/** The scrape configuration already uses the label `node` for the operator's node. */
const LABELS = ['cluster', 'endpoint_node', 'kind'];

export const endpointMetricFamilies = {
  pgswarm_endpoint_clients: gauge('Number of clients connected to the endpoint.', ...LABELS),
  pgswarm_endpoint_clients_waiting: gauge(
    'Number of clients waiting for a server connection.',
    ...LABELS,
  ),
  pgswarm_endpoint_wait_seconds: gauge(
    'Longest current wait for a server connection. Omitted with `pooling: none`.',
    ...LABELS,
  ),
  pgswarm_endpoint_server_connections: gauge(
    'Number of connections from the endpoint to the servers.',
    ...LABELS,
  ),
  pgswarm_endpoint_server_connections_limit: gauge(
    'Maximum number of connections from the endpoint to the servers. Omitted with `pooling: none`.',
    ...LABELS,
  ),
} as const satisfies MetricFamilies;

export const collectEndpointSamples = (
  cluster: string,
  { node, kind, load }: EndpointStatus,
): readonly MetricSample<keyof typeof endpointMetricFamilies>[] =>
  buildMetricSamples(
    { cluster, endpoint_node: node, kind },
    {
      pgswarm_endpoint_clients: load?.clients,
      pgswarm_endpoint_clients_waiting: load?.waiting,
      pgswarm_endpoint_wait_seconds: msToSeconds(load?.waitedMs),
      pgswarm_endpoint_server_connections: load?.connections,
      pgswarm_endpoint_server_connections_limit: load?.connectionsMax,
    },
  );
