/**
 * Chooses where an endpoint routes its clients. Each endpoint decides from the servers' own
 * reports, so routing continues without an operator leader.
 */

import {
  type EndpointKind,
  type EndpointSettings,
  type ProxyAccess,
} from '../../model/types/endpoint';

/** The status that a server reports to the endpoints, which use it to route clients. */
export interface ServerRoutingReport {
  readonly server: string;
  /** The highest term that the server has seen. */
  readonly term: number;
  readonly serves: 'writes' | 'reads' | 'nothing';
  /** PostgreSQL is about to stop. Open transactions may finish, but no new ones may start. */
  readonly isEnding: boolean;
  /** Set if PostgreSQL is running but did not answer the last status query in time. */
  readonly isUnresponsive?: true;
  /** Set on a standby that has not been streaming for a while. */
  readonly isStale?: true;
  readonly address: string;
  readonly port: number;
  /**
   * The server's address on the proxy network, and the client addresses to admit. Absent until
   * PostgreSQL has the rules for proxied clients.
   */
  readonly proxy?: {
    readonly address: string;
    readonly ranges: ProxyAccess['ranges'];
    /** Set while `ranges` excludes addresses in preparation for new rules. */
    readonly isNarrowed?: true;
  };
  /** Set by a transparent endpoint on the report of a primary that lacks `proxy`. */
  readonly isAwaitingProxyRules?: true;
  /** The certificate that verifies the server's, in PEM format. Absent if there is none. */
  readonly authority?: string;
  /** The names of all servers in the cluster. */
  readonly servers: readonly string[];
  /** The database used for password lookups. */
  readonly database: string;
  readonly settings: EndpointSettings;
}

export type EndpointRoute =
  | { readonly kind: 'open'; readonly to: readonly ServerRoutingReport[] }
  /** No server is ready to serve clients, so the clients wait. */
  | {
      readonly kind: 'held';
      readonly because: string;
      /**
       * Set if the current server is about to stop or has been replaced. Otherwise it may only be
       * slow, and its sessions are kept.
       */
      readonly closesSessions?: true;
      /** Set if the current server has been replaced, but may still be accepting writes. */
      readonly isDeposed?: true;
    };

/** Makes a transparent endpoint ignore a server that is not ready for proxied clients. */
export const requireProxyAddress = (report: ServerRoutingReport): ServerRoutingReport =>
  report.proxy === undefined
    ? {
        ...report,
        serves: 'nothing',
        ...(report.serves === 'writes' ? { isAwaitingProxyRules: true } : {}),
      }
    : report;

/**
 * Chooses the servers to route clients to. `reports` must include only servers that are responding.
 * `slow` names servers in the current route that have only just stopped responding. Clients wait for
 * those, because a change of the route closes sessions.
 */
export function chooseRoute(
  kind: EndpointKind,
  reports: readonly ServerRoutingReport[],
  slow: readonly string[] = [],
): EndpointRoute {
  const primary = routeToPrimary(reports);
  if (kind === 'rw') return primary;
  if (slow.length > 0 && !reports.some(({ isEnding }) => isEnding)) {
    return { kind: 'held', because: `waiting for a response from ${slow.join(', ')}` };
  }
  const standbys = reports.filter(({ serves, isEnding }) => serves === 'reads' && !isEnding);
  const current = standbys.filter(({ isStale }) => isStale !== true);
  // Without a primary, no server has newer rows than a standby that is not streaming.
  const hasWriter = reports.some(({ serves }) => serves === 'writes');
  const usable = current.length > 0 || hasWriter ? current : standbys;
  return usable.length === 0 ? primary : { kind: 'open', to: usable.toSorted(byName) };
}

/**
 * Reduces a route to one server, and keeps the current server for as long as it is available.
 * PgBouncer closes all sessions when its host list changes, and sends cancel requests to any host in
 * the list. `seed` spreads the endpoints over the standbys.
 */
export function keepOneServer(
  route: EndpointRoute,
  current: readonly string[],
  seed: number,
): EndpointRoute {
  if (route.kind === 'held') return route;
  const { to } = route;
  const kept = to.find(({ server }) => current.includes(server)) ?? to[seed % to.length];
  return kept === undefined ? route : { kind: 'open', to: [kept] };
}

function routeToPrimary(reports: readonly ServerRoutingReport[]): EndpointRoute {
  const primary = reports
    .filter(({ serves }) => serves === 'writes')
    .toSorted((a, b) => b.term - a.term)[0];
  if (primary === undefined) {
    // Sessions that PostgreSQL has not closed itself are closed when a new primary is found.
    const isUnprepared = reports.some(({ isAwaitingProxyRules }) => isAwaitingProxyRules === true);
    const because = isUnprepared
      ? 'the primary has not loaded the rules for proxied clients'
      : 'no server is accepting writes';
    return { kind: 'held', because };
  }
  const { server, term, isEnding } = primary;
  if (isEnding) {
    return { kind: 'held', because: `${server} is about to stop`, closesSessions: true };
  }
  // A partitioned primary may not yet know that it was replaced.
  const successor = reports.find((each) => each.term > term);
  return successor === undefined
    ? { kind: 'open', to: [primary] }
    : {
        kind: 'held',
        because: `${server} is no longer the primary, and the new primary is not available yet`,
        closesSessions: true,
        isDeposed: true,
      };
}

const byName = (a: ServerRoutingReport, b: ServerRoutingReport): number =>
  a.server.localeCompare(b.server);
