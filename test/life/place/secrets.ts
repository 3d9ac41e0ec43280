/** The values of all Docker secrets. They follow from their names, so saved clusters need not store them. */
import { EXTERNAL } from './network';

/** Signs the messages between the operator and the instances. */
export const CONTROL_KEY = Buffer.alloc(32, 7);
export const OWNER_PASSWORD = 'owner';
export const PUBLISHER_SECRET = 'publisher';
export const PUBLISHER_PASSWORD = 'publisher-password';
/** Contains the URI of the publisher, for use as the source of an import. */
export const IMPORT_SECRET = 'import-source';

const OFF_SITE = 'off-site-';
const CLUSTER_FILES: Readonly<Record<string, string>> = {
  control: CONTROL_KEY.toString('hex'),
  replication: 'replication',
  owner: OWNER_PASSWORD,
};

/** The name of the secret that contains the encryption keys with these numbers, in this order. */
export const offSiteSecret = (keys: readonly number[]): string => `${OFF_SITE}${keys.join('-')}`;

/** `file` is the name under which a container mounts the secret. */
export function secretValue(name: string, file: string): string {
  if (name === PUBLISHER_SECRET) return PUBLISHER_PASSWORD;
  if (name === IMPORT_SECRET) {
    return `postgresql://postgres:${PUBLISHER_PASSWORD}@${EXTERNAL.host}:${EXTERNAL.publisherPort}/postgres`;
  }
  if (name.startsWith(OFF_SITE)) {
    const keys = name.slice(OFF_SITE.length).split('-');
    const lines = keys.map((key) => `encryption-key = ${key.padStart(64, 'a')}\n`);
    return `${lines.join('')}access-key-id = life\nsecret-access-key = life\n`;
  }
  const value = CLUSTER_FILES[file];
  if (value === undefined) throw new Error(`unknown secret ${name}`);
  return value;
}
