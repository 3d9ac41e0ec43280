/** The leader reads a follower's journal through the real control API. */
import { once } from 'node:events';
import { type Server } from 'node:http';
import { type AddressInfo } from 'node:net';
import { expect } from 'chai';
import { stub } from 'sinon';
import { createLogger } from 'winston';
import { createControlServer } from '../../../src/adapters/control/server';
import { type HistoryEntry } from '../../../src/core/reconcile/history';
import { SharedJournal } from '../../../src/operator/shared-journal';

const KEY = Buffer.alloc(32, 3);
const log = createLogger({ silent: true });

const entryOn = (day: number, message = 'an event'): HistoryEntry => ({
  at: `2026-01-0${day}T00:00:00.000Z`,
  term: 1,
  rule: 'test',
  message,
});

describe('the event history of several operators', () => {
  const warn = stub();
  let follower: Server;
  let stored: HistoryEntry[];
  let leader: SharedJournal;

  const journalOf = (entries: () => readonly HistoryEntry[], peers: readonly string[]) =>
    new SharedJournal({
      own: { add: stub(), removeExpired: stub(), read: () => Promise.resolve(entries()) },
      peers: () => peers,
      keys: () => KEY,
      log: { warn },
    });
  const daysSince = async (since: string): Promise<readonly number[]> =>
    (await leader.read('orders', since)).map(({ at }) => new Date(at).getUTCDate());

  beforeEach(async () => {
    warn.reset();
    stored = [entryOn(1), entryOn(2), entryOn(3)];
    follower = createControlServer({
      keyOf: () => Promise.resolve(KEY),
      knownKeyOf: () => KEY,
      onReport: stub(),
      waitForChange: stub(),
      notLeader: () => ({ notLeader: true, leader: null }),
      routes: [journalOf(() => stored, []).route],
      log,
    }).listen(0, '127.0.0.1');
    await once(follower, 'listening');
    const { port } = follower.address() as AddressInfo;
    leader = journalOf(() => [entryOn(3), entryOn(4)], [`127.0.0.1:${port}`]);
  });

  afterEach(() => {
    follower.closeAllConnections();
    follower.close();
  });

  it("includes an earlier leader's events once, even if they exceed a megabyte", async () => {
    stored[0] = entryOn(1, 'a'.repeat(2_000_000));
    expect(await daysSince('')).to.deep.equal([1, 2, 3, 4]);
    expect(await daysSince('2026-01-02')).to.deep.equal([2, 3, 4]);
  });

  it('keeps the term of the leader that recorded an event first', async () => {
    const first = { ...entryOn(3), rule: 'apply', generation: 1, term: 0 };
    stored = [first];
    const { port } = follower.address() as AddressInfo;
    leader = journalOf(() => [{ ...first, term: 5 }], [`127.0.0.1:${port}`]);
    expect(await leader.read('orders', '')).to.deep.equal([first]);
  });

  it('is read again after a change of leader', async () => {
    await daysSince('');
    stored.push(entryOn(5));
    leader.forget();
    expect(await daysSince('')).to.deep.equal([1, 2, 3, 4, 5]);
  });

  it('omits an operator that does not answer, and logs that once', async () => {
    follower.close();
    expect(await daysSince('')).to.deep.equal([3, 4]);
    expect(await daysSince('')).to.deep.equal([3, 4]);
    expect(warn.callCount).to.equal(1);
  });
});
