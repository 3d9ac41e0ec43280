/** A local S3 server with one bucket: MinIO by default, or SeaweedFS. Both verify signatures. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join, resolve } from 'node:path';
import { loadS3Client } from '../../src/adapters/stores/client-loader';
import { DEFAULT_S3_TIMING_OPTIONS, S3Store } from '../../src/adapters/stores/s3-store';
import { parseOffSiteSecret } from '../../src/core/backups/off-site/secret';
import { eventually } from './eventually';
import { freePort } from './free-port';
import { listObjectNames } from '../../src/adapters/stores/object-store';

const [ID, SECRET] = ['pgswarm', 'a+secret/with=signs'];
/** The credentials that the server accepts. */
export const BUCKET_KEYS = `access-key-id = ${ID}\nsecret-access-key = ${SECRET}\n`;
export const BUCKET_CREDENTIALS = { id: ID, secret: SECRET };
export const BUCKET = 'backups';

export interface Bucket {
  readonly port: number;
  /** The server's certificate in PEM format, or an empty string if it does not use TLS. */
  readonly certificate: string;
  readonly names: () => Promise<readonly string[]>;
  readonly close: () => Promise<void>;
}

export type StoreServer = 'minio' | 'seaweedfs';

interface Launch {
  readonly address: string;
  readonly port: number;
  readonly directory: string;
}

/** Prefers the program that test/object-stores.sh installed. */
const findStore = (server: StoreServer): string | null =>
  [
    resolve(__dirname, '../../.build', server, 'bin'),
    ...(process.env['PATH'] ?? '').split(delimiter),
  ]
    .map((folder) => join(folder, server === 'minio' ? 'minio' : 'weed'))
    .find((program) => existsSync(program)) ?? null;

export const hasStore = (server: StoreServer = 'minio'): boolean => findStore(server) !== null;

/** For `before`: skips the tests if the server is not installed. */
export function needsBucket(
  context: { readonly skip: () => void },
  server: StoreServer = 'minio',
): void {
  if (hasStore(server)) return;
  console.log(`    skipped: needs ${server} (see test/object-stores.sh)`);
  context.skip();
}

async function argumentsOf(
  server: StoreServer,
  { address, port, directory }: Launch,
): Promise<string[]> {
  if (server === 'minio') {
    return ['server', '--quiet', '--address', `${address}:${port}`, directory];
  }
  const credentials = [{ accessKey: ID, secretKey: SECRET }];
  const identities = [{ name: ID, credentials, actions: ['Admin', 'Read', 'List', 'Write'] }];
  writeFileSync(join(directory, 's3.json'), JSON.stringify({ identities }));
  const ports = [`-s3.port=${port}`, `-s3.port.grpc=${await freePort()}`, '-s3.port.iceberg=0'];
  for (const part of ['master', 'volume', 'filer']) {
    ports.push(`-${part}.port=${await freePort()}`, `-${part}.port.grpc=${await freePort()}`);
  }
  return [
    ...['-logtostderr', 'server', `-dir=${directory}`, '-s3', '-s3.config=s3.json', ...ports],
    ...['-ip=127.0.0.1', '-ip.bind=127.0.0.1', '-master.telemetry=false', '-master.peers=none'],
    ...['-filer.localSocket=filer.sock', '-s3.localSocket=s3.sock'],
    ...['-master.volumeSizeLimitMB=64', '-volume.max=32', '-volume.minFreeSpace=0'],
  ];
}

/** Creates a self-signed certificate where MinIO looks for it, and returns it. */
function createCertificate(home: string): string {
  const cwd = join(home, '.minio/certs');
  mkdirSync(cwd, { recursive: true });
  const names = ['-subj', '/CN=store', '-addext', 'subjectAltName=IP:127.0.0.1'];
  const files = ['-keyout', 'private.key', '-out', 'public.crt'];
  execFileSync('openssl', ['req', '-x509', '-nodes', ...names, ...files], { cwd, stdio: 'ignore' });
  return readFileSync(join(cwd, 'public.crt'), 'utf8');
}

/** `address` and `hasTls` apply to MinIO. SeaweedFS has unauthenticated ports and listens only on loopback. */
export async function openBucket({
  address = '127.0.0.1',
  server = 'minio',
  hasTls = false,
}: { address?: string; server?: StoreServer; hasTls?: boolean } = {}): Promise<Bucket> {
  const directory = mkdtempSync(join(tmpdir(), 'pgswarm-bucket-'));
  const certificate = hasTls ? createCertificate(directory) : '';
  const port = await freePort();
  const options = await argumentsOf(server, { address, port, directory });
  const store = spawn(findStore(server) ?? server, options, {
    cwd: directory,
    stdio: 'ignore',
    env: {
      ...{ MINIO_ROOT_USER: ID, MINIO_ROOT_PASSWORD: SECRET },
      ...{ MINIO_UPDATE: 'off', MINIO_BROWSER: 'off', HOME: directory },
    },
  });
  const ended = once(store, 'exit');
  const close = async (): Promise<void> => {
    store.kill('SIGKILL');
    await ended;
    rmSync(directory, { recursive: true, force: true });
  };
  const endpoint = `${hasTls ? 'https' : 'http'}://127.0.0.1:${port}`;
  const place = { bucket: BUCKET, endpoint, region: 'us-east-1' };
  const keys = parseOffSiteSecret(
    `${BUCKET_KEYS}encryption-key = ${'0'.repeat(64)}\n${certificate}`,
  );
  const client = loadS3Client().createS3Client(place, keys, DEFAULT_S3_TIMING_OPTIONS);
  await eventually(async () => await client.createBucket({ Bucket: BUCKET })).catch(
    async (error: unknown) => {
      await close();
      throw error;
    },
  );
  const all = new S3Store(place, keys);
  return {
    port,
    certificate,
    names: async () => await listObjectNames(all, '', new AbortController().signal),
    close,
  };
}
