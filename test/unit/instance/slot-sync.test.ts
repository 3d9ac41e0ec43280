/** Slot synchronization is accelerated only while a logical slot is new or not yet synchronized. */
import { once } from 'node:events';
import { setImmediate } from 'node:timers/promises';
import { expect } from 'chai';
import { createSandbox } from 'sinon';
import {
  type ServerDetails,
  type RunningServerReport,
} from '../../../src/adapters/postgres/observe';
import { SlotSyncTrigger } from '../../../src/instance/postgres/slot-sync';

const SLOT = { name: 'feed', failover: true, synced: false, usable: true, active: true };

describe('logical slot synchronization', () => {
  const sandbox = createSandbox();
  afterEach(() => sandbox.restore());

  let logged = 0;
  let connected = 0;
  const open = (): SlotSyncTrigger =>
    new SlotSyncTrigger({
      logSnapshot: async () => {
        logged += 1;
        await Promise.resolve();
      },
      connect: async () => {
        connected += 1;
        await Promise.resolve();
      },
    });
  /** Processes one observation and returns the number of standby snapshots logged. */
  const hurried = async (
    copies: SlotSyncTrigger,
    state: 'primary' | 'standby',
    rare: Partial<ServerDetails>,
  ): Promise<number> => {
    logged = 0;
    const receiver = { status: 'streaming', host: 'pg1' };
    copies.triggerSync(
      { state, receiver } as RunningServerReport,
      { logicalSlots: [], ...rare } as ServerDetails,
    );
    await setImmediate();
    return logged;
  };

  it('logs standby snapshots on the primary for a minute after a slot appears', async () => {
    const now = sandbox.stub(performance, 'now').returns(0);
    const copies = open();
    const logicalSlots = [{ ...SLOT, confirmedLsn: '0/1' }];
    expect(await hurried(copies, 'primary', {})).to.equal(0);
    expect(await hurried(copies, 'primary', { logicalSlots })).to.equal(1);
    now.returns(59_000);
    expect(await hurried(copies, 'primary', { logicalSlots })).to.equal(1);
    now.returns(61_000);
    expect(await hurried(copies, 'primary', { logicalSlots })).to.equal(0);
    const others = [...logicalSlots, { ...SLOT, name: 'other', confirmedLsn: null }];
    expect(await hurried(copies, 'primary', { logicalSlots: others })).to.equal(1);
  });

  it('wakes the slot sync worker on a standby with an incomplete slot', async () => {
    const woken = once(process, 'SIGHUP');
    expect(await hurried(open(), 'standby', { slotCopier: process.pid })).to.equal(0);
    await woken;
    expect(await hurried(open(), 'standby', { slotCopier: null })).to.equal(0);
  });

  it('wakes the postmaster if the slot sync worker has exited', async () => {
    const copies = open();
    await hurried(copies, 'standby', { lacksSlotCopier: false });
    expect(connected).to.equal(0);
    await hurried(copies, 'standby', { lacksSlotCopier: true });
    expect(connected).to.equal(1);
    // Without an upstream, a restarted worker would exit again.
    copies.triggerSync({ state: 'standby', receiver: null } as RunningServerReport, {
      ...({ logicalSlots: [], lacksSlotCopier: true } as unknown as ServerDetails),
    });
    expect(connected).to.equal(1);
  });
});
