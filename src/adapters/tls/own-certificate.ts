/** Loads a user-supplied certificate chain and private key from one PEM file in a Docker secret. */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { mkdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { messageOf, OperatingError } from '../../core/errors';
import { tlsFiles, type TlsFiles } from './certificates';

const BLOCK = /-----BEGIN ([A-Z0-9 ]+)-----[^-]+-----END \1-----/g;

export interface OwnCertificate extends TlsFiles {
  /** The earliest expiry in the chain, in ISO 8601. */
  readonly expiresAt: string;
}

/** Returns null if the file does not exist. Throws if its content is unusable. */
export async function ownCertificate(
  file: string,
  directory: string,
): Promise<OwnCertificate | null> {
  const text = await readFile(file, 'utf8').catch((error: unknown) => {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null;
    throw error;
  });
  if (text === null) return null;
  const { chain, key } = partsOf(text);
  const files = tlsFiles(directory);
  await mkdir(directory, { recursive: true, mode: 0o700 });
  for (const [path, content] of [
    [files.key, key],
    [files.certificate, chain],
  ] as const) {
    await rm(`${path}.new`, { force: true });
    await writeFile(`${path}.new`, content, { mode: 0o600 });
    await rename(`${path}.new`, path);
  }
  return { ...files, expiresAt: expiryOf(chain) };
}

/** Bundles often contain an expired cross-signed root that clients ignore, so those are skipped. */
function expiryOf(chain: string): string {
  const endsMs = [...chain.matchAll(BLOCK)]
    .map(([block]) => Date.parse(new X509Certificate(block).validTo))
    .filter((endMs, index) => index === 0 || endMs > Date.now());
  return new Date(Math.min(...endsMs)).toISOString();
}

function partsOf(text: string): { readonly chain: string; readonly key: string } {
  const blocks = [...text.replaceAll('\r', '').matchAll(BLOCK)].map(([block, kind = '']) => ({
    block,
    kind,
  }));
  const chain = blocks.filter(({ kind }) => kind.endsWith('CERTIFICATE'));
  const [key] = blocks.filter(({ kind }) => kind.endsWith('PRIVATE KEY'));
  const [first] = chain;
  if (first === undefined) throw unusable('it has no certificate');
  if (key === undefined) throw unusable('it has no private key');
  try {
    const certificate = new X509Certificate(first.block);
    if (!certificate.checkPrivateKey(createPrivateKey(key.block))) {
      throw new Error('its first certificate does not belong to its private key');
    }
    if (Date.parse(certificate.validTo) < Date.now()) {
      throw new Error(`its certificate was valid until ${certificate.validTo}`);
    }
  } catch (error) {
    throw unusable(messageOf(error), error);
  }
  return { chain: `${chain.map(({ block }) => block).join('\n')}\n`, key: `${key.block}\n` };
}

const unusable = (because: string, error?: unknown): OperatingError =>
  new OperatingError(
    'refused',
    'CertificateUnusable',
    `the certificate of \`tls.secret\` cannot be used, and pgswarm’s own is in its place: ${because}. Make another secret of it, PEM with the chain and the key, and name that`,
    error,
  );
