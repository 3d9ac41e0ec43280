/**
 * Renders the HAProxy configuration and the Runtime API commands that apply a route (HAProxy:
 * "Configuration Manual" and "Management Guide"). HAProxy is never reloaded, because the old process
 * would keep its sessions on a former primary.
 */
import { type EndpointLoad, type ProxyAccess } from '../../model/types/endpoint';

export interface HaproxyEnvironment {
  readonly port: number;
  readonly maxClients: number;
  readonly socket: string;
  /** An empty file. It backs the map of admitted addresses, which is filled at run time. */
  readonly addressMap: string;
  /** The file that contains `WAIT_SCRIPT`. */
  readonly script: string;
}

/** HAProxy 2.4 is the first release that can replace a map atomically. */
export const MIN_HAPROXY_VERSION = [2, 4] as const;
/** The number of servers that can be routed to. */
export const SLOT_COUNT = 100;

/** How long a new connection waits for a server. PgBouncer uses the same limit. */
const WAIT_TIMEOUT_S = 120;

/**
 * Makes a connection wait until a server is available. `set maxconn frontend` could do the same, but
 * it deadlocks some HAProxy releases, including Debian 12's (haproxy/haproxy#2726). The interval grows
 * with the number of clients, to limit the CPU time that the polling takes from the promotion.
 */
export const WAIT_SCRIPT = `core.register_action("wait", { "tcp-req" }, function(txn)
  while txn.f:nbsrv("postgres") == 0 do
    core.msleep(math.min(2 + txn.f:fe_conn() // 4, 20))
  end
end)
`;

export const renderHaproxyConfig = (environment: HaproxyEnvironment): string => `global
  maxconn ${environment.maxClients}
  no strict-limits
  lua-load ${environment.script}
  # Allow the script to run for the whole wait.
  tune.lua.session-timeout ${WAIT_TIMEOUT_S}s
  stats socket ${environment.socket} mode 600 level admin

defaults
  mode tcp
  # Idle sessions never time out. Keepalives detect unreachable peers.
  timeout client 0
  timeout server 0
  timeout connect 1s
  option clitcpka
  clitcpka-idle 5s
  clitcpka-intvl 2s
  clitcpka-cnt 3
  option srvtcpka
  srvtcpka-idle 5s
  srvtcpka-intvl 2s
  srvtcpka-cnt 3

frontend clients
  bind 0.0.0.0:${environment.port}
  backlog 65535
  tcp-request inspect-delay ${WAIT_TIMEOUT_S}s
  tcp-request content lua.wait if { nbsrv(postgres) eq 0 }
  tcp-request content reject unless { src,map_ip(${environment.addressMap}) -m str allow }
  default_backend postgres

backend postgres
  retries 10
  option redispatch 1
  # A cancel request is a new connection, and must reach the same standby as its session.
  balance source
  hash-type consistent
  stick-table type ip size 100k
  stick on src
  server-template s 0-${SLOT_COUNT - 1} 127.0.0.1:1 disabled
`;

export interface ProxyTarget {
  readonly server: string;
  readonly address: string;
  readonly port: number;
}

/** The target of each enabled HAProxy server, by slot number. */
export type ProxySlots = ReadonlyMap<number, ProxyTarget>;

/**
 * Assigns the targets to slots. A target keeps its slot, and with it its sessions. A new target
 * prefers the slot at its position in `servers`, so that all endpoints send a client to the same
 * standby.
 */
export function assignSlots(
  current: ProxySlots,
  targets: readonly ProxyTarget[],
  servers: readonly string[],
): ProxySlots {
  const slots = new Map([...current].filter(([, kept]) => targets.some(isSameTarget(kept))));
  const order = servers.toSorted();
  for (const target of targets) {
    if ([...slots.values()].some(isSameTarget(target))) continue;
    let slot = Math.max(order.indexOf(target.server), 0);
    while (slots.has(slot)) slot = (slot + 1) % SLOT_COUNT;
    slots.set(slot, target);
  }
  return slots;
}

const isSameTarget =
  (one: ProxyTarget) =>
  (other: ProxyTarget): boolean =>
    one.server === other.server && one.address === other.address && one.port === other.port;

/** Builds the commands that close the sessions on former targets and enable the current ones. */
export function buildSlotCommands(current: ProxySlots, next: ProxySlots): readonly string[] {
  const changed = (from: ProxySlots, to: ProxySlots): readonly (readonly [number, ProxyTarget])[] =>
    [...from].filter(([slot, target]) => to.get(slot) !== target);
  return [
    ...changed(current, next).flatMap(([slot]) => [
      `set server postgres/s${slot} state maint`,
      `shutdown sessions server postgres/s${slot}`,
    ]),
    ...changed(next, current).map(
      ([slot, { address, port }]) => `set server postgres/s${slot} addr ${address} port ${port}`,
    ),
    ...[...next.keys()].map((slot) => `set server postgres/s${slot} state ready`),
  ];
}

/** Builds the commands that make new connections wait, without closing any session. */
export const buildHoldCommands = (slots: ProxySlots): readonly string[] =>
  [...slots.keys()].map((slot) => `set server postgres/s${slot} state drain`);

/** Builds the commands that fill and activate a version returned by `prepare map`. */
export const buildAddressMapCommands = (
  map: string,
  version: string,
  ranges: ProxyAccess['ranges'],
): readonly string[] => [
  ...Object.entries(ranges).map(
    ([range, isAdmitted]) => `add map @${version} ${map} ${range} ${isAdmitted ? 'allow' : 'deny'}`,
  ),
  `commit map @${version} ${map}`,
];

/**
 * The Runtime API has no status codes, and its messages differ between releases. The effect of the
 * commands for slots is therefore verified with this one, whose output has a stable format.
 */
export const SHOW_SLOTS_COMMAND = 'show servers state postgres';

/** Bits of `srv_admin_state`. */
const IN_MAINTENANCE = 0x01;
const DRAINING = 0x08;

/** Whether the output of `SHOW_SLOTS_COMMAND` has exactly these slots, all held or all open. */
export function hasSlots(output: string, slots: ProxySlots, isHeld: boolean): boolean {
  const lines = output.split('\n');
  const columns =
    lines
      .find((line) => line.startsWith('# be_id'))
      ?.split(' ')
      .slice(1) ?? [];
  const rows = lines.map((line) => line.split(' ')).filter((row) => row[1] === 'postgres');
  const enabled = rows.flatMap((row) => {
    const [name, address, port, state] = ['name', 'addr', 'port', 'admin_state'].map(
      (column) => row[columns.indexOf(`srv_${column}`)],
    );
    if ((Number(state) & IN_MAINTENANCE) !== 0) return [];
    return [[name, address, port, (Number(state) & DRAINING) !== 0].join()];
  });
  const wanted = [...slots].map(([slot, each]) =>
    [`s${slot}`, each.address, each.port, isHeld].join(),
  );
  return rows.length === SLOT_COUNT && enabled.toSorted().join() === wanted.toSorted().join();
}

/** Requests one CSV row for the frontend and one for the backend. */
export const SHOW_LOAD_COMMAND = 'show stat -1 3 -1';

/** Parses the output of `SHOW_LOAD_COMMAND`. Returns null if it is incomplete. */
export function parseProxyLoad(output: string): EndpointLoad | null {
  const [columns = [], ...rows] = output.split('\n').map((line) => line.split(','));
  const sessionsOf = (proxy: string): number =>
    Number(rows.find(([name]) => name === proxy)?.[columns.indexOf('scur')]);
  const [clients, connections] = [sessionsOf('clients'), sessionsOf('postgres')];
  if (Number.isNaN(clients + connections)) return null;
  return { clients, waiting: Math.max(clients - connections, 0), connections };
}

/** Whether the output of `haproxy -v` names a supported version. */
export function isSupportedHaproxy(versionText: string): boolean {
  const [, major, minor] = /version (\d+)\.(\d+)/.exec(versionText) ?? [];
  const [minMajor, minMinor] = MIN_HAPROXY_VERSION;
  return Number(major) > minMajor || (Number(major) === minMajor && Number(minor) >= minMinor);
}
