import { expect } from 'chai';
import { once } from 'node:events';
import { type Server } from 'node:http';
import { createServer as createTcpServer, type AddressInfo, type Server as Tcp } from 'node:net';
import { TLSSocket } from 'node:tls';
import { createSandbox } from 'sinon';
import { createLogger } from 'winston';
import {
  LEASE_EXTENSION_TIMEOUT_MS,
  PeerClient,
  type LeaseExtensionRoundResult,
} from '../../../src/adapters/control/peer-client';
import {
  createPeerServer,
  LEASE_EXTENSION_API_PATH,
  type ArchiveReaderPort,
  type BackupReaderPort,
} from '../../../src/adapters/control/peer-server';
import { SignedHttpClient } from '../../../src/adapters/control/signed-client';
import {
  type LeaseExtensionResponse,
  type LeaseExtensionRequest,
} from '../../../src/core/model/protocol';
import { freezeTimeouts, resultAfter } from '../../support/timers';

const key = Buffer.alloc(32, 1);
const otherKey = Buffer.alloc(32, 2);
const next = otherKey;
const log = createLogger({ silent: true });

const question = { cluster: 'orders', from: 'pg1', term: 4, forMs: 5000 };
const promised: LeaseExtensionResponse = { promised: true };
const refused: LeaseExtensionResponse = { promised: false, because: 'pg3 answers a roll call' };
const all: LeaseExtensionRoundResult = { isPromised: true, refusals: [] };
const NO_BACKUPS: BackupReaderPort = {
  ids: () => [],
  files: () => Promise.reject(new Error('none')),
  openFile: () => Promise.resolve(null),
};
const NO_ARCHIVE: ArchiveReaderPort = {
  walInventory: () => null,
  open: () => Promise.resolve(null),
};
const never = new Promise<never>(() => undefined);

describe('requesting promises from peers', () => {
  /** Peers use different addresses and the same port, as they do on a cluster's network. */
  let port: number;
  let servers: (Server | Tcp)[];
  let client: PeerClient;
  /** Fake DNS records. Lookups of other names fail. */
  let names: Map<string, Promise<readonly string[]>>;
  let lookUps: string[];
  let asked: LeaseExtensionRequest[];
  const sandbox = createSandbox();

  beforeEach(() => {
    port = 0;
    servers = [];
    names = new Map();
    lookUps = [];
    asked = [];
  });

  afterEach(async () => {
    sandbox.restore();
    client.close();
    await Promise.all(servers.map(close));
  });

  async function listen<T extends Server | Tcp>(server: T, address: string): Promise<T> {
    server.listen(port, address);
    servers.push(server);
    await once(server, 'listening');
    port = (server.address() as AddressInfo).port;
    return server;
  }

  interface Peer {
    readonly answer?: LeaseExtensionResponse;
    readonly with?: Buffer;
  }
  const peer = (
    server: string,
    address: string,
    { answer = promised, with: own = key }: Peer = {},
  ) =>
    listen(
      createPeerServer({
        cluster: 'orders',
        server,
        key: own,
        onPromise: (request) => {
          asked.push(request);
          return answer;
        },
        archive: NO_ARCHIVE,
        backups: NO_BACKUPS,
        log,
      }),
      address,
    );
  /** Simulates a frozen peer that accepts connections but never responds. */
  const silent = (address: string): Promise<Tcp> =>
    listen(
      createTcpServer((socket) => socket.on('error', () => undefined).resume()),
      address,
    );

  const named = (server: string, ...addresses: readonly string[]) =>
    names.set(server, Promise.resolve(addresses));

  /** Creates the client. Call this after the port is known. */
  function open(): PeerClient {
    client = new PeerClient({
      cluster: 'orders',
      key,
      port,
      resolve: (host) => {
        lookUps.push(host);
        return names.get(host) ?? Promise.reject(new Error(`queryA ENOTFOUND ${host}`));
      },
    });
    return client;
  }

  const ask = (...peers: readonly string[]): Promise<LeaseExtensionRoundResult> =>
    client.requestPromises(question, peers);

  it('passes on the end of an override', async () => {
    await peer('pg2', '127.0.0.2');
    named('pg2', '127.0.0.2');
    const overrideNotice = { timeline: 2, lsn: '0/3000060' };
    await open().requestPromises({ ...question, overrideNotice }, ['pg2']);
    expect(asked).to.deep.equal([{ ...question, to: 'pg2', overrideNotice }]);
  });
  const askBut = (
    maySkip: number,
    ...peers: readonly string[]
  ): Promise<LeaseExtensionRoundResult> => client.requestPromises(question, peers, maySkip);
  const becauseOf = (round: LeaseExtensionRoundResult): readonly string[] =>
    round.refusals.map(({ because }) => because);

  it('succeeds if all peers promise', async () => {
    await peer('pg2', '127.0.0.2');
    await peer('pg3', '127.0.0.3');
    named('pg2', '127.0.0.2');
    named('pg3', '127.0.0.3');
    open();
    expect(await ask('pg2', 'pg3')).to.deep.equal(all);
    expect(asked.toSorted((a, b) => a.to.localeCompare(b.to))).to.deep.equal([
      { ...question, to: 'pg2' },
      { ...question, to: 'pg3' },
    ]);
  });

  it('succeeds if there are no peers that could be promoted', async () => {
    open();
    expect(await ask()).to.deep.equal(all);
  });

  it("fails with a peer's reason without waiting for the other peers", async () => {
    await silent('127.0.0.2');
    await peer('pg3', '127.0.0.3', { answer: refused });
    named('pg2', '127.0.0.2');
    named('pg3', '127.0.0.3');
    open();
    freezeTimeouts(sandbox);
    expect(await ask('pg2', 'pg3')).to.deep.equal({
      isPromised: false,
      refusals: [{ peer: 'pg3', because: 'pg3 answers a roll call' }],
    });
  });

  it('succeeds without waiting for a peer that may be skipped', async () => {
    await silent('127.0.0.2');
    await peer('pg3', '127.0.0.3');
    await peer('pg4', '127.0.0.4', { answer: refused });
    for (const last of [2, 3, 4]) named(`pg${last}`, `127.0.0.${last}`);
    open();
    freezeTimeouts(sandbox);
    expect(await askBut(1, 'pg2', 'pg3')).to.deep.equal(all);
    expect(asked.map(({ to }) => to)).to.deep.equal(['pg3']);
    sandbox.restore();
    expect(await askBut(1, 'pg2', 'pg3', 'pg4')).to.deep.include({ isPromised: false });
    expect(await askBut(1, 'pg4')).to.deep.include({ isPromised: false });
  });

  it('times out if a peer or DNS does not respond', async () => {
    await silent('127.0.0.2');
    await peer('pg3', '127.0.0.3');
    named('pg2', '127.0.0.2');
    named('pg3', '127.0.0.3');
    names.set('pg4', never);
    open();
    const clock = freezeTimeouts(sandbox);
    const rounds = [ask('pg2', 'pg3'), ask('pg4', 'pg3')];
    expect(await ask('pg3')).to.deep.equal(all);
    await resultAfter(clock, LEASE_EXTENSION_TIMEOUT_MS, Promise.race(rounds));
    const because = `the request timed out after ${LEASE_EXTENSION_TIMEOUT_MS} ms`;
    expect(await Promise.all(rounds)).to.deep.equal([
      { isPromised: false, refusals: [{ peer: 'pg2', because }] },
      { isPromised: false, refusals: [{ peer: 'pg4', because }] },
    ]);
  });

  it('gets no promise from a peer with a different key', async () => {
    await peer('pg2', '127.0.0.2', { with: otherKey });
    named('pg2', '127.0.0.2');
    open();
    const round = await ask('pg2');
    expect(round.isPromised).to.equal(false);
    expect(becauseOf(round)[0]).to.include("did not accept the cluster's key");
    expect(asked).to.deep.equal([]);
  });

  it("reports why a peer's name could not be resolved", async () => {
    open();
    expect(becauseOf(await ask('pg2'))).to.deep.equal([
      'could not resolve host name pg2: queryA ENOTFOUND pg2',
    ]);
    named('pg2');
    expect(becauseOf(await ask('pg2'))).to.deep.equal([
      'could not resolve host name pg2: DNS returned no addresses',
    ]);
  });

  it('reuses one connection across rounds', async () => {
    const server = await peer('pg2', '127.0.0.2');
    let connections = 0;
    server.on('connection', () => (connections += 1));
    named('pg2', '127.0.0.2');
    open();
    for (let round = 0; round < 3; round += 1) expect(await ask('pg2')).to.deep.equal(all);
    expect(connections).to.equal(1);
  });

  describe('with a cached peer address', () => {
    beforeEach(async () => {
      await peer('pg2', '127.0.0.2');
      named('pg2', '127.0.0.2');
      open();
      expect(await ask('pg2')).to.deep.equal(all);
    });

    it('succeeds while DNS hangs', async () => {
      names.set('pg2', never);
      expect(await ask('pg2')).to.deep.equal(all);
    });

    it('succeeds if the name no longer resolves', async () => {
      names.delete('pg2');
      expect(await ask('pg2')).to.deep.equal(all);
    });

    it('reaches the new container after the old container is removed', async () => {
      await close(servers[0]!);
      await peer('pg2', '127.0.0.4');
      named('pg2', '127.0.0.4');
      expect(await ask('pg2')).to.deep.equal(all);
    });

    it('reaches the new container while the old container is unresponsive', async () => {
      await close(servers[0]!);
      await silent('127.0.0.2');
      await peer('pg2', '127.0.0.4');
      named('pg2', '127.0.0.4');
      freezeTimeouts(sandbox);
      expect(await ask('pg2')).to.deep.equal(all);
    });

    it('reaches the new container if a different server has the old address', async () => {
      await close(servers[0]!);
      await peer('pg3', '127.0.0.2');
      await peer('pg2', '127.0.0.4');
      named('pg2', '127.0.0.4');
      expect(await ask('pg2')).to.deep.equal(all);
      expect(asked.map(({ to }) => to)).to.deep.equal(['pg2', 'pg2']);
    });

    it('does not get a promise from a different server at the old address', async () => {
      await close(servers[0]!);
      await peer('pg3', '127.0.0.2');
      names.delete('pg2');
      expect(becauseOf(await ask('pg2'))).to.deep.equal([
        'the address 127.0.0.2 now belongs to a different server; could not resolve host name pg2: queryA ENOTFOUND pg2',
      ]);
      expect(asked).to.have.length(1);
    });

    it('retries after a stale connection', async () => {
      names.set('pg2', never);
      // Close the connection in this event loop turn, so that the client has not noticed yet.
      (servers[0] as Server).closeAllConnections();
      expect(await ask('pg2')).to.deep.equal(all);
    });
  });

  describe('with addresses resolved in advance', () => {
    it('does not need DNS for the first request', async () => {
      await peer('pg2', '127.0.0.2');
      named('pg2', '127.0.0.2');
      open().prepare(['pg2']);
      await new Promise(setImmediate);
      names.set('pg2', never);
      expect(await ask('pg2')).to.deep.equal(all);
    });

    it('performs one lookup per peer and interval', () => {
      open();
      for (let beat = 0; beat < 3; beat += 1) client.prepare(['pg2', 'pg3']);
      client.prepare(['pg4']);
      expect(lookUps).to.deep.equal(['pg2', 'pg3', 'pg4']);
    });

    it('keeps the cached address if a later lookup fails', async () => {
      await peer('pg2', '127.0.0.2');
      named('pg2', '127.0.0.2');
      open();
      expect(await ask('pg2')).to.deep.equal(all);
      names.delete('pg2');
      client.prepare(['pg2']);
      await new Promise(setImmediate);
      expect(await ask('pg2')).to.deep.equal(all);
    });
  });

  describe('with handcrafted requests', () => {
    const cases = [
      {
        name: 'an unknown path',
        path: '/v1/heartbeat',
        body: { ...question, to: 'pg2' },
        status: 404,
        code: 'UnknownQuestion',
      },
      { name: 'an incomplete request', body: question, status: 400, code: 'QuestionIncomplete' },
      { name: 'an empty request', body: null, status: 400, code: 'QuestionIncomplete' },
      {
        name: 'a non-numeric term',
        body: { ...question, to: 'pg2', term: '4' },
        status: 400,
        code: 'QuestionIncomplete',
      },
      {
        name: 'a request for a different server',
        body: { ...question, to: 'pg3' },
        status: 421,
        code: 'OtherServer',
      },
    ] as const;
    for (const each of cases) {
      it(`returns ${each.status} for ${each.name} without calling the handler`, async () => {
        await peer('pg2', '127.0.0.2');
        open();
        const path = 'path' in each ? each.path : LEASE_EXTENSION_API_PATH;
        const answer = await askByHand('orders', key, { path, body: each.body });
        expect(answer.status).to.equal(each.status);
        expect(JSON.parse(answer.body)).to.have.property('code', each.code);
        expect(asked).to.deep.equal([]);
      });
    }

    it('rejects a request from a different cluster even if the key is the same', async () => {
      await peer('pg2', '127.0.0.2');
      open();
      const body = { ...question, to: 'pg2' };
      const answer = askByHand('invoices', key, { path: LEASE_EXTENSION_API_PATH, body });
      expect(await answer.catch(String)).to.include("did not accept the cluster's key");
    });

    it('reports an internal error without details', async () => {
      const onPromise = (): never => {
        throw new TypeError('secret detail');
      };
      const archive = NO_ARCHIVE;
      const ports = {
        cluster: 'orders',
        server: 'pg2',
        key,
        onPromise,
        archive,
        backups: NO_BACKUPS,
        log,
      };
      const server = createPeerServer(ports);
      await listen(server, '127.0.0.2');
      named('pg2', '127.0.0.2');
      open();
      expect(becauseOf(await ask('pg2'))).to.deep.equal([
        '127.0.0.2 returned HTTP 500: {"code":"InternalError","message":"An internal error occurred in the instance manager. See the instance manager log for details."}',
      ]);
    });

    for (const { name, theirs, ours } of [
      { name: 'only the next key', theirs: [next], ours: [next, key] },
      { name: 'only the current key', theirs: [key], ours: [next, key] },
      { name: 'both keys', theirs: [next, key], ours: [key] },
    ]) {
      it(`uses TLS with a peer that has ${name}`, async () => {
        let isEncrypted: boolean | null = null;
        const ports = {
          ...{ cluster: 'orders', server: 'pg2', key: theirs, log },
          ...{ archive: NO_ARCHIVE, backups: NO_BACKUPS, onPromise: () => promised },
        };
        const server = createPeerServer(ports);
        server.on('request', ({ socket }) => (isEncrypted = socket instanceof TLSSocket));
        await listen(server, '127.0.0.2');
        const exchange = new SignedHttpClient('orders', ours);
        const body = JSON.stringify({ ...question, to: 'pg2' });
        for (let count = 0; count < 2; count += 1) {
          const answer = await exchange.request(
            { host: '127.0.0.2', port },
            { path: '/v1/promise', body, timeoutMs: 2000 },
          );
          expect(answer.status).to.equal(200);
          expect(isEncrypted).to.equal(true);
        }
        exchange.close();
      });
    }

    async function askByHand(
      cluster: string,
      own: Buffer,
      { path, body }: { readonly path: string; readonly body: unknown },
    ): Promise<{ readonly status: number; readonly body: string }> {
      const exchange = new SignedHttpClient(cluster, own);
      const text = JSON.stringify(body);
      return await exchange
        .request({ host: '127.0.0.2', port }, { path, body: text, timeoutMs: 2000 })
        .finally(() => exchange.close());
    }
  });
});

async function close(server: Server | Tcp): Promise<void> {
  if (!server.listening) return;
  server.close();
  if ('closeAllConnections' in server) server.closeAllConnections();
  await once(server, 'close');
}
