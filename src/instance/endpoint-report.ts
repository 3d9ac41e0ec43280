/** Builds the status report that endpoints use to route client connections. */
import { type ServerRoutingReport } from '../core/endpoint/route';
import { type Assignment, type InstanceSettings, type PostgresReport } from '../core/protocol';

export interface RouteReportInput {
  readonly assignment: Assignment | null;
  readonly postgres: PostgresReport;
  /**
   * Whether the server is isolated from clients. Anything written to it in this state may later be
   * discarded.
   */
  readonly isClientAccessDisabled: boolean;
  /** Address on the cluster network, or null if unknown. */
  readonly address: string | null;
  readonly port: number;
  readonly proxy?: ServerRoutingReport['proxy'];
}

/**
 * Builds this server's routing report. Returns null if no endpoint is configured or the server's
 * address is unknown.
 */
export function buildRouteReport(input: RouteReportInput): ServerRoutingReport | null {
  const { assignment, address, port, proxy } = input;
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
    address,
    port,
    ...(proxy === undefined ? {} : { proxy }),
    servers: [server, ...others],
    database: settings.database,
    settings: endpoint,
  };
}

/**
 * Returns a function that tells transparent endpoints how to reach this server. It uses the settings
 * that PostgreSQL last loaded, because the admitted addresses belong with the rules in `pg_hba.conf`.
 */
export function createProxyReporter(
  findAddress: () => string | null,
): (applied: InstanceSettings | null) => ServerRoutingReport['proxy'] {
  let loaded: InstanceSettings | null = null;
  return (applied) => {
    loaded = applied ?? loaded;
    const ranges = loaded?.endpoint?.proxy?.ranges;
    if (ranges === undefined) return undefined;
    const address = findAddress();
    return address === null ? undefined : { address, ranges };
  };
}

function determineServedTraffic(
  { postgres, isClientAccessDisabled }: RouteReportInput,
  { settings }: Assignment,
): ServerRoutingReport['serves'] {
  if (isClientAccessDisabled) return 'nothing';
  if (postgres.state === 'primary') return 'writes';
  const isCurrent = postgres.state === 'standby' && postgres.isWarm !== true;
  return isCurrent && settings.late === undefined ? 'reads' : 'nothing';
}
