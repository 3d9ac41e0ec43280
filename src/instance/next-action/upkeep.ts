/** Maintenance actions for a running primary or standby, such as slots, settings and restarts. */
import { type SlotSeen } from '../../adapters/postgres/observe';
import { slotChanges, slotsBehind } from '../../adapters/postgres/slots';
import { type SyncSet, type Task } from '../../core/protocol';
import { renderSyncNames } from '../../core/replication/sync';
import { type Action } from './action';
import { type LocalFacts } from './facts';

/**
 * Actions for an unresponsive server. They need no connection, and may restore pgswarm's access.
 */
export const unasked = (
  facts: LocalFacts,
  task: { readonly restartFor: string | null },
): readonly Action[] =>
  facts.silence === null ? [] : [...settings(facts), ...restart(facts, task.restartFor)];

export function noteTerm({ term, marks }: LocalFacts): readonly Action[] {
  return term === null || term === marks.primaryTerm ? [] : [{ kind: 'note-term', term }];
}

export const readiness = (
  { isReadyToChange }: LocalFacts,
  isAboutToChange = false,
): readonly Action[] =>
  isAboutToChange === isReadyToChange ? [] : [{ kind: 'get-ready', isAboutToChange }];

export function sync({ syncApplied }: LocalFacts, wanted: SyncSet | null): readonly Action[] {
  return syncApplied === renderSyncNames(wanted) ? [] : [{ kind: 'set-sync', sync: wanted }];
}

export function restart({ restartedFor }: LocalFacts, requestId: string | null): readonly Action[] {
  return requestId === null || requestId === restartedFor ? [] : [{ kind: 'restart', requestId }];
}

export function advance({ slots: seen, positions, postgres }: LocalFacts): readonly Action[] {
  if (seen === null || postgres.state !== 'standby') return [];
  const to = slotsBehind(seen, positions, postgres.replayedLsn);
  return Object.keys(to).length === 0 ? [] : [{ kind: 'advance-slots', to }];
}

/** Advances the primary's slots for cascaded standbys, which no walsender advances. */
export function advanceIdle(
  { slots: seen, positions, postgres }: LocalFacts,
  idle: readonly string[],
): readonly Action[] {
  if (seen === null || postgres.state !== 'primary') return [];
  const unused = seen.filter(({ name }) => idle.includes(name));
  const to = slotsBehind(unused, positions, postgres.lsn);
  return Object.keys(to).length === 0 ? [] : [{ kind: 'advance-slots', to }];
}

/** `idle` lists the slots whose standbys are not expected to reconnect soon. */
export function releaseRows(
  { slots: seen }: LocalFacts,
  idle: readonly string[] = [],
): readonly Action[] {
  const isKeeping = ({ name, keepsRows, hasRows }: SlotSeen): boolean =>
    keepsRows || (hasRows === true && idle.includes(name));
  const keeping = seen?.filter(isKeeping).map(({ name }) => name) ?? [];
  return keeping.length === 0 ? [] : [{ kind: 'release-rows', slots: keeping }];
}

export function checkpoint(
  { checkpointedFor }: LocalFacts,
  { checkpointFor: changeId, isAboutToStop }: Extract<Task, { kind: 'primary' }>,
): readonly Action[] {
  if (changeId === null || changeId === checkpointedFor) return [];
  return [{ kind: 'checkpoint', changeId, ...(isAboutToStop === true ? { isAboutToStop } : {}) }];
}

export function slots({ slots: seen }: LocalFacts, wanted: readonly string[]): readonly Action[] {
  if (seen === null) return [];
  const { create, drop } = slotChanges(wanted, seen);
  return create.length + drop.length === 0 ? [] : [{ kind: 'ensure-slots', slots: wanted }];
}

/**
 * Omits missing slots: PostgreSQL would wait for them forever, and some versions reject their
 * names.
 */
export function awaited(
  { awaited: known, slots: seen, logicalSlots }: LocalFacts,
  { subscribersAwait: wanted }: Pick<Extract<Task, { kind: 'primary' }>, 'subscribersAwait'>,
): readonly Action[] {
  // Keep the setting while failover slots exist. The operator may not know about them yet, and
  // PostgreSQL must drop synchronized copies first.
  const isEarly = wanted === undefined && logicalSlots.some(({ failover }) => failover);
  if (seen === null || isEarly) return [];
  const there = wanted?.filter((name) => seen.some((slot) => slot.name === name && !slot.lost));
  const isKnown = JSON.stringify(there ?? null) === JSON.stringify(known);
  return isKnown ? [] : [{ kind: 'set-awaited', slots: there ?? null }];
}

export function outdatedSlots(
  { logicalSlots }: LocalFacts,
  { outdatedSlots: outdated = [] }: Extract<Task, { kind: 'standby' }>,
): readonly Action[] {
  const found = logicalSlots
    .filter(({ name, synced, active }) => !synced && !active && outdated.includes(name))
    .map(({ name }) => name);
  return found.length === 0 ? [] : [{ kind: 'drop-outdated-slots', slots: found }];
}

export const settings = ({ hasSettings }: LocalFacts): readonly Action[] =>
  hasSettings ? [] : [{ kind: 'reconfigure' }];
