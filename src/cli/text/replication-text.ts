/** Formats each standby's LSNs and replication lag, as reported by PostgreSQL. */
import {
  REPLICATION_STAGES,
  type ReplicationStatus,
} from '../../core/availability/replication/replication-status';
import { type ServerStatus, type ClusterStatus } from '../../core/reporting/status';
import { wrapText, formatTable, type TextStyler } from './output';
import { formatByteCount } from './quantity-text';

export function formatReplicationStatus(
  { cluster, servers, primary }: ClusterStatus,
  paint: TextStyler,
): string {
  const first = servers.find(({ name }) => name === primary);
  const standbys = servers.filter((server) => server !== first);
  return [
    `${paint('strong', cluster)}  ${primaryText(first)}`,
    ...(standbys.length === 0
      ? ['', 'The cluster has no standbys.']
      : ['', standbyTable(standbys)]),
    ...remarks(standbys),
  ].join('\n');
}

function primaryText(primary: ServerStatus | undefined): string {
  if (primary === undefined) return 'has no primary';
  const { name, receivedLsn, timeline } = primary;
  return receivedLsn === null
    ? `primary ${name} (not responding)`
    : `primary ${name} at ${receivedLsn} on timeline ${timeline ?? 'unknown'}`;
}

const HEAD = ['STANDBY', 'FROM', 'STATE', 'SYNC STATE', 'WAL', 'LSN', 'BEHIND', 'DELAY'];

const standbyTable = (standbys: readonly ServerStatus[]): string =>
  formatTable(
    HEAD,
    standbys.flatMap(({ name, state, replication }) =>
      replication === undefined
        ? [[name, '-', state, '-', '-', '-', '-', '-']]
        : standbyRows(name, replication),
    ),
    STATE_COLUMN,
  );
const STATE_COLUMN = 2;

/**
 * Returns one row for each of a standby's known LSNs (sent, written, flushed and replayed). The
 * standby's name, upstream and state appear only in the first row.
 */
function standbyRows(name: string, replication: ReplicationStatus): readonly (readonly string[])[] {
  const { from, state, synchronous, positions } = replication;
  const about = [name, from, state, synchronous ?? '-'];
  const rows = REPLICATION_STAGES.flatMap((position) => {
    const { lsn, behindBytes, delayMs } = positions[position] ?? {};
    if (lsn === undefined || behindBytes === undefined) return [];
    return [[position, lsn, formatByteCount(behindBytes), delayText(delayMs ?? null)]];
  });
  if (rows.length === 0) return [[...about, '-', '-', '-', '-']];
  return rows.map((row, index) => [...(index === 0 ? about : about.map(() => '')), ...row]);
}

const delayText = (delayMs: number | null): string => {
  if (delayMs === null) return '-';
  return delayMs < 1000 ? `${delayMs.toFixed(1)} ms` : `${(delayMs / 1000).toFixed(1)} s`;
};

export const describeBlockedReplay = (servers: readonly ServerStatus[]): readonly string[] =>
  servers.flatMap(({ name, replayHeldBy }) =>
    replayHeldBy === undefined ? [] : [`WAL replay on ${name} is blocked: ${replayHeldBy}`],
  );

function remarks(standbys: readonly ServerStatus[]): readonly string[] {
  const held = describeBlockedReplay(standbys);
  return held.length === 0 ? [] : ['', ...held.map((line) => wrapText(line, 2).trimStart())];
}
