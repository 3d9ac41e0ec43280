import { type ClusterStatus } from '../../core/reporting/status';
import { formatByteCount } from './quantity-text';

/** Returns the lines that describe an import, or none if the cluster has no import. */
export function formatImport({ import: status }: ClusterStatus): readonly string[] {
  if (status === undefined) return [];
  const { phase, lagBytes, notes } = status;
  const lag = lagBytes === undefined ? '' : `, ${formatByteCount(lagBytes)} behind the source`;
  return [`import: ${phase}${lag}`, ...notes.map((note) => `- ${note}`)];
}
