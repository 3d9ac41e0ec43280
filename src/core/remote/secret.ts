/**
 * The secret of `spec.archive.remote`: one `name = value` in a line. Names may be written as Amazon's programs
 * write them, too, so that a credentials file can be used as it is.
 */
import { OperatingError } from '../errors';

export interface RemoteKeys {
  /** The first one encrypts, all of them decrypt. */
  readonly encryption: readonly Buffer[];
  readonly accessKeyId: string | null;
  readonly secretAccessKey: string | null;
  readonly sessionToken: string | null;
  /** PEM certificates that are trusted instead of the public CAs. */
  readonly caCertificates?: string;
  /** URL of an HTTP proxy. It may contain a password. */
  readonly proxy?: string;
}

const KEY_BYTES = 32;
const LINE = /^\s*([A-Za-z][\w -]*?)\s*[=:]\s*(.*?)\s*$/;

/** Throws what is wrong with it, without any of its values. */
export function parseRemoteSecret(text: string): RemoteKeys {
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
  const encryption = valuesOf('encryption-key').map(keyOf);
  if (encryption.length === 0) {
    throw unusable(
      'the line `encryption-key = …` is missing (generate a key with `openssl rand -base64 32`)',
    );
  }
  return {
    encryption,
    accessKeyId: valuesOf('access-key-id')[0] ?? null,
    secretAccessKey: valuesOf('secret-access-key')[0] ?? null,
    sessionToken: valuesOf('session-token')[0] ?? null,
    ...certificatesIn(text),
    ...proxyOf(valuesOf('proxy')[0]),
  };
}

function certificatesIn(text: string): Pick<RemoteKeys, 'caCertificates'> {
  const lines = text
    .split(/[\r\n]+/)
    .map((line) => line.trim())
    .filter((line) => !/^[#;]/.test(line))
    .join('\n');
  const blocks =
    lines.match(/-----BEGIN CERTIFICATE-----\n[\w+/=\n]+-----END CERTIFICATE-----/g) ?? [];
  if (blocks.length !== lines.split('-----BEGIN CERTIFICATE').length - 1) {
    throw unusable('malformed PEM certificate');
  }
  return blocks.length === 0 ? {} : { caCertificates: blocks.join('\n') };
}

function proxyOf(proxy: string | undefined): Pick<RemoteKeys, 'proxy'> {
  if (proxy === undefined) return {};
  if (/^https?:\/\/[^/?#]+\/?$/.test(proxy) && URL.canParse(proxy)) return { proxy };
  throw unusable('`proxy` must be a URL such as http://proxy.example.com:3128');
}

function keyOf(text: string): Buffer {
  const isHexadecimal = new RegExp(`^[0-9a-f]{${KEY_BYTES * 2}}$`, 'i').test(text);
  const key = Buffer.from(text, isHexadecimal ? 'hex' : 'base64');
  if (key.length === KEY_BYTES) return key;
  throw unusable(
    `encryption-key must be ${KEY_BYTES} bytes long, not ${key.length} (generate a key with \`openssl rand -base64 32\`)`,
  );
}

const unusable = (because: string): OperatingError =>
  new OperatingError(
    'refused',
    'RemoteSecretUnusable',
    `could not use the off-site secret: ${because}. Create a new secret and set \`archive.remote.secret\` to its name`,
  );
