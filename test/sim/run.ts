/**
 * Runs one seed: creates a cluster, injects faults, heals them and waits for the cluster to
 * converge.
 */
import { type ServerSpec, type Spec } from '../../src/core/model/spec/spec';
import { Random } from './kernel/random';
import { installVirtualTime } from './kernel/virtual-time';
import { type Checker } from './checkers/checker';
import { Durability } from './checkers/durability';
import { Fitness } from './checkers/fitness';
import { Freshness } from './checkers/freshness';
import { LastCopy } from './checkers/last-copy';
import { MaxLag } from './checkers/max-lag';
import { NoLoss } from './checkers/no-loss';
import { Paused } from './checkers/pause';
import { missing } from './checkers/recovery';
import { SavedWal } from './checkers/saved-wal';
import { SharedData } from './checkers/shared-data';
import { SinglePrimary } from './checkers/single-primary';
import { Steadiness } from './checkers/steadiness';
import { Subscribers } from './checkers/subscribers';
import { Terms } from './checkers/terms';
import {
  setDelayedStandby,
  planFaults,
  someTtlMs,
  SYNCHRONOUS,
  type Heal,
  type PlannedFault,
} from './faults';
import { installDiffCache, installProbe, observeDecisions } from './probe';
import { installExchange } from './world/exchange';
import {
  onSharedStorage,
  replicationOf,
  World,
  type SynchronousSetting,
  type Tracer,
} from './world/world';
import { ReportedLoss } from './checkers/reported-loss';
import { NoFalseRollback } from './checkers/rollbacks';
import { drawLargeLayout, isLargeSeed } from './large';
import { lowerCommitDefault, overrideSynchronousStandbys } from './override';

export interface RunOptions {
  /** The number of servers; null lets the seed choose. */
  readonly servers: 2 | 3 | 4 | 5 | null;
  readonly trace: Tracer | null;
  /** The faults to choose from. By default, all faults are used. */
  readonly faults?: readonly string[];
  /** Overrides the seed's replication mode; null omits the setting. */
  readonly synchronous?: SynchronousSetting;
  /** Overrides the seed's lease duration. */
  readonly ttlMs?: number;
  /** Which seeds use shared storage. By default, none do. */
  readonly storage?: 'some' | 'all';
  /** The length of the fault injection period. The default is 40 s. */
  readonly faultsMs?: number;
  /** Runs once the cluster has started, before any random faults. */
  readonly prelude?: (
    world: World,
    fail: (invariant: string, what: string) => void,
  ) => Promise<void>;
  readonly nodes?: readonly string[] | undefined;
  /** The nodes that are managers; `some` gives some seeds a small Swarm. By default, all are. */
  readonly managers?: readonly string[] | 'some';
  /** Restricts checking to this invariant. */
  readonly invariant?: string;
}

export interface Violation {
  readonly seed: number;
  readonly atMs: number;
  readonly invariant: string;
  readonly what: string;
}

export interface Outcome {
  readonly violation: Violation | null;
  readonly events: number;
  readonly simulatedMs: number;
  readonly faults: readonly string[];
}

const SETTLE_MAX_MS = 60_000;
const SAFETY_MS = 40_000;
/** Allows for a Raft election, an operator takeover, a lease expiry and a rejoin, plus a margin. */
const LIVENESS_MAX_MS = 120_000;
/** Allows for a standby to retry a failed upstream after one minute, and again after two. */
const TREE_MAX_MS = 300_000;
const LOOK_MS = 500;
const LATE_SHARE = 0.4;
/** About three seconds of simulated writes. No run writes enough to exceed the default limit. */
export const SMALL_MAX_LAG_BYTES = 4096;
const SMALL_MAX_LAG_SHARE = 0.3;
const SMALL_SWARM_SHARE = 0.15;
const OVERRIDE_SHARE = 0.1;
const OVERRIDES = [
  ['override', overrideSynchronousStandbys],
  ['commit default', lowerCommitDefault],
] as const;
const SHARED_SHARE = 0.15;
/** The replication topologies to choose from. Most have no cascading standbys. */
const TREES: readonly Readonly<Record<string, Pick<ServerSpec, 'upstream'>>>[] = [
  {},
  {},
  {},
  { pg3: { upstream: 'pg2' } },
  { pg3: { upstream: 'pg2' }, pg2: { upstream: 'pg1' } },
];

let isInstalled = false;

/** Installs the simulation hooks once per process. */
export function install(): void {
  if (isInstalled) return;
  isInstalled = true;
  installVirtualTime();
  installExchange();
  installProbe();
  installDiffCache();
}

/** From this seed on, every cluster begins with the default of `replication.synchronous`. */
export const FIRST_DEFAULT_SEED = 20_000_000;

export async function runSeed(seed: number, options: RunOptions): Promise<Outcome> {
  const isLarge = options.servers === null && isLargeSeed(seed);
  const layout = isLarge ? { ...options, ...drawLargeLayout(seed) } : options;
  return await runCluster(
    seed,
    seed >= FIRST_DEFAULT_SEED ? { ...layout, synchronous: null } : layout,
  );
}

async function runCluster(seed: number, options: RunOptions): Promise<Outcome> {
  install();
  const random = new Random(seed).fork('plan');
  // Capturing stack traces for the many expected errors would dominate the run time.
  Error.stackTraceLimit = options.trace === null ? 0 : 20;
  const world = new World({
    seed,
    spec: specFor(random, options),
    managers: managersFor(seed, options),
    nodes: options.nodes,
    trace: options.trace,
  });
  observeDecisions((node, situation, decision) =>
    world.happen({ kind: 'decided', node, situation, decision }),
  );
  let violation: Violation | null = null;
  let longestMs = world.spec.failover.ttlMs;
  const fail = (invariant: string, what: string): void => {
    if (options.invariant !== undefined && options.invariant !== invariant) return;
    violation ??= { seed, atMs: Math.round(world.scheduler.nowMs), invariant, what };
    world.trace('VIOLATION', () => `${invariant}: ${what}`);
    world.scheduler.stop();
  };
  const checkers = checkersOf(world, options.invariant === 'L2');
  world.listen((happening, atMs) => {
    if (happening.kind === 'spec') {
      longestMs = Math.max(longestMs, happening.record.spec.failover.ttlMs);
    }
    for (const checker of checkers) {
      const what = checker.see(happening, atMs);
      if (what !== null) fail(checker.invariant, what);
    }
  });

  await waitForConvergence(world, SETTLE_MAX_MS, (what) =>
    fail('L1', `the cluster did not start: ${what}`),
  );
  await options.prelude?.(world, fail);
  const faultsMs = options.faultsMs ?? SAFETY_MS;
  const planned = faultsMs === 0 ? [] : planFaults(random, faultsMs, options.faults ?? null);
  if (options.faults === undefined) scheduleDelayedStandby(world, random.fork('late'));
  await injectFaults(world, random, { planned, forMs: faultsMs });
  if (options.invariant === undefined || options.invariant === 'L1') {
    await recover(world, longestMs, (what) => fail('L1', what));
    for (const [name, weaken] of options.faults === undefined ? OVERRIDES : []) {
      if (!random.fork(name).chance(OVERRIDE_SHARE)) continue;
      await weaken(world, random);
      await recover(world, longestMs, (what) => fail('L1', what));
    }
  }
  observeDecisions(null);
  const { eventsRun: events, nowMs: simulatedMs } = world.scheduler;
  const faults = planned.map(({ fault }) => fault.name);
  return { violation, events, simulatedMs, faults };
}

export const checkersOf = (world: World, isOnlyBusy: boolean): readonly Checker[] => [
  ...(isOnlyBusy ? [new Steadiness(world)] : []),
  new SinglePrimary(world),
  new Terms(),
  new NoFalseRollback(),
  new Durability(world),
  new NoLoss(),
  new LastCopy(world),
  new ReportedLoss(),
  new Fitness(world),
  new MaxLag(world),
  new Subscribers(world),
  new Paused(),
  new Freshness(),
  ...(world.spec.sharedStorage === undefined ? [] : [new SharedData(world), new SavedWal(world)]),
];

async function recover(world: World, ttlMs: number, fail: (what: string) => void): Promise<void> {
  // A server that gave a promise or restarted must first wait for one lease duration.
  const hasTree = world.spec.servers.some(({ upstream }) => upstream !== undefined);
  await waitForConvergence(world, LIVENESS_MAX_MS + 2 * ttlMs + (hasTree ? TREE_MAX_MS : 0), fail);
}

async function waitForConvergence(
  world: World,
  maxMs: number,
  fail: (what: string) => void,
): Promise<void> {
  const endMs = world.scheduler.nowMs + maxMs;
  const changes = world.state?.changes ?? 0;
  for (;;) {
    const what = missing(world);
    if (what === null || world.scheduler.isStopped) return;
    if (world.scheduler.nowMs >= endMs) {
      fail(what);
      return;
    }
    retryHeldSwitchover(world, changes);
    await world.scheduler.runFor(LOOK_MS);
  }
}

/**
 * Acts as the user who must approve a switchover whose last attempt interrupted writes. An attempt
 * that began after the faults were healed has no excuse, so it stays held and fails the check.
 */
function retryHeldSwitchover(world: World, changesWhenHealed: number): void {
  const { abortedSwitchover: refusal, changes = 0 } = world.state ?? {};
  if (refusal?.hasCausedDowntime !== true || changes > changesWhenHealed) return;
  world.changeState((state) => ({ ...state, abortedSwitchover: null }));
}

/**
 * In some three-server runs, temporarily makes pg3 a delayed standby unless it is the declared
 * primary.
 */
function scheduleDelayedStandby(world: World, random: Random): void {
  if (world.spec.servers.length < 3 || !random.chance(LATE_SHARE)) return;
  const beginMs = random.between(0, SAFETY_MS / 2);
  world.trace('fault', () => `pg3 becomes a delayed standby after ${Math.round(beginMs)} ms`);
  world.scheduler.after(beginMs, () => setDelayedStandby(world, true));
  world.scheduler.after(random.between(beginMs, SAFETY_MS), () => setDelayedStandby(world, false));
}

/** All faults are healed when this returns. */
async function injectFaults(
  world: World,
  random: Random,
  { planned, forMs: allMs }: { readonly planned: readonly PlannedFault[]; readonly forMs: number },
): Promise<void> {
  const open = new Set<Heal>();
  const beganMs = world.scheduler.nowMs;
  for (const { atMs, forMs, fault } of planned) {
    world.scheduler.after(atMs, () => {
      world.trace('fault', () => `begins: ${fault.name}, for ${Math.round(forMs)} ms`);
      const heal = fault.begin(world, random);
      const once = (): void => {
        if (!open.delete(once)) return;
        world.trace('fault', () => `ends: ${fault.name}`);
        heal();
      };
      open.add(once);
      world.scheduler.after(forMs, once);
    });
  }
  await world.scheduler.runUntil(beganMs + allMs);
  if (!world.scheduler.isStopped) for (const heal of [...open]) heal();
}

function managersFor(seed: number, { managers }: RunOptions): readonly string[] | undefined {
  if (managers !== 'some') return managers;
  const random = new Random(seed).fork('managers');
  if (!random.chance(SMALL_SWARM_SHARE)) return undefined;
  return random.chance(0.7) ? ['n1', 'n2'] : [random.pick(['n1', 'n2', 'n3'])];
}

export function specFor(random: Random, options: RunOptions): Spec {
  const { servers, ttlMs: length, synchronous: given, storage } = options;
  const count = servers ?? random.pick([2, 3] as const);
  const chosen = random.pick(SYNCHRONOUS);
  const synchronous = given === undefined ? chosen : given;
  const ttlMs = length ?? someTtlMs(random);
  const upstreams = count < 3 ? {} : random.fork('tree').pick(TREES);
  const isChosen = random.fork('storage').chance(SHARED_SHARE);
  const isShared = storage === 'all' || (storage === 'some' && isChosen);
  const hasSmallMaxLag =
    options.faults === undefined && random.fork('lag').chance(SMALL_MAX_LAG_SHARE);
  const spec: Spec = {
    cluster: 'orders',
    image: null,
    postgres: { version: 17, parameters: {}, hba: [], database: 'app', owner: 'app' },
    network: { subnet: '10.0.200.0/24' },
    primary: 'pg1',
    servers: Array.from({ length: count }, (_, index) => ({
      name: `pg${String(index + 1)}`,
      node: { hostname: `n${String(index + 1)}` },
      port: 5432,
      ...upstreams[`pg${String(index + 1)}`],
    })),
    switchover: { lagBytesMax: 16 * 1024 ** 2, timeoutMs: 10_000 },
    replication: replicationOf(synchronous),
    failover: {
      mode: 'automatic',
      ttlMs,
      lagBytesMax: hasSmallMaxLag ? SMALL_MAX_LAG_BYTES : 16 * 1024 ** 2,
      delayMs: 0,
      diskTimeoutMs: 15_000,
      priorities: {},
      failback: 'hold',
      failbackAfterMs: 300_000,
    },
    archive: { compression: 'zstd', timeoutMs: 300_000 },
    update: { primary: 'automatic' },
    backup: { retention: { keep: null, maxAgeMs: null }, schedules: [] },
    tls: { mode: 'offered' },
    deletionPolicy: 'retain',
  };
  return isShared ? onSharedStorage({ ...spec, sharedStorage: { path: '/mnt' } }) : spec;
}
