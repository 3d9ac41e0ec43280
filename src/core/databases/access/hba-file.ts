/**
 * Renders `pg_hba.conf`. The first matching line wins (manual: "The pg_hba.conf File"), so the
 * user's lines, which come last, cannot expose the superuser or the replication role to the
 * network. The exception is `postgres` if the spec sets `postgres.networkSuperuser`.
 */
import {
  ENDPOINT_ROLE,
  PASSWORD_LOOKUP_DATABASE,
  REPLICATION_ROLE,
  SUPERUSER_ROLE,
} from '../../base/names';
import { type InstanceSettings } from '../../model/protocol';
import { parseHbaLine } from './hba-line';
import { GENERATED_FILE_HEADER, joinConfigLines } from '../settings';

/**
 * Renders `pg_hba.conf`. `superuserNetworks` lists the networks from which the temporary superuser
 * may log in. The operators' networks are added to this list when a user requests superuser access.
 * `proxySubnet` is the subnet from which transparent endpoints connect, if the server has one.
 */
export function renderHba(
  settings: InstanceSettings,
  superuserNetworks: readonly string[] = [],
  proxySubnet: string | null = null,
): string {
  const replicas = [settings.subnet, '127.0.0.1/32', '::1/128'];
  return joinConfigLines([
    GENERATED_FILE_HEADER,
    hbaLine('local', 'replication,all', 'postgres', '', 'peer'),
    hbaLine('local', 'all', 'all', '', 'scram-sha-256'),
    ...replicas.map((net) =>
      hbaLine('host', 'replication,all', REPLICATION_ROLE, net, 'scram-sha-256'),
    ),
    hbaLine('host', 'replication,all', REPLICATION_ROLE, 'all', 'reject'),
    hbaLine('host', 'replication', 'all', 'all', 'reject'),
    ...(settings.roles?.some(({ name }) => name === 'postgres') === true
      ? []
      : [hbaLine('host', 'all', 'postgres', 'all', 'reject')]),
    ...superuserNetworks.map((net) => hbaLine('host', 'all', SUPERUSER_ROLE, net, 'scram-sha-256')),
    hbaLine('host', 'all', SUPERUSER_ROLE, 'all', 'reject'),
    ...(settings.isClosed === true ? [hbaLine('host', 'all', 'all', 'all', 'reject')] : []),
    // This rule does not lock out the endpoints, which connect to PostgreSQL with TLS regardless of
    // how their own clients connect.
    ...(settings.isTlsRequired === true
      ? [hbaLine('hostnossl', 'all', 'all', 'all', 'reject')]
      : []),
    ...(settings.endpoint === undefined ? [] : endpointHba(settings)),
    ...(proxySubnet === null ? [] : proxiedHba(settings, proxySubnet)),
    '',
    '# spec.postgres.hba',
    ...settings.hba.map((line) => admitMd5Passwords(line, settings.allowsMd5Passwords)),
  ]);
}

/** Under the method `md5`, PostgreSQL and PgBouncer still use SCRAM for a role with such a password. */
export function admitMd5Passwords(line: string, isAllowed: true | undefined): string {
  const method = isAllowed === true ? parseHbaLine(line).method[0]?.[0] : undefined;
  if (method?.text !== 'scram-sha-256') return line;
  return `${line.slice(0, method.offset)}md5${line.slice(method.offset + method.source.length)}`;
}

/** Rules for PgBouncer. If the user's rules admit every password login, they admit its clients too. */
const endpointHba = ({
  subnet,
  database,
  endpoint,
  allowsMd5Passwords,
}: InstanceSettings): readonly string[] => [
  hbaLine('host', PASSWORD_LOOKUP_DATABASE, `+${ENDPOINT_ROLE}`, subnet, 'scram-sha-256'),
  hbaLine('host', database, `+${ENDPOINT_ROLE}`, subnet, 'scram-sha-256'),
  hbaLine('host', 'all', `+${ENDPOINT_ROLE}`, 'all', 'reject'),
  ...(endpoint?.hba === undefined
    ? []
    : [`${POOLERS_HEADING}${allowsMd5Passwords === true ? 'md5' : 'scram-sha-256'}`]),
];

const POOLERS_HEADING = '# Pooling endpoints enforce spec.postgres.hba themselves, and use ';
const POOLER_COMMENT = '# endpoint';
const POOLERS = new RegExp(`^(${POOLERS_HEADING}(.+)\n)(?:.* ${POOLER_COMMENT}\n)*`, 'm');

/**
 * Replaces the addresses from which a rendered file admits every password login. PgBouncer needs
 * that, because PostgreSQL does not see the addresses of its clients.
 */
export const withPoolerAddresses = (hba: string, addresses: readonly string[]): string =>
  hba.replace(POOLERS, (_, heading: string, method: string) =>
    addresses.reduce(
      (text, each) =>
        `${text}${hbaLine('host', 'all', 'all', `${each}/32`, method, POOLER_COMMENT)}\n`,
      heading,
    ),
  );

/**
 * Rules for clients of a transparent endpoint, which has already checked their addresses. The final
 * rule keeps the user's lines from being matched against the endpoint's address.
 */
const proxiedHba = (
  { endpoint, allowsMd5Passwords }: InstanceSettings,
  subnet: string,
): readonly string[] => [
  ...(endpoint?.proxy?.rules ?? []).map(({ type, databases, users, method }) =>
    admitMd5Passwords(hbaLine(type, databases, users, subnet, method), allowsMd5Passwords),
  ),
  hbaLine('host', 'all', 'all', subnet, 'reject'),
];

/**
 * Renders `pg_hba.conf` for a restored data directory that a user is inspecting. Remote logins are
 * allowed only from the operators' networks.
 */
export function renderRestoreInspectionHba(networks: readonly string[]): string {
  return joinConfigLines([
    GENERATED_FILE_HEADER,
    hbaLine('local', 'all', 'postgres', '', 'peer'),
    ...networks.map((network) => hbaLine('host', 'all', 'all', network, 'scram-sha-256')),
  ]);
}

function hbaLine(...columns: readonly string[]): string {
  return columns
    .map((text, index) => text.padEnd([5, 15, 19, 18, 0][index] ?? 0))
    .join(' ')
    .trimEnd();
}
