/**
 * Validates an endpoint's status. It becomes part of the primary's heartbeat and of the other
 * endpoints' configuration, so a malformed status must not be passed on.
 */
import { isIP } from 'node:net';
import { type EndpointClient } from '../../core/swarm/endpoint/clients';
import { type EndpointAnnouncement } from '../../core/swarm/endpoint/status';

type Fields = Readonly<Record<string, unknown>>;

const isText = (value: unknown): boolean => typeof value === 'string' && value.length <= 1000;
const isCount = (value: unknown): boolean => Number.isSafeInteger(value);

/** Returns null if the status is malformed. */
export function parseEndpointAnnouncement(value: unknown): EndpointAnnouncement | null {
  const { kind, node, servers, problem = '', load, peer } = (value ?? {}) as Fields;
  const isValid =
    (kind === 'rw' || kind === 'ro') &&
    [node, problem].every(isText) &&
    Array.isArray(servers) &&
    servers.every(isText) &&
    (load === undefined || isLoad(load)) &&
    (peer === undefined || isPeer(peer));
  return isValid ? (value as EndpointAnnouncement) : null;
}

export const isEndpointClientList = (value: unknown): value is readonly EndpointClient[] =>
  Array.isArray(value) &&
  value.every((each: Fields | null) => {
    const { address, via, role, database, count } = each ?? {};
    return isText(address) && (isText(via) || (isText(role) && isText(database) && isCount(count)));
  });

function isLoad(value: unknown): boolean {
  const {
    clients,
    waiting,
    connections,
    waitedMs = 0,
    connectionsMax = 0,
  } = (value ?? {}) as Fields;
  return [clients, waiting, connections, waitedMs, connectionsMax].every(isCount);
}

function isPeer(value: unknown): boolean {
  const { id, address, port } = (value ?? {}) as Fields;
  return isCount(id) && isCount(port) && typeof address === 'string' && isIP(address) !== 0;
}
