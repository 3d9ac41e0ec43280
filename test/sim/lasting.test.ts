import { expect } from 'chai';
import { FAMILIES } from './families';
import { runSeedsInParallel } from './farm';

describe('clusters whose faults stay in place', () => {
  it('satisfy all invariants with 100 seeds', async () => {
    const options = { family: 'lasting', from: 1, seeds: 100, servers: null } as const;
    const { violations, seeds } = await runSeedsInParallel({
      ...options,
      onViolation: () => undefined,
    });
    expect(violations, 'npm run sim -- --lasting --replay SEED --trace').to.deep.equal([]);
    expect(seeds).to.equal(100);
  }).timeout(60 * 60_000);

  for (const [seed, title] of [
    [445033, 'return to a diverged former primary if its successor has acknowledged nothing'],
    [485527, 'name the forced promotion if the only standby with confirmed WAL fails too'],
    [500147, 'promote a requested server that only another operator can hear'],
    [500451, 'name the forced promotion while the leader keeps changing'],
    [500770, 'predict no failover that depends on operators without an overlay network'],
    [501195, 'fall back to the synchronous standby if a more advanced server cannot start'],
    [501662, 'name every flag that the forced promotion needs'],
    [501723, 'count a synchronous standby that has not reached the new timeline'],
    [501775, 'count a former primary that has not reached the new timeline'],
    [510209, 'move the leadership away from an isolated primary that cannot start'],
    [510221, 'ignore the abandoned WAL of a former primary'],
    [600630, 'move the leadership away from an operator that reaches too few peers'],
    [623779, 'replace an isolated primary in time although the leadership returns to its node'],
    [630287, 'replace a former primary that is chosen again and cannot start'],
    [530688, 'name the forced promotion while isolated operators take turns'],
    [20000001, 'name a way out if the disk hangs and failover is manual'],
    [20000021, 'name a way out if the disk hangs and no standby is eligible'],
    [20000093, 'name the forced failover while a new leader waits for the lease'],
    [20000254, 'name the forced failover in an election that an earlier leader began'],
    [20000293, 'name the forced failover of a primary that no leader hears'],
    [20000308, 'name the forced failover of a primary that failed before this leader'],
    [20000115, 'name the manual failover in every turn of the operators'],
    [531382, 'keep the commits of an asynchronous successor that wrote without an operator'],
    [532064, 'resume writes with the advised durability if no standby is reachable'],
    [665033, 'move the leadership away from an isolated promotion target that cannot start'],
    [1000094, 'move the leadership away from an isolated primary that cannot commit'],
    [7700052, 'suspend cascading if too few standbys are direct after a switchover'],
    [7700237, 'name a forced promotion that another operator can carry out'],
    [8000519, 'fail over beside a standby whose writes fail'],
    [8001499, 'fail over beside a standby whose writes hang'],
    [8008333, 'replace a leader that reaches no worker'],
    [8010773, 'replace a leader that does not reach the primary on a worker'],
    [9100145, 'predict no failover if the link between the remaining operators is broken'],
  ] as const) {
    it(title, async () => {
      const { violation } = await FAMILIES.lasting(seed, { servers: null, trace: null });
      expect(violation).to.equal(null);
    });
  }
});
