/**
 * Directed scenarios for the choice of a failover candidate. Each one must satisfy all invariants.
 * If it has a mutant, the same scenario must then violate the mutant's invariant.
 */
import { expect } from 'chai';
import * as storedPosition from '../../src/core/availability/failover/primary-position';
import * as observedPosition from '../../src/core/reconcile/leader-memory/primary-position';
import * as subscribers from '../../src/core/availability/replication/subscribers';
import { type Spec } from '../../src/core/model/spec/spec';
import { spec } from '../support/world';
import { missing } from './checkers/recovery';
import { type Channel } from './kernel/network';
import { replaced } from './mutants';
import { observeDecisions } from './probe';
import { checkersOf, install, SMALL_MAX_LAG_BYTES } from './run';
import * as controlData from './world/control-data';
import { type SimNode } from './world/node';
import { World } from './world/world';

interface Scenario {
  readonly title: string;
  readonly spec?: Partial<Spec>;
  readonly play: (world: World) => Promise<void>;
  /** The server that must accept writes at the end; null if none may. */
  readonly writable: string | null;
  readonly mutant?: {
    readonly name: string;
    readonly invariant: string;
    readonly install: () => () => void;
  };
}

const FAILOVER = { ...spec().failover, mode: 'automatic', ttlMs: 5_000 } as const;
const SMALL_LAG = { failover: { ...FAILOVER, lagBytesMax: SMALL_MAX_LAG_BYTES } };
const PREFERRED = {
  replication: { synchronous: { mode: 'any', number: 1, durability: 'preferred' } },
} as const;
const LOGICAL = { postgres: { ...spec().postgres, parameters: { wal_level: 'logical' } } };
const TRIO = {
  servers: [1, 2, 3].map((n) => ({ name: `pg${n}`, node: { hostname: `n${n}` }, port: 5432 })),
};
/** Long enough for a Raft election, an operator takeover and a failover. */
const FAILOVER_MS = 45_000;

const leaderOf = (world: World): SimNode | undefined =>
  world.nodes.find(({ operator }) => operator?.leadership.isLeading() === true);

async function until(world: World, isDone: () => boolean): Promise<void> {
  const endMs = world.scheduler.nowMs + 120_000;
  while (!isDone() && world.scheduler.nowMs < endMs) await world.scheduler.runFor(100);
  expect(isDone(), String(isDone)).to.equal(true);
}

function cut(world: World, channels: Channel[], a: string, b: string | null): () => void {
  const heals = [
    world.network.cut({ channels, from: a, to: b }),
    world.network.cut({ channels, from: b, to: a }),
  ];
  return () => heals.forEach((heal) => heal());
}

/** Interrupts replication to pg2, and returns a function that restores it. */
async function fallBehind(world: World, forMs = 45_000): Promise<() => void> {
  const heal = cut(world, ['replication'], 'n1', 'n2');
  await world.scheduler.runFor(forMs);
  return heal;
}

function losePrimaryAndLeader(world: World): void {
  leaderOf(world)?.killOperator();
  world.node('n1').crash();
}

async function failWhileBehind(world: World): Promise<void> {
  await fallBehind(world);
  losePrimaryAndLeader(world);
}

async function failAfterCatchingUp(world: World): Promise<void> {
  (await fallBehind(world))();
  await until(world, () => missing(world) === null);
  await world.scheduler.runFor(3_000);
  losePrimaryAndLeader(world);
}

async function subscribe(world: World): Promise<void> {
  const primary = world.postgresOf('pg1')!;
  primary.logicalSlots = [
    { name: 'feed', failover: true, synced: false, usable: true, active: true, confirmedLsn: null },
  ];
  await until(world, () => primary.awaitedSlots?.length === 1);
}

/** Separates the primary and one standby from the operators and from the other standby. */
async function isolateWithStandby(world: World): Promise<void> {
  const outside = leaderOf(world)!.name;
  for (const node of world.nodes.filter(({ name }) => name !== outside)) {
    node.freezeOperator();
    cut(world, ['control'], node.name, null);
    cut(world, ['peers', 'replication'], node.name, outside);
  }
  await world.scheduler.runFor(30_000);
}

const SCENARIOS: readonly Scenario[] = [
  {
    title: 'a new operator leader rejects a standby beyond maxLag',
    spec: SMALL_LAG,
    play: failWhileBehind,
    writable: null,
    mutant: {
      name: "the primary's position is not stored",
      invariant: 'S13',
      install: () => replaced(storedPosition, { findPrimaryPositionToStore: () => null }),
    },
  },
  {
    title: 'a new operator leader rejects a formerly synchronous standby beyond maxLag',
    spec: { ...SMALL_LAG, ...PREFERRED },
    play: failWhileBehind,
    writable: null,
  },
  {
    title: 'a new operator leader promotes a standby that has caught up',
    spec: SMALL_LAG,
    play: failAfterCatchingUp,
    writable: 'pg2',
  },
  {
    title: 'a standby beyond maxLag is rejected when the crashed primary reports its checkpoint',
    spec: SMALL_LAG,
    play: async (world) => {
      // The pause keeps the position out of the state record.
      world.changeState((state) => ({ ...state, paused: { since: '', by: 'test' } }));
      await fallBehind(world, 10_000);
      const primary = world.postgresOf('pg1')!;
      primary.temper.isDiskFull = true;
      primary.kill('PANIC');
      await world.scheduler.runFor(15_000);
      world.changeState((state) => ({ ...state, paused: null }));
    },
    writable: null,
    mutant: {
      name: "the checkpoint replaces the primary's last position",
      invariant: 'S13',
      install: () => replaced(observedPosition, { advancePrimaryPosition: () => null }),
    },
  },
  {
    title: 'a new operator leader rejects a standby that is behind a subscriber',
    spec: LOGICAL,
    play: async (world) => {
      await subscribe(world);
      await failWhileBehind(world);
    },
    writable: null,
    mutant: {
      name: 'the standbys that subscribers wait for are not stored',
      invariant: 'S14',
      install: () => replaced(subscribers, { findSynchronizedSlotsToStore: () => null }),
    },
  },
  {
    title: 'a new operator leader promotes a standby that subscribers wait for again',
    spec: LOGICAL,
    play: async (world) => {
      await subscribe(world);
      await failAfterCatchingUp(world);
    },
    writable: 'pg2',
  },
  {
    title: 'a falsely reported exit does not replace a primary that is isolated with a standby',
    spec: TRIO,
    play: async (world) => {
      await isolateWithStandby(world);
      const task = world.swarm.task(world.node('n1').container!.taskId)!;
      world.swarm.setTask({ ...task, state: 'failed' });
    },
    writable: 'pg1',
  },
  {
    title: 'the failover waits for the standby that was isolated with the failed primary',
    spec: TRIO,
    play: async (world) => {
      await isolateWithStandby(world);
      world.node('n1').container!.kill();
    },
    writable: null,
  },
  ...Object.entries({ asynchronous: {}, synchronous: PREFERRED }).map(
    ([mode, changes]): Scenario => ({
      title: `a standby whose containers keep exiting does not block a failover (${mode})`,
      spec: { ...TRIO, ...changes },
      play: async (world) => {
        const killAgain = (): void => {
          world.node('n3').container?.kill();
          world.scheduler.after(4_500, killAgain);
        };
        killAgain();
        await world.scheduler.runFor(40_000);
        world.node('n1').crash();
      },
      writable: 'pg2',
    }),
  ),
  {
    title: 'a synchronous standby takes over after a power failure that follows a switchover',
    spec: PREFERRED,
    play: async (world) => {
      world.changeSpec((before) => ({ ...before, primary: 'pg2' }));
      await until(world, () => world.state?.primary === 'pg2' && missing(world) === null);
      await world.scheduler.runFor(10_000);
      world.node('n1').crash();
      world.node('n2').crash();
      world.node('n1').boot();
    },
    writable: 'pg1',
    mutant: {
      name: "a standby reports its last checkpoint's timeline",
      invariant: 'L1',
      install: () => replaced(controlData, { replayTimeline: controlData.checkpointTimeline }),
    },
  },
];

async function run(scenario: Scenario): Promise<{ violated: string[]; writable: string | null }> {
  install();
  const world = new World({
    seed: 1,
    trace: null,
    spec: spec({ failover: FAILOVER, ...scenario.spec }),
  });
  const checkers = checkersOf(world, false);
  const violated = new Set<string>();
  observeDecisions((node, situation, decision) =>
    world.happen({ kind: 'decided', node, situation, decision }),
  );
  world.listen((event, atMs) => {
    for (const checker of checkers) {
      if (checker.see(event, atMs) !== null) violated.add(checker.invariant);
    }
  });
  await until(world, () => missing(world) === null && (leaderOf(world)?.name ?? 'n1') !== 'n1');
  await world.scheduler.runFor(2 * FAILOVER.ttlMs);
  await scenario.play(world);
  await world.scheduler.runFor(FAILOVER_MS);
  const writable = world.servers().find(({ canAcknowledge }) => canAcknowledge)?.name ?? null;
  if (writable === null && scenario.writable !== null) violated.add('L1');
  return { violated: [...violated], writable };
}

describe('failover eligibility', () => {
  afterEach(() => observeDecisions(null));

  for (const scenario of SCENARIOS) {
    const { title, writable, mutant } = scenario;
    it(title, async () => {
      expect(await run(scenario)).to.deep.equal({ violated: [], writable });
    });
    if (mutant === undefined) continue;
    it(`${mutant.invariant} is violated if ${mutant.name}`, async () => {
      const restore = mutant.install();
      const { violated } = await run(scenario).finally(restore);
      expect(violated).to.include(mutant.invariant);
    });
  }
}).timeout(600_000);
