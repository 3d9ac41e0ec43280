/** A standby's replication status, as shown by `pg_stat_replication` on its upstream. */
import { lagBytes, type Lsn } from '../postgres/lsn';
import { type StreamingStandby } from '../protocol';
import { type ServerView, type ClusterView } from '../situation';

export interface ReplicationStatus {
  /** The upstream server. */
  readonly from: string;
  readonly state: StreamingStandby['state'];
  /** The standby's `sync_state`. Earlier pgswarm versions omit this field. */
  readonly synchronous?: SyncState;
  readonly positions: Readonly<Partial<Record<ReplicationStage, ReplicationStageStatus>>>;
}

export type SyncState = 'async' | 'potential' | 'sync' | 'quorum';

/** The replication stages, in the order in which WAL passes through them. */
export const REPLICATION_STAGES = ['sent', 'written', 'flushed', 'replayed'] as const;
export type ReplicationStage = (typeof REPLICATION_STAGES)[number];

export interface ReplicationStageStatus {
  readonly lsn: Lsn;
  /** The distance from this LSN to the end of the primary's WAL. */
  readonly behindBytes: number;
  /**
   * How long recent WAL took to reach this stage; null if not measured recently, as on an idle
   * cluster.
   */
  readonly delayMs: number | null;
}

/**
 * Builds a standby's replication status. Returns null if the standby is not connected or its
 * upstream has not reported recently.
 */
export function buildReplicationStatus(
  { servers, primary }: ClusterView,
  { name }: Pick<ServerView, 'name'>,
): ReplicationStatus | null {
  const [connection] = servers.flatMap(({ name: from, asPrimary, asStandby }) => {
    const { standbys = [] } = asPrimary ?? asStandby ?? {};
    const standby = standbys.find(({ server }) => server === name);
    if (standby === undefined) return [];
    const end = (asPrimary ?? primary?.asPrimary)?.lsn ?? asStandby?.receivedLsn ?? null;
    return [{ from, standby, end }];
  });
  if (connection === undefined) return null;
  const { from, standby, end } = connection;
  const { state, syncState } = standby;
  return {
    from,
    state,
    ...(syncState === undefined ? {} : { synchronous: syncState }),
    positions: end === null ? {} : positionsOf(standby, end),
  };
}

function positionsOf(standby: StreamingStandby, end: Lsn): ReplicationStatus['positions'] {
  const { sentLsn, writtenLsn, flushedLsn, replayedLsn } = standby;
  const { writeDelayMs, flushDelayMs, replayDelayMs } = standby;
  const all: readonly [ReplicationStage, Lsn | null | undefined, number | null | undefined][] = [
    ['sent', sentLsn, null],
    ['written', writtenLsn, writeDelayMs],
    ['flushed', flushedLsn, flushDelayMs],
    ['replayed', replayedLsn, replayDelayMs],
  ];
  return Object.fromEntries(
    all.flatMap(([name, lsn, delayMs]) =>
      lsn == null
        ? []
        : [[name, { lsn, behindBytes: lagBytes(end, lsn), delayMs: delayMs ?? null }] as const],
    ),
  );
}
