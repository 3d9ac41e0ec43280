/**
 * Parses the secret named by `spec.archive.remote.secret`, which has one `name = value` pair per
 * line. AWS setting names such as `aws_access_key_id` are also accepted, so lines can be copied
 * directly from an AWS credentials file.
 */
import { OperatingError } from '../../base/errors';
import { findClosestMatch } from '../../base/suggestions';

export interface OffSiteCredentials {
  /**
   * The encryption keys. The first one encrypts new uploads, and any of them can be used for
   * decryption.
   */
  readonly encryption: readonly Buffer[];
  readonly accessKeyId: string | null;
  readonly secretAccessKey: string | null;
  readonly sessionToken: string | null;
  /** PEM certificates that are trusted instead of the public CAs. */
  readonly caCertificates?: string;
  /** URL of an HTTP proxy. It may contain a password. */
  readonly proxy?: string;
  /** For Azure. */
  readonly accountKey?: string;
  readonly sasToken?: string;
  /** For SFTP. */
  readonly password?: string;
  readonly privateKey?: string;
  readonly passphrase?: string;
}

const PRIVATE_KEY = /-----BEGIN ([A-Z ]*PRIVATE KEY)-----.*?-----END \1-----/s;
const KEY_BYTES = 32;
const LINE = /^\s*([A-Za-z][\w -]*?)\s*[=:]\s*(.*?)\s*$/;
/** The values of these settings have no spaces, so a comment can follow them. */
const WORD_SETTINGS = [
  'access-key-id',
  'secret-access-key',
  'session-token',
  'account-key',
  'sas-token',
  'proxy',
];
/** `account-id` is unused, but it occurs in AWS credentials files and resembles `account-key`. */
const SETTINGS = [...WORD_SETTINGS, 'encryption-key', 'password', 'passphrase', 'account-id'];

interface Setting {
  readonly name: string;
  readonly value: string;
}

/**
 * Parses the off-site secret, and throws if it is invalid. Error messages never include secret
 * values.
 */
export function parseOffSiteSecret(text: string): OffSiteCredentials {
  const settings = text.split(/\r\n|\r|\n/).flatMap(parseLine);
  const valuesOf = (name: string): readonly string[] =>
    settings.filter((each) => each.name === name).map(({ value }) => value);
  const valueOf = (name: string): string | undefined => {
    const [value, ...others] = new Set(valuesOf(name));
    if (others.length === 0) return value;
    throw invalidSecretError(`it has several values for \`${name}\` (keep only one profile)`);
  };
  const encryption = valuesOf('encryption-key').map(parseKey);
  if (encryption.length === 0) {
    throw invalidSecretError(
      'the line `encryption-key = …` is missing (generate a key with `openssl rand -base64 32`)',
    );
  }
  const optional = {
    accountKey: valueOf('account-key'),
    sasToken: valueOf('sas-token'),
    password: valueOf('password'),
    passphrase: valueOf('passphrase'),
    privateKey: PRIVATE_KEY.exec(text)?.[0].replaceAll(/[ \t]*(\r\n|\r|\n)[ \t]*/g, '\n'),
  };
  return {
    ...Object.fromEntries(Object.entries(optional).filter(([, value]) => value !== undefined)),
    encryption,
    accessKeyId: valueOf('access-key-id') ?? null,
    secretAccessKey: valueOf('secret-access-key') ?? null,
    sessionToken: valueOf('session-token') ?? null,
    ...parseCertificates(text),
    ...parseProxy(valueOf('proxy')),
  };
}

/** Ignores unrelated settings, such as `region`, but refuses a name that seems to be misspelled. */
function parseLine(line: string, index: number): readonly Setting[] {
  const [, label = '', text = ''] = LINE.exec(line) ?? [];
  const name = label
    .toLowerCase()
    .replaceAll(/[ _]/g, '-')
    .replace(/^(export-)?aws-/, '');
  const plain = WORD_SETTINGS.includes(name) ? text.replace(/\s+[#;].*/, '') : text;
  const value = plain.replace(/^(["'])(.*)\1$/, '$2');
  // The last line of a PEM block can end in one or two equals signs.
  if (value === '' || text === '=') return [];
  if (SETTINGS.includes(name)) return [{ name, value }];
  const meant = findClosestMatch(name, SETTINGS);
  if (meant === null) return [];
  throw invalidSecretError(`line ${index + 1} has an unknown name (did you mean \`${meant}\`?)`);
}

function parseCertificates(text: string): Pick<OffSiteCredentials, 'caCertificates'> {
  const lines = text
    .split(/[\r\n]+/)
    .map((line) => line.trim())
    .filter((line) => !/^[#;]/.test(line))
    .join('\n');
  const blocks =
    lines.match(/-----BEGIN CERTIFICATE-----\n[\w+/=\n]+-----END CERTIFICATE-----/g) ?? [];
  if (blocks.length !== lines.split('-----BEGIN CERTIFICATE').length - 1) {
    throw invalidSecretError('malformed PEM certificate');
  }
  return blocks.length === 0 ? {} : { caCertificates: blocks.join('\n') };
}

export const isProxyUrl = (text: string): boolean =>
  /^https?:\/\/[^/?#]+\/?$/.test(text) && URL.canParse(text);

function parseProxy(proxy: string | undefined): Pick<OffSiteCredentials, 'proxy'> {
  if (proxy === undefined) return {};
  if (isProxyUrl(proxy)) return { proxy };
  throw invalidSecretError('`proxy` must be a URL such as http://proxy.example.com:3128');
}

/** A comment is not removed from Base64, in which its letters could be part of an existing key. */
function parseKey(text: string): Buffer {
  const digits = new RegExp(`^([0-9a-f]{${KEY_BYTES * 2}})(\\s+[#;].*)?$`, 'i').exec(text)?.[1];
  const key = digits === undefined ? Buffer.from(text, 'base64') : Buffer.from(digits, 'hex');
  if (key.length === KEY_BYTES) return key;
  throw invalidSecretError(
    `encryption-key must be ${KEY_BYTES} bytes long, not ${key.length} (generate a key with \`openssl rand -base64 32\`)`,
  );
}

const invalidSecretError = (because: string): OperatingError =>
  new OperatingError(
    'refused',
    'RemoteSecretUnusable',
    `could not use the off-site secret: ${because}. Create a new secret and set \`archive.remote.secret\` to its name`,
  );
