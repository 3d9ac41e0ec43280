/** Formats a cluster's estimated write downtime, data loss and disk usage. */
import {
  type ReliabilityEstimates,
  type FailureScenario,
} from '../../core/reporting/what-if/expectations';
import { type ClusterView } from '../../core/model/situation';
import { wrapText, formatTable, type TextStyler } from './output';

const FAULTS: Readonly<Record<FailureScenario, string>> = {
  container: 'primary container',
  node: 'primary node',
  operatorLeader: 'primary node and operator leader',
  swarmLeader: 'primary node and Swarm leader',
};

/** Formats a cluster's estimates. See docs/reference/expectations.md for what they mean. */
export function formatReliabilityEstimates(
  expected: ReliabilityEstimates,
  paint: TextStyler,
): string {
  const { outages, caveat, loss, wal, archive } = expected;
  const rows = outages.map(({ fault, bestMs, typicalMs, worstMs }) => [
    FAULTS[fault],
    ...[bestMs, typicalMs, worstMs].map(formatRoundedSeconds),
  ]);
  const lost = loss.bytesMax === 0 ? `none (${loss.because})` : loss.because;
  return [
    paint('strong', 'Expected write downtime, data loss and disk usage'),
    ...(rows.length === 0
      ? []
      : [indented(formatTable(['FAILURE', 'BEST', 'TYPICAL', 'WORST'], rows))]),
    ...[
      ...(caveat === null ? [] : [`failover: ${caveat}`]),
      `data loss on failover: ${lost}`,
      `WAL on each data volume: ${wal.because}`,
      `disk usage per archive volume: ${archive.because}`,
    ].map((line) => `  ${wrapText(line, 4).trimStart()}`),
    ...formatQuorumWarning(expected, paint),
  ].join('\n');
}

export const formatQuorumWarning = (
  { quorum }: ReliabilityEstimates,
  paint: TextStyler,
): readonly string[] =>
  quorum === undefined
    ? []
    : ['', wrapText(`${paint('warn', 'Warning')}: ${quorum.message}`, 2).trimStart()];

const indented = (text: string): string => text.replaceAll(/^/gm, '  ');

/** Formats a duration in seconds, for example `0.4 s` or `17 s`. */
export function formatRoundedSeconds(ms: number): string {
  return `${ms < 10_000 ? (ms / 1000).toFixed(1) : Math.round(ms / 1000)} s`;
}

/** Returns the smallest reported data volume size in bytes, or null if none was reported. */
export function smallestDataVolumeBytes({ servers }: ClusterView): number | null {
  const sizes = servers.flatMap(({ report }) => report?.dataVolume?.sizeBytes ?? []);
  return sizes.length === 0 ? null : Math.min(...sizes);
}
