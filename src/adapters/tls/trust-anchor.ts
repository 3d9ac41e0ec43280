/** Finds the certificate with which PgBouncer can verify a server. */
import { X509Certificate } from 'node:crypto';
import { readFile, writeFile } from 'node:fs/promises';
import { readTextFileIfExists } from '../postgres/durable-files';
import { openssl, type TlsFiles } from './certificates';

export interface TrustAnchor {
  readonly pem: string;
  /** When the verification begins to fail. */
  readonly untilMs: number;
}

const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;

/**
 * Returns the direct issuer of the server's certificate. It is marked as trusted, because OpenSSL
 * would otherwise look for a root certificate, which a user's chain may lack. Throws if the
 * verification fails, so that a certificate that OpenSSL rejects does not lock out the endpoints.
 */
export async function findTrustAnchor({ certificate, authority }: TlsFiles): Promise<TrustAnchor> {
  const chain = await readFile(certificate, 'utf8');
  const text = `${chain}${(await readTextFileIfExists(authority)) ?? ''}`;
  const candidates = [...text.matchAll(CERTIFICATE)].map(([block]) => new X509Certificate(block));
  const leaf = new X509Certificate(chain);
  const issuer = candidates.find(
    ({ subject, publicKey }) => subject === leaf.issuer && leaf.verify(publicKey),
  );
  if (issuer === undefined) throw new Error("the chain lacks the issuer's certificate");
  const [plain, trusted] = [`${certificate}.issuer`, `${certificate}.anchor`];
  await writeFile(plain, issuer.toString());
  await openssl('x509', '-in', plain, '-addtrust', 'serverAuth', '-out', trusted);
  const checks = ['-purpose', 'sslserver', '-auth_level', '2', '-no-CApath'];
  await openssl('verify', ...checks, '-CAfile', trusted, certificate);
  return {
    pem: await readFile(trusted, 'utf8'),
    untilMs: Math.min(Date.parse(leaf.validTo), Date.parse(issuer.validTo)),
  };
}
