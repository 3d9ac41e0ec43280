/** Builds the status report that endpoints use to route client connections. */
import { type ServerRoutingReport } from '../core/endpoint/route';
import { type Assignment, type PostgresReport } from '../core/protocol';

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
}

/**
 * Builds this server's routing report. Returns null if no endpoint is configured or the server's
 * address is unknown.
 */
export function buildRouteReport(input: RouteReportInput): ServerRoutingReport | null {
  const { assignment, address, port } = input;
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
    servers: [server, ...others],
    database: settings.database,
    settings: endpoint,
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
