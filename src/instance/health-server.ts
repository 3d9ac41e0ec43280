/** Serves health checks (200 or 503, with the reason as JSON) and Prometheus metrics. */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { once } from 'node:events';
import {
  METRICS_CONNECTION_LIMITS,
  METRICS_PATH,
  sendMetrics,
} from '../adapters/metrics/metrics-server';
import { type MetricsRegistry } from '../adapters/metrics/exposition';
import { limitConnections } from '../adapters/control/connection-limits';
import { withErrorHandling, errorToResponse, parseRequestUrl } from '../adapters/control/json-http';
import { type Log } from '../adapters/log';
import { spanOf } from '../core/postgres/position';
import { type Report, type AssignedTask } from '../core/model/protocol';
import { isStreaming } from './postgres/stream-failures';
import { encodeReport } from '../adapters/control/codec';

export interface InstanceHealth {
  /** This instance's report. It contains no secrets. */
  readonly report: Omit<Report, 'sequence'>;
  readonly task: AssignedTask | null;
  /** Time since the operator leader last responded, or null if it never has. */
  readonly contactAgeMs: number | null;
  /** Time since the last iteration of the heartbeat loop. */
  readonly heartbeatLoopAgeMs: number;
  /** Time until the lease expires, or null if no lease is required. */
  readonly leaseLeftMs: number | null;
}

export interface HealthCheckResult {
  readonly ok: boolean;
  readonly reason: string;
}

/** The heartbeat loop is considered stuck if no iteration occurs within this interval. */
const HEARTBEAT_MAX_AGE_MS = 15_000;
const LAG_BYTES_PATTERN = /^\d+$/;

/**
 * Checks that the instance manager is responsive and that PostgreSQL is running if it should be.
 */
export function checkInstanceHealth({
  report,
  task,
  heartbeatLoopAgeMs,
}: InstanceHealth): HealthCheckResult {
  if (heartbeatLoopAgeMs > HEARTBEAT_MAX_AGE_MS) return unhealthy('the heartbeat loop is stuck');
  const shouldRun = task?.kind === 'primary' || task?.kind === 'standby';
  const { state } = report.postgres;
  if (!shouldRun || state === 'primary' || state === 'standby') {
    return healthy(`PostgreSQL: ${state}`);
  }
  return unhealthy(`PostgreSQL should be running as ${task.kind}, but its state is ${state}`);
}

/** Checks that the server both runs as primary and is assigned that role. */
export function checkPrimaryHealth({ report, task }: InstanceHealth): HealthCheckResult {
  if (report.postgres.state !== 'primary') return unhealthy(`PostgreSQL: ${report.postgres.state}`);
  return task?.kind === 'primary'
    ? healthy('primary')
    : unhealthy('this server is not assigned the primary role');
}

/** Checks that the server is a streaming standby whose replay lag is at most `lagBytesMax`. */
export function checkReplicaHealth(
  { report }: InstanceHealth,
  lagBytesMax: number | null,
): HealthCheckResult {
  const { postgres } = report;
  if (postgres.state !== 'standby') return unhealthy(`PostgreSQL: ${postgres.state}`);
  if (!isStreaming(postgres)) return unhealthy('the standby is not streaming');
  const lagBytes = spanOf(postgres, 'replayedLsn', 'receivedLsn') ?? 0;
  if (lagBytesMax === null || lagBytes <= lagBytesMax) return healthy('streaming standby');
  return unhealthy(`replay lag of ${lagBytes} bytes exceeds the limit of ${lagBytesMax} bytes`);
}

/** Starts the HTTP server. The caller must close it. */
export async function startHealthServer(
  port: number,
  health: () => InstanceHealth,
  metrics: Pick<MetricsRegistry, 'text' | 'contentType'>,
  log: Log,
): Promise<Server> {
  const handleRequest = async (
    request: IncomingMessage,
    response: ServerResponse,
  ): Promise<void> => {
    const { pathname, searchParams } = parseRequestUrl(request);
    if (pathname === METRICS_PATH) {
      await sendMetrics(response, metrics);
      return;
    }
    const { status, body } = answer(pathname, searchParams, health());
    response.writeHead(status, { 'content-type': 'application/json' });
    response.end(`${JSON.stringify(body)}\n`);
  };
  const server = limitConnections(
    createServer(
      withErrorHandling(log, handleRequest, (error) => errorToResponse(error, 'instance manager')),
    ),
    METRICS_CONNECTION_LIMITS,
  );
  server.listen(port);
  await once(server, 'listening');
  return server;
}

function answer(
  path: string,
  query: URLSearchParams,
  health: InstanceHealth,
): { readonly status: number; readonly body: unknown } {
  switch (path) {
    case '/healthz':
      return toHttpResponse(checkInstanceHealth(health), health);
    case '/primary':
      return toHttpResponse(checkPrimaryHealth(health), health);
    case '/replica': {
      const lag = query.get('lag');
      if (lag !== null && !LAG_BYTES_PATTERN.test(lag)) {
        return { status: 400, body: { reason: 'the lag parameter must be a number of bytes' } };
      }
      return toHttpResponse(checkReplicaHealth(health, lag === null ? null : Number(lag)), health);
    }
    case '/status':
      return { status: 200, body: encodeReport(health.report) };
    default: {
      const reason = `unknown path; available paths: /healthz, /primary, /replica, /status, ${METRICS_PATH}`;
      return { status: 404, body: { reason } };
    }
  }
}

function toHttpResponse(
  { ok, reason }: HealthCheckResult,
  { report, contactAgeMs }: InstanceHealth,
): {
  readonly status: number;
  readonly body: unknown;
} {
  const { cluster, server, postgres, problem } = report;
  const body = { ok, reason, cluster, server, state: postgres.state, contactAgeMs, problem };
  return { status: ok ? 200 : 503, body };
}

const healthy = (reason: string): HealthCheckResult => ({ ok: true, reason });
const unhealthy = (reason: string): HealthCheckResult => ({ ok: false, reason });
