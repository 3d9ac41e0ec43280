/** The state record must stay within its size limit regardless of its content. */
import { expect } from 'chai';
import { type Docker } from '../../../src/adapters/swarm/docker';
import { createSwarmStore } from '../../../src/adapters/swarm/store';
import { stateRecordName } from '../../../src/core/base/names';
import {
  createInitialClusterState,
  type ClusterEvent,
  type ClusterState,
} from '../../../src/core/model/state';
import { appendClusterEvent } from '../../../src/core/reconcile/transitions/roles';
import { MAX_MESSAGE_LENGTH, truncate } from '../../../src/core/base/truncate';

const at = '2026-01-01T00:00:00.000Z';
const state = { ...createInitialClusterState('orders', 'uid', 3), primary: 'pg1', term: 7 };
const LONG = `out of shared memory ${'t, '.repeat(300_000)} HINT: raise it`;
const eventsOf = (length: number, message: string): ClusterEvent[] =>
  Array.from({ length }, (_, term) => ({ at, term, rule: 'backup-end', message }));

/** Writes through the real store, which enforces the limit, and returns what it reads back. */
async function stored<State extends ClusterState>(value: State): Promise<State> {
  let written: unknown;
  const docker = {
    post: (_: string, { body }: { body: unknown }) => {
      written = body;
      return Promise.resolve({ ID: 'c1' });
    },
    get: () => Promise.resolve({ ID: 'c1', Version: { Index: 1 }, Spec: written }),
  } as unknown as Docker;
  return (await createSwarmStore(docker).create(stateRecordName('orders'), value)).value;
}

describe('the size of the state record', () => {
  it('does not affect an ordinary record', async () => {
    const ordinary = { ...state, events: eventsOf(100, 'x'.repeat(1000)) };
    expect(await stored(ordinary)).to.deep.equal(ordinary);
  });

  it('truncates a new event and keeps its cause and hint', () => {
    const [event] = appendClusterEvent(state, { at, rule: 'backup-end', message: LONG }).events;
    expect(event?.message).to.have.length.at.most(MAX_MESSAGE_LENGTH);
    expect(event?.message).to.match(/^out of shared memory .* HINT: raise it$/);
  });

  it('shrinks an oversized record, including fields that this version does not know', async () => {
    const withText = (text: string) => ({
      ...state,
      events: eventsOf(7, text),
      lastBackup: { id: 'b', server: 'pg1', at, problem: text },
      future: { notes: [text] },
    });
    expect(await stored(withText(LONG))).to.deep.equal(withText(truncate(LONG)));
  });

  it('drops the oldest events, counting bytes and not characters', async () => {
    const events = eventsOf(100, '表'.repeat(3900));
    expect(await stored({ ...state, events })).to.deep.equal({
      ...state,
      events: events.slice(-33),
    });
  });

  it('stores the spec of a backup order either unaltered or not at all', async () => {
    const specAfter = async (spec: string): Promise<unknown> => {
      const backup = { begun: { order: { spec } } } as ClusterState['backup'];
      return (await stored({ ...state, backup })).backup?.begun?.order.spec;
    };
    expect(await specAfter('x'.repeat(9000))).to.have.length(9000);
    expect(await specAfter(LONG)).to.equal(undefined);
  });

  it('does not split a character', () => {
    expect(truncate('🐘'.repeat(20), 11)).to.equal('🐘 […] 🐘');
  });
});
