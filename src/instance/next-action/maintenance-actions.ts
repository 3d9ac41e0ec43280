/**
 * Maintenance actions for a running primary or standby, such as managing slots, applying settings
 * and restarting.
 */
import { positionAt } from '../../core/postgres/position';
import { type PhysicalSlotInfo } from '../../adapters/postgres/observe';
import { planSlotChanges, findSlotsToAdvance } from '../../adapters/postgres/slots';
import { type SyncStandbySet, type AssignedTask } from '../../core/model/protocol';
import { type InstanceAction } from './action';
import { type LocalServerState } from './facts';
import { renderSynchronousStandbyNames } from '../../core/model/sync-sets';

/**
 * Plans actions for an unresponsive server. These actions need no database connection, and may
 * allow pgswarm to connect again.
 */
export const planUnresponsiveServerActions = (
  facts: LocalServerState,
  task: { readonly restartFor: string | null },
): readonly InstanceAction[] =>
  facts.queryProblem === null
    ? []
    : [...planReconfiguration(facts), ...planRestart(facts, task.restartFor)];

export function planTermUpdate({ term, markers }: LocalServerState): readonly InstanceAction[] {
  return term === null || term === markers.primaryTerm ? [] : [{ kind: 'note-term', term }];
}

export const planSwitchoverPreparation = (
  { isPreparedForSwitchover }: LocalServerState,
  isRoleChangeImminent = false,
): readonly InstanceAction[] =>
  isRoleChangeImminent === isPreparedForSwitchover
    ? []
    : [{ kind: 'get-ready', isRoleChangeImminent }];

export function planSyncStandbyUpdate(
  { syncApplied }: LocalServerState,
  wanted: SyncStandbySet | null,
): readonly InstanceAction[] {
  return syncApplied === renderSynchronousStandbyNames(wanted)
    ? []
    : [{ kind: 'set-sync', sync: wanted }];
}

export function planRestart(
  { restartedFor }: LocalServerState,
  requestId: string | null,
): readonly InstanceAction[] {
  return requestId === null || requestId === restartedFor ? [] : [{ kind: 'restart', requestId }];
}

export function planSlotAdvance({
  slots: observedSlots,
  positions,
  postgres,
}: LocalServerState): readonly InstanceAction[] {
  if (observedSlots === null || postgres.state !== 'standby') return [];
  const to = findSlotsToAdvance(
    observedSlots,
    positions,
    positionAt(postgres, postgres.replayedLsn),
  );
  return Object.keys(to).length === 0 ? [] : [{ kind: 'advance-slots', to }];
}

/**
 * Advances the primary's slots for cascading standbys. These slots have no WAL sender, so they
 * would otherwise retain WAL.
 */
export function planCascadingSlotAdvance(
  { slots: observedSlots, positions, postgres }: LocalServerState,
  idle: readonly string[],
): readonly InstanceAction[] {
  if (observedSlots === null || postgres.state !== 'primary') return [];
  const unused = observedSlots.filter(({ name }) => idle.includes(name));
  const to = findSlotsToAdvance(unused, positions, postgres);
  return Object.keys(to).length === 0 ? [] : [{ kind: 'advance-slots', to }];
}

/**
 * Plans to release the xmin of inactive slots. `idle` lists the slots whose standbys are not
 * expected to reconnect soon.
 */
export function planSlotXminRelease(
  { slots: observedSlots }: LocalServerState,
  idle: readonly string[] = [],
): readonly InstanceAction[] {
  const isKeeping = ({ name, keepsRows, hasRows }: PhysicalSlotInfo): boolean =>
    keepsRows || (hasRows === true && idle.includes(name));
  const keeping = observedSlots?.filter(isKeeping).map(({ name }) => name) ?? [];
  return keeping.length === 0 ? [] : [{ kind: 'release-rows', slots: keeping }];
}

export function planCheckpoint(
  { checkpointedFor }: LocalServerState,
  { checkpointFor: changeId, isAboutToStop }: Extract<AssignedTask, { kind: 'primary' }>,
): readonly InstanceAction[] {
  if (changeId === null || changeId === checkpointedFor) return [];
  return [{ kind: 'checkpoint', changeId, ...(isAboutToStop === true ? { isAboutToStop } : {}) }];
}

export function planSlotAction(
  { slots: observedSlots }: LocalServerState,
  wanted: readonly string[],
): readonly InstanceAction[] {
  if (observedSlots === null) return [];
  const { create, drop } = planSlotChanges(wanted, observedSlots);
  return create.length + drop.length === 0 ? [] : [{ kind: 'ensure-slots', slots: wanted }];
}

/**
 * Plans an update to `synchronized_standby_slots`. Nonexistent slots are omitted, because
 * PostgreSQL would wait for them indefinitely and some versions reject them.
 */
export function planSynchronizedSlotsUpdate(
  { synchronizedSlots: known, slots: observedSlots, logicalSlots }: LocalServerState,
  {
    subscribersAwait: wanted,
  }: Pick<Extract<AssignedTask, { kind: 'primary' }>, 'subscribersAwait'>,
): readonly InstanceAction[] {
  // Do not clear `synchronized_standby_slots` while failover slots exist, because the operator may
  // not know about them yet. If they were synchronized from another server, wait until PostgreSQL
  // has dropped them.
  const isEarly = wanted === undefined && logicalSlots.some(({ failover }) => failover);
  if (observedSlots === null || isEarly) return [];
  const existingSlots = wanted?.filter((name) =>
    observedSlots.some((slot) => slot.name === name && !slot.lost),
  );
  const isKnown = JSON.stringify(existingSlots ?? null) === JSON.stringify(known);
  return isKnown ? [] : [{ kind: 'set-awaited', slots: existingSlots ?? null }];
}

export function planOutdatedSlotRemoval(
  { logicalSlots }: LocalServerState,
  { outdatedSlots: outdated = [] }: Extract<AssignedTask, { kind: 'standby' }>,
): readonly InstanceAction[] {
  const found = logicalSlots
    .filter(({ name, synced, active }) => !synced && !active && outdated.includes(name))
    .map(({ name }) => name);
  return found.length === 0 ? [] : [{ kind: 'drop-outdated-slots', slots: found }];
}

export const planReconfiguration = ({
  hasSettings,
}: LocalServerState): readonly InstanceAction[] => (hasSettings ? [] : [{ kind: 'reconfigure' }]);
