/**
 * An in-memory S3 endpoint with fault injection. Unlike a real server it costs almost no CPU and can be
 * snapshotted atomically with the status. It does not verify signatures; the integration tests do.
 */
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer, type IncomingMessage } from 'node:http';
import { buffer } from 'node:stream/consumers';
import { deserialize, serialize } from 'node:v8';
import { toggleKeystream } from '../../contract/stored/keystream';
import { EXTERNAL } from './network';
import { encryptionKey } from './secrets';

export const BUCKET = {
  bucket: 'life',
  endpoint: `http://${EXTERNAL.host}:${EXTERNAL.bucketPort}`,
};

/** `reset` drops connections, `busy` returns 503, and a method is refused with 403. */
export type BucketFault = 'reset' | 'busy' | 'PUT' | 'DELETE';

export interface StoredObject {
  readonly content: Buffer;
  readonly etag: string;
  readonly modifiedAt: string;
}

/** The stored objects by key, oldest first. */
export type Objects = ReadonlyMap<string, StoredObject>;

type Reply = readonly [status: number, body?: string | Buffer, etag?: string];

/** Small enough that most listings need several pages. */
const PAGE_SIZE = 20;

export class Bucket {
  readonly objects: Map<string, StoredObject>;
  fault: BucketFault | null = null;
  readonly #server = createServer((request, response) => {
    if (this.fault === 'reset') return void request.socket.destroy();
    buffer(request).then(
      (content) => {
        const [status, body = '', etag] = this.#reply(request, content);
        if (etag !== undefined) response.setHeader('etag', etag);
        response.writeHead(status, { 'content-length': Buffer.byteLength(body) }).end(body);
      },
      // The client disconnected during an upload, which therefore stores nothing.
      () => response.destroy(),
    );
  });

  private constructor(objects: Objects) {
    this.objects = new Map(objects);
  }

  static async open(address: string, objects: Objects): Promise<Bucket> {
    const bucket = new Bucket(objects);
    await once(bucket.#server.listen(EXTERNAL.bucketPort, address), 'listening');
    return bucket;
  }

  /** Reads a file written by `save`. Clusters saved without off-site copies have none. */
  static load(file: string): Objects {
    return existsSync(file) ? toggleAll(deserialize(readFileSync(file)) as Objects) : new Map();
  }

  save(file: string): void {
    writeFileSync(file, serialize(toggleAll(this.objects)));
  }

  close(): void {
    this.#server.close();
    this.#server.closeAllConnections();
  }

  #reply(request: IncomingMessage, content: Buffer): Reply {
    const { pathname, searchParams } = new URL(request.url ?? '/', BUCKET.endpoint);
    const [, bucket, ...path] = pathname.split('/').map(decodeURIComponent);
    const key = path.join('/');
    if (this.fault === 'busy') return failure(503, 'SlowDown');
    if (this.fault === request.method) return failure(403, 'AccessDenied');
    if (bucket !== BUCKET.bucket) return failure(404, 'NoSuchBucket');
    if (request.method === 'GET') return key === '' ? this.#list(searchParams) : this.#get(key);
    if (request.method === 'PUT') return this.#put(key, content, request);
    if (request.method !== 'DELETE') return failure(501, 'NotImplemented');
    this.objects.delete(key);
    return [204];
  }

  #get(key: string): Reply {
    const object = this.objects.get(key);
    return object === undefined ? failure(404, 'NoSuchKey') : [200, object.content, object.etag];
  }

  #put(key: string, content: Buffer, { headers }: IncomingMessage): Reply {
    if (headers['content-encoding'] === 'aws-chunked') return failure(501, 'NotImplemented');
    if (headers['if-none-match'] === '*' && this.objects.has(key)) {
      return failure(412, 'PreconditionFailed');
    }
    const etag = `"${createHash('md5').update(content).digest('hex')}"`;
    this.objects.delete(key);
    this.objects.set(key, { content, etag, modifiedAt: new Date().toISOString() });
    return [200, '', etag];
  }

  /** ListObjectsV2. The product's keys need no XML escaping. */
  #list(query: URLSearchParams): Reply {
    if (query.has('delimiter')) return failure(501, 'NotImplemented');
    const prefix = query.get('prefix') ?? '';
    const after = query.get('continuation-token') ?? query.get('start-after') ?? '';
    const keys = [...this.objects.keys()].filter((key) => key.startsWith(prefix) && key > after);
    const page = keys.toSorted().slice(0, PAGE_SIZE);
    const isTruncated = page.length < keys.length;
    const entries = page.map((key) => {
      const { content, modifiedAt } = this.objects.get(key)!;
      return xml({ Contents: xml({ Key: key, Size: content.length, LastModified: modifiedAt }) });
    });
    const next = isTruncated ? { NextContinuationToken: page.at(-1)! } : {};
    const head = xml({
      Name: BUCKET.bucket,
      KeyCount: page.length,
      IsTruncated: isTruncated,
      ...next,
    });
    return [200, xml({ ListBucketResult: head + entries.join('') })];
  }
}

/** Makes the objects that the first key has encrypted compressible, or restores them. */
const toggleAll = (objects: Objects): Objects =>
  new Map(
    [...objects].map(([name, object]) => [
      name,
      { ...object, content: toggleKeystream(object.content, Buffer.from(encryptionKey(1), 'hex')) },
    ]),
  );

const xml = (elements: Readonly<Record<string, string | number | boolean>>): string =>
  Object.entries(elements)
    .map(([name, value]) => `<${name}>${String(value)}</${name}>`)
    .join('');

const failure = (status: number, code: string): Reply => [
  status,
  xml({ Error: xml({ Code: code, Message: code }) }),
];
