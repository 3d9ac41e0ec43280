/**
 * Parses the secret named by `spec.archive.remote.secret`, which has one `name = value` pair per
 * line. AWS setting names such as `aws_access_key_id` are also accepted, so lines can be copied
 * directly from an AWS credentials file.
 */
import { OperatingError } from '../../base/errors';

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

/**
 * Parses the off-site secret, and throws if it is invalid. Error messages never include secret
 * values.
 */
export function parseOffSiteSecret(text: string): OffSiteCredentials {
  const values = text
    .replace(/^\uFEFF/, '')
    .split(/\r\n|\r|\n/)
    .flatMap((line) => {
      if (/^\s*([#;[]|$)/.test(line)) return [];
      const [, name = '', value = ''] = LINE.exec(line) ?? [];
      const plain = name.toLowerCase().replaceAll(/[ _]/g, '-').replace(/^aws-/, '');
      return [{ name: plain, value: value.replace(/^(["'])(.*)\1$/, '$2') }];
    });
  const valuesOf = (name: string): readonly string[] =>
    values.filter((each) => each.name === name && each.value !== '').map(({ value }) => value);
  const encryption = valuesOf('encryption-key').map(parseKey);
  if (encryption.length === 0) {
    throw invalidSecretError(
      'the line `encryption-key = …` is missing (generate a key with `openssl rand -base64 32`)',
    );
  }
  const optional = {
    accountKey: valuesOf('account-key')[0],
    sasToken: valuesOf('sas-token')[0],
    password: valuesOf('password')[0],
    passphrase: valuesOf('passphrase')[0],
    privateKey: PRIVATE_KEY.exec(text)?.[0].replaceAll(/[ \t]*(\r\n|\r|\n)[ \t]*/g, '\n'),
  };
  return {
    ...Object.fromEntries(Object.entries(optional).filter(([, value]) => value !== undefined)),
    encryption,
    accessKeyId: valuesOf('access-key-id')[0] ?? null,
    secretAccessKey: valuesOf('secret-access-key')[0] ?? null,
    sessionToken: valuesOf('session-token')[0] ?? null,
    ...parseCertificates(text),
    ...parseProxy(valuesOf('proxy')[0]),
  };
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

function parseKey(text: string): Buffer {
  const isHexadecimal = new RegExp(`^[0-9a-f]{${KEY_BYTES * 2}}$`, 'i').test(text);
  const key = Buffer.from(text, isHexadecimal ? 'hex' : 'base64');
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
