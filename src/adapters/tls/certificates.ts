/**
 * Generates a cluster's certificates with OpenSSL. The CA key is derived from the cluster's keys,
 * so every server and endpoint can issue its own certificate, and nothing needs to be stored or
 * distributed.
 */
import { createECDH, createHmac, createPrivateKey, generateKeyPairSync } from 'node:crypto';
import { mkdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { isIP } from 'node:net';
import { join } from 'node:path';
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
const AUTHORITY_DAYS = 7300;
export const CERTIFICATE_VALIDITY_DAYS = 365;

export const tlsFilePaths = (directory: string): TlsFiles => ({
  certificate: join(directory, 'server.crt'),
  key: join(directory, 'server.key'),
  authority: join(directory, 'ca.crt'),
});

/** Generates a new key and certificate. Each file is replaced atomically. */
export async function generateKeyAndCertificate(options: CertificateOptions): Promise<TlsFiles> {
  const { directory, names } = options;
  const files = tlsFilePaths(directory);
  const part = (name: string): string => join(directory, `${name}.new`);
  await writeAuthority(options);
  const [settings, request] = [part('settings'), part('request')];
  await writeFile(settings, opensslSettings(names[0] ?? '', names));
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: CURVE });
  await writeSecret(part('key'), privateKey.export({ type: 'sec1', format: 'pem' }));
  await openssl('req', '-new', '-config', settings, '-key', part('key'), '-out', request);
  await openssl(
    ...['x509', '-req', '-in', request, '-days', String(CERTIFICATE_VALIDITY_DAYS), '-sha256'],
    ...['-CA', files.authority, '-CAkey', part('ca.key'), '-CAcreateserial'],
    ...['-extfile', settings, '-extensions', 'leaf', '-out', part('certificate')],
  );
  await rename(part('key'), files.key);
  await rename(part('certificate'), files.certificate);
  await Promise.all(
    [settings, request, part('ca.key'), join(directory, 'ca.srl')].map(
      async (path) => await rm(path, { force: true }),
    ),
  );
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
 * Writes the CA certificate. Each call produces a different certificate, but they are
 * interchangeable because they share the same subject and key.
 */
async function writeAuthority({
  cluster,
  secret,
  directory,
}: Omit<CertificateOptions, 'names'>): Promise<void> {
  await mkdir(directory, { recursive: true, mode: 0o700 });
  const [key, settings] = [join(directory, 'ca.key.new'), join(directory, 'ca.settings.new')];
  await writeSecret(key, authorityKey(secret));
  await writeFile(settings, opensslSettings(`pgswarm ${cluster}`, []));
  const { authority } = tlsFilePaths(directory);
  await openssl(
    ...['req', '-x509', '-new', '-config', settings, '-extensions', 'authority', '-sha256'],
    ...['-key', key, '-days', String(AUTHORITY_DAYS), '-out', `${authority}.new`],
  );
  await rename(`${authority}.new`, authority);
  await rm(settings);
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
function opensslSettings(subject: string, names: readonly string[]): string {
  const others = names.map((name) => `${isIP(name) === 0 ? 'DNS' : 'IP'}:${name}`).join(',');
  return `[req]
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

async function openssl(...args: readonly string[]): Promise<void> {
  await runProgram('openssl', args, { binDirectory: '' });
}
