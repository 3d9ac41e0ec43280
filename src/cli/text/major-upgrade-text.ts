import { type ClusterStatus } from '../../core/reporting/status';

/** Returns the lines that describe a major upgrade, or none if the cluster has no such upgrade. */
export function formatMajorUpgrade({ majorUpgrade }: ClusterStatus): readonly string[] {
  if (majorUpgrade === undefined) return [];
  const { message, warnings } = majorUpgrade;
  return [`major upgrade: ${message}`, ...warnings.map((warning) => `- ${warning}`)];
}
