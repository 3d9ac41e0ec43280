/** What the servers and their endpoints are told of `spec.endpoint`. */
import { type EndpointSpec, type Spec } from '../spec/spec';
import { translateHba } from './hba';
import { type EndpointSettings } from './route';

/** PostgreSQL's own default of `max_connections`. */
const CONNECTIONS = 100;
/** For standbys, for pgswarm, and for a person who connects to the server itself. */
const CONNECTIONS_KEPT = 15;

export function endpointSettings(spec: Spec, endpoint: EndpointSpec): EndpointSettings {
  const { parameters, hba } = spec.postgres;
  const all = Number(parameters['max_connections'] ?? CONNECTIONS);
  const kept = Math.min(CONNECTIONS_KEPT, Math.floor(all / 2));
  const share = Math.floor((all - kept) / endpointsAtMost(spec));
  const rules = hbaOfClients(hba);
  return {
    pooling: endpoint.pooling,
    clientsMax: endpoint.clientsMax,
    connectionsMax: Math.max(share, 1),
    ...(spec.tls?.mode === 'required' ? { isTlsRequired: true as const } : {}),
    ...(rules === null ? {} : { hba: rules }),
  };
}

/** One on each node; two servers may be on the same one. */
const endpointsAtMost = ({ servers, endpoint }: Spec): number =>
  endpoint?.nodes?.length ?? servers.length;

const EVERYBODY = translateHba('host all all all scram-sha-256').rules.join('\n');

/**
 * The lines for addresses, which only the endpoint sees: for PostgreSQL all of its clients come from the
 * endpoint. null: everybody may log in with a password.
 */
function hbaOfClients(lines: readonly string[]): readonly string[] | null {
  const rules = lines.flatMap((line) => translateHba(line).rules);
  return rules.join('\n') === EVERYBODY ? null : rules;
}
