/** S3Store against mock servers on loopback. */
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import { connect, type AddressInfo, type Server, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { expect } from 'chai';
import {
  DEFAULT_S3_TIMING_OPTIONS,
  S3Store,
  type S3TimingOptions,
} from '../../../src/adapters/stores/s3-store';
import { generateKeyAndCertificate } from '../../../src/adapters/tls/certificates';
import { errorMessage } from '../../../src/core/base/errors';
import { OFF_SITE_CREDENTIALS_FILE } from '../../../src/core/base/names';
import { parseOffSiteSecret } from '../../../src/core/backups/off-site/secret';
import { type S3Location } from '../../../src/core/model/types/off-site';
import { failureOf } from '../../support/failure';
import { listObjectNames } from '../../../src/adapters/stores/object-store';

type Reply = (response: ServerResponse) => unknown;

const { signal } = new AbortController();
const DATA = Buffer.from('data');
const ENCRYPTION = `encryption-key = ${'0'.repeat(64)}\n`;
const SECRET = `${ENCRYPTION}access-key-id = id\nsecret-access-key = key\n`;

const reply =
  (status: number, body = '', headers = {}): Reply =>
  (response) =>
    response.writeHead(status, headers).end(body);
const stored = reply(200, '', { etag: '"1"' });
const error = (status: number, code: string, headers = {}): Reply =>
  reply(status, `<Error><Code>${code}</Code><Message>a &amp; b</Message></Error>`, headers);
const page = (keys: string[], isTruncated: boolean, token = ''): Reply =>
  reply(
    200,
    [
      `<ListBucketResult><IsTruncated>${isTruncated}</IsTruncated>`,
      ...keys.map((key) => `<Contents><Key>${key}</Key></Contents>`),
      `<NextContinuationToken>${token}</NextContinuationToken></ListBucketResult>`,
    ].join(''),
  );
const silent: Reply = () => undefined;
const stalled: Reply = (response) => response.writeHead(200, { 'content-length': 4 }).write('da');
const broken: Reply = (response) =>
  response.writeHead(200, { 'content-length': 4 }).write('da', () => response.destroy());

describe('S3Store', () => {
  /** The last reply repeats. */
  let replies: Reply[];
  let requests: (Pick<IncomingMessage, 'url' | 'headers'> & { body: string })[];
  let endpoint: string;
  let directory: string;
  const cleanups: (() => unknown)[] = [];

  function serve(request: IncomingMessage, response: ServerResponse): void {
    let body = '';
    request
      .on('data', (chunk) => (body += String(chunk)))
      .on('end', () => {
        requests.push({ url: request.url, headers: request.headers, body });
        (replies.length > 1 ? replies.shift() : replies[0])!(response);
      });
  }
  async function listen(server: Server): Promise<number> {
    server.on('connection', (socket) => cleanups.push(() => socket.destroy()));
    cleanups.push(() => server.close());
    await once(server.listen(0, '127.0.0.1'), 'listening');
    return (server.address() as AddressInfo).port;
  }
  const open = (
    place: Partial<S3Location> = {},
    secret = '',
    timing: Partial<S3TimingOptions> = {},
  ): S3Store =>
    new S3Store(
      { endpoint, bucket: 'backups', region: 'us-east-1', prefix: 'x', ...place },
      parseOffSiteSecret(SECRET + secret),
      { ...DEFAULT_S3_TIMING_OPTIONS, backoffMs: 1, ...timing },
    );

  before(() => (directory = mkdtempSync(join(tmpdir(), 'pgswarm-s3-'))));
  after(() => rmSync(directory, { recursive: true }));
  beforeEach(async () => {
    [replies, requests] = [[stored], []];
    endpoint = `http://127.0.0.1:${await listen(createServer(serve))}`;
  });
  afterEach(() => cleanups.splice(0).forEach((cleanup) => cleanup()));

  it('uploads in path style with Content-MD5, the session token and no newer checksum', async () => {
    await open({ endpoint: `${endpoint}/base/` }, 'session-token = token').put('a/b', DATA, signal);
    const { url, headers, body } = requests[0]!;
    expect([url?.split('?')[0], body]).to.deep.equal(['/base/backups/x/a/b', 'data']);
    expect(headers).to.include({
      'content-md5': 'jXd/OF09/siBXSD3SWAm3A==',
      'content-length': '4',
      'x-amz-security-token': 'token',
    });
    expect(Object.keys(headers).join()).not.to.match(/checksum|trailer|encoding/);
  });

  it('ignores AWS environment variables', async () => {
    const original = process.env;
    cleanups.push(() => (process.env = original));
    process.env = {
      AWS_ACCESS_KEY_ID: 'other',
      AWS_SECRET_ACCESS_KEY: 'other',
      AWS_REGION: 'other',
      AWS_ENDPOINT_URL: `${endpoint}/other`,
      AWS_USE_FIPS_ENDPOINT: 'true',
      AWS_DEFAULTS_MODE: 'auto',
      AWS_EC2_METADATA_SERVICE_ENDPOINT: endpoint,
    };
    await open().put('a', DATA, signal);
    expect(requests.map(({ url }) => url?.split('?')[0])).to.deep.equal(['/backups/x/a']);
    expect(requests[0]?.headers.authorization).to.match(/Credential=id\/\d+\/us-east-1\//);
  });

  for (const [status, code, reason, attempts] of [
    [503, 'SlowDown', 'RemoteBusy', 5],
    [429, 'TooManyRequests', 'RemoteBusy', 5],
    [400, 'RequestTimeout', 'RemoteBusy', 5],
    [400, 'BadDigest', 'RemoteBusy', 5],
    [409, 'ConditionalRequestConflict', 'RemoteBusy', 5],
    [400, 'ExpiredToken', 'RemoteDenied', 1],
    [403, 'RequestTimeTooSkewed', 'ClockWrong', 1],
    [507, 'XMinioStorageFull', 'RemoteFull', 1],
    [301, 'PermanentRedirect', 'RemoteMisconfigured', 1],
    [400, 'AuthorizationHeaderMalformed', 'RemoteMisconfigured', 1],
    [501, 'NotImplemented', 'RemoteMisconfigured', 2],
  ] as const) {
    it(`reports ${status} ${code} as ${reason} after request ${attempts}`, async () => {
      replies = [error(status, code)];
      const failure = await failureOf(open().put('a', DATA, signal));
      expect([failure.code, requests.length]).to.deep.equal([reason, attempts]);
      expect(failure.message).to.include(`${code}, a & b`);
    });
  }

  it('reports a redirect without following it', async () => {
    replies = [reply(307, '', { location: `${endpoint}/b`, 'x-amz-bucket-region': 'eu-west-1' })];
    const { message } = await failureOf(open().put('a', DATA, signal));
    expect(message).to.include(`region eu-west-1, redirected to ${endpoint}/b). Set \`region\``);
    expect(requests).to.have.length(1);
  });

  it('resends the whole body and accepts an object stored by an earlier attempt', async () => {
    replies = [reply(502, '<html><hr>'), (response) => response.destroy(), reply(412)];
    await open().put('a', DATA, signal);
    expect(requests.map(({ body }) => body)).to.deep.equal(['data', 'data', 'data']);
  });

  for (const status of [400, 501]) {
    it(`falls back once if conditional writes fail with ${status} NotImplemented`, async () => {
      replies = [error(status, 'NotImplemented'), stored];
      const store = open();
      for (const name of ['a', 'b']) await store.put(name, DATA, signal);
      expect(requests.map(({ headers }) => headers['if-none-match'])).to.deep.equal([
        '*',
        undefined,
        undefined,
      ]);
    });
  }

  for (const status of [200, 404]) {
    it(`rejects a web UI with status ${status} in every operation`, async () => {
      replies = [
        reply(status, '<html>Log in</html>', { 'content-type': 'text/html', etag: '"1"' }),
      ];
      const store = open();
      const calls = [
        listObjectNames(store, '', signal),
        store.get('a', signal),
        store.put('a', DATA, signal),
        store.remove('a', signal),
      ];
      for (const { code } of await Promise.all(calls.map(failureOf))) {
        expect(code).to.equal('RemoteMisconfigured');
      }
    });
  }

  it('rejects an unconfirmed upload', async () => {
    replies = [reply(200)];
    expect((await failureOf(open().put('a', DATA, signal))).message).to.include('ETag');
  });

  it('distinguishes a missing object from a failed deletion', async () => {
    replies = [error(404, 'NoSuchKey'), error(404, 'NoSuchBucket'), error(403, 'AccessDenied')];
    await open().remove('a', signal);
    expect((await failureOf(open().remove('a', signal))).code).to.equal('RemoteMissing');
    expect((await failureOf(open().remove('a', signal))).code).to.equal('RemoteDenied');
  });

  it('continues a listing after an empty page, a broken page and a page without a token', async () => {
    replies = [page([], true, 't1'), broken, page(['x/a&amp;b'], true), page(['x/c'], false)];
    expect(await listObjectNames(open(), '', signal)).to.deep.equal(['a&b', 'c']);
    expect(requests.map(({ url = '' }) => /(token|after)=[^&]*/.exec(url)?.[0])).to.deep.equal([
      undefined,
      'token=t1',
      'token=t1',
      'after=x%2Fa%26b',
    ]);
  });

  for (const [flaw, response] of Object.entries({
    'no way to continue': page([], true),
    'a repeating token': page(['x/a'], true, 't'),
    'keys of another prefix': page(['y/a'], false),
    'no IsTruncated': reply(200, '<ListBucketResult></ListBucketResult>'),
    'truncated XML': reply(200, '<ListBucketResult><IsTruncated>false</IsTruncated>'),
  })) {
    it(`fails a listing with ${flaw}`, async () => {
      replies = [response];
      expect((await failureOf(listObjectNames(open(), '', signal))).code).to.equal(
        'RemoteMisconfigured',
      );
    });
  }

  it('retries a download with a broken body', async () => {
    replies = [broken, reply(200, 'data')];
    expect(await open().get('a', signal)).to.deep.equal(DATA);
  });

  it('times out while waiting for headers or the body', async () => {
    for (const each of [silent, stalled]) {
      replies = [each];
      const failure = await failureOf(open({}, '', { idleMs: 50 }).get('a', signal));
      expect(failure.code).to.equal('RemoteUnreachable');
      expect(failure.message).to.include('of inactivity');
    }
  });

  it('does not time out while a download makes progress', async () => {
    replies = [
      async (response) => {
        for (let count = 0; count < 30; count += 1) response.write(await pause(20, '.'));
        response.end();
      },
    ];
    expect(await open({}, '', { idleMs: 400 }).get('a', signal)).to.have.length(30);
  });

  it('does not time out while an upload makes progress', async () => {
    const slow = createServer((request, response) => {
      request
        .on('end', () => stored(response))
        .on('data', () => {
          request.pause();
          setTimeout(() => request.resume(), 1);
        });
    });
    const store = open({ endpoint: `http://127.0.0.1:${await listen(slow)}` }, '', {
      idleMs: 1000,
    });
    // Much larger than the kernel's socket buffers.
    await store.put('a', Buffer.alloc(80 * 1024 * 1024), signal);
  });

  it('can be cancelled during a request or a backoff', async () => {
    for (const each of [silent, stalled, reply(503)]) {
      const controller = new AbortController();
      replies = [
        (response) => {
          each(response);
          setTimeout(() => controller.abort(new Error('cancelled')), 20);
        },
      ];
      const store = open({}, '', { backoffMs: 1e6, idleMs: 1e6 });
      expect(await store.get('a', controller.signal).catch(errorMessage)).to.equal('cancelled');
    }
  });

  it('uses virtual-host addressing only on request, here through an HTTP proxy', async () => {
    const host = `localhost:${new URL(endpoint).port}`;
    for (const place of [{}, { addressing: 'virtual-host' }] as const) {
      await open({ endpoint: `http://${host}`, ...place }, `proxy = ${endpoint}`).put(
        'a',
        DATA,
        signal,
      );
    }
    expect(requests.map(({ url = '', body }) => `${url.split('?')[0]} ${body}`)).to.deep.equal([
      `http://${host}/backups/x/a data`,
      `http://backups.${host}/x/a data`,
    ]);
  });

  describe('with TLS', () => {
    async function startTls(name = '127.0.0.1'): Promise<{ ca: string; port: number }> {
      const files = await generateKeyAndCertificate({
        cluster: 'store',
        secret: Buffer.alloc(32, 1),
        directory,
        names: [name],
      });
      const port = await listen(
        createTlsServer(
          { key: readFileSync(files.key), cert: readFileSync(files.certificate) },
          serve,
        ),
      );
      endpoint = `https://127.0.0.1:${port}`;
      return { ca: readFileSync(files.authority, 'utf8'), port };
    }
    const startProxy = async (
      onConnect: (request: IncomingMessage, socket: Socket) => void,
    ): Promise<string> =>
      `proxy = http://user:hidden@127.0.0.1:${await listen(createServer().on('connect', onConnect))}\n`;
    function tunnel(socket: Socket, port: number): void {
      const upstream = connect(port, '127.0.0.1').on('error', () => socket.destroy());
      socket.on('error', () => upstream.destroy()).write('HTTP/1.1 200 OK\r\n\r\n');
      socket.pipe(upstream).pipe(socket);
    }

    it('trusts a private CA only if it is in the secret', async () => {
      const { ca } = await startTls();
      expect((await failureOf(open().put('a', DATA, signal))).message).to.include('private CA');
      await open({}, ca.replaceAll('\n', '\r\n')).put('a', DATA, signal);
      expect(requests).to.have.length(1);
    });

    it('reuses an authenticated proxy tunnel', async () => {
      const { ca, port } = await startTls();
      const logins: unknown[] = [];
      const proxy = await startProxy(({ headers }, socket) => {
        logins.push(headers['proxy-authorization']);
        tunnel(socket, port);
      });
      const store = open({}, proxy + ca);
      for (const name of ['a', 'b']) await store.put(name, DATA, signal);
      expect(logins).to.deep.equal([`Basic ${btoa('user:hidden')}`]);
      expect(requests.map(({ body }) => body)).to.deep.equal(['data', 'data']);
    });

    it('verifies the host name through a tunnel', async () => {
      const { ca, port } = await startTls('localhost');
      const proxy = await startProxy((_, socket) => tunnel(socket, port));
      expect((await failureOf(open({}, proxy + ca).get('a', signal))).message).to.include(
        'does not match',
      );
    });

    it('reports a rejection by the proxy without its password', async () => {
      await startTls();
      const proxy = await startProxy((_, socket) => socket.end('HTTP/1.1 403 Forbidden\r\n\r\n'));
      const { message } = await failureOf(open({}, proxy).get('a', signal));
      expect(message).to.include('proxy rejected').and.not.include('hidden');
    });

    it('closes connections to a proxy that does not respond', async () => {
      await startTls();
      const closed: Promise<unknown>[] = [];
      const proxy = await startProxy((_, socket) => closed.push(once(socket.resume(), 'end')));
      const failure = await failureOf(open({}, proxy, { connectMs: 30 }).get('a', signal));
      expect(failure.code).to.equal('RemoteUnreachable');
      await Promise.all(closed);
    });
  });

  it('rejects a malformed proxy or certificate', () => {
    expect(() => open({}, 'proxy = user:hidden@host')).to.throw(/^(?!.*hidden).*must be a URL/);
    expect(() => open({}, '-----BEGIN CERTIFICATE-----\nAAAA')).to.throw('malformed PEM');
  });

  it('preloads the SDK only if the secret has S3 credentials', () => {
    const folders = [null, 'invalid', ENCRYPTION, SECRET].map((secret) => {
      const folder = mkdtempSync(join(directory, 'secrets-'));
      if (secret !== null) writeFileSync(join(folder, OFF_SITE_CREDENTIALS_FILE), secret);
      return folder;
    });
    const script = `(async () => {
      require('./src/adapters/stores/off-site-repository');
      for (const folder of process.argv.slice(1)) {
        await require('./src/adapters/stores/client-loader').preloadStoreClient(folder, { warn() {} });
        console.log(String(Object.keys(require.cache).some((path) => path.includes('@smithy'))));
      }
    })()`;
    const output = execFileSync(
      process.execPath,
      ['-r', './test/support/typescript.cjs', '-e', script, ...folders],
      { cwd: resolve(__dirname, '../../..') },
    );
    expect(String(output)).to.equal('false\nfalse\nfalse\ntrue\n');
  });
});
