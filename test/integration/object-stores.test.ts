/** The ObjectStore contract, checked against a directory, two S3 servers, OpenSSH and Azurite. */
import { randomBytes } from 'node:crypto';
import { mkdtemp, rm, readdir } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { FileSystemStore } from '../../src/adapters/stores/file-system-store';
import { listObjectNames, type ObjectStore } from '../../src/adapters/stores/object-store';
import { loadS3Client } from '../../src/adapters/stores/client-loader';
import { DEFAULT_S3_TIMING_OPTIONS, S3Store } from '../../src/adapters/stores/s3-store';
import { UPLOAD_PART_SIZE_BYTES } from '../../src/core/backups/off-site/parts';
import { parseOffSiteSecret } from '../../src/core/backups/off-site/secret';
import { type S3Location } from '../../src/core/model/types/off-site';
import { BUCKET, BUCKET_KEYS, needsBucket, openBucket, type Bucket } from '../support/bucket';
import { failureOf } from '../support/failure';
import { execFileSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { once } from 'node:events';
import { connect, createServer, type AddressInfo } from 'node:net';
import { AzureStore } from '../../src/adapters/stores/azure-store';
import { SftpStore } from '../../src/adapters/stores/sftp-store';
import { checkObjectStore } from '../../src/adapters/stores/store-contract';
import { freePort } from '../support/free-port';
import { startAzurite, startSftpServer } from '../support/store-servers';

const { signal } = new AbortController();
const KEYS = parseOffSiteSecret(`${BUCKET_KEYS}encryption-key = ${'0'.repeat(64)}`);
const DATA = Buffer.from('data');

const LARGE = randomBytes(UPLOAD_PART_SIZE_BYTES);
const keysOf = (secret: string) =>
  parseOffSiteSecret(`encryption-key = ${'0'.repeat(64)}\n${secret}`);

function conforms(open: () => ObjectStore): void {
  it('meets the contract', async () => {
    const results = await checkObjectStore(open(), 'orders', signal);
    expect(results.map(({ problem }) => problem)).to.deep.equal([null, null, null, null, null]);
    expect(await listObjectNames(open(), '', signal)).to.deep.equal([]);
  });
}

/** Every connection is cut after a megabyte, in either direction, until the relay is repaired. */
async function expectSurvivesDrops(
  port: number,
  open: (port: number) => ObjectStore,
): Promise<void> {
  let limit = Infinity;
  const relay = createServer((client) => {
    const server = connect(port, '127.0.0.1');
    for (const [from, to] of [
      [client, server],
      [server, client],
    ] as const) {
      from
        .pipe(to)
        .on('error', () => from.destroy())
        .on('close', () => from.destroy());
      from.on('data', () => from.bytesRead > limit && to.destroy());
    }
  }).listen(0, '127.0.0.1');
  await once(relay, 'listening');
  const store = open((relay.address() as AddressInfo).port);
  await store.put('cut/first', LARGE, signal);
  limit = 1024 ** 2;
  expect((await failureOf(store.put('cut/second', LARGE, signal))).code).to.equal(
    'RemoteUnreachable',
  );
  expect((await failureOf(store.get('cut/first', signal))).code).to.equal('RemoteUnreachable');
  limit = Infinity;
  expect(await listObjectNames(store, 'cut/', signal)).to.deep.equal(['cut/first']);
  await store.put('cut/second', LARGE, signal);
  expect((await store.get('cut/second', signal)).equals(LARGE)).to.equal(true);
  relay.close();
}

describe('object store: SFTP', () => {
  let directory: string;
  let server: Awaited<ReturnType<typeof startSftpServer>>;
  const open = (changes = {}, secret = server.secret) =>
    new SftpStore({ ...server.location, ...changes }, keysOf(secret));
  before(
    async () =>
      (server = await startSftpServer(
        (directory = await mkdtemp(join(tmpdir(), 'pgswarm-sftp-'))),
      )),
  );
  after(async () => {
    server.close();
    await rm(directory, { recursive: true });
  });
  conforms(open);

  it('does not repeat a rejected login, even for a new store', async () => {
    let connections = 0;
    const relay = createServer((client) => {
      connections += 1;
      const upstream = connect(server.location.port, '127.0.0.1').on('error', () =>
        client.destroy(),
      );
      client
        .on('error', () => upstream.destroy())
        .pipe(upstream)
        .pipe(client);
    }).listen(0, '127.0.0.1');
    await once(relay.unref(), 'listening');
    const { port } = relay.address() as AddressInfo;
    const attempt = async () =>
      (await failureOf(listObjectNames(open({ port }, server.read('host')), '', signal))).code;
    expect([await attempt(), await attempt(), connections]).to.deep.equal([
      'RemoteDenied',
      'RemoteDenied',
      1,
    ]);
    expect(await listObjectNames(open({ port }), 'none/', signal)).to.deep.equal([]);
    relay.close();
  });

  it('accepts any pinned key of the server, and a secret with CRLF', async () => {
    const store = open(
      { hostKey: `[host]:23 ${server.read('rsa.pub')}` },
      server.secret.replaceAll('\n', '\r\n'),
    );
    await store.put('a/b', DATA, signal);
    expect(await new FileSystemStore(server.location.path).get('a/b')).to.deep.equal(DATA);
  });

  it('logs in with RSA and ECDSA keys', async () => {
    for (const type of ['rsa', 'ecdsa']) {
      await open({}, server.read(type)).put(type, DATA, signal);
      expect(await new FileSystemStore(server.location.path).get(type)).to.deep.equal(DATA);
    }
  });

  it('reports a different host key, wrong credentials and a missing directory', async () => {
    for (const [store, code] of [
      [open({ hostKey: server.read('user.pub') }), 'RemoteMisconfigured'],
      [open({}, server.read('host')), 'RemoteDenied'],
      [open({}, server.read('user')), 'RemoteSecretUnusable'],
      [open({ path: join(directory, 'missing') }), 'RemoteMissing'],
    ] as const) {
      const calls = [
        listObjectNames(store, 'a/', signal),
        store.get('a/c', signal),
        store.put('a/c', DATA, signal),
      ];
      for (const failure of await Promise.all(calls.map(failureOf))) {
        expect(failure.code).to.equal(code);
      }
    }
  });

  it('lists a large directory in small pages', async () => {
    const path = join(directory, 'large');
    mkdirSync(path, { mode: 0o755 });
    const names = Array.from({ length: 2000 }, (_, index) => String(index));
    for (const name of names) writeFileSync(join(path, name), '');
    const pages: string[][] = [];
    for await (const page of open({ path }).listPages('', signal)) {
      pages.push(page.map(({ name }) => name));
    }
    expect(pages.flat().toSorted()).to.eql(names.toSorted());
    expect(Math.max(...pages.map(({ length }) => length))).to.be.below(500);
  });

  it('leaves nothing behind on a full disk', async () => {
    const path = await mkdtemp(join(directory, 'small-'));
    execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=1m', 'tmpfs', path]);
    try {
      expect((await failureOf(open({ path }).put('large', LARGE, signal))).code).to.equal(
        'RemoteFull',
      );
      expect(await readdir(path)).to.deep.equal([]);
    } finally {
      execFileSync('umount', [path]);
    }
  });

  it('survives dropped connections', () =>
    expectSurvivesDrops(server.location.port, (port) => open({ port })));
});

describe('object store: Azure', () => {
  let directory: string;
  let server: Awaited<ReturnType<typeof startAzurite>>;
  const open = (changes = {}, secret = server.secret) =>
    new AzureStore({ ...server.location, ...changes }, keysOf(secret));
  before(
    async () =>
      (server = await startAzurite((directory = await mkdtemp(join(tmpdir(), 'pgswarm-azure-'))))),
  );
  after(async () => {
    server.close();
    await rm(directory, { recursive: true, maxRetries: 3 });
  });
  conforms(open);

  it('recognizes a blob in the archive tier', async () => {
    await open().put('cold', DATA, signal);
    for await (const { name } of server.container.listBlobsFlat()) {
      if (name.endsWith('cold')) {
        await server.container.getBlobClient(name).setAccessTier('Archive');
      }
    }
    expect((await failureOf(open().get('cold', signal))).code).to.equal('RemoteArchived');
    for await (const [entry] of open().listPages('cold', signal)) {
      expect(entry?.mayBeArchived).to.be.true;
    }
  });

  it('accepts a shared access signature', async () => {
    await open({}, server.sasSecret).put('signed', DATA, signal);
    expect(await open().get('signed', signal)).to.deep.equal(DATA);
  });

  it('reports wrong credentials, a missing container and an unreachable proxy', async () => {
    for (const [store, code] of [
      [open({}, 'account-key = d3Jvbmc='), 'RemoteDenied'],
      [open({ container: 'missing' }), 'RemoteMissing'],
      [
        open({}, `${server.secret}\nproxy = http://127.0.0.1:${await freePort()}`),
        'RemoteUnreachable',
      ],
    ] as const) {
      const calls = [
        listObjectNames(store, '', signal),
        store.get('a', signal),
        store.put('a', DATA, signal),
      ];
      for (const failure of await Promise.all(calls.map(failureOf))) {
        expect(failure.code).to.equal(code);
      }
    }
  });

  it('survives dropped connections', () =>
    expectSurvivesDrops(server.port, (port) =>
      open({ endpoint: `http://127.0.0.1:${port}/pgswarm` }),
    ));
});

describe('object store: directory', () => {
  let directory: string;
  before(async () => (directory = await mkdtemp(join(tmpdir(), 'pgswarm-store-'))));
  after(() => rm(directory, { recursive: true }));
  conforms(() => new FileSystemStore(directory));

  it('fails the check if it returns different bytes', async () => {
    const store = Object.assign(new FileSystemStore(directory), {
      get: () => Promise.resolve(DATA),
    });
    const results = await checkObjectStore(store, 'orders', signal);
    expect(results.map(({ outcome }) => outcome)).to.deep.equal(['failed']);
  });
});

for (const server of ['minio', 'seaweedfs'] as const) {
  describe(`object store: ${server}`, () => {
    let bucket: Bucket | undefined;
    let place: S3Location;
    before(async function () {
      needsBucket(this, server);
      bucket = await openBucket({ server });
      place = {
        bucket: BUCKET,
        endpoint: `http://127.0.0.1:${bucket.port}`,
        region: 'us-east-1',
        prefix: 'swarm-1/',
      };
    });
    after(async () => await bucket?.close());
    conforms(() => new S3Store(place, KEYS));

    it('reports wrong credentials and a missing bucket', async () => {
      for (const [store, code] of [
        [new S3Store(place, { ...KEYS, accessKeyId: 'wrong' }), 'RemoteDenied'],
        [new S3Store(place, { ...KEYS, secretAccessKey: 'wrong' }), 'RemoteDenied'],
        [new S3Store({ ...place, bucket: 'missing' }, KEYS), 'RemoteMissing'],
      ] as const) {
        expect((await failureOf(listObjectNames(store, '', signal))).code).to.equal(code);
      }
    });

    it('uploads to a bucket with Object Lock, where deletion keeps the version', async () => {
      const client = loadS3Client().createS3Client(place, KEYS, DEFAULT_S3_TIMING_OPTIONS);
      await client.createBucket({ Bucket: 'locked', ObjectLockEnabledForBucket: true });
      await client.putObjectLockConfiguration({
        Bucket: 'locked',
        ObjectLockConfiguration: {
          ObjectLockEnabled: 'Enabled',
          Rule: { DefaultRetention: { Mode: 'COMPLIANCE', Days: 1 } },
        },
      });
      const store = new S3Store({ ...place, bucket: 'locked' }, KEYS);
      await store.put('a', DATA, signal);
      expect(await store.get('a', signal)).to.deep.equal(DATA);
      await store.remove('a', signal);
      expect(await listObjectNames(store, '', signal)).to.deep.equal([]);
      const { Versions = [] } = await client.listObjectVersions({ Bucket: 'locked' });
      expect(Versions.map(({ Key }) => Key)).to.include('swarm-1/a');
    });
  });
}
