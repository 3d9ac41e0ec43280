/** Parses `PGSWARM_METRICS_PORT`. Null means that metrics are disabled. */
import { OperatingError } from '../core/errors';
import { METRICS_PORT } from '../core/names';

export function parseMetricsPort(given: string | undefined): number | null {
  if (given === undefined || given === '') return METRICS_PORT;
  if (given === 'off') return null;
  const port = Number(given);
  if (Number.isInteger(port) && port > 0 && port < 65_536) return port;
  const message = `invalid value "${given}" for PGSWARM_METRICS_PORT; specify a port number or "off"`;
  throw new OperatingError('refused', 'MetricsPort', message);
}
