/** Directed scenarios with faulty data disks, and mutants that each scenario must detect. */
import { expect } from 'chai';
import sinon from 'sinon';
import * as diskFailure from '../../src/core/availability/failover/disk-failure';
import * as promotion from '../../src/core/reconcile/rules/promotion';
import * as diskHealth from '../../src/core/swarm/servers/disk-health';
import * as slowStandbys from '../../src/core/availability/replication/slow-standbys';
import { type Spec } from '../../src/core/model/spec/spec';
import { runSeed, type RunOptions } from './run';
import { type SimDisk } from './world/disk';
import { type World } from './world/world';

interface Scenario {
  readonly options?: Partial<RunOptions>;
  readonly failover?: Partial<Spec['failover']>;
  /** The disk's state, with the start and end of the fault in seconds. */
  readonly faults: Readonly<Record<string, readonly [SimDisk['state'], number, number]>>;
  /** The latency of the primary's probe. */
  readonly probeMs?: number;
  /** The servers that may be the primary afterwards. */
  readonly primary: readonly string[];
  readonly maxDowntimeMs?: number;
}

const REQUIRED = { mode: 'any', number: 1, durability: 'required' } as const;
const PAIR = { servers: 2, synchronous: { ...REQUIRED, durability: 'preferred' } } as const;
const HUNG_PRIMARY = { pg1: ['hung', 0, 40] } as const;
const REPLACED = { primary: ['pg2', 'pg3'], maxDowntimeMs: 25_000 };
const KEPT = { primary: ['pg1'] };
const SEEDS = Number(process.env['PGSWARM_DISK_SEEDS'] ?? 1);

const SCENARIOS = {
  'a frozen primary is replaced': { faults: { pg1: ['frozen', 0, 40] }, ...REPLACED },
  'a hung primary of a pair is replaced': { options: PAIR, faults: HUNG_PRIMARY, ...REPLACED },
  'an asynchronous primary is replaced': {
    options: { synchronous: false },
    faults: HUNG_PRIMARY,
    ...REPLACED,
  },
  'a primary on shared storage is replaced': {
    options: { storage: 'all' },
    faults: HUNG_PRIMARY,
    ...REPLACED,
  },
  'I/O errors cause a fast failover': {
    faults: { pg1: ['failing', 0, 20] },
    ...REPLACED,
    maxDowntimeMs: 3000,
  },
  'the disk returns during the failover': {
    faults: { pg1: ['hung', 0, 18] },
    ...REPLACED,
    primary: ['pg1', 'pg2', 'pg3'],
  },
  'a short stall is tolerated': { faults: { pg1: ['hung', 0, 14] }, ...KEPT },
  'a slow disk is tolerated': {
    faults: { pg1: ['ok', 0, 40] },
    probeMs: 35_000,
    ...KEPT,
    maxDowntimeMs: 1000,
  },
  'a stall of all disks is tolerated': {
    faults: { pg1: ['hung', 0, 40], pg2: ['hung', 0, 30], pg3: ['frozen', 0, 32] },
    ...KEPT,
  },
  'a primary that stays hung after all disks stalled is replaced': {
    options: PAIR,
    faults: { pg1: ['frozen', 0, 60], pg2: ['frozen', 0, 20] },
    primary: ['pg2'],
    maxDowntimeMs: 45_000,
  },
  'a wait for a synchronous standby is tolerated': {
    options: { servers: 2 },
    faults: { pg2: ['frozen', 0, 40] },
    ...KEPT,
  },
  'a frozen standby stops blocking commits': {
    options: PAIR,
    faults: { pg2: ['frozen', 0, 40] },
    ...KEPT,
    maxDowntimeMs: 3_000,
  },
  'a frozen standby is passed over': {
    faults: { pg2: ['frozen', 0, 60], pg1: ['failing', 30, 50] },
    primary: ['pg3'],
  },
  'a longer timeout applies': {
    failover: { diskTimeoutMs: 45_000 },
    faults: HUNG_PRIMARY,
    ...KEPT,
  },
  'a timeout of zero disables failover': {
    failover: { diskTimeoutMs: 0 },
    faults: HUNG_PRIMARY,
    ...KEPT,
  },
  'manual mode disables failover': { failover: { mode: 'manual' }, faults: HUNG_PRIMARY, ...KEPT },
} satisfies Readonly<Record<string, Scenario>>;

async function scheduleFaults(world: World, scenario: Scenario): Promise<void> {
  const { scheduler } = world;
  world.changeSpec((spec) => ({ ...spec, failover: { ...spec.failover, ...scenario.failover } }));
  for (const { name } of world.spec.servers) world.postgresOf(name)!.disk.isProbed = true;
  await scheduler.runFor(8000);
  world.postgresOf('pg1')!.disk.probeMs = scenario.probeMs ?? 1;
  for (const [server, [state, from, to]] of Object.entries(scenario.faults)) {
    const { disk } = world.postgresOf(server)!;
    scheduler.after(from * 1000, () => (disk.state = state));
    scheduler.after(to * 1000, () => (disk.state = 'ok'));
  }
}

/** Returns the deviations from the expected result. All invariants are checked as well. */
async function run(scenario: Scenario, seed: number): Promise<readonly string[]> {
  const problems: string[] = [];
  const prelude = async (world: World): Promise<void> => {
    await scheduleFaults(world, scenario);
    let committedAtMs = world.scheduler.nowMs;
    let downtimeMs = 0;
    world.listen((event, atMs) => {
      downtimeMs = Math.max(downtimeMs, atMs - committedAtMs);
      if (event.kind === 'acknowledged') committedAtMs = atMs;
      if (event.kind === 'not-writable' && scenario.primary === KEPT.primary) {
        problems.push('primary stopped');
      }
    });
    const endSeconds = Math.max(...Object.values(scenario.faults).map(([, , to]) => to));
    await world.scheduler.runFor((endSeconds + 10) * 1000);
    if (!scenario.primary.includes(world.state?.primary ?? '')) problems.push('wrong primary');
    if (downtimeMs > (scenario.maxDowntimeMs ?? Infinity)) {
      problems.push(`downtime of ${Math.round(downtimeMs)} ms`);
    }
  };
  const defaults = { servers: 3, synchronous: REQUIRED, ttlMs: 5000, trace: null } as const;
  const { violation } = await runSeed(seed, {
    ...defaults,
    ...scenario.options,
    prelude,
    faults: [],
    faultsMs: 0,
  });
  return violation === null ? problems : [`${violation.invariant}: ${violation.what}`];
}

describe('simulated disk faults', function () {
  this.timeout(1_800_000);

  for (const [title, scenario] of Object.entries(SCENARIOS)) {
    it(title, async () => {
      for (let seed = 1; seed <= SEEDS; seed += 1) {
        expect(await run(scenario, seed), `seed ${seed}`).to.deep.equal([]);
      }
    });
  }

  it('all invariants hold in combination with random faults', async () => {
    const prelude = async (world: World): Promise<void> => {
      const random = world.random.fork('disks');
      const state = random.pick(['frozen', 'hung', 'failing'] as const);
      const faults = {
        [random.pick(['pg1', 'pg1', 'pg2'])]: [
          state,
          random.between(0, 10),
          random.between(15, 39),
        ] as const,
      };
      await scheduleFaults(world, { faults, primary: [] });
    };
    for (let seed = 1; seed <= 5 * SEEDS; seed += 1) {
      const { violation } = await runSeed(seed, {
        servers: null,
        storage: 'some',
        trace: null,
        prelude,
      });
      expect(violation, JSON.stringify(violation)).to.equal(null);
    }
  });
});

const { findConfirmedShutdownReport } = promotion;

const MUTANTS: readonly (readonly [string, keyof typeof SCENARIOS, string, () => unknown])[] = [
  [
    'disk faults are ignored',
    'a frozen primary is replaced',
    'downtime',
    () => sinon.stub(diskHealth, 'findDiskFault').returns(null),
  ],
  [
    'the timeout is ignored',
    'a short stall is tolerated',
    'primary stopped',
    () => sinon.stub(diskFailure, 'findDiskFailoverBlocker').returns(null),
  ],
  [
    'the timeout does not restart when a standby recovers',
    'a stall of all disks is tolerated',
    'primary stopped',
    () =>
      sinon
        .stub(diskFailure, 'findDiskFailoverBlocker')
        .callsFake((_, { stateAgeMs }) => (stateAgeMs < 15_000 ? 'too early' : null)),
  ],
  [
    'a stalled standby stays synchronous',
    'a frozen standby stops blocking commits',
    'downtime',
    () => sinon.stub(slowStandbys, 'reportSlowStandbys').returns({}),
  ],
  [
    'a stalled primary is assumed to have stopped',
    'a frozen primary is replaced',
    'S1',
    () =>
      sinon
        .stub(promotion, 'findConfirmedShutdownReport')
        .returns({ state: 'stopped', control: null, standbySignal: false }),
  ],
  [
    'an exit counts only with readable control data',
    'I/O errors cause a fast failover',
    'downtime',
    () =>
      sinon
        .stub(promotion, 'findConfirmedShutdownReport')
        .callsFake((from, change) =>
          from?.report?.postgres.state === 'stopped'
            ? findConfirmedShutdownReport(from, change)
            : null,
        ),
  ],
];

describe('mutated handling of disk faults', function () {
  this.timeout(1_800_000);

  afterEach(() => sinon.restore());

  for (const [defect, scenario, problem, install] of MUTANTS) {
    it(`is caught when ${defect}`, async () => {
      install();
      expect((await run(SCENARIOS[scenario], 1)).join()).to.include(problem);
    });
  }
});
