/** A directed scenario: the primary's virtual machine is paused for longer than its lease. */
import { expect } from 'chai';
import { getDataLossStatus } from '../../src/core/availability/failover/data-loss';
import * as lossProofModule from '../../src/core/availability/failover/loss-proof';
import * as outdatedCopyModule from '../../src/core/swarm/storage/outdated-copy';
import { spec } from '../support/world';
import { ReportedLoss } from './checkers/reported-loss';
import { SavedWal } from './checkers/saved-wal';
import { replaced } from './mutants';
import { install } from './run';
import { contains, type Position } from './world/wal';
import { World } from './world/world';

async function pausePrimary() {
  install();
  const failover = { ...spec().failover, mode: 'automatic' } as const;
  const shared = spec({ failover, sharedStorage: { path: '/mnt' } });
  const world = new World({ seed: 1, trace: null, spec: shared });
  const checkers = [new ReportedLoss(), new SavedWal(world)];
  const violated = new Set<string>();
  const acknowledged: Position[] = [];
  world.listen((event) => {
    if (event.kind === 'acknowledged') acknowledged.push(event.at);
    for (const checker of checkers) {
      if (checker.see(event) !== null) violated.add(checker.invariant);
    }
  });
  const node = world.node('n1');
  // Unlike a suspended machine, a paused virtual machine has no clock that counts the pause.
  node.clock.boottimeMs = () => node.clock.monotonicMs();
  // Allow time for the operator leader to move away from the primary's node.
  await world.scheduler.runFor(60_000);
  const heals = [
    world.network.cut({ channels: ['control'], from: 'n1', to: null }),
    world.network.cut({ channels: ['control'], from: null, to: 'n1' }),
  ];
  node.suspend();
  await world.scheduler.runFor(40_000);
  const verdictDuringPause = getDataLossStatus(world.state!.lastChange!);
  node.resume();
  await world.scheduler.runFor(2000);
  for (const heal of heals) heal();
  await world.scheduler.runFor(20_000);
  const { end } = world.servers().find(({ name }) => name === 'pg2')!;
  const lost = acknowledged.filter((at) => !contains(end!, at)).length;
  return { violated: [...violated], verdictDuringPause, lost, state: world.state! };
}

describe('a paused primary on shared storage', function () {
  this.timeout(1_800_000);

  it('saves and reports the commits that it acknowledged after the failover', async () => {
    const { violated, verdictDuringPause, lost, state } = await pausePrimary();
    expect(violated).to.deep.equal([]);
    expect(verdictDuringPause).to.equal('unknown');
    expect(lost).to.be.above(0);
    expect(state.losses).to.have.length(1);
    // The model also counts the shutdown checkpoint and a commit that was in progress.
    expect(state.losses[0]?.measured?.transactions).to.be.within(lost, lost + 2);
  });

  it('violates S9 if every failover is assumed to be lossless', async () => {
    const undo = replaced(lossProofModule, { proveLosslessPromotion: () => 'shared-storage' });
    expect((await pausePrimary().finally(undo)).violated).to.deep.equal(['S9']);
  });

  it('violates S12 if the outdated copy is deleted without saving its WAL', async () => {
    const undo = replaced(outdatedCopyModule, { planWalPreservation: () => ({ kind: 'none' }) });
    expect((await pausePrimary().finally(undo)).violated).to.deep.equal(['S12']);
  });
});
