import { expect } from 'chai';
import {
  findNewInterruptions,
  MAX_RETAINED_INTERRUPTIONS,
} from '../../../../src/core/reconcile/interruptions';
import { type PostgresInterruption } from '../../../../src/core/model/protocol';
import {
  MAX_STORED_EVENTS,
  createInitialClusterState,
  type ClusterState,
} from '../../../../src/core/model/state';
import { recordInterruptions } from '../../../../src/core/reconcile/transitions/interruptions';

const stop = (id: string, message = 'was stopped'): PostgresInterruption => ({
  ...{ id, message, reason: 'LeaseEnded' },
});
const base = (at: string) => ({ at, rule: 'note-interruption' });
const begun = createInitialClusterState('orders', 'u', 1);

function noted(
  state: ClusterState,
  at: string,
  ...found: readonly PostgresInterruption[]
): ClusterState {
  return recordInterruptions(state, 'pg1', findNewInterruptions(state, 'pg1', found), base(at));
}

const messagesOf = ({ events }: ClusterState): readonly string[] =>
  events.map(({ message }) => message);

describe('unexpected PostgreSQL interruptions', () => {
  it('are recorded once even if reported repeatedly', () => {
    const once = noted(begun, '2026-12-19T10:00:00.000Z', stop('a.1'), stop('a.2', 'crashed'));
    const twice = noted(once, '2026-12-19T10:00:02.000Z', stop('a.1'), stop('a.2', 'crashed'));
    expect(messagesOf(twice)).to.deep.equal([
      'PostgreSQL on pg1 was stopped',
      'PostgreSQL on pg1 crashed',
    ]);
  });

  it('are all new if the report omits the last recorded one', () => {
    const state = noted(begun, '2026-12-19T10:00:00.000Z', stop('a.1'));
    expect(findNewInterruptions(state, 'pg1', [stop('b.1'), stop('b.2')])).to.have.length(2);
    expect(findNewInterruptions(state, 'pg2', [stop('a.1')])).to.have.length(1);
  });

  it('are merged into one event with a count when they repeat', () => {
    let state = noted(begun, '2026-12-19T10:00:00.000Z', stop('a.0', 'crashed'));
    for (let minute = 10; minute < 59; minute += 1) {
      state = noted(state, `2026-12-19T10:${minute}:00.000Z`, stop(`a.${minute}`));
    }
    expect(messagesOf(state)).to.deep.equal([
      'PostgreSQL on pg1 crashed',
      'PostgreSQL on pg1 was stopped (49 times since 2026-12-19T10:10:00.000Z)',
    ]);
    const later = noted(state, '2026-12-19T12:00:00.000Z', stop('a.99'));
    expect(messagesOf(later).at(-1)).to.equal('PostgreSQL on pg1 was stopped');
  });

  it('do not exceed the event limit', () => {
    const found = Array.from({ length: MAX_RETAINED_INTERRUPTIONS }, (_, n) =>
      stop(`a.${n}`, `${n}`),
    );
    let state = begun;
    for (let boot = 0; boot < MAX_STORED_EVENTS; boot += 1) {
      const ofBoot = found.map((each) => ({ ...each, id: `${boot}.${each.id}` }));
      state = noted(state, '2026-12-19T10:00:00.000Z', ...ofBoot);
    }
    expect(state.events).to.have.length(MAX_STORED_EVENTS);
  });
});
