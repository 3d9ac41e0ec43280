import { expect } from 'chai';
import { FAMILIES } from './families';

describe('clusters whose overlay network is divided', () => {
  for (const [seed, title] of [
    [23, 'fail over under the only operator that reaches the required standbys'],
    [49, 'reconnect a cascading standby in the part that has the primary'],
    [50, 'fail over in the part that has the standbys and fewer managers'],
    [79, 'replace a synchronous standby that is in the other part'],
  ] as const) {
    it(title, async () => {
      const { violation } = await FAMILIES.partitions(seed, { servers: null, trace: null });
      expect(violation).to.equal(null);
    });
  }
});
