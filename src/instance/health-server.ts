/** Serves health checks (200 or 503, with the reason as JSON) and Prometheus metrics. */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { once } from 'node:events';
import { METRICS_LIMITS, METRICS_PATH, sendMetrics } from '../adapters/metrics/metrics-server';
import { type Exposition } from '../adapters/metrics/exposition';
import { limitConnections } from '../adapters/control/connection-limits';
import { answering, answerOfError, urlOf } from '../adapters/control/json-http';
import { type Log } from '../adapters/log';
import { lsnBytes } from '../core/postgres/lsn';
import { type Report, type Task } from '../core/protocol';
import { isStreaming } from './postgres/stream-failures';

export interface Health {
  /** This instance's report. It contains no secrets. */
  readonly report: Omit<Report, 'sequence'>;
  readonly task: Task | null;
  /** Time since the leading operator last responded, or null if it never has. */
  readonly contactAgeMs: number | null;
  /** Time since the last iteration of the heartbeat loop. */
  readonly heartAgeMs: number;
  /** Time until the lease expires, or null if no lease is required. */
  readonly leaseLeftMs: number | null;
}

export interface Verdict {
  readonly ok: boolean;
  readonly reason: string;
}

/** A healthy heartbeat loop iterates at least this often, even without responses. */
const HEART_AGE_MAX_MS = 15_000;
const LAG_BYTES_PATTERN = /^\d+$/;

/**
 * Checks that the instance manager is responsive and that PostgreSQL is running if it should be.
 */
export function judgeHealth({ report, task, heartAgeMs }: Health): Verdict {
  if (heartAgeMs > HEART_AGE_MAX_MS) return no('the heartbeat loop is stuck');
  const shouldRun = task?.kind === 'primary' || task?.kind === 'standby';
  const { state } = report.postgres;
  if (!shouldRun || state === 'primary' || state === 'standby') return yes(`PostgreSQL: ${state}`);
  return no(`PostgreSQL should be running as ${task.kind}, but its state is ${state}`);
}

/** Checks that the server both runs as primary and is assigned that role. */
export function judgePrimary({ report, task }: Health): Verdict {
  if (report.postgres.state !== 'primary') return no(`PostgreSQL: ${report.postgres.state}`);
  return task?.kind === 'primary'
    ? yes('primary')
    : no('this server is not assigned the primary role');
}

/** Checks that the server is a streaming standby whose replay lag is at most `lagBytesMax`. */
export function judgeReplica({ report }: Health, lagBytesMax: number | null): Verdict {
  const { postgres } = report;
  if (postgres.state !== 'standby') return no(`PostgreSQL: ${postgres.state}`);
  if (!isStreaming(postgres)) return no('the standby is not streaming');
  const { receivedLsn, replayedLsn } = postgres;
  const lagBytes = receivedLsn === null ? 0 : Number(lsnBytes(receivedLsn) - lsnBytes(replayedLsn));
  if (lagBytesMax === null || lagBytes <= lagBytesMax) return yes('streaming standby');
  return no(`replay lag of ${lagBytes} bytes exceeds the limit of ${lagBytesMax}`);
}

/** Starts the HTTP server. The caller must close it. */
export async function serveHealth(
  port: number,
  health: () => Health,
  metrics: Pick<Exposition, 'text' | 'contentType'>,
  log: Log,
): Promise<Server> {
  const tell = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    const { pathname, searchParams } = urlOf(request);
    if (pathname === METRICS_PATH) {
      await sendMetrics(response, metrics);
      return;
    }
    const { status, body } = answer(pathname, searchParams, health());
    response.writeHead(status, { 'content-type': 'application/json' });
    response.end(`${JSON.stringify(body)}\n`);
  };
  const server = limitConnections(
    createServer(answering(log, tell, (error) => answerOfError(error, 'instance manager'))),
    METRICS_LIMITS,
  );
  server.listen(port);
  await once(server, 'listening');
  return server;
}

function answer(
  path: string,
  query: URLSearchParams,
  health: Health,
): { readonly status: number; readonly body: unknown } {
  switch (path) {
    case '/healthz':
      return judged(judgeHealth(health), health);
    case '/primary':
      return judged(judgePrimary(health), health);
    case '/replica': {
      const lag = query.get('lag');
      if (lag !== null && !LAG_BYTES_PATTERN.test(lag)) {
        return { status: 400, body: { reason: 'the lag parameter must be a number of bytes' } };
      }
      return judged(judgeReplica(health, lag === null ? null : Number(lag)), health);
    }
    case '/status':
      return { status: 200, body: health.report };
    default: {
      const reason = `unknown path; available paths: /healthz, /primary, /replica, /status, ${METRICS_PATH}`;
      return { status: 404, body: { reason } };
    }
  }
}

function judged(
  { ok, reason }: Verdict,
  { report, contactAgeMs }: Health,
): {
  readonly status: number;
  readonly body: unknown;
} {
  const { cluster, server, postgres, problem } = report;
  const body = { ok, reason, cluster, server, state: postgres.state, contactAgeMs, problem };
  return { status: ok ? 200 : 503, body };
}

const yes = (reason: string): Verdict => ({ ok: true, reason });
const no = (reason: string): Verdict => ({ ok: false, reason });
