/**
 * Parses the secret that names an import's source: a connection URI, optionally followed by the
 * certificate of the source's certificate authority. Error messages never quote the secret.
 */
import { OperatingError } from '../../base/errors';

const SSL_MODES = ['disable', 'allow', 'prefer', 'require', 'verify-ca', 'verify-full'] as const;

export interface SourceAddress {
  readonly host: string;
  readonly port: number;
  readonly user: string;
  readonly password: string;
  /** The database for the first connection. */
  readonly database: string;
  readonly sslMode: (typeof SSL_MODES)[number];
  readonly requiresChannelBinding?: true;
  /** PEM text, or null if the server's certificate is not verified. */
  readonly rootCertificate: string | null;
}

/** Parameters that are common in applications' URIs, and that have no effect on an import. */
const IGNORED_PARAMETERS: readonly string[] = [
  'application_name',
  'connect_timeout',
  'connection_limit',
  'pool_timeout',
  'schema',
  'target_session_attrs',
];
const FORMAT =
  'expected postgresql://USER:PASSWORD@HOST:PORT/DATABASE, with one host, and with special characters percent-encoded';

function refuse(problem: string): never {
  throw new OperatingError('refused', 'ImportRefused', `invalid import secret: ${problem}`);
}

export function parseSourceAddress(secret: string): SourceAddress {
  const [uri = '', ...rest] = secret.trim().split(/\r?\n/);
  const url = parseUri(uri.trim());
  const sslMode = parseSslMode(url.searchParams);
  const certificate = rest.join('\n').trim();
  const isVerified = sslMode.startsWith('verify-');
  if (isVerified !== (certificate !== '') || (isVerified && !certificate.includes('-----BEGIN'))) {
    refuse(
      'the lines after the URI must contain a CA certificate if, and only if, sslmode is verify-ca or verify-full',
    );
  }
  return {
    host: url.hostname.replace(/^\[(.*)]$/, '$1'),
    port: url.port === '' ? 5432 : Number(url.port),
    user: decode(url.username),
    password: decode(url.password),
    database: decode(url.pathname.slice(1)) || 'postgres',
    sslMode,
    ...(url.searchParams.get('channel_binding') === 'require'
      ? { requiresChannelBinding: true }
      : {}),
    rootCertificate: isVerified ? `${certificate}\n` : null,
  };
}

function parseUri(uri: string): URL {
  if (!/^postgres(ql)?:\/\/[^#]*$/.test(uri) || !URL.canParse(uri)) refuse(FORMAT);
  const url = new URL(uri);
  return url.username === '' || !/^[\w.:[\]-]+$/.test(url.hostname) ? refuse(FORMAT) : url;
}

function parseSslMode(parameters: URLSearchParams): SourceAddress['sslMode'] {
  const known = [...IGNORED_PARAMETERS, 'sslmode', 'ssl', 'channel_binding'];
  if ([...parameters.keys()].some((name) => !known.includes(name))) {
    refuse('the URI has an unsupported parameter; remove all parameters other than sslmode');
  }
  const wanted =
    parameters.get('sslmode') ?? (parameters.get('ssl') === 'true' ? 'require' : 'prefer');
  return (
    SSL_MODES.find((mode) => mode === wanted) ??
    refuse(`sslmode must be one of ${SSL_MODES.join(', ')}`)
  );
}

function decode(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return refuse(FORMAT);
  }
}

export const describeSourceAddress = ({ host, port }: SourceAddress): string =>
  `${host.includes(':') ? `[${host}]` : host}:${port}`;

/** The files through which libpq receives the password and the CA certificate. */
export interface SourceCredentialFiles {
  readonly password: string;
  readonly rootCertificate: string;
}

/**
 * Renders a libpq URI that does not contain the password. It is pure ASCII, because a subscription
 * stores it in the encoding of its database.
 */
export function renderSourceConninfo(
  { host, port, user, sslMode, rootCertificate, requiresChannelBinding }: SourceAddress,
  database: string,
  files: SourceCredentialFiles,
): string {
  const parameters = Object.entries({
    host,
    port: String(port),
    user,
    dbname: database,
    passfile: files.password,
    sslmode: sslMode,
    ...(requiresChannelBinding === true ? { channel_binding: 'require' } : {}),
    ...(rootCertificate === null ? {} : { sslrootcert: files.rootCertificate }),
    connect_timeout: '10',
    keepalives_idle: '10',
    keepalives_interval: '5',
    keepalives_count: '6',
    fallback_application_name: 'pgswarm import',
  }).map(([name, value]) => `${name}=${encodeURIComponent(value)}`);
  return `postgresql://?${parameters.join('&')}`;
}

export const renderConninfo = (values: Readonly<Record<string, string>>): string =>
  Object.entries(values)
    .map(([name, value]) => `${name}='${value.replaceAll(/['\\]/g, '\\$&')}'`)
    .join(' ');
