/**
 * Generates a cluster's certificates with OpenSSL. The CA key is derived from the cluster's keys,
 * so every server and endpoint can issue its own certificate, and nothing needs to be stored or
 * distributed.
 */
import {
  createECDH,
  createHmac,
  createPrivateKey,
  generateKeyPairSync,
  randomBytes,
} from 'node:crypto';
import { mkdir, mkdtemp, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { isIP } from 'node:net';
import { join } from 'node:path';
import { pathExists } from '../files/missing';
import { runProgram } from '../postgres/programs';

export interface TlsFiles {
  readonly certificate: string;
  readonly key: string;
  /** The CA certificate used to verify all servers and endpoints in the cluster. */
  readonly authority: string;
}

export interface CertificateOptions {
  readonly cluster: string;
  /** The cluster's endpoint key (see `deriveEndpointKey`). */
  readonly secret: Buffer;
  /**
   * The output directory. It must be on an in-memory file system because it will contain private
   * keys.
   */
  readonly directory: string;
  /**
   * The host names and addresses that clients connect to. The first is used as the certificate's
   * subject.
   */
  readonly names: readonly string[];
}

const CURVE = 'prime256v1';
/** Certificates are valid from this long before they are issued, for clients with slow clocks. */
const BACKDATING_MS = 24 * 60 * 60_000;
/** The dates are fixed, so that the CA certificate is always the same. */
const AUTHORITY_VALIDITY = ['-startdate', '20250101000000Z', '-enddate', '20750101000000Z'];
export const CERTIFICATE_VALIDITY_DAYS = 365;

const SERIAL_BYTES = 16;
const toSerial = (bytes: Buffer): string => `01${bytes.toString('hex', 0, SERIAL_BYTES)}`;

export const tlsFilePaths = (directory: string): TlsFiles => ({
  certificate: join(directory, 'server.crt'),
  key: join(directory, 'server.key'),
  authority: join(directory, 'ca.crt'),
});

/**
 * Issues a certificate, and generates its key if there is none. A renewal keeps the key, because a
 * server that is starting could otherwise read the old certificate and the new key.
 */
export async function generateKeyAndCertificate(options: CertificateOptions): Promise<TlsFiles> {
  const { directory, names } = options;
  const files = tlsFilePaths(directory);
  const part = (name: string): string => join(directory, `${name}.new`);
  await writeAuthority(options);
  if (!(await pathExists(files.key))) {
    const { privateKey } = generateKeyPairSync('ec', { namedCurve: CURVE });
    await writeSecret(part('key'), privateKey.export({ type: 'sec1', format: 'pem' }));
    await rename(part('key'), files.key);
  }
  const start = new Date(Date.now() - BACKDATING_MS).toISOString().replaceAll(/[-:T]|\.\d+/g, '');
  await issue(directory, {
    subject: names[0] ?? '',
    names,
    key: files.key,
    serial: toSerial(randomBytes(SERIAL_BYTES)),
    signing: [
      ...['-startdate', start, '-days', String(CERTIFICATE_VALIDITY_DAYS)],
      ...['-extensions', 'leaf', '-cert', files.authority, '-keyfile', part('ca.key')],
    ],
    output: part('certificate'),
  });
  await rename(part('certificate'), files.certificate);
  await rm(part('ca.key'));
  return files;
}

/** Returns the CA certificate in PEM format, for clients to verify the cluster's servers. */
export async function generateCaCertificate(
  options: Omit<CertificateOptions, 'names'>,
): Promise<string> {
  await writeAuthority(options);
  const text = await readFile(tlsFilePaths(options.directory).authority, 'utf8');
  await rm(options.directory, { recursive: true });
  return text;
}

/**
 * Writes the CA certificate. Before OpenSSL 3.2, which added deterministic signatures (RFC 6979), each
 * call produces a different signature. Such certificates are interchangeable.
 */
async function writeAuthority({
  cluster,
  secret,
  directory,
}: Omit<CertificateOptions, 'names'>): Promise<void> {
  await mkdir(directory, { recursive: true, mode: 0o700 });
  const key = join(directory, 'ca.key.new');
  await writeSecret(key, authorityKey(secret));
  const { authority } = tlsFilePaths(directory);
  await issue(directory, {
    subject: `pgswarm ${cluster}`,
    names: [],
    key,
    serial: toSerial(createHmac('sha256', secret).update('serial number').digest()),
    signing: [
      ...AUTHORITY_VALIDITY,
      ...['-extensions', 'authority', '-selfsign', '-keyfile', key],
      ...(hasDeterministicSignatures(await openssl('version')) ? ['-sigopt', 'nonce-type:1'] : []),
    ],
    output: `${authority}.new`,
  });
  await rename(`${authority}.new`, authority);
}

export function hasDeterministicSignatures(versionText: string): boolean {
  const [, major, minor] = /^OpenSSL (\d+)\.(\d+)/.exec(versionText) ?? [];
  return Number(major) > 3 || (Number(major) === 3 && Number(minor) >= 2);
}

interface CertificateRequest {
  readonly subject: string;
  readonly names: readonly string[];
  readonly key: string;
  /** Hexadecimal. Some clients reject two certificates with the same issuer and serial number. */
  readonly serial: string;
  /** The options for `openssl ca` that select the dates, the issuer and the extensions. */
  readonly signing: readonly string[];
  readonly output: string;
}

/** Uses `openssl ca`, because before OpenSSL 3.4 no other command can set the start date. */
async function issue(
  directory: string,
  { subject, names, key, serial, signing, output }: CertificateRequest,
): Promise<void> {
  const work = await mkdtemp(join(directory, 'issue-'));
  try {
    const [settings, request] = [join(work, 'settings'), join(work, 'request')];
    await writeFile(settings, opensslSettings(subject, names, work));
    await writeFile(join(work, 'index'), '');
    await writeFile(join(work, 'serial'), `${serial}\n`);
    await openssl('req', '-new', '-config', settings, '-key', key, '-out', request);
    await openssl(
      ...['ca', '-batch', '-notext', '-config', settings, '-in', request, '-out', output],
      ...signing,
    );
  } finally {
    await rm(work, { recursive: true, force: true });
  }
}

function authorityKey(secret: Buffer): string {
  const scalar = createHmac('sha256', secret).update('certificate authority').digest();
  const pair = createECDH(CURVE);
  // This throws if the derived scalar is out of range for the curve, which has a probability of
  // about 1 in 2^32.
  pair.setPrivateKey(scalar);
  const point = pair.getPublicKey();
  const text = (bytes: Buffer): string => bytes.toString('base64url');
  const half = (point.length - 1) / 2;
  const [x, y] = [point.subarray(1, 1 + half), point.subarray(1 + half)];
  const key = { kty: 'EC', crv: 'P-256', d: text(scalar), x: text(x), y: text(y) };
  return createPrivateKey({ format: 'jwk', key })
    .export({ type: 'sec1', format: 'pem' })
    .toString();
}

/** Renders an OpenSSL configuration file (see "config" and "x509v3_config" in its manual). */
function opensslSettings(subject: string, names: readonly string[], work: string): string {
  const others = names.map((name) => `${isIP(name) === 0 ? 'DNS' : 'IP'}:${name}`).join(',');
  return `[ca]
default_ca = issuer
[issuer]
database = ${work}/index
new_certs_dir = ${work}
serial = ${work}/serial
default_md = sha256
policy = policy
[policy]
commonName = supplied
[req]
distinguished_name = subject
prompt = no
[subject]
CN = ${subject}
[authority]
basicConstraints = critical, CA:TRUE
keyUsage = critical, keyCertSign, cRLSign
subjectKeyIdentifier = hash
[leaf]
basicConstraints = critical, CA:FALSE
keyUsage = critical, digitalSignature
extendedKeyUsage = serverAuth, clientAuth
authorityKeyIdentifier = keyid
${others === '' ? '' : `subjectAltName = ${others}\n`}`;
}

async function writeSecret(path: string, text: string | Buffer): Promise<void> {
  await rm(path, { force: true });
  await writeFile(path, text, { mode: 0o600 });
}

export const openssl = (...args: readonly string[]): Promise<string> =>
  runProgram('openssl', args, { binDirectory: '' });
