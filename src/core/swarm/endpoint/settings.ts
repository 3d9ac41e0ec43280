/** Derives the settings for servers and endpoints from `spec.endpoint`. */
import { admitMd5Passwords } from '../../databases/access/hba-file';
import { userParameters } from '../../databases/settings';
import {
  type DatabaseSpec,
  type EndpointSpec,
  type RoleSpec,
  type Spec,
} from '../../model/spec/spec';
import { translateHbaForPgBouncer } from './hba';
import { deriveProxyAccess, NO_PROXY_ACCESS } from './proxy-access';
import { type EndpointSettings, type ProxyAccess } from '../../model/types/endpoint';
import { secondLoginName } from '../../databases/logins';

/** PostgreSQL's default `max_connections`. */
const DEFAULT_MAX_CONNECTIONS = 100;
/** Connection slots reserved for standbys, pgswarm and users who bypass the endpoint. */
const RESERVED_CONNECTIONS = 15;

export function buildEndpointSettings(
  spec: Spec,
  endpoint: EndpointSpec,
  servesProxies = endpoint.pooling === 'none',
): EndpointSettings {
  const { hba } = spec.postgres;
  const all = Number(userParameters(spec.postgres)['max_connections'] ?? DEFAULT_MAX_CONNECTIONS);
  const kept = Math.min(RESERVED_CONNECTIONS, Math.floor(all / 2));
  const share = Math.floor((all - kept) / maxEndpointCount(spec));
  const rules = clientHbaRules(hba);
  return {
    pooling: endpoint.pooling === 'none' ? 'session' : endpoint.pooling,
    ...(servesProxies ? { proxy: proxyAccess(hba) } : {}),
    clientsMax: endpoint.clientsMax,
    connectionsMax: Math.max(share, 1),
    ...databaseCountOf(spec),
    ...(endpoint.pooling === 'transaction' ? divideConnectionLimits(spec) : {}),
    ...(spec.tls.mode === 'required' ? { isTlsRequired: true as const } : {}),
    ...(spec.roles?.some(({ name }) => name === 'postgres') === true
      ? { admitsSuperuser: true as const }
      : {}),
    ...(spec.postgres.allowMd5Passwords === true ? { allowsMd5Passwords: true as const } : {}),
    ...(rules === null
      ? {}
      : { hba: rules.map((rule) => admitMd5Passwords(rule, spec.postgres.allowMd5Passwords)) }),
  };
}

function databaseCountOf({
  postgres,
  databases = [],
}: Spec): Pick<EndpointSettings, 'databaseCount'> {
  const databaseCount = new Set([postgres.database, ...databases.map(({ name }) => name)]).size;
  return databaseCount === 1 ? {} : { databaseCount };
}

/**
 * Divides each `connectionLimit` among the endpoints, so that clients wait instead of being refused.
 * This is not done for session pooling, where all sessions may need to use one endpoint.
 */
function divideConnectionLimits(
  spec: Spec,
): Pick<EndpointSettings, 'databaseLimits' | 'roleLimits'> {
  const count = maxEndpointCount(spec);
  const shares = (all: readonly (RoleSpec | DatabaseSpec)[] = []): (readonly [string, number])[] =>
    all
      .filter(({ connectionLimit }) => connectionLimit > 0)
      .map(({ name, connectionLimit }) => [name, Math.max(Math.floor(connectionLimit / count), 1)]);
  const databases = shares(spec.databases);
  const roles = shares(spec.roles).flatMap(([name, share]) =>
    [name, secondLoginName(name)].map((login) => [login, share] as const),
  );
  return {
    ...(databases.length === 0 ? {} : { databaseLimits: Object.fromEntries(databases) }),
    // A declared role keeps its own limit even if its name is that of a second login.
    ...(roles.length === 0
      ? {}
      : { roleLimits: Object.fromEntries([...roles, ...shares(spec.roles)]) }),
  };
}

/** The pooled modes allow lines that a proxy cannot enforce. A remaining proxy then admits no client. */
function proxyAccess(hba: readonly string[]): ProxyAccess {
  const result = deriveProxyAccess(hba);
  return 'access' in result ? result.access : NO_PROXY_ACCESS;
}

/**
 * Returns an upper bound on the number of endpoints. The actual number is lower if servers share a
 * node, because each node runs only one endpoint.
 */
const maxEndpointCount = ({ servers, endpoint }: Spec): number =>
  endpoint?.nodes?.length ?? servers.length;

const ALLOW_ALL_RULES = translateHbaForPgBouncer('host all all all scram-sha-256').rules.join('\n');

/**
 * Returns the HBA rules for the endpoint to enforce, or null if any client may log in with a
 * password. PostgreSQL cannot enforce them, because it sees the endpoint's address instead of the
 * client's.
 */
export function clientHbaRules(lines: readonly string[]): readonly string[] | null {
  const rules = lines.flatMap((line) => translateHbaForPgBouncer(line).rules);
  return rules.join('\n') === ALLOW_ALL_RULES ? null : rules;
}
