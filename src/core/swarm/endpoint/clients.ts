/** Determines a server's clients. For those of an endpoint, PostgreSQL sees only the endpoint's address. */
import { cidrsOverlap } from '../../base/subnet';
import { describeEndpoint, type EndpointAnnouncement } from './status';

/** A row of `pg_stat_activity`. */
export interface ClientSession {
  readonly role: string;
  readonly database: string;
  readonly address: string;
  readonly port: number;
  readonly isEncrypted: boolean;
}

export interface ClientGroup {
  readonly role: string;
  readonly database: string;
  /** Null if a transparent endpoint did not tell the address. */
  readonly address: string | null;
  readonly isEncrypted: boolean;
  readonly isThroughEndpoint: boolean;
  readonly count: number;
}

/** A client of HAProxy. `via` is the address and port that PostgreSQL sees. */
interface ProxyClient {
  readonly address: string;
  readonly via: string;
}

export type EndpointClient = ClientGroup | ProxyClient;

export interface EndpointClients {
  readonly status: EndpointAnnouncement;
  /** Null if the endpoint did not send the list. */
  readonly clients: readonly EndpointClient[] | null;
}

export interface ServerClients {
  readonly groups: readonly ClientGroup[];
  /** The endpoints whose clients are missing from `groups`. */
  readonly unread: readonly string[];
}

/** A row of PgBouncer's `SHOW CLIENTS`. */
export type PoolerClientRow = Readonly<Record<'user' | 'database' | 'addr' | 'tls', string>>;

/** Omits the admin console and the clients that are still logging in. */
export const parsePoolerClients = (
  rows: readonly PoolerClientRow[],
  lookupDatabase: string,
): readonly ClientGroup[] =>
  mergeClientGroups(
    rows
      .filter(({ database }) => !['pgbouncer', lookupDatabase, '(nodb)'].includes(database))
      .map(({ user: role, database, addr: address, tls }) => ({
        ...{ role, database, address, isEncrypted: tls !== '' },
        ...{ isThroughEndpoint: true, count: 1 },
      })),
  );

/** Parses the output of HAProxy's `show sess all`. */
export const parseProxyClients = (output: string): readonly ProxyClient[] =>
  output.split(/^(?=0x)/m).flatMap((session) => {
    const address = /\bsource=([\d.]+):/.exec(session)?.[1];
    const via = /^ +backend=postgres .*\baddr=([\d.]+:\d+)/m.exec(session)?.[1];
    return address === undefined || via === undefined ? [] : [{ address, via }];
  });

export function resolveClients(
  sessions: readonly ClientSession[],
  endpoints: readonly EndpointClients[],
  { server, proxySubnet }: { readonly server: string; readonly proxySubnet: string | null },
): ServerClients {
  const listed = endpoints.flatMap(({ clients }) => clients ?? []);
  const origins = new Map(
    listed.flatMap((each) => ('via' in each ? [[each.via, each.address]] : [])),
  );
  // A paused endpoint has no server, and is attributed to all of them.
  const poolers = endpoints.filter(
    ({ status: { peer, servers } }) => peer !== undefined && (servers[0] ?? server) === server,
  );
  const own = sessions
    .filter(({ address }) => endpoints.every(({ status }) => status.peer?.address !== address))
    .map(({ port, ...session }) => {
      const isThroughEndpoint = cidrsOverlap(`${session.address}/32`, proxySubnet ?? '');
      const origin = origins.get(`${session.address}:${port}`) ?? null;
      const address = isThroughEndpoint ? origin : session.address;
      return { ...session, address, isThroughEndpoint, count: 1 };
    });
  const pooled = poolers.flatMap(({ clients }) => clients ?? []).filter((each) => 'role' in each);
  return {
    groups: mergeClientGroups([...own, ...pooled]),
    unread: poolers.flatMap(({ status, clients }) =>
      clients === null ? describeEndpoint(status) : [],
    ),
  };
}

export function mergeClientGroups(groups: readonly ClientGroup[]): readonly ClientGroup[] {
  const merged = new Map<string, ClientGroup>();
  for (const group of groups) {
    const { role, database, address, isEncrypted, isThroughEndpoint, count } = group;
    const key = JSON.stringify([role, database, address, isEncrypted, isThroughEndpoint]);
    merged.set(key, { ...group, count: count + (merged.get(key)?.count ?? 0) });
  }
  return [...merged.values()];
}
