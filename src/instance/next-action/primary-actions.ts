/** Chooses the actions that start and maintain a primary. */
import { type AssignedTask, type PostgresReport } from '../../core/model/protocol';
import { type InstanceAction } from './action';
import { isPostgresRunning, type LocalServerState } from './facts';
import {
  planCascadingSlotAdvance,
  planSynchronizedSlotsUpdate,
  planCheckpoint,
  planTermUpdate,
  planSwitchoverPreparation,
  planSlotXminRelease,
  planRestart,
  planReconfiguration,
  planSlotAction,
  planSyncStandbyUpdate,
  planUnresponsiveServerActions,
} from './maintenance-actions';
import { planPrimarySyncActions } from './sync-override';

/**
 * Whether the server must start as a standby and then be promoted. Promotion is the only way to
 * start a new timeline without a gap.
 */
const needsPromotion = (
  { standbySignal, control, manualTimeline }: Extract<PostgresReport, { state: 'stopped' }>,
  { forkAbove = 0, hasAmbiguousWal }: Extract<AssignedTask, { kind: 'primary' }>,
): boolean =>
  (hasAmbiguousWal !== true || manualTimeline === undefined) &&
  (standbySignal || (control !== null && control.timeline <= forkAbove));

export function planPrimaryActions(
  facts: LocalServerState,
  task: Extract<AssignedTask, { kind: 'primary' }>,
): readonly InstanceAction[] {
  const { postgres } = facts;
  if (facts.isClientAccessDisabled && isPostgresRunning(postgres)) {
    return [{ kind: postgres.state === 'primary' ? 'end-inspection' : 'stop' }];
  }
  switch (postgres.state) {
    case 'stopped':
      if (needsPromotion(postgres, task)) {
        return [{ kind: 'start-standby', upstream: null }];
      }
      return facts.mayStartPrimary ? [{ kind: 'start-primary' }] : [];
    case 'standby':
      // A warm standby accepts no connections, so it can be neither promoted nor observed. Restart
      // it as a hot standby.
      if (postgres.isWarm === true) return [{ kind: 'stop' }];
      if (!facts.mayPromote) return [];
      // Set the synchronous standbys first, so that they apply to the first commit after promotion.
      return [planSyncStandbyUpdate(facts, task.sync)[0] ?? { kind: 'promote' }];
    case 'primary':
      return [
        // Update `synchronized_standby_slots` first. A standby must not become synchronous while
        // logical subscribers can still get ahead of it.
        ...planSynchronizedSlotsUpdate(facts, task),
        ...planPrimarySyncActions(facts, postgres, task.sync),
        ...planSwitchoverPreparation(facts, task.isAboutToStop),
        ...planCheckpoint(facts, task),
        ...planRestart(facts, task.restartFor),
        ...(facts.hasRoles ? [] : [{ kind: 'ensure-roles' } as const]),
        ...planSlotAction(facts, task.slots),
        ...planCascadingSlotAdvance(facts, task.idleSlots ?? []),
        ...planSlotXminRelease(facts, task.idleSlots),
        ...planReconfiguration(facts),
        ...planTermUpdate(facts),
        ...(facts.markers.restored === null ? [] : [{ kind: 'keep-restored' } as const]),
        // A server that is promoted right after a reclone still has its previous data directory.
        ...(facts.markers.hasOldCopy ? [{ kind: 'settle' } as const] : []),
      ];
    case 'unknown':
      return planUnresponsiveServerActions(facts, task);
    case 'starting':
    case 'stopping':
      return [];
  }
}
