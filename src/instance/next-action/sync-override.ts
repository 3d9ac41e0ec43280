/**
 * Undoes an edit of `synchronous_standby_names` on the primary. The instance manager does this
 * itself, because the operator may be unreachable while the next failover still relies on the setting.
 *
 * Commits that were acknowledged in the meantime may exist only on the primary. A marker therefore
 * remains until the standbys have flushed them, which takes the same steps as a new guarantee.
 */
import { type PrimaryReport, type SyncStandbySet } from '../../core/model/protocol';
import { initialSyncState, nextSyncStep } from '../../core/availability/replication/sync';
import { type InstanceAction } from './action';
import { type LocalServerState } from './facts';
import { planSyncStandbyUpdate } from './maintenance-actions';
import { renderSynchronousStandbyNames } from '../../core/model/sync-sets';

/** Returns the values of the setting that the instance manager itself may have put into effect. */
export const listOwnSyncNames = ({
  syncApplied,
  syncAttempted,
}: Pick<LocalServerState, 'syncApplied' | 'syncAttempted'>): readonly string[] =>
  syncApplied === null ? syncAttempted : [syncApplied];

export function planPrimarySyncActions(
  facts: LocalServerState,
  postgres: PrimaryReport,
  sync: SyncStandbySet | null,
): readonly InstanceAction[] {
  const { term } = facts;
  const { syncNames } = postgres;
  const applied = listOwnSyncNames(facts);
  // No guarantee depends on an empty setting.
  const isReliedOn = applied.length > 0 && !applied.includes('');
  const own = [...applied, renderSynchronousStandbyNames(sync)];
  if (isReliedOn && term !== null && syncNames !== null && !own.includes(syncNames)) {
    return [{ kind: 'restore-sync', sync, override: { term, syncNames } }];
  }
  const update = planSyncStandbyUpdate(facts, sync);
  return update.length > 0 ? update : planOverrideEnd(facts, postgres, sync);
}

function planOverrideEnd(
  { markers: { syncOverride }, term, overrideEndLsn }: LocalServerState,
  postgres: PrimaryReport,
  sync: SyncStandbySet | null,
): readonly InstanceAction[] {
  if (syncOverride === undefined) return [];
  // A new term establishes its own guarantee.
  if (syncOverride.term !== term) return [{ kind: 'clear-override' }];
  const step = nextSyncStep({ ...initialSyncState(sync), barrier: overrideEndLsn }, sync, postgres);
  if (step.kind === 'barrier') return [{ kind: 'note-override-end', lsn: postgres.lsn }];
  return step.kind === 'guarantee' || step.kind === 'steady' ? [{ kind: 'clear-override' }] : [];
}
