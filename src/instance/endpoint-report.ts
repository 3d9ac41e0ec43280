/** Builds the status report that endpoints use to route client connections. */
import { REPLAY_PAUSED } from '../core/availability/replication/paused-replay';
import { intersectRanges, rejectsMore } from '../core/swarm/endpoint/proxy-access';
import { type ServerRoutingReport } from '../core/swarm/endpoint/route';
import { PASSWORD_LOOKUP_DATABASE } from '../core/base/names';
import {
  type Assignment,
  type InstanceSettings,
  type PostgresReport,
} from '../core/model/protocol';
import { isStreaming } from './postgres/stream-failures';

export interface RouteReportInput {
  readonly assignment: Assignment | null;
  readonly postgres: PostgresReport;
  /**
   * Whether the server is isolated from clients. Anything written to it in this state may later be
   * discarded. Also set while `pg_hba.conf` rejects all clients because of an import.
   */
  readonly isClientAccessDisabled: boolean;
  /** Address on the cluster network, or null if unknown. */
  readonly address: string | null;
  readonly port: number;
  readonly proxy?: ServerRoutingReport['proxy'];
  /** Whether endpoints can connect to `PASSWORD_LOOKUP_DATABASE`. */
  readonly hasLookupDatabase?: boolean;
  readonly isStale?: boolean;
  readonly authority?: string | undefined;
}

/**
 * Builds this server's routing report. Returns null if no endpoint is configured or the server's
 * address is unknown.
 */
export function buildRouteReport(input: RouteReportInput): ServerRoutingReport | null {
  const { assignment, address, port, proxy, authority } = input;
  const endpoint = assignment?.settings.endpoint;
  if (assignment === null || endpoint === undefined || address === null) return null;
  const { server, term, others, task, settings } = assignment;
  return {
    server,
    term,
    serves: determineServedTraffic(input, assignment),
    isEnding: task.kind === 'stop',
    ...(input.postgres.state === 'unknown' && input.postgres.hasExited !== true
      ? { isUnresponsive: true }
      : {}),
    ...(input.isStale === true ? { isStale: true } : {}),
    address,
    port,
    ...(proxy === undefined ? {} : { proxy }),
    ...(authority === undefined ? {} : { authority }),
    servers: [server, ...others],
    database: input.hasLookupDatabase === true ? PASSWORD_LOOKUP_DATABASE : settings.database,
    settings: endpoint,
  };
}

/**
 * Returns a function that tells transparent endpoints how to reach this server. The admitted
 * addresses belong with the rules in `pg_hba.conf`, so it uses the settings that PostgreSQL last
 * loaded. The endpoints and PostgreSQL cannot change at the same instant, and the old addresses with
 * the new rules could admit a login that both versions reject. Until the assigned settings are
 * loaded, the report therefore contains only the addresses that both versions admit.
 */
export function createProxyReporter(
  findAddress: () => string | null,
): (
  applied: InstanceSettings | null,
  assigned: InstanceSettings | undefined,
) => ServerRoutingReport['proxy'] {
  let loaded: InstanceSettings | null = null;
  return (applied, assigned) => {
    loaded = applied ?? loaded;
    const ranges = loaded?.endpoint?.proxy?.ranges;
    if (ranges === undefined) return undefined;
    const address = findAddress();
    if (address === null) return undefined;
    const next = assigned?.endpoint?.proxy?.ranges ?? ranges;
    return rejectsMore(next, ranges)
      ? { address, ranges: intersectRanges([ranges, next]), isNarrowed: true }
      : { address, ranges };
  };
}

/**
 * Returns a function that tells whether an import keeps clients out. That remains so until
 * PostgreSQL has loaded the rules that admit them, so that waiting clients are not rejected.
 */
export function createClosureTracker(): (
  applied: InstanceSettings | null,
  assigned: InstanceSettings | undefined,
) => boolean {
  let isClosed = false;
  return (applied, assigned) => {
    const isStillClosed = applied === null ? isClosed : applied.isClosed === true;
    isClosed = assigned?.isClosed === true || isStillClosed;
    return isClosed;
  };
}

/** Leaving a standby closes its sessions, so this is longer than a restart of its upstream. */
const STALE_AFTER_MS = 30_000;

/** Returns a function that tells whether a standby has stopped replicating. A new term resets the time. */
export function createStalenessTracker(): (
  postgres: PostgresReport,
  term: number | undefined,
  nowMs: number,
) => boolean {
  let current: { readonly term: number | undefined; readonly atMs: number } | null = null;
  return (postgres, term, nowMs) => {
    const isCurrent =
      postgres.state === 'primary' ||
      (postgres.state === 'standby' && isStreaming(postgres) && postgres.heldBy !== REPLAY_PAUSED);
    if (current === null || current.term !== term || isCurrent) current = { term, atMs: nowMs };
    return nowMs - current.atMs > STALE_AFTER_MS;
  };
}

function determineServedTraffic(
  { postgres, isClientAccessDisabled }: RouteReportInput,
  { settings, task }: Assignment,
): ServerRoutingReport['serves'] {
  if (isClientAccessDisabled) return 'nothing';
  if (postgres.state === 'primary') return 'writes';
  if (postgres.state !== 'standby' || postgres.isWarm === true) return 'nothing';
  const minTimeline = task.kind === 'standby' ? (task.readsFromTimeline ?? 0) : 0;
  return settings.delayed === undefined && postgres.timeline >= minTimeline ? 'reads' : 'nothing';
}
