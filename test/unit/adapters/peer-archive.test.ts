/** Archive transfers between peers require the cluster's key and never truncate a file silently. */
import { expect } from 'chai';
import sinon from 'sinon';
import { SignedHttpClient } from '../../../src/adapters/control/signed-client';
import { once } from 'node:events';
import { type Server } from 'node:http';
import { type AddressInfo } from 'node:net';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { isDeepStrictEqual } from 'node:util';
import { createLogger } from 'winston';
import { PeerClient } from '../../../src/adapters/control/peer-client';
import {
  createPeerServer,
  type ArchiveReaderPort,
  type BackupReaderPort,
} from '../../../src/adapters/control/peer-server';
import { type ArchivedWalInventory } from '../../../src/core/model/protocol';
import { errorMessage } from '../../../src/core/base/errors';
import { timelineEnd } from '../core/backups/archive-world';

const key = Buffer.alloc(32, 1);
const NO_BACKUPS: BackupReaderPort = {
  ids: () => [],
  files: () => Promise.reject(new Error('none')),
  openFile: () => Promise.resolve(null),
};
const stored = '000000010000000000000003-0123456789abcdef0123456789abcdef.zst';
const bytes = Buffer.alloc(1024 * 1024, 'wal');
const wanted = { file: '000000010000000000000003', systemIdentifier: '7' };
const holdings: ArchivedWalInventory = { systemIdentifier: '7', ranges: [], histories: {} };

const whole: ArchiveReaderPort = {
  walInventory: () => holdings,
  open: (file, systemIdentifier) => {
    const isThere = file === wanted.file && systemIdentifier === wanted.systemIdentifier;
    const found = { stored, bytes: bytes.length, stream: Readable.from([bytes]) };
    return Promise.resolve(isThere ? found : null);
  },
};
const breaking: ArchiveReaderPort = {
  ...whole,
  open: () => {
    const stream = Readable.from(
      (function* parts() {
        yield bytes.subarray(0, 1000);
        throw new Error('the disk is gone');
      })(),
    );
    return Promise.resolve({ stored, bytes: bytes.length, stream });
  },
};

describe('the peer archive client', () => {
  let server: Server | null = null;
  let client: PeerClient;
  let address = '127.0.0.1';
  let isListed = true;

  async function peer(archive: ArchiveReaderPort, own = key): Promise<void> {
    server = createPeerServer({
      cluster: 'orders',
      server: 'pg2',
      key: own,
      onPromise: () => ({ promised: true }),
      archive,
      backups: NO_BACKUPS,
      log: createLogger({ silent: true }),
    });
    server.listen(0, '127.0.0.1');
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;
    client = new PeerClient({
      cluster: 'orders',
      key,
      port,
      resolve: (name) =>
        name === 'pg2' && isListed
          ? Promise.resolve([address])
          : Promise.reject(new Error('ENOTFOUND')),
    });
  }

  afterEach(() => {
    isListed = true;
    sinon.restore();
    client.close();
    server?.closeAllConnections();
    server?.close();
  });

  const open = (question = wanted): ReturnType<PeerClient['openArchived']> =>
    client.openArchived('pg2', question, new AbortController().signal);

  it("lists a peer's archive", async () => {
    await peer(whole);
    expect(await client.listArchive('pg2')).to.deep.equal(holdings);
    expect(await client.listArchive('pg3').catch((error: unknown) => error)).to.include({
      code: 'PeerUnknown',
    });
  });

  it('reaches a running peer whose name DNS has lost', async () => {
    await peer(whole);
    await client.listArchive('pg2');
    isListed = false;
    sinon.stub(performance, 'now').returns(Number.MAX_SAFE_INTEGER);
    const requests = sinon.spy(SignedHttpClient.prototype, 'request');
    expect(await open()).to.equal('unreachable');
    await requests.firstCall.returnValue;
    await new Promise(setImmediate);
    expect(await client.listArchive('pg2')).to.deep.equal(holdings);
  });

  it('lists an archive with 1,000 timelines', async () => {
    const ends = Array.from({ length: 999 }, (_, index) => timelineEnd(index + 1, index + 2));
    const histories = Object.fromEntries(
      ends.map((_, index) => [index + 2, ends.slice(0, index + 1)]),
    );
    await peer({ ...whole, walInventory: () => ({ ...holdings, histories }) });
    const listed = await client.listArchive('pg2');
    expect(isDeepStrictEqual(listed?.histories, histories)).to.equal(true);
  });

  it("finds a peer's new address after caching the old address as primary", async () => {
    await peer(whole);
    address = '127.0.0.2';
    client.prepare(['pg2']);
    await new Promise(setImmediate);
    address = '127.0.0.1';
    expect(await client.listArchive('pg2')).to.deep.equal(holdings);
  });

  it('returns a file with the stored name that contains its hash', async () => {
    await peer(whole);
    const answer = await open();
    if (typeof answer === 'string') throw new Error(answer);
    expect(answer.stored).to.equal(stored);
    expect((await buffer(answer.stream)).equals(bytes)).to.equal(true);
  });

  it('reports a missing file, or a file of a different database, as absent', async () => {
    await peer(whole);
    expect(await open({ ...wanted, file: '000000010000000000000004' })).to.equal('absent');
    expect(await open({ ...wanted, systemIdentifier: '8' })).to.equal('absent');
  });

  it('reports a peer as unreachable if its name does not resolve', async () => {
    await peer(whole);
    const { signal } = new AbortController();
    expect(await client.openArchived('pg3', wanted, signal)).to.equal('unreachable');
  });

  it('fails the stream if the source fails during a transfer', async () => {
    await peer(breaking);
    const answer = await open();
    if (typeof answer === 'string') throw new Error(answer);
    const outcome = await buffer(answer.stream).then(
      () => 'whole',
      (error: unknown) => (error as Error).message,
    );
    expect(outcome).to.equal('aborted');
  });

  it('gets no data from a peer with a different key', async () => {
    await peer(whole, Buffer.alloc(32, 2));
    expect(await open()).to.equal('unreachable');
    expect(await client.listArchive('pg2').catch(errorMessage)).to.include(
      'could not list the archived files on pg2',
    );
  });
});
