/** Queries the state of the running server. */
import { statfs } from 'node:fs/promises';
import {
  type ClientConnectionCounts,
  type PrimaryReport,
  type StandbyReport,
  type StreamingStandby,
} from '../../core/model/protocol';
import { serverOfHostName } from '../../core/base/names';
import { type LogicalSlotReport } from '../../core/postgres/types';
import { type Lsn } from '../../core/postgres/lsn';
import { along } from '../../core/postgres/position';
import { type LocalConnection } from './local-connection';
import { SERVER_STATUS_SQL, SERVER_DETAILS_SQL } from './sql';
import { REPLAY_PAUSED } from '../../core/availability/replication/paused-replay';

const TIMEOUT_MS = 2000;

export type RunningServerReport = PrimaryReport | StandbyReport;

/**
 * Server state that is queried separately because it rarely changes and is expensive to collect.
 */
export interface ServerDetails {
  readonly pendingRestart: readonly string[];
  /** Free space on the file system that holds the data directory. */
  readonly freeBytes?: number;
  readonly connections?: ClientConnectionCounts;
  readonly version?: string;
  /** Whether endpoints can connect to `PASSWORD_LOOKUP_DATABASE` without restriction. */
  readonly hasLookupDatabase?: boolean;
  /** The databases with `ALLOW_CONNECTIONS false`, apart from templates. */
  readonly closedDatabases?: readonly string[];
  /** Physical slots with the `pgswarm_` prefix. */
  readonly slots: readonly PhysicalSlotInfo[];
  readonly logicalSlots: readonly LogicalSlotReport[];
  /** PID of the slot sync worker, set only while a slot's initial synchronization is incomplete. */
  readonly slotCopier?: number | null;
  /** True if slot synchronization is enabled but no slot sync worker is running. */
  readonly lacksSlotCopier?: boolean;
  /** Whether the spec's database and owner role exist. Absent if their names are not known. */
  readonly isProvided?: boolean;
}

/** The initial database and owner role of a cluster. */
export interface InitialDatabaseInfo {
  readonly database: string;
  readonly owner: string;
}

export interface PhysicalSlotInfo {
  readonly name: string;
  readonly active: boolean;
  /**
   * Whether the slot was invalidated because its WAL was removed (see `max_slot_wal_keep_size`).
   */
  readonly lost: boolean;
  /** The oldest LSN that the slot retains, or null if it retains no WAL. */
  readonly restartLsn: Lsn | null;
  /** Whether the slot prevents VACUUM from removing rows that are no longer needed. */
  readonly keepsRows: boolean;
  /**
   * Whether the slot is inactive but still holds the `xmin` from its standby's last feedback
   * message.
   */
  readonly hasRows?: boolean;
}

interface ObservedRow {
  readonly is_standby: boolean;
  readonly system_identifier: string;
  readonly timeline: number;
  readonly lsn: string;
  readonly redo_lsn: string;
  readonly received_lsn: string | null;
  readonly replayed_lsn: string;
  readonly upstream_lsn: string | null;
  readonly is_paused: boolean | null;
  readonly blocker: { pid: number; user: string; query: string } | null;
  readonly sync_names: string | null;
  readonly sync_in_force: boolean;
  readonly receiver: {
    status: string;
    host: string | null;
    writtenLsn: Lsn | null;
    flushedLsn: Lsn | null;
  } | null;
  readonly standbys: readonly StreamingStandby[];
}

/**
 * Queries the server's status in a single statement, so that all fields are sampled at the same
 * time.
 */
export async function observeServer(
  connection: LocalConnection,
  pendingRestart: readonly string[],
): Promise<RunningServerReport> {
  const options = { name: 'observe', timeoutMs: TIMEOUT_MS };
  const [row] = await connection.query<ObservedRow>(SERVER_STATUS_SQL, options);
  if (row === undefined) throw new Error('the server status query returned no rows');
  const commonFields = {
    systemIdentifier: row.system_identifier,
    timeline: row.timeline,
    redoLsn: row.redo_lsn,
    pendingRestart,
  };
  if (!row.is_standby) {
    const { lsn, standbys, sync_names: syncNames, sync_in_force: isSyncInForce } = row;
    return { state: 'primary', ...commonFields, lsn, standbys, syncNames, isSyncInForce };
  }
  return {
    state: 'standby',
    ...commonFields,
    receivedLsn: row.received_lsn,
    replayedLsn: row.replayed_lsn,
    upstreamLsn: row.upstream_lsn,
    ...describeReplayBlocker(row),
    ...(isRefilling(row) ? { isRefilling: true } : {}),
    receiver:
      row.receiver === null
        ? null
        : { status: row.receiver.status, host: serverOfHostName(row.receiver.host ?? '') },
    ...(row.standbys.length === 0 ? {} : { standbys: row.standbys.map(asAsyncStandby) }),
  };
}

/** A WAL receiver publishes a flush position only once it has written beyond the replay LSN. */
const isRefilling = (row: ObservedRow): boolean =>
  row.receiver?.flushedLsn != null &&
  along(row).compare(row.receiver.flushedLsn, row.replayed_lsn) < 0 &&
  along(row).compare(row.receiver.writtenLsn ?? '0/0', row.replayed_lsn) !== 0;

/**
 * Marks a cascading standby as asynchronous, because commits never wait for it. PostgreSQL reports
 * the sync state that the standby would have if this server were the primary.
 */
const asAsyncStandby = (standby: StreamingStandby): StreamingStandby => ({
  ...standby,
  syncState: 'async',
});

const QUERY_SHOWN_MAX = 80;

function describeReplayBlocker({
  is_paused: isPaused,
  blocker,
}: ObservedRow): Pick<StandbyReport, 'heldBy'> {
  if (isPaused === true) return { heldBy: REPLAY_PAUSED };
  if (blocker === null) return {};
  const query = blocker.query.replaceAll(/\s+/g, ' ').slice(0, QUERY_SHOWN_MAX);
  const description = `process ${blocker.pid} (user ${blocker.user}) is blocking WAL replay (${query})`;
  return {
    heldBy: `${description}; to terminate the process, run: select pg_terminate_backend(${blocker.pid})`,
  };
}

export async function observeServerDetails(
  connection: LocalConnection,
  directory: string,
  provision: InitialDatabaseInfo | null,
): Promise<ServerDetails> {
  const [row] = await connection.query<Required<Omit<ServerDetails, 'freeBytes'>>>(
    SERVER_DETAILS_SQL,
    {
      name: 'observe_rarely',
      values: [provision?.database ?? '', provision?.owner ?? ''],
      timeoutMs: TIMEOUT_MS,
    },
  );
  if (row === undefined) throw new Error('the server status query returned no rows');
  const { bavail, bsize } = await statfs(directory);
  const { isProvided, ...details } = row;
  return { ...details, freeBytes: bavail * bsize, ...(provision === null ? {} : { isProvided }) };
}
