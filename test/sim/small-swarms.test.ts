/**
 * Directed scenarios for Swarms with one or two managers. The primary pg1 runs on n1, and pg2 on
 * n2. All invariants are checked throughout, and the cluster must converge afterward.
 */
import { expect } from 'chai';
import * as contractModule from '../../src/core/availability/failover/contract';
import { SWARM_LEADERSHIP_TRANSFER_LABEL } from '../../src/core/availability/failover/swarm-lead';
import * as layoutModule from '../../src/core/availability/failover/two-managers';
import { type ClusterState } from '../../src/core/model/state';
import {
  currentLayout,
  findCriticalNodes,
  plannedLayout,
} from '../../src/core/reporting/what-if/quorum-loss';
import { type Channel } from './kernel/network';
import { replaced } from './mutants';
import { type RunOptions } from './run';
import { play, writersAfter, type Script } from './script';
import { type World } from './world/world';

const TWO = ['n1', 'n2'];
const THREE = [...TWO, 'n3'];
const PREFERRED = { mode: 'any', number: 1, durability: 'preferred' } as const;
/** Longer than a Raft election, an operator takeover and a failover together. */
const OUTAGE_MS = 45_000;

function isolatePrimary(world: World, channels: readonly Channel[] | null = null): () => void {
  const heals = [
    world.network.cut({ channels, from: 'n1', to: null }),
    world.network.cut({ channels, from: null, to: 'n1' }),
  ];
  world.raft.reconsider();
  return () => {
    for (const heal of heals) heal();
    world.raft.reconsider();
  };
}

function declarePrimaryDead(world: World): void {
  const at = '2100-01-01T00:00:00.000Z';
  const request = {
    to: 'pg2',
    at,
    by: 'test',
    waitMs: 3_600_000,
    acceptsLoss: true,
    primaryIsDead: true,
  };
  world.changeState((state) => ({ ...state, request }));
}

const loseStandbyNode: Script = async (world) => {
  world.node('n2').crash();
  expect(await writersAfter(world, OUTAGE_MS)).to.deep.equal(['pg1']);
  world.node('n2').boot();
  expect(await writersAfter(world, OUTAGE_MS)).to.deep.equal(['pg1']);
};

const forceNewClusterOnStandby: Script = async (world) => {
  const heal = isolatePrimary(world);
  world.setManagers(['n2']);
  expect(await writersAfter(world, OUTAGE_MS)).to.deep.equal(['pg1']);
  world.node('n1').crash();
  declarePrimaryDead(world);
  expect(await writersAfter(world, 10_000)).to.deep.equal(['pg2']);
  heal();
  world.node('n1').boot();
};

/** The primary is isolated before it can learn that it needs a lease. */
const addManagerAndIsolate: Script = async (world) => {
  world.node('n1').freezeOperator();
  await world.scheduler.runFor(15_000);
  const heal = isolatePrimary(world, ['control', 'peers', 'replication']);
  world.setManagers(THREE);
  expect(await writersAfter(world, OUTAGE_MS)).to.deep.equal(['pg1']);
  heal();
};

const isLeaseDropped = (state: ClusterState): boolean =>
  contractModule.assignedLeaseContract({ state }) === null;

/** `--force-new-cluster` discards an entry if the manager did not learn that it was committed. */
const discardLastWrite: Script = async (world) => {
  const earlier: ClusterState[] = [];
  world.listen((event) => {
    if (event.kind === 'state' && isLeaseDropped(world.state!)) earlier.push(event.before!);
  });
  world.setManagers(TWO);
  await world.scheduler.runFor(OUTAGE_MS);
  const heal = isolatePrimary(world);
  world.setManagers(['n2']);
  world.node('n2').killOperator();
  world.changeState((state) => ({ ...state, contract: earlier[0]!.contract }));
  expect(await writersAfter(world, OUTAGE_MS)).to.deep.equal(['pg1']);
  heal();
};

const SCENARIOS: readonly (readonly [string, Script, Partial<RunOptions>?])[] = [
  ["never stops while the standby's node fails and returns", loseStandbyNode, { invariant: 'L2' }],
  [
    "is replaced only on request after --force-new-cluster on the standby's node",
    forceNewClusterOnStandby,
  ],
  ['is not replaced if it is isolated while a manager is added', addManagerAndIsolate],
  [
    'is not replaced if the last write to the record is discarded',
    discardLastWrite,
    { managers: THREE },
  ],
  [
    'keeps its role if its container exits',
    async (world) => {
      world.node('n1').container?.kill();
      expect(await writersAfter(world, 20_000)).to.deep.equal(['pg1']);
    },
  ],
  [
    'switches over if its node is drained',
    async (world) => {
      world.node('n1').drain();
      expect(await writersAfter(world, 12_000)).to.deep.equal(['pg2']);
      world.node('n1').fill();
    },
  ],
  [
    'switches over if its container is stopped',
    async (world) => {
      world.node('n1').container?.terminate();
      expect(await writersAfter(world, 12_000)).to.deep.equal(['pg2']);
    },
  ],
  [
    'is replaced after a confirmation if its container is killed on a drained node',
    async (world) => {
      world.node('n1').drain();
      world.node('n1').container?.kill();
      expect(await writersAfter(world, 12_000)).to.deep.equal([]);
      declarePrimaryDead(world);
      expect(await writersAfter(world, 12_000)).to.deep.equal(['pg2']);
      world.node('n1').fill();
    },
  ],
  [
    'restarts after a crash without quorum',
    async (world) => {
      world.node('n2').crash();
      await world.scheduler.runFor(15_000);
      world.postgresOf('pg1')?.killPostmaster();
      expect(await writersAfter(world, 15_000)).to.deep.equal(['pg1']);
      world.node('n2').boot();
    },
  ],
  [
    'needs no lease after a switchover either',
    async (world) => {
      world.changeSpec((spec) => ({ ...spec, primary: 'pg2' }));
      await world.scheduler.runFor(15_000);
      world.node('n1').crash();
      expect(await writersAfter(world, 15_000)).to.deep.equal(['pg2']);
      world.node('n1').boot();
    },
  ],
  [
    'fences itself and is replaced again once there is a third manager',
    async (world) => {
      world.setManagers(THREE);
      await world.scheduler.runFor(10_000);
      const heal = isolatePrimary(world);
      expect(await writersAfter(world, OUTAGE_MS)).to.deep.equal(['pg2']);
      heal();
    },
    { synchronous: PREFERRED },
  ],
  [
    'keeps its lease while the Swarm leadership is moved',
    async (world) => {
      world.swarm.setNode('n3', {
        labels: { [SWARM_LEADERSHIP_TRANSFER_LABEL]: 'moving 2026-01-01' },
      });
      world.setManagers(TWO);
      await world.scheduler.runFor(OUTAGE_MS);
      expect(world.state?.contract?.peers).to.deep.equal(['pg2']);
    },
    { managers: THREE },
  ],
];

const { combineContracts } = contractModule;
const dropAtOnce: typeof combineContracts = (recorded, offer) =>
  offer && combineContracts(recorded, offer);

const MUTANTS: readonly (readonly [
  string,
  string,
  () => () => void,
  Script,
  Partial<RunOptions>?,
])[] = [
  [
    'L2',
    'the primary keeps its lease',
    () => replaced(layoutModule, { hasAutomaticFailover: () => true }),
    loseStandbyNode,
    { invariant: 'L2' },
  ],
  [
    'S1',
    'a new lease is recorded without a confirmation',
    () => replaced(contractModule, { isLeaseContractAcknowledged: () => true }),
    addManagerAndIsolate,
  ],
  [
    'S1',
    'the lease is dropped in a single write',
    () =>
      replaced(contractModule, {
        combineContracts: dropAtOnce,
      }),
    discardLastWrite,
    { managers: THREE },
  ],
];

/** Fails n2, and compares the result with the predictions from the spec and from the record. */
const checkPrediction =
  (mode: 'automatic' | 'manual', keepsWriting: boolean): Script =>
  async (world) => {
    world.changeSpec((spec) => ({ ...spec, failover: { ...spec.failover, mode } }));
    await world.scheduler.runFor(3_000);
    const { spec, state, swarm } = world;
    const critical = findCriticalNodes(plannedLayout(spec, swarm.nodes));
    expect(findCriticalNodes(currentLayout(spec, state, swarm.nodes))).to.deep.equal(critical);
    expect(critical.every(({ hostname }) => hostname !== 'n2')).to.equal(keepsWriting);
    world.node('n2').crash();
    expect(await writersAfter(world, 30_000)).to.deep.equal(keepsWriting ? ['pg1'] : []);
    world.node('n2').boot();
  };

describe('a small Swarm', function () {
  this.timeout(1_800_000);

  describe('with the primary on one of two managers', () => {
    for (const [title, script, options] of SCENARIOS) {
      it(`has a primary that ${title}`, async () =>
        expect(await play(script, options)).to.equal(null));
    }

    for (const [invariant, defect, install, script, options] of MUTANTS) {
      it(`violates ${invariant} if ${defect}`, async () => {
        const restore = install();
        expect(await play(script, options).finally(restore)).to.include(`${invariant}:`);
      });
    }
  });

  it('keeps writing on shared storage if it loses the second manager', async () => {
    expect(await play(checkPrediction('automatic', true), { storage: 'all' })).to.equal(null);
  });

  for (const [managers, mode, synchronous, keepsWriting] of [
    [TWO, 'automatic', false, true],
    [TWO, 'automatic', null, true],
    [TWO, 'automatic', PREFERRED, false],
    [['n1'], 'automatic', PREFERRED, true],
    [['n2'], 'automatic', false, false],
    [['n2'], 'manual', false, true],
    [['n2'], 'manual', PREFERRED, false],
  ] as const) {
    const replication =
      synchronous === false ? 'asynchronous' : (synchronous?.durability ?? 'default');
    it(`loses n2 as predicted (managers ${managers.join(', ')}; ${mode}; ${replication})`, async () => {
      expect(await play(checkPrediction(mode, keepsWriting), { managers, synchronous })).to.equal(
        null,
      );
    });
  }
});
