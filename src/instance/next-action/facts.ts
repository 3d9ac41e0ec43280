/** The assignment and local observations that fully determine an instance's next action. */
import { type RestoreProgress } from '../../core/model/types/restore';
import { type PhysicalSlotInfo } from '../../adapters/postgres/observe';
import { type LogicalSlotReport } from '../../core/postgres/types';
import { type Lsn } from '../../core/postgres/lsn';
import {
  type PostgresReport,
  type ServerProblem,
  type AssignedTask,
  type VolumeReport,
} from '../../core/model/protocol';
import { type RejoinState } from '../rejoin/rejoin-method';
import { type VolumeMarkers } from '../volume/volume';
import { type UpgradeAttemptReport } from '../../core/model/protocol/major-upgrade';
import { type Upstream } from '../../core/postgres/replication-types';

/** The operations that the lease permits. */
export interface LeasePermissions {
  /** PostgreSQL may start as primary: the lease has enough time left, or none is required. */
  readonly mayStartPrimary: boolean;
  /**
   * Whether promotion is allowed. This requires `mayStartPrimary`, and any lease extension granted
   * to another primary must have expired.
   */
  readonly mayPromote: boolean;
}

export interface LocalServerState extends LeasePermissions {
  /** The assigned task, or null if no assignment has been received since startup. */
  readonly task: AssignedTask | null;
  readonly term: number | null;
  readonly volume: VolumeReport;
  readonly markers: VolumeMarkers;
  readonly rejoin: RejoinState | null;
  readonly postgres: PostgresReport;
  /** The upstream that this process last configured, or null if unknown. */
  readonly upstream: Upstream | null;
  /** The standby must stop receiving WAL from any source. */
  readonly mustDetach: boolean;
  /** The running standby has stopped receiving WAL. */
  readonly isDetached: boolean;
  /** Replay needs a limit, such as `max_connections`, above both the running and the declared value. */
  readonly lacksPrimaryLimits?: boolean;
  /** The last timeline in the primary's history that is followed by a gap in the WAL, or zero. */
  readonly timelineBeforeGap?: number;
  /** The server is prepared for a switchover. */
  readonly isPreparedForSwitchover: boolean;
  /** The settings of the current assignment have been applied. */
  readonly hasSettings: boolean;
  /** Database roles have been reconciled since the server became primary. */
  readonly hasRoles: boolean;
  /** The physical replication slots, or null if they have not been queried yet. */
  readonly slots: readonly PhysicalSlotInfo[] | null;
  readonly logicalSlots: readonly LogicalSlotReport[];
  /** The slots in `synchronized_standby_slots`, or null if there are no logical subscribers. */
  readonly synchronizedSlots: readonly string[] | null;
  readonly checkpointedFor: string | null;
  /**
   * The `synchronous_standby_names` that this process applied to the server, or null if unknown.
   */
  readonly syncApplied: string | null;
  /** The values that this process may have left in effect, if `syncApplied` is unknown. */
  readonly syncAttempted: readonly string[];
  /** An LSN that follows every commit of `markers.syncOverride`, or null if none is known yet. */
  readonly overrideEndLsn: Lsn | null;
  readonly restartedFor: string | null;
  readonly positions: Readonly<Record<string, Lsn>>;
  /** The outcome of an in-place restore's recovery, once its final position has been checked. */
  readonly recovered: RestoreProgress | null;
  /**
   * PostgreSQL was started with client access disabled, so it is acting as neither the primary nor
   * a standby.
   */
  readonly isClientAccessDisabled: boolean;
  /**
   * PostgreSQL is stopped and its control data or end of WAL is unreadable, so it must not start.
   */
  readonly isUnreadable: boolean;
  /** Why the running server is not responding; null until the problem has persisted. */
  readonly queryProblem: ServerProblem | null;
  /** Why the standby is not streaming. Brief interruptions are not reported. */
  readonly streamProblem: ServerProblem | null;
  /**
   * Whether streaming has been failing for too long to be explained by a switchover or failover.
   */
  readonly isUpstreamUnreachable: boolean;
  /** An upstream address that turned out to be unreachable. */
  readonly unreachableAddress: string | null;
  /** The end of the stopped server's WAL; null unless it was measured for the current task. */
  readonly walEndLsn?: Lsn | null;
  /** The major upgrade that this process has prepared, or has failed to perform. */
  readonly upgradeAttempt?: UpgradeAttemptReport | null;
}

export const isPostgresRunning = ({ state }: PostgresReport): boolean =>
  state !== 'stopped' && state !== 'stopping';
