/** A standby's replication status, as shown by `pg_stat_replication` on its upstream. */
import { type Lsn } from '../../postgres/lsn';
import { bytesBehind, type Position, positionAt, type WalSource } from '../../postgres/position';
import { type StreamingStandby } from '../../model/protocol';
import { type ServerView, type ClusterView } from '../../model/situation';

export interface ReplicationStatus {
  /** The upstream server. */
  readonly from: string;
  readonly state: StreamingStandby['state'];
  /** The standby's `sync_state`. */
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
    const upstream = asPrimary ?? asStandby;
    const standby = upstream?.standbys?.find(({ server }) => server === name);
    if (upstream === null || standby === undefined) return [];
    const received =
      asStandby?.receivedLsn == null ? null : positionAt(asStandby, asStandby.receivedLsn);
    return [{ from, standby, upstream, end: asPrimary ?? primary?.asPrimary ?? received }];
  });
  if (connection === undefined) return null;
  const { from, standby, upstream, end } = connection;
  const { state, syncState } = standby;
  return {
    from,
    state,
    ...(syncState === undefined ? {} : { synchronous: syncState }),
    positions: positionsOf(standby, upstream, end),
  };
}

function positionsOf(
  standby: StreamingStandby,
  upstream: WalSource,
  end: Position | null,
): ReplicationStatus['positions'] {
  const { sentLsn, writtenLsn, flushedLsn, replayedLsn } = standby;
  const { writeDelayMs, flushDelayMs, replayDelayMs } = standby;
  const all: readonly [ReplicationStage, Lsn | null | undefined, number | null | undefined][] = [
    ['sent', sentLsn, null],
    ['written', writtenLsn, writeDelayMs],
    ['flushed', flushedLsn, flushDelayMs],
    ['replayed', replayedLsn, replayDelayMs],
  ];
  return Object.fromEntries(
    all.flatMap(([name, lsn, delayMs]) => {
      if (lsn == null) return [];
      const behindBytes = bytesBehind(positionAt(upstream, lsn), end, {
        diverged: null,
        unknown: null,
      });
      return behindBytes === null
        ? []
        : [[name, { lsn, behindBytes, delayMs: delayMs ?? null }] as const];
    }),
  );
}
