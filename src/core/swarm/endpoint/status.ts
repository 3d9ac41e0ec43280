/** The status that endpoints send to the servers, which pass it on to the operator. */
import { formatCount } from '../../base/plural';
import {
  type EndpointLoad,
  type EndpointStatus,
  type EndpointKind,
} from '../../model/types/endpoint';

/** Another PgBouncer, to which cancel requests for its clients are forwarded. */
export interface PoolerPeer {
  readonly id: number;
  readonly address: string;
  readonly port: number;
}

export interface EndpointAnnouncement extends EndpointStatus {
  readonly peer?: PoolerPeer;
}

/** What an endpoint needs to know about the other endpoints. */
export interface EndpointNeighbors {
  /** The endpoints of the same kind, including the one that asks. */
  readonly peers: readonly PoolerPeer[];
  /** The connections that all endpoints of the other kind hold on the responding server. */
  readonly sharedConnections: number;
}

/** A pause or a slow response is not reported as a problem until it has lasted this long. */
export const ENDPOINT_GRACE_MS = 5000;

export function describeNeighbors(
  all: readonly EndpointAnnouncement[],
  kind: EndpointKind,
  server: string,
): EndpointNeighbors {
  const peers = all.flatMap((each) => (each.kind === kind ? (each.peer ?? []) : []));
  return {
    peers: peers.toSorted((a, b) => a.id - b.id),
    sharedConnections: all
      .filter((each) => each.kind !== kind && each.servers.includes(server))
      .reduce((sum, { load }) => sum + (load?.connections ?? 0), 0),
  };
}

export const isTransparentEndpoint = ({ load }: EndpointStatus): boolean =>
  load !== undefined && load.waitedMs === undefined;

export const describeEndpoint = ({ kind, node }: Pick<EndpointStatus, 'kind' | 'node'>): string =>
  `the ${kind === 'ro' ? 'read-only ' : ''}endpoint on ${node}`;

/** Formats the load, as in `45 clients, 3 waiting, 42 of 42 server connections`. */
export function describeLoad({
  clients,
  waiting,
  connections,
  connectionsMax,
}: EndpointLoad): string {
  return [
    formatCount(clients, 'client'),
    ...(waiting === 0 ? [] : [`${waiting} waiting`]),
    ...(connectionsMax === undefined
      ? []
      : [`${connections} of ${connectionsMax} server connections`]),
  ].join(', ');
}
