import { expect } from 'chai';
import { createLogger } from 'winston';
import { type ClusterStatus, type Condition } from '../../../src/core/reporting/status';
import { TransitionKeeper } from '../../../src/operator/transition-keeper';
import { MemoryStore } from '../../support/memory-store';

const condition = (status: Condition['status'], time: string): Condition => ({
  ...{ type: 'BackupRecent', status, reason: 'AsDeclared', message: '' },
  since: `2026-01-01T${time}.000Z`,
});

describe('the time at which a condition changed', () => {
  const store = new MemoryStore();

  async function lead(time: string, current: Condition): Promise<TransitionKeeper> {
    const keeper: TransitionKeeper = new TransitionKeeper({
      store,
      clock: { monotonicMs: () => 0, now: () => new Date(`2026-01-01T${time}Z`) },
      log: createLogger({ silent: true }),
      statuses: () => {
        const conditions = [keeper.backdate('orders', current)];
        return new Map([['orders', { conditions } as unknown as ClusterStatus]]);
      },
    });
    keeper.start();
    await keeper.save();
    await keeper.save();
    return keeper;
  }

  it('survives two changes of the leader, unless the condition changes', async () => {
    const failed = condition('False', '01:00:00');
    (await lead('00:00:00', failed)).stop();
    (await lead('02:00:00', condition('False', '02:00:01'))).stop();
    const keeper = await lead('03:00:00', condition('False', '03:00:01'));
    const others = [condition('True', '03:00:01'), condition('False', '03:05:00')];
    const shown = [condition('False', '03:00:01'), ...others].map((each) =>
      keeper.backdate('orders', each),
    );
    keeper.stop();
    expect(shown).to.deep.equal([failed, ...others]);
  });
});
