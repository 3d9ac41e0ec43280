/** A release's recovery file and identity records, and the credentials that they must preserve. */
import { X509Certificate } from 'node:crypto';
import { mkdtempSync, readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { deriveRolePassword, deriveSecrets } from '../../../src/adapters/keys';
import { generateCaCertificate } from '../../../src/adapters/tls/certificates';
import { type Store } from '../../../src/core/model/ports';
import { type ClusterIdentity } from '../../../src/core/model/state';
import { ClusterRecords } from '../../../src/operator/cluster/records';
import { recordFolder } from '../recorded';
import { type Configs } from './records';

export const PASSPHRASE = 'Grüße from the old site';
export const ROOT_KEY = 'fedcba9876543210'.repeat(4);

export interface StoredIdentities {
  /** The records that `pgswarm delete` and `pgswarm install --recovery-file` left in Swarm. */
  readonly configs: Configs;
  /** The credentials of each cluster before it was deleted or lost. */
  readonly credentials: Readonly<Record<string, Readonly<Record<string, string>>>>;
}

export const recoveryFile = (version: string): string =>
  join(recordFolder(version), 'site.recovery');

export const identitiesFile = (version: string): string =>
  join(recordFolder(version), 'identities.json');

export const storedIdentities = (version: string): StoredIdentities =>
  JSON.parse(readFileSync(identitiesFile(version), 'utf8')) as StoredIdentities;

/** Returns the operator's view of a cluster's records. */
export async function openRecords(store: Store, cluster: string): Promise<ClusterRecords> {
  const ignore = (): void => undefined;
  const ports = { cluster, store, assertLeading: ignore, onRecordsUpdated: ignore };
  const records = new ClusterRecords(ports);
  await records.refresh();
  return records;
}

export async function deriveCredentials(
  rootKey: string,
  cluster: string,
  { uid, logins }: Pick<ClusterIdentity, 'uid' | 'logins'>,
): Promise<Readonly<Record<string, string>>> {
  const secrets = deriveSecrets(Buffer.from(rootKey, 'hex'), cluster, uid);
  const control = Buffer.from(secrets.control, 'hex');
  const { subject, publicKey } = new X509Certificate(
    await generateCaCertificate({
      cluster,
      secret: Buffer.from(secrets.endpoint, 'hex'),
      directory: mkdtempSync(join(tmpdir(), 'pgswarm-ca-')),
    }),
  );
  return {
    ...secrets,
    reports: deriveRolePassword(control, 'reports', logins?.['reports']?.number),
    caSubject: subject,
    caPublicKey: publicKey.export({ type: 'spki', format: 'der' }).toString('base64'),
  };
}
