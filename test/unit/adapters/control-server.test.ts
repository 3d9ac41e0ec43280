import { expect } from 'chai';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { request, type IncomingMessage, type Server } from 'node:http';
import { connect, createServer as createProxy, type AddressInfo, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createLogger } from 'winston';
import { startLocalApiServer } from '../../../src/adapters/control/local-server';
import { type ApiRoute } from '../../../src/adapters/control/routes';
import { createControlServer, OPERATOR_IDENTITY } from '../../../src/adapters/control/server';
import { SignedHttpClient } from '../../../src/adapters/control/signed-client';
import {
  CLUSTER_HEADER,
  NONCE_HEADER,
  SIGNATURE_HEADER,
  signRequest,
} from '../../../src/adapters/control/signing';
import { OperatingError } from '../../../src/core/base/errors';
import {
  type HeartbeatResponse,
  type NotLeaderResponse,
  type Report,
} from '../../../src/core/model/protocol';

const ordersKey = Buffer.alloc(32, 1);
const invoicesKey = Buffer.alloc(32, 2);
const operatorKey = Buffer.alloc(32, 3);
const KEYS: Readonly<Record<string, Buffer>> = {
  orders: ordersKey,
  invoices: invoicesKey,
  [OPERATOR_IDENTITY]: operatorKey,
};

const report = { cluster: 'orders', server: 'pg1', bootId: 'b', sequence: 1 };
const assignment = { cluster: 'orders', server: 'pg1', term: 3 };
const elsewhere: NotLeaderResponse = { notLeader: true, leader: '10.0.0.9:7700' };

const routes: readonly ApiRoute[] = [
  { method: 'GET', path: '/v1/clusters/:cluster', handle: ({ cluster }) => ({ cluster }) },
  {
    method: 'POST',
    path: '/v1/clusters/:cluster/pause',
    handle: ({ cluster }, body) => ({ cluster, body }),
  },
  {
    method: 'GET',
    path: '/v1/refused',
    handle: () => {
      throw new OperatingError('refused', 'UnknownCluster', 'There is no such cluster.');
    },
  },
  {
    method: 'GET',
    path: '/v1/broken',
    handle: () => {
      throw new TypeError('secret detail');
    },
  },
];

describe("the operator's control API", () => {
  let server: Server;
  let endpoint: { host: string; port: number };
  let isLeading: boolean;
  /** Whether the keys are available without a store lookup. */
  let isKnown: boolean;
  /** Simulates an attacker who makes every TLS handshake fail. */
  let isTlsBlocked: boolean;
  let reports: Report[];
  let watch: { server: string; digest: string; signal: AbortSignal } | null;
  let change: (news?: HeartbeatResponse) => void;
  const exchanges: SignedHttpClient[] = [];

  beforeEach(async () => {
    isLeading = true;
    isKnown = true;
    isTlsBlocked = false;
    reports = [];
    watch = null;
    server = createControlServer({
      keyOf: (cluster) => {
        isKnown = true;
        return Promise.resolve(KEYS[cluster] ?? null);
      },
      knownKeyOf: (cluster) => (isKnown && !isTlsBlocked ? (KEYS[cluster] ?? null) : null),
      onReport: (each) => {
        reports.push(each);
        return isLeading ? (assignment as never) : elsewhere;
      },
      notLeader: () => (isLeading ? null : elsewhere),
      waitForChange: (_cluster, question, signal) =>
        new Promise((resolve) => {
          watch = { ...question, signal };
          change = (news) => resolve(news ?? null);
          signal.addEventListener('abort', () => resolve(null));
        }),
      routes,
      log: createLogger({ silent: true }),
    });
    server.listen(0, '127.0.0.1');
    await once(server, 'listening');
    endpoint = { host: '127.0.0.1', port: (server.address() as AddressInfo).port };
  });

  afterEach(async () => {
    for (const exchange of exchanges.splice(0)) exchange.close();
    server.closeAllConnections();
    server.close();
    await once(server, 'close');
  });

  function as(cluster: string, key: Buffer): SignedHttpClient {
    const exchange = new SignedHttpClient(cluster, key);
    exchanges.push(exchange);
    return exchange;
  }

  const ask = (path: string, body: unknown) => ({
    path,
    body: JSON.stringify(body),
    timeoutMs: 2_000,
  });

  it('responds to a report with a signed assignment', async () => {
    const answer = await as('orders', ordersKey).request(endpoint, ask('/v1/heartbeat', report));
    expect(answer.status).to.equal(200);
    expect(JSON.parse(answer.body)).to.deep.equal(assignment);
    expect(reports).to.deep.equal([report]);
  });

  it('redirects to the leader if this operator is a follower', async () => {
    isLeading = false;
    for (const path of ['/v1/heartbeat', '/v1/watch']) {
      const answer = await as('orders', ordersKey).request(endpoint, ask(path, report));
      expect(answer).to.deep.equal({ status: 421, body: JSON.stringify(elsewhere) });
    }
  });

  it('holds a watch open until the assignment changes', async () => {
    const question = { ...report, digest: 'd' };
    const asked = as('orders', ordersKey).request(endpoint, ask('/v1/watch', question));
    await until(() => watch !== null);
    expect(watch).to.include({ server: 'pg1', digest: 'd' });
    change();
    expect(await asked).to.deep.include({ status: 200, body: '{}' });
  });

  it('responds to a watch with the new assignment if available', async () => {
    const question = { ...report, digest: 'd' };
    const asked = as('orders', ordersKey).request(endpoint, ask('/v1/watch', question));
    await until(() => watch !== null);
    change({ assignment: { term: 7 } } as never);
    expect(JSON.parse((await asked).body)).to.deep.equal({ assignment: { term: 7 } });
  });

  it('cancels a watch when the instance manager disconnects', async () => {
    const gone = new AbortController();
    const question = { ...ask('/v1/watch', report), signal: gone.signal };
    const asked = as('orders', ordersKey).request(endpoint, question);
    await until(() => watch !== null);
    gone.abort();
    await asked.catch(() => undefined);
    await until(() => watch?.signal.aborted === true);
  });

  it("rejects a report signed with a different cluster's key", async () => {
    const answer = await as('invoices', invoicesKey).request(
      endpoint,
      ask('/v1/heartbeat', report),
    );
    expect(answer.status).to.equal(400);
    expect(reports).to.deep.equal([]);
  });

  const forgeries = [
    { name: 'signed for an unknown cluster', cluster: 'missing', key: ordersKey, change: {} },
    { name: 'signed with a different key', cluster: 'orders', key: invoicesKey, change: {} },
    {
      name: 'signed for a different path',
      cluster: 'orders',
      key: ordersKey,
      change: { path: '/v1/watch' },
    },
    {
      name: 'signed for a different body',
      cluster: 'orders',
      key: ordersKey,
      change: { body: '{}' },
    },
    {
      name: 'signed for a different method',
      cluster: 'orders',
      key: ordersKey,
      change: { method: 'PUT' },
    },
    {
      name: 'signed for a different nonce',
      cluster: 'orders',
      key: ordersKey,
      change: { nonce: 'other' },
    },
    { name: 'without a signature', cluster: 'orders', key: null, change: {} },
  ];
  for (const { name, cluster, key, change: forged } of forgeries) {
    it(`rejects a request ${name} and reveals no details`, async () => {
      const signed = {
        method: 'POST',
        path: '/v1/heartbeat',
        nonce: 'n',
        body: JSON.stringify(report),
      };
      const answer = await raw(endpoint.port, signed.body, {
        [CLUSTER_HEADER]: cluster,
        [NONCE_HEADER]: signed.nonce,
        ...(key === null ? {} : { [SIGNATURE_HEADER]: signRequest(key, { ...signed, ...forged }) }),
      });
      expect(answer.status).to.equal(401);
      expect(JSON.parse(answer.body)).to.deep.equal({
        code: 'NotSigned',
        message: "The request is not signed with the cluster's key.",
      });
      expect(answer.signature).to.equal(undefined);
      expect(reports).to.deep.equal([]);
    });
  }

  it('does not read more than 1 MB', async () => {
    const headers = { [CLUSTER_HEADER]: 'orders', [SIGNATURE_HEADER]: 'x' };
    const body = 'x'.repeat(1024 * 1024 + 1);
    const answer = await raw(endpoint.port, body, headers).catch(() => null);
    expect(answer?.status ?? 400).to.equal(400);
    expect(reports).to.deep.equal([]);
  });

  for (const [name, headers] of [
    ['an unknown cluster', { [CLUSTER_HEADER]: 'missing', [SIGNATURE_HEADER]: 'x' }],
    ['a client without a signature', { [CLUSTER_HEADER]: 'orders' }],
  ] as const) {
    it(`does not wait for the body of a request from ${name}`, async () => {
      const length = { 'content-length': 1000, [NONCE_HEADER]: 'n' };
      const outgoing = request({
        ...endpoint,
        method: 'POST',
        agent: false,
        headers: { ...headers, ...length },
      });
      outgoing.on('error', () => undefined);
      outgoing.write('the beginning');
      const [response] = (await once(outgoing, 'response')) as [IncomingMessage];
      expect(response.statusCode).to.equal(401);
      outgoing.destroy();
    });
  }

  describe('encryption', () => {
    let line: WireTap;
    beforeEach(async () => {
      line = await tap(endpoint);
    });
    afterEach(() => line.close());

    const tell = async (exchange: SignedHttpClient) =>
      await exchange.request(line.endpoint, ask('/v1/heartbeat', report));

    it('covers traffic in both directions', async () => {
      const exchange = as('orders', ordersKey);
      for (let round = 0; round < 3; round += 1) {
        expect((await tell(exchange)).status).to.equal(200);
      }
      expect(reports).to.have.length(3);
      expect(line.heard()).not.to.match(/pg1|HTTP|term/);
      expect(line.connections()).to.equal(1);
    });

    it('rejects a client with a different key', async () => {
      const answer = await tell(as('orders', invoicesKey)).catch((error: unknown) => error);
      expect(answer).to.have.property('code', 'SignatureInvalid');
      expect(reports).to.deep.equal([]);
    });

    const sendPlaintext = async (path: string, body: string): Promise<number> => {
      const signature = signRequest(ordersKey, { method: 'POST', path, nonce: 'n', body });
      const headers = {
        [CLUSTER_HEADER]: 'orders',
        [NONCE_HEADER]: 'n',
        [SIGNATURE_HEADER]: signature,
      };
      const url = `http://${endpoint.host}:${endpoint.port}${path}`;
      return (await fetch(url, { method: 'POST', headers, body })).status;
    };

    it('succeeds once the query of a 0.5.0 client has made the server load the key', async () => {
      isKnown = false;
      expect(await sendPlaintext('/v1/plaintext', '{}')).to.equal(426);
      expect((await tell(as('orders', ordersKey))).status).to.equal(200);
    });

    it('is not required for a heartbeat, so that an unsupported primary keeps its lease', async () => {
      expect(await sendPlaintext('/v1/heartbeat', JSON.stringify(report))).to.equal(200);
    });

    it('cannot be avoided by blocking TLS', async () => {
      isTlsBlocked = true;
      const exchange = as('orders', ordersKey);
      for (const _ of ['first', 'second']) {
        expect(await tell(exchange).catch((error: unknown) => error)).to.be.an('error');
      }
      expect(reports).to.deep.equal([]);
      expect(line.heard()).not.to.match(/pg1|term/);
    });
  });

  it('limits the number of connections per address', async () => {
    const sockets = Array.from({ length: 130 }, () => connect(endpoint));
    const ended = await Promise.race(
      sockets.map(async (socket) => {
        await once(socket, 'close');
        return socket.bytesRead;
      }),
    );
    expect(ended).to.equal(0);
    const closed = sockets.filter((each) => each.closed).length;
    expect(closed).to.be.lessThan(3);
    for (const socket of sockets) socket.destroy();
    await Promise.all(
      sockets.filter(({ closed }) => !closed).map((socket) => once(socket, 'close')),
    );
    const exchange = as('orders', ordersKey);
    const tell = () => exchange.request(endpoint, ask('/v1/heartbeat', report)).catch(() => null);
    // The server takes a moment to notice the closed connections.
    let answer = await tell();
    while (answer === null) answer = await tell();
    expect(answer.status).to.equal(200);
  });

  it('accepts forwarded requests from an operator but not from an instance manager', async () => {
    const question = ask('/v1/cli/v1/clusters/orders', { method: 'GET', body: null });
    const answer = await as(OPERATOR_IDENTITY, operatorKey).request(endpoint, question);
    expect(answer).to.deep.equal({ status: 200, body: '{"cluster":"orders"}' });
    const foreign = await as('orders', ordersKey).request(endpoint, question);
    expect(foreign.status).to.equal(404);
  });

  describe('the local API for the CLI', () => {
    const folder = mkdtempSync(join(tmpdir(), 'pgswarm-socket-'));
    const socket = join(folder, 'operator.sock');
    let local: Server;
    let leader: NotLeaderResponse | null;

    beforeEach(async () => {
      leader = null;
      const log = createLogger({ silent: true });
      const ports = { routes, notLeader: () => leader, operatorKey: () => operatorKey, log };
      local = await startLocalApiServer(ports, socket);
    });
    afterEach(async () => {
      local.closeAllConnections();
      local.close();
      await once(local, 'close');
    });
    after(() => rmSync(folder, { recursive: true }));

    const rows = [
      { method: 'GET', path: '/v1/clusters/orders', status: 200, body: { cluster: 'orders' } },
      { method: 'GET', path: '/v1/clusters/a%2Fb', status: 200, body: { cluster: 'a/b' } },
      {
        method: 'POST',
        path: '/v1/clusters/orders/pause',
        status: 200,
        body: { cluster: 'orders', body: { for: '1h' } },
      },
      {
        method: 'GET',
        path: '/v1/refused',
        status: 400,
        body: { code: 'UnknownCluster', message: 'There is no such cluster.' },
      },
      {
        method: 'GET',
        path: '/v1/broken',
        status: 500,
        body: {
          code: 'InternalError',
          message: 'An internal error occurred in the operator. See the operator log for details.',
        },
      },
      {
        method: 'GET',
        path: '/v1/nothing',
        status: 404,
        body: {
          code: 'UnknownQuestion',
          message:
            'The operator does not support GET /v1/nothing. It may be running an older version than the CLI.',
        },
      },
    ];
    for (const way of ['directly', 'through a follower']) {
      for (const { method, path, status, body } of rows) {
        it(`answers ${method} ${path} with ${status} ${way}`, async () => {
          const name = `${endpoint.host}:${endpoint.port}`;
          leader = way === 'directly' ? null : { notLeader: true, leader: name };
          const answer = await raw(
            socket,
            method === 'POST' ? '{"for":"1h"}' : '',
            {},
            { method, path },
          );
          expect(answer.status).to.equal(status);
          expect(JSON.parse(answer.body)).to.deep.equal(body);
        });
      }
    }

    it('returns an error if there is no leader', async () => {
      leader = { notLeader: true, leader: null };
      const answer = await raw(socket, '', {}, { method: 'GET', path: '/v1/clusters/orders' });
      expect(answer.status).to.equal(503);
      expect(answer.body).to.include('NoLeader');
    });

    it('does not forward a request twice if the target is not the leader either', async () => {
      leader = { notLeader: true, leader: `${endpoint.host}:${endpoint.port}` };
      isLeading = false;
      const answer = await raw(socket, '', {}, { method: 'GET', path: '/v1/clusters/orders' });
      expect(answer.status).to.equal(503);
    });
  });
});

interface WireTap {
  readonly endpoint: { readonly host: string; readonly port: number };
  /** Returns all captured traffic. */
  heard(): string;
  connections(): number;
  /** Closes all open connections. */
  end(): void;
  close(): void;
}

async function tap(to: { readonly host: string; readonly port: number }): Promise<WireTap> {
  const heard: Buffer[] = [];
  const open: Socket[] = [];
  const proxy = createProxy((near) => {
    const far = connect(to);
    open.push(near, far);
    for (const [from, into] of [
      [near, far],
      [far, near],
    ] as const) {
      from.on('data', (bytes) => {
        heard.push(bytes);
        into.write(bytes);
      });
      from.on('error', () => into.destroy());
      from.on('close', () => into.destroy());
    }
  });
  proxy.listen(0, '127.0.0.1');
  await once(proxy, 'listening');
  const end = (): void => open.forEach((socket) => socket.destroy());
  return {
    endpoint: { host: '127.0.0.1', port: (proxy.address() as AddressInfo).port },
    heard: () => Buffer.concat(heard).toString('latin1'),
    connections: () => open.length / 2,
    end,
    close: () => {
      end();
      proxy.close();
    },
  };
}

interface RawAnswer {
  readonly status: number;
  readonly body: string;
  readonly signature: unknown;
}

/** Sends a plain HTTP request with the given headers. */
async function raw(
  to: number | string,
  body: string,
  headers: Readonly<Record<string, string>>,
  { method, path } = { method: 'POST', path: '/v1/heartbeat' },
): Promise<RawAnswer> {
  const where = typeof to === 'number' ? { port: to, host: '127.0.0.1' } : { socketPath: to };
  const length = { 'content-length': Buffer.byteLength(body) };
  const outgoing = request({
    ...where,
    method,
    path,
    agent: false,
    headers: { ...headers, ...length },
  });
  outgoing.end(body);
  const [response] = (await once(outgoing, 'response')) as [IncomingMessage];
  let text = '';
  for await (const part of response) text += String(part);
  return {
    status: response.statusCode!,
    body: text,
    signature: response.headers[SIGNATURE_HEADER],
  };
}

async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await new Promise((resolve) => setImmediate(resolve));
}
