/**
 * The faults that the simulation injects. Starting a fault returns a function that heals it. That
 * function does nothing if recovery is automatic, as when Swarm restarts a killed process.
 */
import { MAX_LEASE_TTL_MS, requiredLeaseTtlMs } from '../../src/core/availability/failover/lease';
import { type ObservedTask } from '../../src/core/model/observation';
import { type DelayedStandbySpec, type SyncReplicationSpec } from '../../src/core/model/spec/spec';
import { beBusy } from './busy';
import { FULL_SIZE_TRAFFIC, OVERLAY_TRAFFIC, type Channel } from './kernel/network';
import { type Random } from './kernel/random';
import { type SimNode } from './world/node';
import { replicationOf, type World } from './world/world';

export interface Fault {
  readonly name: string;
  /** The relative probability of this fault. */
  readonly weight: number;
  /** The duration that the scenario needs. If absent, the duration is random. */
  readonly forMs?: number;
  readonly begin: (world: World, random: Random) => Heal;
}

export type Heal = () => void;

const NOTHING: Heal = () => undefined;

/** Picks a random node, with a bias toward the recorded primary's node. */
function someNode(world: World, random: Random): SimNode {
  const primary = world.state?.primary;
  const node = world.nodes.find(({ postgres }) => postgres?.server === primary);
  return node !== undefined && random.chance(0.5) ? node : random.pick(world.nodes);
}

const nodeOfServer = (world: World, random: Random): SimNode => {
  const node = someNode(world, random);
  return node.postgres === null ? random.pick(world.nodes.slice(0, 2)) : node;
};

const leadingNode = (world: World): SimNode | undefined =>
  world.nodes.find(({ operator }) => operator?.leadership.isLeading());

const primaryNode = (world: World): SimNode | undefined =>
  world.nodes.find(({ postgres }) => postgres?.server === world.state?.primary);

const standbyNodes = (world: World): readonly SimNode[] =>
  world.nodes.filter(({ postgres }) => postgres?.role === 'standby' && postgres.process !== null);

/** Returns the node's task, or null if the node's agent could not report it. */
const taskOn = (world: World, node: SimNode | undefined): ObservedTask | null =>
  node?.container == null || !world.raft.isServing(node.name)
    ? null
    : world.swarm.task(node.container.taskId);

function someStandby(world: World, random: Random): SimNode | null {
  const nodes = standbyNodes(world);
  return nodes.length === 0 ? null : random.pick(nodes);
}

/** Isolates a node from all others, in both directions. */
function cutOff(world: World, node: string): Heal {
  const heals = [
    world.network.cut({ channels: null, from: null, to: node }),
    world.network.cut({ channels: null, from: node, to: null }),
  ];
  world.raft.reconsider();
  return () => {
    for (const heal of heals) heal();
    world.raft.reconsider();
  };
}

const LONG_TTL_MS = 30_000;

const changeTtl = (world: World, ttlMs: number): void =>
  world.changeSpec((spec) => ({ ...spec, failover: { ...spec.failover, ttlMs } }));

const LOOK_MS = 5;
const PATIENCE_MS = 20_000;

/** Runs `act` as soon as the condition holds, unless the wait times out first. */
function once(world: World, isSo: () => boolean, act: () => void, leftMs = PATIENCE_MS): void {
  if (isSo()) act();
  else if (leftMs > 0) {
    world.scheduler.after(LOOK_MS, () => once(world, isSo, act, leftMs - LOOK_MS));
  }
}

/**
 * Obtains a long promise and then changes the contract: either a peer is added, or the lease is
 * shortened and the promising peer restarts.
 */
function changeAfterPromise(world: World): Heal {
  const { scheduler, spec } = world;
  const { ttlMs } = spec.failover;
  const hasThree = spec.servers.length === 3;
  const name = primaryNode(world)?.name ?? '';
  const heals: Heal[] = [];
  let isOver = false;
  const healAll = (): void => heals.splice(0).forEach((heal) => heal());
  const later = (delayMs: number, act: () => void): void =>
    void scheduler.after(delayMs, () => {
      if (!isOver) act();
    });
  const isBound = ({ state }: World): boolean =>
    state?.contract?.ttlMs === LONG_TTL_MS && state.contract.peers.length === 1;
  changeTtl(world, LONG_TTL_MS);
  if (hasThree) setDelayedStandby(world, true);
  const change = (): void => {
    healAll();
    if (hasThree) setDelayedStandby(world, false);
    else changeTtl(world, 4_000);
    const isChanged = (): boolean => !isBound(world);
    once(world, isChanged, () => {
      if (!hasThree) standbyNodes(world)[0]?.container?.kill();
      later(hasThree ? 300 : 6_000, () => heals.push(cutOff(world, name)));
    });
  };
  once(
    world,
    () => isBound(world),
    () => {
      const deaf = { channels: ['control'], from: null, to: name } as const;
      later(1_500, () => heals.push(world.network.cut(deaf)));
      later(3_700, change);
    },
  );
  return () => {
    isOver = true;
    healAll();
    changeTtl(world, ttlMs);
    if (hasThree) setDelayedStandby(world, false);
  };
}

/**
 * Partitions a group of nodes whose servers can still exchange promises. Their operators are
 * frozen, so the operator leader receives reports only from the other servers.
 */
function cutOffTogether(world: World, island: readonly SimNode[]): Heal {
  const both = (channels: readonly Channel[], one: string, other: string | null): Heal[] => [
    world.network.cut({ channels, from: one, to: other }),
    world.network.cut({ channels, from: other, to: one }),
  ];
  const others = world.nodes.filter((node) => !island.includes(node));
  const heals = island.flatMap((node) => {
    const operator = node.freezeOperator();
    return [
      ...both(['control'], node.name, null),
      ...others.flatMap(({ name }) => both(['peers', 'replication'], node.name, name)),
      () => operator?.thaw(),
    ];
  });
  return () => {
    for (const heal of heals) heal();
  };
}

const isAllStreaming = (world: World): boolean =>
  world.spec.servers.every(
    ({ name }) =>
      name === world.state?.primary || world.postgresOf(name)?.receiver?.isStreaming === true,
  );

function cutOffWithOne(world: World, random: Random): Heal {
  const [primary, standby] = [primaryNode(world), someStandby(world, random)];
  const isPossible = primary !== undefined && standby !== null && world.spec.servers.length > 2;
  return isPossible ? cutOffTogether(world, [primary, standby]) : NOTHING;
}

/** Crashes a standby and interrupts Raft, but only if the cluster is otherwise healthy. */
function loseWithLeader(world: World, random: Random): Heal {
  const standby = someStandby(world, random);
  const isQuiet =
    leadingNode(world) !== undefined &&
    isAllStreaming(world) &&
    world.nodes.every(({ container }) => container === null || container.isTold);
  if (standby === null || !isQuiet) return NOTHING;
  const heal = world.network.cut({ channels: ['raft'], from: null, to: null });
  standby.crash();
  return () => {
    heal();
    standby.boot();
    world.raft.reconsider();
  };
}

/**
 * After this time, an absent standby is no longer a peer, even if the operator leader has changed.
 */
const FORGOTTEN_MS = 80_000;

/**
 * The rejoin fault runs once per simulation, so that it never depends on a standby that has just
 * returned.
 */
const takenBack = new WeakSet<World>();

/** Makes a standby a peer again just before the operator's leadership expires. */
function takeBackWithLeader(world: World, random: Random): Heal {
  const standby = someStandby(world, random);
  const isReady = leadingNode(world) !== undefined && isAllStreaming(world);
  if (standby === null || !isReady || takenBack.has(world)) return NOTHING;
  takenBack.add(world);
  const heals: Heal[] = [];
  let isOver = false;
  standby.crash();
  world.scheduler.after(FORGOTTEN_MS, () => {
    if (isOver) return;
    standby.boot();
    once(
      world,
      () => isOver || standby.container?.isTold === true,
      () => {
        if (isOver || standby.postgres === null) return;
        // Delay streaming until the leadership has almost expired.
        standby.postgres.temper.readingMs = random.between(3_500, 6_000);
        heals.push(world.network.cut({ channels: ['raft'], from: null, to: null }));
      },
    );
  });
  return () => {
    isOver = true;
    for (const heal of heals) heal();
    world.raft.reconsider();
  };
}

/** Cuts a node's traffic in one or both directions, chosen at random. */
function cutNode(
  world: World,
  node: string,
  channels: readonly Channel[] | null,
  random: Random,
): Heal {
  const way = random.pick(['in', 'out', 'both', 'both', 'both'] as const);
  const heals = [
    ...(way === 'out' ? [] : [world.network.cut({ channels, from: null, to: node })]),
    ...(way === 'in' ? [] : [world.network.cut({ channels, from: node, to: null })]),
  ];
  world.raft.reconsider();
  world.trace('fault', () => `${node} is cut off (${channels?.join(', ') ?? 'all'}; ${way})`);
  return () => {
    for (const heal of heals) heal();
    world.raft.reconsider();
  };
}

/** The length of the delay is irrelevant, because no delayed standby may be relied on. */
const DELAYED: DelayedStandbySpec = {
  replication: 'streaming',
  hotStandby: true,
  applyDelayMs: 3_600_000,
};

/** Sets whether pg3 is a delayed standby. The declared primary is never delayed. */
export function setDelayedStandby(world: World, isLate: boolean): void {
  world.changeSpec((spec) => ({
    ...spec,
    servers: spec.servers.map(({ delayed: _, ...server }) =>
      !isLate || server.name !== 'pg3' || spec.primary === 'pg3'
        ? server
        : { ...server, delayed: DELAYED },
    ),
  }));
}

/** The shortest valid lease. */
const TTL_MIN_MS = requiredLeaseTtlMs(4_000);

/** Picks a valid lease duration, with a bias toward the default. */
export function someTtlMs(random: Random): number {
  if (random.chance(0.5)) return 5_000;
  const most = random.pick([10_000, 30_000, MAX_LEASE_TTL_MS]);
  return Math.round(random.between(TTL_MIN_MS, most));
}

/** The synchronous replication settings that a simulated spec can have. */
export const SYNCHRONOUS: readonly (SyncReplicationSpec | false)[] = [
  false,
  { mode: 'any', number: 1, durability: 'preferred' },
  { mode: 'any', number: 1, durability: 'required' },
  { mode: 'first', number: 1, durability: 'preferred' },
];

const fault = (name: string, weight: number, begin: Fault['begin']): Fault => ({
  name,
  weight,
  begin,
});

export const FAULTS: readonly Fault[] = [
  fault('postmaster killed', 2, (world, random) => {
    nodeOfServer(world, random).postgres?.killPostmaster();
    return NOTHING;
  }),
  fault('all of PostgreSQL killed', 1, (world, random) => {
    nodeOfServer(world, random).postgres?.kill('a fault');
    return NOTHING;
  }),
  fault('container killed', 2, (world, random) => {
    nodeOfServer(world, random).container?.kill();
    return NOTHING;
  }),
  fault('primary killed while a standby is frozen', 2, (world, random) => {
    const primary = world.nodes.find(({ postgres }) => postgres?.server === world.state?.primary);
    const others = world.nodes.filter((node) => node !== primary && node.container !== null);
    primary?.container?.kill();
    if (others.length === 0) return NOTHING;
    const node = random.pick(others);
    const { container } = node;
    node.freezeContainer();
    return () => {
      if (container !== null) node.thawContainer(container);
    };
  }),
  fault('primary killed while its standbys lag', 2, (world) => {
    const primary = world.nodes.find(({ postgres }) => postgres?.server === world.state?.primary);
    const standbys = world.nodes.flatMap(({ postgres }) => postgres ?? []);
    for (const { temper } of standbys) temper.flushMs = 1_000;
    world.scheduler.after(1_500, () => primary?.container?.kill());
    return () => {
      for (const { temper } of standbys) temper.flushMs = 0.3;
    };
  }),
  fault('container terminated', 1, (world, random) => {
    nodeOfServer(world, random).container?.terminate();
    return NOTHING;
  }),
  fault('watchdog killed', 1, (world, random) => {
    nodeOfServer(world, random).container?.killWatchdog();
    return NOTHING;
  }),
  fault('instance manager frozen', 3, (world, random) => {
    const manager = nodeOfServer(world, random).container?.manager;
    manager?.freeze();
    return () => manager?.thaw();
  }),
  fault('container frozen', 2, (world, random) => {
    const node = nodeOfServer(world, random);
    const { container } = node;
    if (container === null) return NOTHING;
    node.freezeContainer();
    return () => node.thawContainer(container);
  }),
  fault('node frozen', 2, (world, random) => {
    const node = someNode(world, random);
    node.freeze();
    return () => node.thaw();
  }),
  fault('node suspended', 2, (world, random) => {
    const node = someNode(world, random);
    node.suspend();
    return () => node.resume();
  }),
  fault('container exit falsely reported', 2, (world) => {
    const node = world.nodes.find(({ postgres }) => postgres?.server === world.state?.primary);
    const { container } = node ?? {};
    const task = taskOn(world, node);
    if (task === null) return NOTHING;
    world.swarm.setTask({ ...task, state: 'failed', error: 'task: non-zero exit (137)' });
    // Healing kills the container that was wrongly reported as exited.
    return () => container?.kill();
  }),
  fault('running primary replaced without a standby being notified', 2, (world, random) => {
    const primary = primaryNode(world);
    const task = taskOn(world, primary);
    if (primary === undefined || task === null) return NOTHING;
    const heals = [cutNode(world, primary.name, ['control'], random)];
    let isOver = false;
    world.swarm.setTask({ ...task, state: 'failed', error: 'task: non-zero exit (137)' });
    once(
      world,
      () => isOver || world.state?.change?.phase === 'promoting',
      () => {
        if (isOver) return;
        const to = world.state?.primary;
        const other = standbyNodes(world).find(({ postgres }) => postgres?.server !== to);
        const manager = other?.container?.manager;
        manager?.freeze();
        heals.push(() => manager?.thaw());
      },
    );
    return () => {
      isOver = true;
      for (const heal of heals) heal();
      primary.container?.kill();
    };
  }),
  fault('primary killed while the most advanced standby restarts', 2, (world, random) => {
    const primary = primaryNode(world);
    const furthest = someStandby(world, random)?.postgres;
    const others = standbyNodes(world).flatMap(({ postgres }) => postgres ?? []);
    const slow = others.filter((postgres) => postgres !== furthest);
    for (const { temper } of slow) temper.flushMs = 3_000;
    if (furthest != null) furthest.temper.readingMs = 8_000;
    world.scheduler.after(1_500, () => furthest?.killPostmaster());
    world.scheduler.after(1_500 + random.between(500, 3_000), () => primary?.container?.kill());
    return () => {
      for (const { temper } of slow) temper.flushMs = 0.3;
      if (furthest != null) furthest.temper.readingMs = 300;
    };
  }),
  {
    name: 'peers have promised, a contract changes, and the primary is cut off',
    weight: 2,
    forMs: 25_000,
    begin: (world) => (primaryNode(world) === undefined ? NOTHING : changeAfterPromise(world)),
  },
  {
    name: 'primary and one of its standbys cut off together',
    weight: 2,
    forMs: 20_000,
    begin: cutOffWithOne,
  },
  {
    name: 'standby fails without an operator leader',
    weight: 2,
    forMs: 20_000,
    begin: loseWithLeader,
  },
  {
    name: 'standby rejoins without an operator leader',
    // This fault runs only when selected explicitly, because it takes longer than the others.
    weight: 0,
    forMs: 105_000,
    begin: takeBackWithLeader,
  },
  fault('standby restarts with a long WAL replay', 3, (world, random) => {
    const standbys = world.nodes.filter(({ postgres }) => postgres?.role === 'standby');
    const { postgres } = standbys.length === 0 ? { postgres: null } : random.pick(standbys);
    if (postgres === null) return NOTHING;
    postgres.temper.readingMs = random.between(1_000, 8_000);
    postgres.killPostmaster();
    return () => {
      postgres.temper.readingMs = 300;
    };
  }),
  fault('machines are very busy', 2, (world, random) =>
    beBusy(world, random, random.between(200, 3_000)),
  ),
  {
    name: 'machines are busy',
    // This fault runs only when selected explicitly, to verify that it has no effect.
    weight: 0,
    forMs: 60_000,
    begin: (world, random) => beBusy(world, random, 1_200),
  },
  fault('node killed', 3, (world, random) => {
    const node = someNode(world, random);
    node.crash();
    return () => node.boot();
  }),
  fault('node isolated', 4, (world, random) =>
    cutNode(world, someNode(world, random).name, null, random),
  ),
  fault('server cut off from the operators', 3, (world, random) => {
    const { name } = nodeOfServer(world, random);
    return cutNode(world, name, ['control'], random);
  }),
  fault('server cut off from the others', 3, (world, random) => {
    const { name } = nodeOfServer(world, random);
    return cutNode(world, name, ['replication', 'peers'], random);
  }),
  fault('primary cut off from the operators and from one standby', 3, (world, random) => {
    const primary = world.nodes.find(({ postgres }) => postgres?.server === world.state?.primary);
    const others = world.nodes.filter((node) => node !== primary && node.postgres !== null);
    if (primary === undefined || others.length === 0) return NOTHING;
    const heals = [
      cutNode(world, primary.name, ['control'], random),
      world.network.cut({
        channels: ['replication'],
        from: primary.name,
        to: random.pick(others).name,
      }),
    ];
    return () => {
      for (const heal of heals) heal();
    };
  }),
  fault('peers unreachable', 1, (world, random) => {
    const { name } = nodeOfServer(world, random);
    return cutNode(world, name, ['peers', 'control'], random);
  }),
  fault('replication cut', 2, (world, random) => {
    const { name } = nodeOfServer(world, random);
    return cutNode(world, name, ['replication'], random);
  }),
  fault('overlay fails on a node', 3, (world, random) => {
    const { name } = (random.chance(0.5) ? leadingNode(world) : null) ?? someNode(world, random);
    return cutNode(world, name, random.pick([OVERLAY_TRAFFIC, FULL_SIZE_TRAFFIC]), random);
  }),
  fault('overlay fails on a link', 2, (world, random) => {
    const [from = '', to = ''] = random.shuffled(world.nodes).map(({ name }) => name);
    const channels = random.pick([OVERLAY_TRAFFIC, FULL_SIZE_TRAFFIC]);
    return world.network.cut({ channels, from, to });
  }),
  fault('overlay fails everywhere', 1, (world) =>
    world.network.cut({ channels: OVERLAY_TRAFFIC, from: null, to: null }),
  ),
  fault('manager cut off from Raft', 2, (world, random) =>
    cutNode(world, someNode(world, random).name, ['raft'], random),
  ),
  fault('operator leader cut off from Raft', 2, (world, random) => {
    const { name } = leadingNode(world) ?? someNode(world, random);
    return cutNode(world, name, ['raft'], random);
  }),
  fault('Swarm without quorum', 2, (world) => {
    const heal = world.network.cut({ channels: ['raft'], from: null, to: null });
    world.raft.reconsider();
    return () => {
      heal();
      world.raft.reconsider();
    };
  }),
  fault('an operator killed', 2, (world, random) => {
    someNode(world, random).killOperator();
    return NOTHING;
  }),
  fault('all operators killed', 2, (world) => {
    for (const node of world.nodes) node.killOperator();
    return NOTHING;
  }),
  fault('operator leader frozen', 3, (world) => {
    const process = leadingNode(world)?.freezeOperator() ?? null;
    return () => process?.thaw();
  }),
  fault('operator leader terminated', 1, (world) => {
    leadingNode(world)?.terminateOperator();
    return NOTHING;
  }),
  fault('primary cut off while the operator leader exits', 1, (world, random) => {
    const primary = world.nodes.find(({ postgres }) => postgres?.server === world.state?.primary);
    const leader = leadingNode(world);
    if (primary === undefined || leader === primary) return NOTHING;
    world.scheduler.after(random.between(0, 1_000), () => leader?.terminateOperator());
    return cutNode(world, primary.name, null, random);
  }),
  fault('store responses lost', 2, (world) => {
    world.raft.answerLoss = 0.3;
    return () => {
      world.raft.answerLoss = 0;
    };
  }),
  fault('slow and lossy network', 3, (world, random) => {
    world.network.weather = { delayMs: random.between(5, 150), loss: random.between(0, 0.3) };
    return () => {
      world.network.weather = null;
    };
  }),
  fault('slow disk of a standby', 2, (world, random) => {
    const standbys = world.nodes.filter(({ postgres }) => postgres?.role === 'standby');
    const temper = standbys.length === 0 ? undefined : random.pick(standbys).postgres?.temper;
    if (temper === undefined) return NOTHING;
    temper.flushMs = random.between(50, 2_000);
    return () => {
      temper.flushMs = 0.3;
    };
  }),
  fault('PostgreSQL does not stop', 2, (world, random) => {
    const temper = nodeOfServer(world, random).postgres?.temper;
    if (temper === undefined) return NOTHING;
    temper.isStuck = true;
    temper.recoveryMs = random.between(150, 5_000);
    return () => {
      temper.isStuck = false;
      temper.recoveryMs = 150;
    };
  }),
  fault('volume full', 1, (world, random) => {
    const { postgres } = nodeOfServer(world, random);
    if (postgres === null) return NOTHING;
    postgres.temper.isDiskFull = true;
    postgres.kill('PANIC: No space left on device');
    return () => {
      postgres.temper.isDiskFull = false;
    };
  }),
  fault('wall clock set', 1, (world, random) => {
    someNode(world, random).clock.jumpWall(random.between(-1, 1) * 86_400_000);
    return NOTHING;
  }),
  fault('switchover requested', 4, (world, random) => {
    const names = world.spec.servers.map(({ name }) => name);
    world.changeSpec((spec) => ({ ...spec, primary: random.pick(names) }));
    return NOTHING;
  }),
  fault('synchronous replication changed', 2, (world, random) => {
    const synchronous = random.pick(SYNCHRONOUS);
    world.changeSpec((spec) => ({ ...spec, replication: replicationOf(synchronous) }));
    return NOTHING;
  }),
  fault('lease duration changed', 1, (world, random) => {
    changeTtl(world, someTtlMs(random));
    return NOTHING;
  }),
  fault('server becomes a delayed standby', 2, (world) => {
    if (world.spec.servers.length < 3) return NOTHING;
    setDelayedStandby(world, true);
    return () => setDelayedStandby(world, false);
  }),
  fault('leases disabled', 1, (world) => {
    const be = (mode: 'manual' | 'automatic'): void =>
      world.changeSpec((spec) => ({ ...spec, failover: { ...spec.failover, mode } }));
    be('manual');
    return () => be('automatic');
  }),
  fault('server fenced by a user', 1, (world, random) => {
    const { name } = random.pick(world.spec.servers);
    world.changeState((state) => ({ ...state, fenced: [name] }));
    return () => world.changeState((state) => ({ ...state, fenced: [] }));
  }),
  fault('restart requested', 1, (world, random) => {
    const servers = random.shuffled(world.spec.servers).map(({ name }) => name);
    const restart = { id: world.newId('restart'), servers };
    world.changeState((state) => ({ ...state, restart }));
    return NOTHING;
  }),
  fault('a setting that needs a restart', 2, (world, random) => {
    const parameters = { max_connections: String(random.pick([100, 200, 300])) };
    world.changeSpec((spec) => ({ ...spec, postgres: { ...spec.postgres, parameters } }));
    return NOTHING;
  }),
  fault('node drained', 2, (world, random) => {
    const node = nodeOfServer(world, random);
    node.drain();
    return () => node.fill();
  }),
  fault('paused', 1, (world) => {
    const since = '2026-01-01T00:00:00.000Z';
    world.changeState((state) => ({ ...state, paused: { since, by: 'simulation' } }));
    return () => world.changeState((state) => ({ ...state, paused: null }));
  }),
];

function someFault(random: Random, from: readonly Fault[]): Fault {
  const total = from.reduce((sum, { weight }) => sum + weight, 0);
  let at = random.between(0, total);
  return from.find(({ weight }) => (at -= weight) < 0) ?? random.pick(from);
}

/** When a fault begins, and how long it lasts. */
export interface PlannedFault {
  readonly atMs: number;
  readonly forMs: number;
  readonly fault: Fault;
}

export function planFaults(
  random: Random,
  durationMs: number,
  names: readonly string[] | null,
): readonly PlannedFault[] {
  const from = names === null ? FAULTS : FAULTS.filter(({ name }) => names.includes(name));
  const count = random.integer(2, 12);
  return Array.from({ length: count }, () => {
    const atMs = random.between(0, durationMs);
    // Durations range from well below the default lease to well above it.
    const anyMs = random.pick([300, 1_500, 5_000, 12_000]) * random.between(0.5, 1.5);
    const chosen = someFault(random, from);
    return { atMs, forMs: chosen.forMs ?? anyMs, fault: chosen };
  }).toSorted((a, b) => a.atMs - b.atMs);
}
