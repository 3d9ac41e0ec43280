/** S6: the operator takes no steps on a paused cluster, except to withdraw a broken guarantee or to release waiting commits. */
import { isDeepStrictEqual } from 'node:util';
import { initialSyncState } from '../../../src/core/availability/replication/sync';
import { type ClusterState } from '../../../src/core/model/state';
import { type ReconcileStep } from '../../../src/core/model/steps';
import { type WorldEvent } from '../world/journal';
import { type Checker } from './checker';

export class Paused implements Checker {
  readonly invariant = 'S6';

  see(happening: WorldEvent): string | null {
    if (happening.kind === 'decided') {
      const { situation, decision } = happening;
      if (situation.state?.paused == null || decision.steps.length === 0) return null;
      const { state } = situation;
      if (decision.steps.every((step) => onlyWithdrawsGuarantee(step, state))) return null;
      if (decision.steps.every((step) => onlyGivesUpStandby(step, state))) return null;
      return `${decision.rule} has steps although the cluster is paused`;
    }
    if (happening.kind !== 'state') return null;
    const { before, after } = happening;
    if (before?.paused == null || after.paused === null) return null;
    return roleOf(before) === roleOf(after)
      ? null
      : `the role changed although the cluster is paused: ${roleOf(before)} became ${roleOf(after)}`;
  }
}

function onlyWithdrawsGuarantee(step: ReconcileStep, before: ClusterState): boolean {
  if (step.kind !== 'record') return false;
  // Every write of the record also logs an event, and may advance the revision.
  const { events, lineage, overrideNotice } = step.next;
  const sync = initialSyncState(before.sync.wanted);
  const expected = {
    ...before,
    events,
    lineage,
    overrideNotice: overrideNotice ?? before.overrideNotice,
    sync,
  };
  return !isDeepStrictEqual(sync, before.sync) && isDeepStrictEqual(step.next, expected);
}

/** Commits stop waiting for a standby, and nothing else changes. */
function onlyGivesUpStandby(step: ReconcileStep, before: ClusterState): boolean {
  if (step.kind !== 'record') return false;
  const { events, lineage, sync } = step.next;
  const isGivenUp = before.sync.wanted?.names.some(
    (name) => sync.wanted?.names.includes(name) !== true,
  );
  const expected = { ...before, events, lineage, sync };
  return isGivenUp === true && isDeepStrictEqual(step.next, expected);
}

const roleOf = ({ term, primary, change }: ClusterState): string =>
  `term ${term}, ${primary ?? 'no primary'}, ${change?.phase ?? 'no change'}`;
