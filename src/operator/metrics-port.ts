/** Parses `PGSWARM_METRICS_PORT`. Null means that metrics are disabled. */
import { OperatingError } from '../core/base/errors';
import { METRICS_PORT } from '../core/base/names';

export function parseMetricsPort(value: string | undefined): number | null {
  if (value === undefined || value === '') return METRICS_PORT;
  if (value === 'off') return null;
  const port = Number(value);
  if (Number.isInteger(port) && port > 0 && port < 65_536) return port;
  const message = `invalid value "${value}" for PGSWARM_METRICS_PORT; specify a port number or "off"`;
  throw new OperatingError('refused', 'MetricsPort', message);
}
