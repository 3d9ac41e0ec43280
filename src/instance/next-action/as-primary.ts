/** Chooses the actions that start and maintain a primary. */
import { type Task } from '../../core/protocol';
import { type Action } from './action';
import { isRunning, type LocalFacts } from './facts';
import {
  advanceIdle,
  awaited,
  checkpoint,
  noteTerm,
  readiness,
  releaseRows,
  restart,
  settings,
  slots,
  sync,
  unasked,
} from './upkeep';

export function asPrimary(
  facts: LocalFacts,
  task: Extract<Task, { kind: 'primary' }>,
): readonly Action[] {
  const { postgres } = facts;
  if (facts.isSecluded && isRunning(postgres)) return [{ kind: 'stop' }];
  switch (postgres.state) {
    case 'stopped':
      if (postgres.standbySignal) return [{ kind: 'start-standby', upstream: null }];
      return facts.mayBegin ? [{ kind: 'start-primary' }] : [];
    case 'standby':
      // A warm standby accepts no connections, so it can be neither promoted nor observed. Restart
      // it as a hot standby.
      if (postgres.isWarm === true) return [{ kind: 'stop' }];
      if (!facts.mayPromote) return [];
      // Set the synchronous standbys first, so that they apply to the first commit after promotion.
      return [...sync(facts, task.sync), { kind: 'promote' }];
    case 'primary':
      return [
        // Update the slots that logical subscribers wait for first. A standby must not become
        // synchronous while subscribers can be ahead of it.
        ...awaited(facts, task),
        ...sync(facts, task.sync),
        ...readiness(facts, task.isAboutToStop),
        ...checkpoint(facts, task),
        ...restart(facts, task.restartFor),
        ...(facts.hasRoles ? [] : [{ kind: 'ensure-roles' } as const]),
        ...slots(facts, task.slots),
        ...advanceIdle(facts, task.idleSlots ?? []),
        ...releaseRows(facts, task.idleSlots),
        ...settings(facts),
        ...noteTerm(facts),
        ...(facts.marks.restored === null ? [] : [{ kind: 'keep-restored' } as const]),
      ];
    case 'unknown':
      return unasked(facts, task);
    case 'starting':
    case 'stopping':
      return [];
  }
}
