/** Formats connection settings for different client libraries. */
import {
  buildConnectionUri,
  buildBaseUri,
  buildEndpointUri,
  chooseSessionAttributes,
  type ConnectionUriParts,
} from './uri';

/**
 * The connection settings to format. `isOneAddress` is true when connecting through an endpoint,
 * which routes the client to the right server.
 */
export type ConnectionParameters = ConnectionUriParts & { readonly isOneAddress: boolean };

export const CONNECTION_FORMATS = {
  uri: (parts: ConnectionParameters): string =>
    parts.isOneAddress ? buildEndpointUri(parts) : buildConnectionUri(parts),
  env,
  jdbc,
  npgsql,
  django,
  password: ({ password }: ConnectionParameters): string => password ?? '',
} as const;
export type ConnectionFormat = keyof typeof CONNECTION_FORMATS;

/**
 * Formats the settings as libpq environment variables (PostgreSQL manual, "Environment Variables").
 */
function env(parts: ConnectionParameters): string {
  const { owner, password, database, isOneAddress } = parts;
  const { hosts, ports } = splitHostsAndPorts(parts);
  return [
    `PGHOST=${hosts}`,
    `PGPORT=${ports}`,
    `PGDATABASE=${database}`,
    `PGUSER=${owner}`,
    ...(password === null ? [] : [`PGPASSWORD=${password}`]),
    ...(isOneAddress
      ? []
      : [`PGTARGETSESSIONATTRS=${chooseSessionAttributes(parts)}`, 'PGCONNECT_TIMEOUT=2']),
    ...Object.entries(parts.tls ?? {}).map(([name, value]) => `PG${name.toUpperCase()}=${value}`),
  ].join('\n');
}

/**
 * Formats the settings as a JDBC URL. PgJDBC expects the user name and password as query
 * parameters.
 */
function jdbc(parts: ConnectionParameters): string {
  const { owner, password, role, isOneAddress } = parts;
  // PgJDBC takes every server with a read-only session for a standby.
  const primary = parts.isReadOnly === true ? 'preferPrimary' : 'primary';
  const target = role === 'rw' ? primary : 'preferSecondary';
  const query = new URLSearchParams({
    user: owner,
    ...(password === null ? {} : { password }),
    ...(isOneAddress ? {} : { targetServerType: target, connectTimeout: '2' }),
    ...parts.tls,
  });
  const place = buildBaseUri(parts).replace(/^postgresql:\/\/.*@/u, '');
  return `jdbc:postgresql://${place}?${query.toString()}`;
}

function npgsql(parts: ConnectionParameters): string {
  const { owner, password, database, hosts, role, isOneAddress, tls } = parts;
  const target = role === 'rw' ? 'primary' : 'prefer-standby';
  return [
    `Host=${hosts.join(',')}`,
    `Database=${quoteNpgsqlValue(database)}`,
    `Username=${owner}`,
    ...(password === null ? [] : [`Password=${password}`]),
    ...(isOneAddress ? [] : [`Target Session Attributes=${target}`, 'Timeout=2']),
    ...(tls === undefined
      ? []
      : [`SSL Mode=${tls.sslmode === 'require' ? 'Require' : 'VerifyFull'}`]),
    ...(tls?.sslrootcert === undefined
      ? []
      : [`Root Certificate=${quoteNpgsqlValue(tls.sslrootcert)}`]),
  ].join(';');
}

function django(parts: ConnectionParameters): string {
  const { owner, password, database, isOneAddress } = parts;
  const { hosts, ports } = splitHostsAndPorts(parts);
  const options = [
    ...(isOneAddress
      ? []
      : [`'target_session_attrs': '${chooseSessionAttributes(parts)}'`, "'connect_timeout': 2"]),
    ...Object.entries(parts.tls ?? {}).map(
      ([name, value]) => `'${name}': ${quotePythonString(value)}`,
    ),
  ].join(', ');
  return [
    'DATABASES = {',
    "    'default': {",
    "        'ENGINE': 'django.db.backends.postgresql',",
    `        'HOST': '${hosts}',`,
    `        'PORT': '${ports}',`,
    `        'NAME': ${quotePythonString(database)},`,
    `        'USER': '${owner}',`,
    ...(password === null ? [] : [`        'PASSWORD': '${password}',`]),
    ...(options === '' ? [] : [`        'OPTIONS': {${options}},`]),
    '    }',
    '}',
  ].join('\n');
}

const splitHostsAndPorts = ({ hosts }: ConnectionParameters) => ({
  hosts: hosts.map((place) => place.slice(0, place.lastIndexOf(':'))).join(','),
  ports: hosts.map((place) => place.slice(place.lastIndexOf(':') + 1)).join(','),
});

/** Quotes an Npgsql value if necessary, since a database name can contain any character. */
const quoteNpgsqlValue = (text: string): string =>
  /^[\w.-]*$/u.test(text) ? text : `"${text.replaceAll('"', '""')}"`;
const quotePythonString = (text: string): string =>
  `'${text.replaceAll('\\', '\\\\').replaceAll("'", "\\'")}'`;
