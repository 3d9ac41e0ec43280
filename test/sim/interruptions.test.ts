import { expect } from 'chai';
import { runInterruptionSeed } from './interruptions';

describe('a switchover that has stopped the primary finishes unaided', () => {
  for (const [seed, title] of [
    [17, "after the target's postmaster was killed"],
    [19, 'after replication was cut during a restart'],
    [21, "after the target's container was frozen"],
    [56, "after the primary's postmaster was killed"],
    [73, "after the primary's node was killed during a restart"],
    [655061, "after the target's node was frozen during its promotion"],
    [655238, 'after the primary reported, but received no responses'],
  ] as const) {
    it(title, async () => {
      const { violation } = await runInterruptionSeed(seed, { servers: null, trace: null });
      expect(violation, `npm run sim -- --interruptions --replay ${seed} --trace`).to.equal(null);
    });
  }
});
