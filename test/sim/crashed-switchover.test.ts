/** A full disk can start a switchover, and then crash the primary before its CHECKPOINT has finished. */
import { expect } from 'chai';
import { play, writersAfter } from './script';

describe('a switchover whose primary crashes', function () {
  this.timeout(120_000);

  it('does not delay the failover', async () => {
    const synchronous = { mode: 'any', number: 1, durability: 'preferred' } as const;
    const violation = await play(
      async (world) => {
        const primary = world.postgresOf('pg1')!;
        primary.temper.checkpointMs = 2_000;
        world.changeSpec((spec) => ({ ...spec, primary: 'pg2' }));
        await world.scheduler.runFor(500);
        expect(world.state?.change).to.include({ kind: 'switchover', phase: 'checkpointing' });
        primary.temper.isDiskFull = true;
        primary.temper.startFailure = 'DataVolumeFull';
        primary.vanish();
        expect(await writersAfter(world, 3_000)).to.deep.equal(['pg2']);
        expect(world.state?.lastChange?.kind).to.equal('failover');
        primary.temper.isDiskFull = false;
      },
      { managers: ['n1', 'n2', 'n3'], synchronous },
    );
    expect(violation).to.equal(null);
  });
});
