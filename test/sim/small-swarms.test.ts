/**
 * Directed scenarios for Swarms with one or two managers. The primary pg1 runs on n1, and pg2 on
 * n2. All invariants are checked throughout, and the cluster must converge afterward.
 */
import { expect } from 'chai';
import * as contractModule from '../../src/core/failover/contract';
import * as selfRenewalModule from '../../src/core/failover/self-renewal';
import { SWARM_LEADERSHIP_TRANSFER_LABEL } from '../../src/core/failover/swarm-lead';
import * as containerExits from '../../src/core/memory/container-exits';
import { type ClusterState, type PromotionRequest } from '../../src/core/state';
import { STOP_GRACE_PERIOD_MS } from '../../src/core/swarm/desired';
import {
  currentLayout,
  findCriticalNodes,
  plannedLayout,
} from '../../src/core/what-if/quorum-loss';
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
const THREE_SERVERS = { servers: 3, managers: THREE } as const;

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

const stageOf = ({ state }: World) => state?.contract?.selfRenewal;

function requestPromotion(world: World, flags: Partial<PromotionRequest>): void {
  const at = '2100-01-01T00:00:00.000Z';
  const request = { to: 'pg2', at, by: 'test', acceptsLoss: false, primaryIsDead: false, ...flags };
  world.changeState((state) => ({ ...state, request }));
}

const declarePrimaryDead = (world: World): void =>
  requestPromotion(world, { acceptsLoss: true, primaryIsDead: true });

/** Swarm reports the exit of the isolated primary, which must keep its role past the grace period. */
async function expectFalseExitIgnored(world: World, ask: (world: World) => void): Promise<void> {
  const container = world.node('n1').container!;
  const heal = isolatePrimary(world, ['control']);
  const restore = replaced(containerExits, { isContainerPossiblyRunning: () => false });
  world.swarm.setTask({ ...world.swarm.task(container.taskId)!, state: 'failed' });
  ask(world);
  const writers = await writersAfter(world, STOP_GRACE_PERIOD_MS + OUTAGE_MS).finally(restore);
  expect(writers).to.deep.equal(['pg1']);
  heal();
  container.kill();
  world.swarm.setNode('n1', { availability: 'active' });
}

const markDrained = ({ swarm }: World): void => swarm.setNode('n1', { availability: 'drain' });

const survivesFalseExit =
  (ask: (world: World) => void): Script =>
  async (world) => {
    world.node('n1').freezeOperator();
    // A streaming standby or an open connection would disprove the report, so both are removed.
    const heal = isolatePrimary(world, ['peers', 'replication']);
    await world.scheduler.runFor(40_000);
    await expectFalseExitIgnored(world, ask);
    heal();
  };

/** The operator leads on n2 and hears only pg2, while pg3 keeps extending the primary's lease. */
const survivesFalseExitBesideSilentStandby: Script = async (world) => {
  for (const node of ['n1', 'n3']) world.node(node).freezeOperator();
  await world.scheduler.runFor(30_000);
  const heals = [
    world.network.cut({ channels: ['peers', 'replication'], from: 'n1', to: 'n2' }),
    world.network.cut({ channels: ['peers', 'replication'], from: 'n2', to: 'n1' }),
    world.network.cut({ channels: ['control'], from: 'n3', to: null }),
    world.network.cut({ channels: ['control'], from: null, to: 'n3' }),
  ];
  await world.scheduler.runFor(10_000);
  await expectFalseExitIgnored(world, markDrained);
  for (const heal of heals) heal();
};

/** Drains the primary's node while no standby qualifies for a switchover. */
const failsOverAfterGracePeriod =
  (silentNodes: readonly string[]): Script =>
  async (world) => {
    world.changeSpec((spec) => ({ ...spec, switchover: { ...spec.switchover, lagBytesMax: -1 } }));
    for (const node of silentNodes) world.node(node).crash();
    await world.scheduler.runFor(20_000);
    world.node('n1').drain();
    expect(await writersAfter(world, OUTAGE_MS)).to.deep.equal([]);
    expect(await writersAfter(world, OUTAGE_MS)).to.deep.equal(['pg2']);
    world.node('n1').fill();
    for (const node of silentNodes) world.node(node).boot();
  };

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

/** The primary is isolated before it can learn that self-renewal has been revoked. */
const addManagerAndIsolate: Script = async (world) => {
  world.node('n1').freezeOperator();
  await world.scheduler.runFor(15_000);
  const heal = isolatePrimary(world, ['control', 'peers', 'replication']);
  world.setManagers(THREE);
  expect(await writersAfter(world, OUTAGE_MS)).to.deep.equal(['pg1']);
  heal();
};

/** `--force-new-cluster` discards an entry if the manager did not learn that it was committed. */
const discardActivation: Script = async (world) => {
  const earlier: ClusterState[] = [];
  world.listen((event) => {
    if (event.kind === 'state' && stageOf(world) === 'active') earlier.push(event.before!);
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

/** The model of the watchdog kills only PostgreSQL. The real one kills the manager 1 s later. */
function hangInstanceManager(world: World): void {
  const { container } = world.node('n1');
  container?.manager.freeze();
  world.listen(({ kind }) => {
    if (kind === 'not-writable') world.scheduler.after(1_000, () => container?.kill());
  });
}

const failsOverAfter =
  (fault: (world: World) => void): Script =>
  async (world) => {
    expect(stageOf(world)).to.equal('active');
    fault(world);
    expect(await writersAfter(world, 12_000)).to.deep.equal(['pg2']);
  };

const SCENARIOS: readonly (readonly [string, Script, Partial<RunOptions>?])[] = [
  ["never stops while the standby's node fails and returns", loseStandbyNode, { invariant: 'L2' }],
  ["survives the standby's node on shared storage", loseStandbyNode, { storage: 'all' }],
  [
    "is replaced only on request after --force-new-cluster on the standby's node",
    forceNewClusterOnStandby,
  ],
  ['is not replaced if it is isolated while a manager is added', addManagerAndIsolate],
  [
    'is not replaced if the last write to the record is discarded',
    discardActivation,
    { managers: THREE },
  ],
  [
    'is replaced if its container exits',
    failsOverAfter((world) => world.node('n1').container?.kill()),
    { synchronous: PREFERRED },
  ],
  [
    'keeps its role if its container exits, because an asynchronous primary cannot be ruled out',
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
    'is replaced after its grace period if a drain allows no switchover',
    failsOverAfterGracePeriod([]),
  ],
  [
    'is replaced after its grace period if one of two standbys is silent',
    failsOverAfterGracePeriod(['n3']),
    THREE_SERVERS,
  ],
  [
    'is not replaced if its exit is reported wrongly during a drain',
    survivesFalseExit(markDrained),
  ],
  [
    'is not replaced if its exit is reported wrongly while one of two standbys is silent',
    survivesFalseExitBesideSilentStandby,
    THREE_SERVERS,
  ],
  [
    'is not replaced if its exit is reported wrongly during a promotion request',
    survivesFalseExit((world) => requestPromotion(world, { primaryIsDead: false })),
  ],
  [
    'is replaced after a confirmation if its container is killed on a drained node',
    async (world) => {
      world.node('n1').drain();
      world.node('n1').container?.kill();
      expect(await writersAfter(world, 12_000)).to.deep.equal([]);
      requestPromotion(world, { primaryIsDead: true });
      expect(await writersAfter(world, 12_000)).to.deep.equal(['pg2']);
      world.node('n1').fill();
    },
  ],
  [
    'is replaced if its disk hangs',
    async (world) => {
      for (const server of ['pg1', 'pg2']) world.postgresOf(server)!.disk.isProbed = true;
      await world.scheduler.runFor(20_000);
      const { disk } = world.postgresOf('pg1')!;
      disk.state = 'hung';
      expect(await writersAfter(world, 30_000)).to.deep.equal(['pg2']);
      disk.state = 'ok';
    },
    { synchronous: PREFERRED },
  ],
  [
    'keeps its role if its container exits after writing in isolation',
    async (world) => {
      world.node('n1').freezeOperator();
      await world.scheduler.runFor(15_000);
      const heal = isolatePrimary(world, ['control', 'peers', 'replication']);
      await world.scheduler.runFor(20_000);
      world.node('n1').container?.kill();
      await world.scheduler.runFor(10_000);
      heal();
      expect(await writersAfter(world, 15_000)).to.deep.equal(['pg1']);
    },
  ],
  [
    'is replaced if its instance manager hangs',
    failsOverAfter(hangInstanceManager),
    { synchronous: PREFERRED },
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
    'passes self-renewal on in a switchover',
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
    'does not renew its own lease while the Swarm leadership is moved',
    async (world) => {
      world.swarm.setNode('n3', {
        labels: { [SWARM_LEADERSHIP_TRANSFER_LABEL]: 'moving 2026-01-01' },
      });
      world.setManagers(TWO);
      await world.scheduler.runFor(OUTAGE_MS);
      expect(stageOf(world)).to.equal(undefined);
    },
    { managers: THREE },
  ],
  [
    'stops on reaching its successor if it was wrongly declared dead',
    async (world) => {
      isolatePrimary(world, ['raft', 'control', 'replication']);
      const healPeers = isolatePrimary(world, ['peers']);
      world.setManagers(['n2']);
      await world.scheduler.runFor(OUTAGE_MS);
      declarePrimaryDead(world);
      expect(await writersAfter(world, 10_000)).to.have.members(['pg1', 'pg2']);
      healPeers();
      expect(await writersAfter(world, 8_000)).to.deep.equal(['pg2']);
    },
    { invariant: 'S2' },
  ],
];

const { nextSelfRenewalStage } = selfRenewalModule;
const skipAnnouncement: typeof nextSelfRenewalStage = (view, recorded) => {
  const stage = nextSelfRenewalStage(view, recorded);
  return stage === 'announced' ? 'active' : stage;
};

const MUTANTS: readonly (readonly [
  string,
  string,
  () => () => void,
  Script,
  Partial<RunOptions>?,
])[] = [
  [
    'L2',
    'the primary never renews its own lease',
    () => replaced(selfRenewalModule, { nextSelfRenewalStage: () => undefined }),
    loseStandbyNode,
    { invariant: 'L2' },
  ],
  [
    'S1',
    'lease expiry counts as proof',
    () => replaced(selfRenewalModule, { isSelfRenewalPossible: () => false }),
    forceNewClusterOnStandby,
  ],
  [
    'S1',
    'the revocation is not confirmed',
    () => replaced(contractModule, { isLeaseContractAcknowledged: () => true }),
    addManagerAndIsolate,
  ],
  [
    'S1',
    'self-renewal is not announced first',
    () => replaced(selfRenewalModule, { nextSelfRenewalStage: skipAnnouncement }),
    discardActivation,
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

  for (const [managers, mode, synchronous, keepsWriting] of [
    [TWO, 'automatic', null, true],
    [TWO, 'automatic', PREFERRED, false],
    [['n1'], 'automatic', PREFERRED, true],
    [['n2'], 'automatic', null, false],
    [['n2'], 'manual', null, true],
    [['n2'], 'manual', PREFERRED, false],
  ] as const) {
    const replication = synchronous === null ? 'asynchronous' : 'synchronous';
    it(`loses n2 as predicted (managers ${managers.join(', ')}; ${mode}; ${replication})`, async () => {
      expect(await play(checkPrediction(mode, keepsWriting), { managers, synchronous })).to.equal(
        null,
      );
    });
  }
});
