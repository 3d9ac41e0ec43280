/** Validation of `spec.endpoint` that the schema cannot express. */
import { type SpecDraft } from '../../model/spec/draft';
import {
  createFieldError,
  quoteForMessage,
  type ValidationFinding,
} from '../../model/spec/findings';
import { DEFAULTS } from '../../model/spec/generated';
import { choosePublishedPorts } from '../../model/spec/published-ports';
import { endpointServiceName } from '../../base/names';
import { translateHbaForPgBouncer } from './hba';
import { deriveProxyAccess } from './proxy-access';

/** Swarm limits service names to the length of a DNS label. */
const MAX_SERVICE_NAME_LENGTH = 63;

export function checkEndpointSpec(spec: SpecDraft, cluster = ''): ValidationFinding[] {
  const { endpoint, servers = [], postgres } = spec;
  if (endpoint === undefined) return [];
  const at = 'spec.endpoint';
  const { port = DEFAULTS.endpoint.port, readOnlyPort } = endpoint;
  const { pooling = DEFAULTS.endpoint.pooling } = endpoint;
  const areBothPublished = choosePublishedPorts(spec).publishPorts === undefined;
  const ports = new Map(
    servers.map((server) => [server?.port ?? DEFAULTS.servers.port, server?.name ?? 'a server']),
  );
  const taken = (path: string, wanted: number | undefined): ValidationFinding[] => {
    // If `endpoint.nodes` is set, the endpoints may run on different nodes from the servers, so
    // using the same port is not necessarily a conflict.
    const owner =
      wanted === undefined || endpoint.nodes !== undefined ? undefined : ports.get(wanted);
    if (owner === undefined || !areBothPublished) return [];
    const message = `port ${wanted ?? ''} is already used by ${owner}, which runs on the same node as the endpoint`;
    return [createFieldError(`${at}.${path}`, message, 'use a different port, such as 6432')];
  };
  return [
    ...taken('port', port),
    ...taken('readOnlyPort', readOnlyPort),
    ...servers.flatMap((server, index) => {
      const { length } = endpointServiceName(cluster, server?.name ?? '', 'rw');
      if (length <= MAX_SERVICE_NAME_LENGTH) return [];
      const message =
        "the endpoint's service name, which includes the cluster and server names, would be too long";
      const hint = `shorten the cluster or server name by ${length - MAX_SERVICE_NAME_LENGTH} characters`;
      return [createFieldError(`spec.servers[${index}].name`, message, hint)];
    }),
    ...(port === readOnlyPort
      ? [
          createFieldError(
            `${at}.readOnlyPort`,
            'the read-only port must differ from the read-write port',
            'use a different port',
          ),
        ]
      : []),
    ...checkNetworks(endpoint, servers),
    ...(pooling === 'none' ? checkProxiedHba : checkPooledHba)(
      (postgres?.hba ?? []).map((line) => line ?? ''),
    ),
  ];
}

function checkNetworks(
  { networks = [], readOnlyPort }: NonNullable<SpecDraft['endpoint']>,
  servers: NonNullable<SpecDraft['servers']>,
): ValidationFinding[] {
  return networks.flatMap((network, index) => {
    const { name, aliases = [], readOnlyAliases = [] } = network ?? {};
    const problem = (field: string, message: string, hint: string): ValidationFinding[] => [
      createFieldError(`spec.endpoint.networks[${index}].${field}`, message, hint),
    ];
    if (name === undefined) return [];
    if (name === 'ingress' || /^pgswarm[-_]/.test(name)) {
      const message = `the network ${name} is reserved by Docker or pgswarm`;
      return problem('name', message, "use one of your applications' networks");
    }
    if (networks.findIndex((each) => each?.name === name) < index) {
      return problem('name', `${name} is listed more than once`, 'merge the entries');
    }
    if (readOnlyAliases.length > 0 && readOnlyPort === undefined) {
      const hint = 'set `spec.endpoint.readOnlyPort`';
      return problem('readOnlyAliases', 'there is no read-only endpoint', hint);
    }
    // The endpoint finds the servers by name, so an alias would make it find itself instead.
    const names = [...servers.map((each) => each?.name), ...aliases, ...readOnlyAliases].map(
      (each) => each?.toLowerCase(),
    );
    const at = names.findIndex(
      (each, place) => each !== undefined && place >= servers.length && names.indexOf(each) < place,
    );
    if (at === -1) return [];
    const field = at < servers.length + aliases.length ? 'aliases' : 'readOnlyAliases';
    const message = `${names[at] ?? ''} is already the name of a server or another alias`;
    return problem(field, message, 'use a different name');
  });
}

function checkProxiedHba(lines: readonly string[]): ValidationFinding[] {
  const result = deriveProxyAccess(lines);
  if ('access' in result) return [];
  return [
    createFieldError(
      `spec.postgres.hba[${result.index}]`,
      `an endpoint with pooling: none cannot enforce this line, because ${result.problem}`,
      'use IP ranges, and either reject a range completely or give it the same rules as all other admitted ranges. For different rules per range, set `endpoint: { pooling: session }` or `endpoint: false`',
    ),
  ];
}

const checkPooledHba = (lines: readonly string[]): ValidationFinding[] =>
  lines.flatMap((line, index) => {
    const { unsupported } = translateHbaForPgBouncer(line);
    if (unsupported === null) return [];
    const message = `the endpoint cannot enforce this line, because it does not support ${unsupported}: ${quoteForMessage(line)}`;
    return [
      createFieldError(
        `spec.postgres.hba[${index}]`,
        message,
        'use plain database and user names, an IP range or "all" as the address, and scram-sha-256 or reject as the method, with no options',
      ),
    ];
  });
