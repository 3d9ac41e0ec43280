import { expect } from 'chai';
import { type RoleChange, type RoleChangePhase } from '../../../../src/core/model/state';
import {
  advanceRoleChange,
  roleChangeMachine,
  type RoleChangeEvent,
} from '../../../../src/core/reconcile/transitions/role-change-machine';
import { createRoleChange } from '../../../../src/core/reconcile/transitions/role-changes';
import { createInitialClusterState } from '../../../../src/core/model/state';

const DETAILS = createRoleChange(createInitialClusterState('orders', 'uid', 1), {
  ...{ kind: 'switchover', from: 'pg1', to: 'pg2' },
  ...{ generation: 1, startedAt: '2026-01-01T00:00:00.000Z', reason: 'a test' },
});

const inPhase = (phase: string): RoleChange | null =>
  phase === 'idle' ? null : { ...DETAILS, phase: phase as RoleChangePhase };

function listPhases(...events: RoleChangeEvent[]): readonly string[] {
  let change: RoleChange | null = null;
  return events.map((event) => {
    change = advanceRoleChange(change, event, DETAILS);
    return change?.phase ?? 'idle';
  });
}

/** Lists each phase and event that lead to the given phase from a different one. */
const listEntrances = (target: string): readonly string[] =>
  Object.values(roleChangeMachine.states).flatMap(({ key, ownEvents }) =>
    (ownEvents as RoleChangeEvent[])
      .filter((event) => advanceRoleChange(inPhase(key), event, DETAILS)?.phase === target)
      .flatMap((event) => (key === target ? [] : [`${key}: ${event}`])),
  );

describe('the phases of a role change', () => {
  it('stop the old primary before a switchover promotes the new one', () => {
    expect(listPhases('beginSwitchover', 'stopPrimary', 'promote', 'finish')).to.deep.equal([
      ...['checkpointing', 'stopping', 'promoting', 'idle'],
    ]);
  });

  it('hold another election if the new primary fails during its promotion', () => {
    expect(listPhases('beginFailover', 'promote', 'beginFailover', 'abort')).to.deep.equal([
      ...['electing', 'promoting', 'electing', 'idle'],
    ]);
  });

  it('reach a promotion only after a shutdown, an election or a restore', () => {
    expect(listEntrances('promoting')).to.have.members([
      ...['stopping: promote', 'electing: promote', 'idle: acceptRestore'],
    ]);
  });

  for (const [phase, event] of [
    ['checkpointing', 'promote'],
    ['promoting', 'abort'],
    ['electing', 'beginSwitchover'],
    ['stopping', 'finish'],
    ['idle', 'promote'],
  ] as const) {
    it(`refuse ${event} in the phase ${phase}`, () => {
      expect(() => advanceRoleChange(inPhase(phase), event, DETAILS)).to.throw(
        `${event} is not allowed in the phase ${phase}`,
      );
    });
  }

  it('let only a rollback end a phase of a newer version', () => {
    expect(advanceRoleChange(inPhase('draining'), 'cancel')).to.equal(null);
    expect(() => advanceRoleChange(inPhase('draining'), 'promote')).to.throw('draining');
  });
});
