import { expect } from 'chai';
import { FAMILIES } from './families';
import { REPAIRING_UPDATE_FAULTS } from './lasting/administration';
import { runLastingSeed } from './lasting/run';

describe('clusters whose Swarm is being administered', () => {
  for (const [seed, title] of [
    [2, 'predict no failover if the other managers run no operator'],
    [6862, 'recreate the service of a server that is being promoted'],
    [11081, 'complete a promotion on a node that has rejoined with a new ID'],
    [20003, 'start a server whose off-site volume cannot be mounted'],
    [32273, 'keep the synchronous standby on a paused node running during an update'],
    [40019, 'update the services if no server can start PostgreSQL'],
    [655091, 'keep a standby on a paused node running when the primary fails during an update'],
    [655136, 'update a failed primary while its predecessor is held ready to take over'],
    [655345, 'update a failed promotion target while its predecessor waits for it'],
    [656053, 'name the paused node that keeps a repaired primary from starting'],
    [656307, 'repair a service although no server reports and the leaders take turns'],
    [658138, "name the command if no running process has seen the primary's position"],
  ] as const) {
    it(title, async () => {
      const { violation } = await FAMILIES.swarm(seed, { servers: null, trace: null });
      expect(violation, `npm run sim -- --swarm --replay ${seed} --trace`).to.equal(null);
    });
  }

  it('update a server that cannot start PostgreSQL during its promotion', async () => {
    const options = { servers: null, trace: null };
    const { violation } = await runLastingSeed(1, options, { later: REPAIRING_UPDATE_FAULTS });
    expect(violation).to.equal(null);
  });
});
