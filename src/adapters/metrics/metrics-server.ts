/**
 * The operator's Prometheus endpoint. It is read-only and exposes no secrets, but it is
 * unauthenticated and should stay on an internal network.
 */
import { createServer, type Server, type ServerResponse } from 'node:http';
import { once } from 'node:events';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { limitConnections, type ConnectionLimits } from '../control/connection-limits';
import { withErrorHandling } from '../control/json-http';
import { type Log } from '../log';
import { type MetricsRegistry } from './exposition';

export const METRICS_PATH = '/metrics';
/**
 * The per-address limit equals the overall limit, because all connections through a published port
 * have the same source address.
 */
export const METRICS_CONNECTION_LIMITS: ConnectionLimits = { all: 256, perAddress: 256 };

/**
 * Starts the metrics server and resolves once it is listening. The caller must close the server.
 */
export async function serveMetrics(
  at: { readonly port: number; readonly host: string },
  exposition: MetricsRegistry,
  log: Log,
): Promise<Server> {
  const server = limitConnections(
    createServer(
      withErrorHandling(log, async (request, response) => {
        if (request.url === METRICS_PATH) await sendMetrics(response, exposition);
        else response.writeHead(404).end(`Not found. Metrics are served at ${METRICS_PATH}\n`);
      }),
    ),
    METRICS_CONNECTION_LIMITS,
  );
  server.listen(at.port, at.host);
  await once(server, 'listening');
  return server;
}

export async function sendMetrics(
  response: ServerResponse,
  exposition: Pick<MetricsRegistry, 'text' | 'contentType'>,
): Promise<void> {
  try {
    const text = await exposition.text();
    response.writeHead(200, { 'content-type': exposition.contentType }).end(text);
  } catch (error) {
    const text = `could not collect metrics: ${errorMessage(error)}`;
    throw new OperatingError('fatal', 'MetricsUnreadable', text, error);
  }
}
