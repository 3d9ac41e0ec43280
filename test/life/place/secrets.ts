/** The values of all Docker secrets. They follow from their names, so saved clusters need not store them. */
import { serializeNextSecrets } from '../../../src/adapters/keys';
import { type KeyPurpose } from '../../../src/core/base/names';
import { EXTERNAL } from './network';
import { findSecrets } from './root-keys';

export const PUBLISHER_SECRET = 'publisher';
export const PUBLISHER_PASSWORD = 'publisher-password';
/** Contains the URI of the publisher, for use as the source of an import. */
export const IMPORT_SECRET = 'import-source';

const OFF_SITE = 'off-site-';

/** The name of the secret that contains the encryption keys with these numbers, in this order. */
export const offSiteSecret = (keys: readonly number[]): string => `${OFF_SITE}${keys.join('-')}`;

export const encryptionKey = (number: number): string => String(number).padStart(64, 'a');

/** `file` is the name under which a container mounts the secret. */
export function secretValue(name: string, file: string): string {
  if (name === PUBLISHER_SECRET) return PUBLISHER_PASSWORD;
  if (name === IMPORT_SECRET) {
    return `postgresql://postgres:${PUBLISHER_PASSWORD}@${EXTERNAL.host}:${EXTERNAL.publisherPort}/postgres`;
  }
  if (name.startsWith(OFF_SITE)) {
    const keys = name.slice(OFF_SITE.length).split('-');
    const lines = keys.map((key) => `encryption-key = ${encryptionKey(Number(key))}\n`);
    return `${lines.join('')}access-key-id = life\nsecret-access-key = life\n`;
  }
  const secrets = findSecrets(name.split('.').at(-1)!);
  if (secrets === undefined) throw new Error(`unknown secret ${name}`);
  return file === 'next' ? serializeNextSecrets(secrets) : secrets[file as KeyPurpose];
}
