import { expect } from 'chai';
import { runRequestSeed } from './requests';
import { runRollback } from './rollback';

describe('clusters with an operation whose standby has failed', () => {
  for (const [seed, title] of [
    [4, 'switch over from a drained node after an aborted promotion'],
    [6, 'switch over from a drained node although the declared primary is down'],
    [14, 'do not replace a fenced primary after an aborted promotion'],
    [50, 'switch to the declared primary after an aborted promotion'],
    [55, 'switch over from a drained node with manual failover'],
    [59, 'switch over from a drained node while a switchover waits for its lost target'],
    [217, 'do not replace a fenced primary for a command that was killed'],
    [301, 'switch to the declared primary after a command was killed'],
    [1001, 'keep a primary whose container is stopped with manual failover'],
  ] as const) {
    it(title, async () => {
      const { violation } = await runRequestSeed(seed, null);
      expect(violation, `npm run sim -- --requests --replay ${seed} --trace`).to.equal(null);
    });
  }

  it('reclone the other standbys after a rollback', async () => {
    expect(await runRollback('a manager missed a failover', 5)).to.equal(null);
  });
});
