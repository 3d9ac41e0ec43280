/** An administrator weakens synchronous replication with SQL, and the primary's node fails later. */
import { type ClusterState } from '../../src/core/model/state';
import { type Channel } from './kernel/network';
import { type Random } from './kernel/random';
import { type World } from './world/world';

/** The instance manager learns of the change only when it polls PostgreSQL. */
const NOTICED_MS = 5_000;
/** Long enough for restarted nodes to elect an operator leader and attempt a failover. */
const RESTARTED_MS = 90_000;

export async function overrideSynchronousStandbys(world: World, random: Random): Promise<void> {
  const { scheduler, state } = world;
  if (state?.sync.guaranteed == null || scheduler.isStopped) return;
  disableSynchronousStandbys(world);
  await losePrimary(world, random);
}

/**
 * How the operator is kept from acting on an override, and for how long. An outage is a lasting cut
 * during which every node loses power.
 */
export const OBSTACLES = ['short cut', 'lasting cut', 'outage', 'pause'] as const;

/** The standbys miss the commits of the override, and the operator cannot react to it at once. */
export async function overrideUnobserved(
  world: World,
  random: Random,
  obstacle: (typeof OBSTACLES)[number],
): Promise<void> {
  const { scheduler, network } = world;
  const pause = (paused: ClusterState['paused']): void =>
    world.changeState((state) => ({ ...state, paused }));
  await scheduler.runFor(random.between(8_000, 9_000));
  const { node } = world.server(world.state!.primary!)!;
  const cut = (channel: Channel) => network.cut({ channels: [channel], from: node.name, to: null });
  if (obstacle === 'pause') pause({ since: '', by: 'simulation' });
  const reconnect = obstacle === 'pause' ? () => undefined : cut('control');
  const heal = cut('replication');
  disableSynchronousStandbys(world);
  // The edit is visible a second after the reload, and has been undone a second later.
  await scheduler.runFor(random.between(2_500, 3_500));
  if (obstacle === 'short cut') reconnect();
  await scheduler.runFor(NOTICED_MS);
  const failed = obstacle === 'outage' ? world.nodes : [node];
  for (const each of failed) each.crash();
  // Reports that are still in transit must not arrive before the failover.
  await scheduler.runFor(20_000);
  for (const each of failed) if (each !== node) each.boot();
  if (obstacle === 'lasting cut' || obstacle === 'outage') reconnect();
  if (obstacle === 'pause') pause(null);
  heal();
  await scheduler.runFor(
    random.between(10_000, 20_000) + (obstacle === 'outage' ? RESTARTED_MS : 0),
  );
  node.boot();
}

/**
 * Only the synchronous standby misses the commits of the override. If the operator chooses the other
 * standby, that one fails before its promotion.
 */
export async function overrideBeforeTwoFailures(world: World, random: Random): Promise<void> {
  const { scheduler, network } = world;
  await scheduler.runFor(random.between(8_000, 9_000));
  const { primary, sync, term } = world.state!;
  const { node } = world.server(primary!)!;
  const lagging = world.server(sync.guaranteed!.names[0]!)!.node;
  const reconnect = network.cut({ channels: ['control'], from: node.name, to: null });
  const heal = network.cut({ channels: ['replication'], from: node.name, to: lagging.name });
  disableSynchronousStandbys(world);
  await scheduler.runFor(NOTICED_MS + random.between(1_500, 2_500));
  node.crash();
  for (let ms = 0; ms < 30_000 && world.state!.term === term; ms += 1) await scheduler.runFor(1);
  const chosen = world.server(world.state!.primary!)!.node;
  chosen.crash();
  await scheduler.runFor(60_000);
  reconnect();
  heal();
  node.boot();
  chosen.boot();
}

/** The edit is in a file that pgswarm does not rewrite, so the standbys usually keep up with it. */
export async function overrideLastingly(world: World, random: Random): Promise<void> {
  const { scheduler, network } = world;
  await scheduler.runFor(random.between(8_000, 9_000));
  const { node, volume } = world.server(world.state!.primary!)!;
  const cut = (channel: Channel) => network.cut({ channels: [channel], from: node.name, to: null });
  const reconnect = cut('control');
  const { postgres } = volume;
  const reload = postgres.reload.bind(postgres);
  postgres.reload = () => {
    postgres.data!.sync = null;
    reload();
  };
  disableSynchronousStandbys(world);
  await scheduler.runFor(30_000);
  const heal = cut('replication');
  await scheduler.runFor(300);
  node.crash();
  postgres.reload = reload;
  await scheduler.runFor(40_000);
  reconnect();
  heal();
  node.boot();
}

function disableSynchronousStandbys(world: World): void {
  const { volume } = world.server(world.state!.primary!)!;
  world.trace('user', () => "set synchronous_standby_names = ''");
  volume.postgres.data!.sync = null;
  volume.postgres.reload();
}

export async function lowerCommitDefault(world: World, random: Random): Promise<void> {
  if (world.state?.sync.guaranteed == null || world.scheduler.isStopped) return;
  world.trace('user', () => 'alter database app set synchronous_commit = local');
  for (const { postgres } of world.nodes) if (postgres !== null) postgres.commitsLocally = true;
  await losePrimary(world, random);
}

async function losePrimary(world: World, random: Random): Promise<void> {
  const { scheduler, network, state } = world;
  const { node } = world.server(state!.primary!)!;
  await scheduler.runFor(NOTICED_MS);
  const heal = network.cut({ channels: ['replication'], from: node.name, to: null });
  await scheduler.runFor(random.between(0, 3_000));
  node.crash();
  heal();
  await scheduler.runFor(random.between(5_000, 30_000));
  node.boot();
}
