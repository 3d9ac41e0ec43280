/** The ObjectStore contract, checked against a directory and two real S3 servers. */
import { randomBytes } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { FileSystemStore } from '../../src/adapters/remote/file-system-store';
import { type ObjectStore } from '../../src/adapters/remote/object-store';
import { loadS3Client } from '../../src/adapters/remote/s3-loader';
import { DEFAULT_S3_TIMING_OPTIONS, S3Store } from '../../src/adapters/remote/s3-store';
import { UPLOAD_PART_SIZE_BYTES } from '../../src/core/remote/parts';
import { parseOffSiteSecret } from '../../src/core/remote/secret';
import { type S3Location } from '../../src/core/remote/spec';
import { BUCKET, BUCKET_KEYS, needsBucket, openBucket, type Bucket } from '../support/bucket';
import { failureOf } from '../support/failure';

const { signal } = new AbortController();
const KEYS = parseOffSiteSecret(`${BUCKET_KEYS}encryption-key = ${'0'.repeat(64)}`);
const DATA = Buffer.from('data');

function conforms(open: () => ObjectStore): void {
  it('returns the stored bytes and lists by prefix', async () => {
    const store = open();
    expect(await store.list('a/', signal)).to.deep.equal([]);
    const objects = {
      'a/1/empty': Buffer.alloc(0),
      'a/1/large': randomBytes(UPLOAD_PART_SIZE_BYTES + 44),
      'a/x &+%ü': DATA,
      'a-2/b': DATA,
    };
    for (const [name, content] of Object.entries(objects)) {
      await store.put(name, content, signal);
      expect((await store.get(name, signal)).equals(content), name).to.equal(true);
    }
    expect(await store.list('a/', signal)).to.have.members(['a/1/empty', 'a/1/large', 'a/x &+%ü']);
    expect(await store.list('a/1/l', signal)).to.deep.equal(['a/1/large']);
    expect(await store.list('', signal)).to.include.members(Object.keys(objects));
  });

  it('does not overwrite an object', async () => {
    const store = open();
    await store.put('kept', DATA, signal);
    await store.put('kept', Buffer.from('second'), signal);
    expect(String(await store.get('kept', signal))).to.equal('data');
  });

  it('deletes idempotently', async () => {
    const store = open();
    await store.put('deleted/1/a', DATA, signal);
    await store.remove('deleted/1/a', signal);
    await store.remove('deleted/1/a', signal);
    expect((await failureOf(store.get('deleted/1/a', signal))).code).to.equal('RemoteGone');
    expect(await store.list('deleted/', signal)).to.deep.equal([]);
  });

  it('lists more than one page', async () => {
    const store = open();
    const names = Array.from({ length: 1010 }, (_, index) => `many/${index % 7}/${index}`);
    for (let at = 0; at < names.length; at += 10) {
      await Promise.all(names.slice(at, at + 10).map((name) => store.put(name, DATA, signal)));
    }
    const pages = [];
    for await (const page of store.listPages('many/', signal)) {
      pages.push(page.map(({ name }) => name));
    }
    expect(pages.length).to.be.above(1);
    expect(pages.flat().toSorted()).to.deep.equal(names.toSorted());
  });
}

describe('object store: directory', () => {
  let directory: string;
  before(async () => (directory = await mkdtemp(join(tmpdir(), 'pgswarm-store-'))));
  after(() => rm(directory, { recursive: true }));
  conforms(() => new FileSystemStore(directory));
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
        expect((await failureOf(store.list('', signal))).code).to.equal(code);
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
      expect(await store.list('', signal)).to.deep.equal([]);
      const { Versions = [] } = await client.listObjectVersions({ Bucket: 'locked' });
      expect(Versions.map(({ Key }) => Key)).to.include('swarm-1/a');
    });
  });
}
