/**
 * Captures HTTP responses. Each server listens on its own port, except that the operator's routes
 * are called directly.
 */
import { once } from 'node:events';
import { type Server } from 'node:http';
import { type AddressInfo } from 'node:net';
import { createLogger } from 'winston';
import { jsonResponse } from '../../src/adapters/control/json-http';
import { dispatchRequest } from '../../src/adapters/control/routes';
import { createWebhookServer } from '../../src/adapters/git/webhook';
import { MetricsRegistry } from '../../src/adapters/metrics/exposition';
import { serveMetrics } from '../../src/adapters/metrics/metrics-server';
import { createWebUiServer } from '../../src/adapters/page/server';
import { OperatingError, type ErrorKind } from '../../src/core/base/errors';
import { type Reason } from '../../src/core/base/reasons';
import { startHealthServer, type InstanceHealth } from '../../src/instance/health-server';
import {
  createCliRoutes,
  createNextRootKeyRoute,
  createGitRoutes,
} from '../../src/operator/cli-routes';
import { type Keyring } from '../../src/operator/keyring';
import { type Operator } from '../../src/operator/operator';
import { running } from '../support/world';
import { healthOf } from './health';

export interface Answered {
  readonly status: number;
  /** The field names of the response body, if it is a JSON object. */
  readonly fields?: readonly string[];
}

/** The responses, keyed by a request such as `GET /healthz`. */
export type Answers = Readonly<Record<string, Answered>>;

const LOG = createLogger({ silent: true });
const TOKEN = '0123456789abcdef';

const HEALTH = ['/healthz', '/primary', '/replica', '/replica?lag=0', '/replica?lag=x'].map(
  (path) => `GET ${path}`,
);

/** Returns the responses, keyed by server. */
export async function answersOffered(): Promise<Readonly<Record<string, Answers>>> {
  const manager = (health: InstanceHealth): Promise<Server> =>
    startHealthServer(0, () => health, new MetricsRegistry(), LOG);
  const metrics = await serveMetrics({ port: 0, host: '127.0.0.1' }, new MetricsRegistry(), LOG);
  const webhook = createWebhookServer({
    secret: () => Promise.resolve(TOKEN),
    pushed: () => Promise.resolve(jsonResponse({})),
    refused: () => undefined,
    log: LOG,
  });
  const page = createWebUiServer({
    token: TOKEN,
    sendRequest: () => Promise.resolve(jsonResponse({})),
    log: LOG,
  });
  return {
    'instance manager of a primary': await asked(await manager(healthOf('pg1')), [
      ...HEALTH,
      'GET /status',
      'GET /metrics',
      'GET /nothing',
    ]),
    'instance manager of a standby': await asked(await manager(healthOf('pg2')), HEALTH),
    'instance manager that hangs': await asked(
      await manager({ ...healthOf('pg2'), heartbeatLoopAgeMs: 60_000 }),
      ['GET /healthz'],
    ),
    'metrics of an operator': await asked(metrics, ['GET /metrics', 'GET /nothing']),
    webhook: await asked(webhook, ['POST /webhook', 'GET /webhook', 'POST /nothing']),
    'web page': await asked(page, ['GET /', 'GET /events', 'POST /login', 'PUT /', 'GET /nothing']),
    operator: await questioned(),
  };
}

/** Sends each request with the token in every location that a server might check. */
async function asked(server: Server, requests: readonly string[]): Promise<Answers> {
  if (!server.listening) await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  const answers: [string, Answered][] = [];
  for (const request of requests) {
    const [method = '', path = ''] = request.split(' ');
    const response = await fetch(`http://127.0.0.1:${port}${path}`, {
      method,
      redirect: 'manual',
      headers: { 'x-gitlab-token': TOKEN },
      ...(method === 'GET' ? {} : { body: `token=${TOKEN}` }),
    });
    answers.push([request, answered(response.status, await response.text())]);
  }
  server.closeAllConnections();
  server.close();
  return Object.fromEntries(answers);
}

function answered(status: number, body: string): Answered {
  if (!body.startsWith('{')) return { status };
  return { status, fields: Object.keys(JSON.parse(body) as object).toSorted() };
}

/** Calls the leading operator's routes, which the CLI and other operators use. */
async function questioned(): Promise<Answers> {
  const routes = [
    ...createCliRoutes(OPERATOR, KEYRING, { port: 1, token: TOKEN }),
    ...createGitRoutes({ requestPoll: nothing, status: {} }),
    createNextRootKeyRoute(() => Promise.resolve('id')),
  ];
  const kinds: readonly ErrorKind[] = ['refused', 'stale', 'transient', 'fatal'];
  const questions = [
    ...routes.map(({ method, path }) => `${method} ${path}`),
    ...kinds.map((kind) => `GET /v1/clusters/${kind}`),
    'GET /v1/nothing',
    'PUT /v1/clusters',
  ];
  const answers = questions.map(async (question) => {
    const [method = '', path = ''] = question.split(' ');
    const request = { method, path: path.replace(':role', 'app'), body: null };
    const { status, body } = await dispatchRequest(routes, request, nothing);
    return [question, answered(status, body)] as const;
  });
  return Object.fromEntries(await Promise.all(answers));
}

const nothing = (): void => undefined;

/** A fake operator with one cluster. Using an error kind as the cluster name throws that error. */
const OPERATOR = {
  clusters: () => ['orders'],
  overview: () => ({ at: '', clusters: [], cluster: null }),
  untilInformed: () => Promise.resolve(),
  getStatus: (name: string) => {
    if (!name.startsWith(':')) {
      throw new OperatingError(name as ErrorKind, 'Test' as Reason, 'a test');
    }
    return { status: null, observation: running().observation, nowMs: 0 };
  },
  controller: () => ({
    history: () => [],
    recordings: () => Promise.resolve([]),
    spec: { value: running().record },
    loginSpec: running().record.spec,
    uid: 'uid',
    login: () => undefined,
    isPasswordChanged: false,
    isPasswordUnverified: () => false,
  }),
} as unknown as Operator;
const KEYRING = {
  secrets: () => ({ owner: 'secret' }),
  authorities: () => [Buffer.alloc(32, 1)],
} as unknown as Keyring;

// ── comparing ────────────────────────────────────────────────────────────────────────────────

type Servers = Readonly<Record<string, Answers>>;

/** Returns a message for each response that has changed incompatibly. */
export const answersMissing = (was: Servers, is: Servers): readonly string[] =>
  Object.entries(was).flatMap(([server, answers]) =>
    Object.entries(answers).flatMap(([request, { status, fields = [] }]) => {
      const now = is[server]?.[request];
      const lacking = fields.filter((field) => now?.fields?.includes(field) !== true);
      const what = `${server}: ${request}`;
      if (now?.status !== status) {
        return [`${what} had the status ${status} and has ${now?.status ?? 'none'}: keep it.`];
      }
      return lacking.length === 0
        ? []
        : [`${what} does not tell ${lacking.join(', ')} any more: tell that, too.`];
    }),
  );
