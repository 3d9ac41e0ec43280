/** Summarizes the output of PgBouncer's `SHOW POOLS`. */
import { type DatabaseUsage } from './budget';
import { type EndpointLoad } from '../../model/types/endpoint';

export interface PoolRow {
  readonly database: string;
  readonly cl_active: number;
  readonly cl_waiting: number;
  readonly cl_waiting_cancel_req: number;
  readonly sv_active: number;
  readonly sv_being_canceled: number;
  readonly sv_idle: number;
  readonly sv_used: number;
  readonly sv_tested: number;
  readonly sv_login: number;
  readonly maxwait: number;
  readonly maxwait_us: number;
}

const ADMIN_DATABASE = 'pgbouncer';

export function summarizePools(
  rows: readonly PoolRow[],
  lookupDatabase: string,
): { readonly usage: ReadonlyMap<string, DatabaseUsage>; readonly load: EndpointLoad } {
  const usage = new Map<string, DatabaseUsage>();
  let [clients, waiting, waitedMs, connections] = [0, 0, 0, 0];
  for (const row of rows.filter(({ database }) => database !== ADMIN_DATABASE)) {
    clients += row.cl_active + row.cl_waiting;
    waiting += row.cl_waiting;
    waitedMs = Math.max(waitedMs, row.maxwait * 1000 + Math.round(row.maxwait_us / 1000));
    if (row.database === lookupDatabase) continue;
    const busy = row.sv_active + row.sv_being_canceled + row.sv_tested;
    const open = busy + row.sv_idle + row.sv_used + row.sv_login;
    connections += open;
    const before = usage.get(row.database) ?? { open: 0, demand: 0 };
    const after = { open: before.open + open, demand: before.demand + busy + row.cl_waiting };
    if (after.open + after.demand > 0) usage.set(row.database, after);
  }
  return { usage, load: { clients, waiting, waitedMs, connections } };
}

/** The databases with a server connection that has not finished logging in. */
export const databasesWithLogins = (rows: readonly PoolRow[]): ReadonlySet<string> =>
  new Set(rows.filter((row) => row.sv_login > 0).map(({ database }) => database));

/** The databases in which a query or a cancel request is waiting for a server connection. */
export const databasesInDemand = (rows: readonly PoolRow[]): ReadonlySet<string> =>
  new Set(
    rows
      .filter((row) => row.cl_waiting + row.cl_waiting_cancel_req > 0)
      .map(({ database }) => database),
  );

/** Whether a database's pool has a server connection that has logged in. */
export const hasServerConnection = (rows: readonly PoolRow[], database: string): boolean =>
  rows.some((row) => row.database === database && row.sv_active + row.sv_idle + row.sv_used > 0);
