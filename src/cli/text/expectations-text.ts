/** Formats the write downtime, data loss and disk usage to expect from a spec. */
import { type Expectations, type Fault } from '../../core/spec/expectations';
import { type View } from '../../core/situation';
import { fold, table, type Paint } from './output';

const FAULTS: Readonly<Record<Fault, string>> = {
  container: 'primary container',
  node: 'primary node',
  operatorLeader: 'primary node and leading operator',
  swarmLeader: 'primary node and Swarm leader',
};

/** Explained in docs/reference/expectations.md. */
export function expectationsText(expected: Expectations, paint: Paint): string {
  const { outages, caveat, loss, wal, archive } = expected;
  const rows = outages.map(({ fault, bestMs, typicalMs, worstMs }) => [
    FAULTS[fault],
    ...[bestMs, typicalMs, worstMs].map(secondsText),
  ]);
  const lost = loss.bytesMax === 0 ? `none (${loss.because})` : loss.because;
  return [
    paint('strong', 'Expected write downtime, data loss and disk usage'),
    ...(rows.length === 0 ? [] : [indented(table(['FAILURE', 'BEST', 'TYPICAL', 'WORST'], rows))]),
    ...[
      ...(caveat === null ? [] : [`failover: ${caveat}`]),
      `data loss on failover: ${lost}`,
      `WAL on each data volume: ${wal.because}`,
      `usage of each archive volume: ${archive.because}`,
    ].map((line) => `  ${fold(line, 4).trimStart()}`),
  ].join('\n');
}

const indented = (text: string): string => text.replaceAll(/^/gm, '  ');

/** Formats a duration as `0.4 s` or `17 s`. */
export function secondsText(ms: number): string {
  return `${ms < 10_000 ? (ms / 1000).toFixed(1) : Math.round(ms / 1000)} s`;
}

/** Returns the smallest reported data volume size in bytes, or null if none was reported. */
export function smallestDataVolume({ servers }: View): number | null {
  const sizes = servers.flatMap(({ report }) => report?.dataVolume?.sizeBytes ?? []);
  return sizes.length === 0 ? null : Math.min(...sizes);
}
