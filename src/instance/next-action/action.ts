/** The actions that an instance performs, one at a time, and the rules for aborting them. */
import { type Lsn } from '../../core/postgres/lsn';
import {
  type BootstrapRestoreConfig,
  type InPlaceRestoreRequest,
} from '../../core/model/types/restore';
import {
  type SyncOverride,
  type SyncStandbySet,
  type AssignedTask,
} from '../../core/model/protocol';
import { type ImportSpec } from '../../core/model/types/import';
import { type MajorUpgradeOrder } from '../../core/model/protocol/major-upgrade';
import { type Upstream } from '../../core/postgres/replication-types';

export type InstanceAction =
  | {
      readonly kind: 'initialise';
      readonly volumeId: string;
      readonly restore?: BootstrapRestoreConfig;
      readonly import?: ImportSpec;
    }
  | { readonly kind: 'clone'; readonly volumeId: string; readonly from: Upstream }
  /** Copy the data from another server's directory on shared storage. */
  | { readonly kind: 'take-over'; readonly from: string; readonly volumeId: string }
  /** Delete the local copy of data that another server has taken over. */
  | { readonly kind: 'discard-data'; readonly holder: string }
  | { readonly kind: 'start-primary' }
  /** Start as a standby. If `upstream` is null, the previously configured upstream is kept. */
  | {
      readonly kind: 'start-standby';
      readonly upstream: Upstream | null;
      /**
       * The upstream is known to have all of this server's WAL, so the divergence check can be
       * skipped.
       */
      readonly isAligned?: true;
    }
  /**
   * Check whether this server can follow the upstream without a rewind. PostgreSQL is stopped first
   * if it is running.
   */
  | {
      readonly kind: 'compare';
      readonly upstream: Upstream;
      readonly replicationError: string | null;
    }
  | { readonly kind: 'rewind'; readonly upstream: Upstream; readonly because: string }
  | {
      readonly kind: 'reclone';
      readonly upstream: Upstream;
      readonly because: string;
      /**
       * Set if a user requested the reclone, which then runs regardless of the state of the data.
       * Absent if pgswarm reclones the server as a last resort.
       */
      readonly requestId?: string;
    }
  /** Clean up after a rejoin, once the standby is streaming. */
  | { readonly kind: 'settle' }
  /** Prepare for a switchover, or undo the preparation if the switchover was cancelled. */
  | { readonly kind: 'get-ready'; readonly isRoleChangeImminent: boolean }
  | { readonly kind: 'promote' }
  /** Reread the control data and the end of WAL. */
  | { readonly kind: 'inspect' }
  | { readonly kind: 'note-term'; readonly term: number }
  | { readonly kind: 'stop' }
  /**
   * Find the end of a stopped server's WAL. After a rollback, also make the server's archive
   * available to its peers.
   */
  | { readonly kind: 'measure-wal'; readonly sharesArchive: boolean }
  /**
   * Replicate from `upstream`. If set, `unreachableAddress` is an address at which the upstream was
   * unreachable.
   */
  | { readonly kind: 'follow'; readonly upstream: Upstream; readonly unreachableAddress?: string }
  /** Stop receiving WAL from any source. */
  | { readonly kind: 'leave-upstream' }
  | { readonly kind: 'reconfigure' }
  | { readonly kind: 'ensure-roles' }
  | { readonly kind: 'ensure-slots'; readonly slots: readonly string[] }
  /**
   * Advance the slots that this server keeps for standbys that stream from a different server. This
   * releases the WAL that those standbys already have.
   */
  | { readonly kind: 'advance-slots'; readonly to: Readonly<Record<string, Lsn>> }
  /** Release the xmin of inactive slots, so that VACUUM can remove dead rows. */
  | { readonly kind: 'release-rows'; readonly slots: readonly string[] }
  | { readonly kind: 'set-sync'; readonly sync: SyncStandbySet | null }
  /** Record an override of `synchronous_standby_names`, then undo it. */
  | {
      readonly kind: 'restore-sync';
      readonly sync: SyncStandbySet | null;
      readonly override: SyncOverride;
    }
  /** Note an LSN that follows every commit of the override. */
  | { readonly kind: 'note-override-end'; readonly lsn: Lsn }
  | { readonly kind: 'clear-override' }
  /**
   * Set `synchronized_standby_slots`, so that logical subscribers cannot get ahead of the standbys.
   * `slots` is null if there are no subscribers.
   */
  | { readonly kind: 'set-awaited'; readonly slots: readonly string[] | null }
  /** Drop logical slots left over from when this server was the primary. */
  | { readonly kind: 'drop-outdated-slots'; readonly slots: readonly string[] }
  | { readonly kind: 'restart'; readonly requestId: string }
  | { readonly kind: 'checkpoint'; readonly changeId: string; readonly isAboutToStop?: true }
  /** Run checkpoints because the container is about to stop. */
  | { readonly kind: 'checkpoint-before-exit' }
  /** Recover or restart PostgreSQL on the restored data directory, with client access disabled. */
  | { readonly kind: 'start-restored'; readonly id: string }
  /** Replace the data directory with one restored from a backup, keeping the original. */
  | { readonly kind: 'restore'; readonly order: InPlaceRestoreRequest }
  | { readonly kind: 'major-upgrade'; readonly order: MajorUpgradeOrder }
  /** Delete the data directory that was prepared for an abandoned major upgrade. */
  | { readonly kind: 'cancel-upgrade' }
  /** Discard the restored data directory and reinstate the original. */
  | { readonly kind: 'leave-restored' }
  /** Lock the removed roles that an accepted restore brought back, and stop the isolated server. */
  | { readonly kind: 'end-inspection' }
  /** Accept the restored data directory and delete the original. */
  | { readonly kind: 'keep-restored' };

/** Whether a new task makes a running action obsolete, so that it may be aborted. */
export function isActionSuperseded(action: InstanceAction, task: AssignedTask): boolean {
  if (task.kind === 'wait') return false;
  switch (action.kind) {
    case 'initialise':
      return !isSameInitialization(action, task);
    case 'clone':
      return task.kind !== 'clone' || task.volumeId !== action.volumeId;
    case 'take-over':
      return task.kind !== 'take-over' || task.volumeId !== action.volumeId;
    case 'start-primary':
      return task.kind !== 'primary';
    case 'start-restored':
      return task.kind !== 'restored' || task.order.id !== action.id;
    case 'start-standby':
      // Do not abort startup if the upstream is known to have all of this server's WAL. Starting is
      // already the fastest way to rejoin.
      return (
        action.isAligned !== true ||
        action.upstream === null ||
        !canContinueStart(task, action.upstream)
      );
    case 'leave-upstream':
      return true;
    case 'compare':
      return !follows(task, action.upstream);
    case 'reclone':
      return !follows(task, action.upstream) || isWithdrawn(action.requestId, task);
    case 'major-upgrade':
      return isUpgradeStepWithdrawn(action.order, task);
    case 'measure-wal':
      return task.kind !== 'stop';
    case 'settle':
      return task.kind !== 'standby' && task.kind !== 'primary';
    case 'restore':
      return task.kind !== 'restored' || task.order.id !== action.order.id;
    case 'checkpoint':
      return task.kind !== 'primary' || task.checkpointFor !== action.changeId;
    default:
      // The other actions are short, and would have to be repeated if aborted. A rewind may be
      // long, but aborting it would destroy the data directory.
      return false;
  }
}

/**
 * Whether the task requests the same initialization, including the same restore source and recovery
 * target.
 */
const isSameInitialization = (
  { volumeId, restore, import: source }: Extract<InstanceAction, { kind: 'initialise' }>,
  task: AssignedTask,
): boolean =>
  task.kind === 'initialise' &&
  task.volumeId === volumeId &&
  JSON.stringify([task.restore, task.import]) === JSON.stringify([restore, source]);

/** A clone continues while the primary is briefly unknown, as it is after a change of operator. */
function isUpgradeStepWithdrawn(order: MajorUpgradeOrder, task: AssignedTask): boolean {
  const current = getUpgradeOrder(task);
  if (order.step === 'replace' && task.kind === 'stop' && current === undefined) return false;
  return JSON.stringify(order) !== JSON.stringify(current);
}

const isWithdrawn = (requestId: string | undefined, task: AssignedTask): boolean =>
  requestId !== undefined && (task.kind !== 'standby' || task.recloneFor !== requestId);

const canContinueStart = (task: AssignedTask, upstream: Upstream): boolean =>
  follows(task, upstream) && task.kind === 'standby' && task.recloneFor === undefined;

/**
 * Whether the task still names this upstream. A new address counts as a change, because it means
 * that the upstream's container was replaced.
 */
const follows = (task: AssignedTask, { server, address }: Upstream): boolean =>
  task.kind === 'standby' &&
  task.upstream.server === server &&
  (address === undefined || (task.upstream.address ?? address) === address);

export const getUpgradeOrder = (task: AssignedTask | null): MajorUpgradeOrder | undefined =>
  task?.kind === 'primary' || task?.kind === 'stop' ? task.upgrade : undefined;
