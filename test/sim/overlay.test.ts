/**
 * Directed scenarios in which only the overlay network fails. The primary pg1 runs on n1, and pg2 on
 * n2. All invariants are checked throughout, and the cluster must converge afterward.
 */
import { expect } from 'chai';
import { EMPTY_LEDGER, queueChanges } from '../../src/core/reporting/notifications/ledger';
import { runbookOf } from '../../src/core/reporting/notifications/types';
import { listOverlayWarnings } from '../../src/core/reporting/doctor/overlay-faults';
import * as resignationModule from '../../src/core/availability/overlay/resignation';
import { FULL_SIZE_TRAFFIC, OVERLAY_TRAFFIC, type Cut } from './kernel/network';
import { FIVE_NODES } from './large';
import { PROGRESS_MS } from './lasting/progress';
import { replaced } from './mutants';
import { play, writersAfter } from './script';
import { type World } from './world/world';

const THREE = { managers: ['n1', 'n2', 'n3'] };
const ON_WORKERS = { nodes: FIVE_NODES, managers: ['n3', 'n4', 'n5'] };
const OUTAGE_MS = 45_000;

const leaderOf = ({ nodes }: World) =>
  nodes.find(({ operator }) => operator?.leadership.isLeading());

const bothWays = (channels: Cut['channels'], a: string, b: string | null): readonly Cut[] => [
  { channels, from: a, to: b },
  { channels, from: b, to: a },
];

interface Outcome {
  readonly writers: readonly string[];
  readonly leader: string | undefined;
  readonly warning: string | undefined;
}

async function moveLeadership(world: World, leader: string): Promise<void> {
  const { process, leadership } = leaderOf(world)!.operator!;
  if (process.host !== leader) process.after(0, () => leadership.handOver(leader, () => true));
  await world.scheduler.runFor(8_000);
  expect(leaderOf(world)?.name).to.equal(leader);
}

/** Cuts the network while the operator on `leader` leads, and returns what the cluster settles on. */
async function outcomeOf(leader: string, cuts: readonly Cut[]): Promise<Outcome> {
  const outcomes: Outcome[] = [];
  const violation = await play(async (world) => {
    await moveLeadership(world, leader);
    const heals = cuts.map((cut) => world.network.cut(cut));
    const writers = await writersAfter(world, OUTAGE_MS);
    const witness = world.node('n3').operator!;
    witness.process.after(0, () => {
      const warning = listOverlayWarnings(witness.overlay.faults())[0]?.message.split('.')[0];
      outcomes.push({ writers, warning, leader: world.nodes.find(isLeader)?.name });
    });
    await world.scheduler.runFor(10);
    for (const heal of heals) heal();
  }, THREE);
  expect(violation).to.equal(null);
  return outcomes[0]!;
}

const isLeader = ({ operator }: World['nodes'][number]): boolean =>
  operator?.operator.clusters().length === 1;

describe('simulation of overlay network faults', function () {
  this.timeout(120_000);

  for (const [name, cuts, leader, loss] of [
    [
      'on its node',
      bothWays(OVERLAY_TRAFFIC, 'n2', null),
      'n1',
      'all packets from n2 to n1 and n3',
    ],
    [
      'for its outgoing packets',
      [{ channels: OVERLAY_TRAFFIC, from: 'n2', to: null }],
      'n1',
      'all packets from n2 to n1 and n3',
    ],
    [
      'for its incoming packets',
      [{ channels: OVERLAY_TRAFFIC, from: null, to: 'n2' }],
      'n1',
      'all packets from n1 to n2, and from n3 to n2',
    ],
    [
      'for its large packets',
      [{ channels: FULL_SIZE_TRAFFIC, from: 'n2', to: null }],
      'n1',
      'full-size packets from n2 to n1 and n3',
    ],
    [
      "on the link to the primary's node",
      bothWays(OVERLAY_TRAFFIC, 'n1', 'n2'),
      'n3',
      'all packets from n1 to n2, and from n2 to n1',
    ],
    [
      'on all nodes',
      [{ channels: OVERLAY_TRAFFIC, from: null, to: null }],
      'n1',
      'all packets from n1 to n3, and from n2 to n3',
    ],
  ] as const) {
    it(`keeps the primary if the leader is next to the standby and the overlay fails ${name}`, async () => {
      const warning = `The overlay network loses ${loss}`;
      expect(await outcomeOf('n2', cuts)).to.deep.equal({ writers: ['pg1'], leader, warning });
    });
  }

  for (const leader of ['n1', 'n2', 'n3']) {
    it(`replaces a primary whose node alone is cut off, with the leader on ${leader}`, async () => {
      const { writers } = await outcomeOf(leader, bothWays(OVERLAY_TRAFFIC, 'n1', null));
      expect(writers).to.deep.equal(['pg2']);
    });
  }

  for (const leader of THREE.managers) {
    it(`finds the only operator that reaches the synchronous standbys, starting on ${leader}`, async () => {
      const synchronous = { mode: 'any', number: 2, durability: 'required' } as const;
      const violation = await play(
        async (world) => {
          await moveLeadership(world, leader);
          const cuts = ['n1', 'n2'].flatMap((node) => bothWays(OVERLAY_TRAFFIC, node, null));
          const heals = cuts.map((cut) => world.network.cut(cut));
          expect(await writersAfter(world, PROGRESS_MS)).to.have.length(1);
          for (const heal of heals) heal();
        },
        { ...THREE, nodes: FIVE_NODES, servers: 5, synchronous },
      );
      expect(violation).to.equal(null);
    });
  }

  for (const [lost, unreachable, writer] of [
    ['n2', ['n1'], 'pg1'],
    ['n1', ['n1', 'n2'], 'pg2'],
  ] as const) {
    it(`resumes writes if ${lost} fails and the leader cannot reach ${unreachable.join(' and ')}`, async () => {
      const violation = await play(async (world) => {
        await moveLeadership(world, 'n3');
        const cuts = unreachable.flatMap((node) => bothWays(OVERLAY_TRAFFIC, 'n3', node));
        const heals = cuts.map((cut) => world.network.cut(cut));
        world.node(lost).crash();
        expect(await writersAfter(world, 30_000)).to.deep.equal([writer]);
        expect(leaderOf(world)?.name).to.equal('n4');
        for (const heal of heals) heal();
        world.node(lost).boot();
      }, ON_WORKERS);
      expect(violation).to.equal(null);
    });
  }

  it('takes ever longer turns, and announces the outage, if no operator hears a server', async () => {
    const violation = await play(async (world) => {
      const cuts = ['n1', 'n2'].flatMap((node) => bothWays(OVERLAY_TRAFFIC, node, null));
      const heals = cuts.map((cut) => world.network.cut(cut));
      const epoch = world.state!.leaderEpoch;
      let ledger = EMPTY_LEDGER;
      const notify = (): void => {
        const statuses = leaderOf(world)?.operator?.operator.statuses();
        const now = new Date(world.scheduler.nowMs).toISOString();
        if (statuses != null) ledger = queueChanges(ledger, statuses, now);
      };
      for (let second = 0; second < 55; second += 1) {
        world.nodes.find(isLeader)?.operator?.process.after(0, notify);
        await world.scheduler.runFor(1_000);
      }
      const [first] = ledger.queue.map(({ notification }) => notification);
      expect(first).to.include({ kind: 'problem', runbook: runbookOf('Ready') });
      expect(world.state!.leaderEpoch - epoch, 'a round of short turns').to.equal(3);
      await world.scheduler.runFor(200_000);
      expect(world.state!.leaderEpoch - epoch, 'a round of long turns').to.equal(6);
      for (const heal of heals) heal();
    }, ON_WORKERS);
    expect(violation).to.equal(null);
  });

  it('promotes no standby before a leader that is cut off has had time to resign', async () => {
    const restore = replaced(resignationModule, { findResignation: () => null });
    const violation = await play(async (world) => {
      await moveLeadership(world, 'n2');
      const heals = bothWays(OVERLAY_TRAFFIC, 'n2', null).map((cut) => world.network.cut(cut));
      await world.scheduler.runFor(8_500);
      expect(world.state).to.include({ primary: 'pg1', change: null });
      for (const heal of heals) heal();
    }, THREE).finally(restore);
    expect(violation).to.equal(null);
  });

  it("moves the leadership off the only standby's node", async () => {
    const violation = await play(async (world) => {
      await moveLeadership(world, 'n2');
      await world.scheduler.runFor(50_000);
      expect(leaderOf(world)?.name).to.equal('n3');
    }, THREE);
    expect(violation).to.equal(null);
  });

  it("keeps its leader when the primary's node fails", async () => {
    const violation = await play(async (world) => {
      await world.scheduler.runFor(60_000);
      const epoch = world.state?.leaderEpoch;
      const victim = world.node('n1');
      expect(leaderOf(world)).not.to.equal(victim);
      victim.crash();
      expect(await writersAfter(world, OUTAGE_MS)).to.deep.equal(['pg2']);
      expect(world.raft.leader).not.to.equal(null);
      expect(world.state?.leaderEpoch).to.equal(epoch);
      victim.boot();
    }, THREE);
    expect(violation).to.equal(null);
  });
});
