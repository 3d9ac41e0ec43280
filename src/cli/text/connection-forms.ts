/** Formats connection settings for different client libraries. */
import { connectionUri, plainUri, SESSION_ATTRIBUTES, type UriParts } from './uri';

/** `isOneAddress` is true for an endpoint, which selects the server on the client's behalf. */
export type FormParts = UriParts & { readonly isOneAddress: boolean };

export const FORMS = {
  uri: (parts: FormParts): string => (parts.isOneAddress ? plainUri(parts) : connectionUri(parts)),
  env,
  jdbc,
  npgsql,
  django,
} as const;
export type Form = keyof typeof FORMS;

/** libpq environment variables (PostgreSQL manual, "Environment Variables"). */
function env(parts: FormParts): string {
  const { owner, password, database, role, isOneAddress } = parts;
  const { hosts, ports } = placesOf(parts);
  return [
    `PGHOST=${hosts}`,
    `PGPORT=${ports}`,
    `PGDATABASE=${database}`,
    `PGUSER=${owner}`,
    ...(password === null ? [] : [`PGPASSWORD=${password}`]),
    ...(isOneAddress
      ? []
      : [`PGTARGETSESSIONATTRS=${SESSION_ATTRIBUTES[role]}`, 'PGCONNECT_TIMEOUT=2']),
  ].join('\n');
}

/** PgJDBC expects the user name and password as query parameters. */
function jdbc(parts: FormParts): string {
  const { owner, password, role, isOneAddress } = parts;
  const target = role === 'rw' ? 'primary' : 'preferSecondary';
  const query = new URLSearchParams({
    user: owner,
    ...(password === null ? {} : { password }),
    ...(isOneAddress ? {} : { targetServerType: target, connectTimeout: '2' }),
  });
  const place = plainUri(parts).replace(/^postgresql:\/\/.*@/u, '');
  return `jdbc:postgresql://${place}?${query.toString()}`;
}

function npgsql({ owner, password, database, hosts, role, isOneAddress }: FormParts): string {
  const target = role === 'rw' ? 'primary' : 'prefer-standby';
  return [
    `Host=${hosts.join(',')}`,
    `Database=${valueOf(database)}`,
    `Username=${owner}`,
    ...(password === null ? [] : [`Password=${password}`]),
    ...(isOneAddress ? [] : [`Target Session Attributes=${target}`, 'Timeout=2']),
  ].join(';');
}

function django(parts: FormParts): string {
  const { owner, password, database, role, isOneAddress } = parts;
  const { hosts, ports } = placesOf(parts);
  const options = `{'target_session_attrs': '${SESSION_ATTRIBUTES[role]}', 'connect_timeout': 2}`;
  return [
    'DATABASES = {',
    "    'default': {",
    "        'ENGINE': 'django.db.backends.postgresql',",
    `        'HOST': '${hosts}',`,
    `        'PORT': '${ports}',`,
    `        'NAME': ${pythonText(database)},`,
    `        'USER': '${owner}',`,
    ...(password === null ? [] : [`        'PASSWORD': '${password}',`]),
    ...(isOneAddress ? [] : [`        'OPTIONS': ${options},`]),
    '    }',
    '}',
  ].join('\n');
}

function placesOf({ hosts }: FormParts): { readonly hosts: string; readonly ports: string } {
  const places = hosts.map((place) => {
    const colon = place.lastIndexOf(':');
    return { host: place.slice(0, colon), port: place.slice(colon + 1) };
  });
  return {
    hosts: places.map(({ host }) => host).join(','),
    ports: places.map(({ port }) => port).join(','),
  };
}

/** Quotes an Npgsql value if necessary, since a database name can contain any character. */
const valueOf = (text: string): string =>
  /^[\w.-]*$/u.test(text) ? text : `"${text.replaceAll('"', '""')}"`;
const pythonText = (text: string): string =>
  `'${text.replaceAll('\\', '\\\\').replaceAll("'", "\\'")}'`;
