/** An administrator weakens synchronous replication with SQL, and the primary's node fails later. */
import { type Random } from './kernel/random';
import { type World } from './world/world';

/** The instance manager learns of the change only when it polls PostgreSQL. */
const NOTICED_MS = 5_000;

export async function overrideSynchronousStandbys(world: World, random: Random): Promise<void> {
  const { scheduler, state } = world;
  if (state?.sync.guaranteed == null || scheduler.isStopped) return;
  disableSynchronousStandbys(world);
  await losePrimary(world, random);
}

/** The standbys miss the commits of the override, and the operator sees only the restored setting. */
export async function overrideUnobserved(world: World, random: Random): Promise<void> {
  const { scheduler, network } = world;
  await scheduler.runFor(random.between(8_000, 9_000));
  const { node } = world.server(world.state!.primary!)!;
  const from = { from: node.name, to: null };
  const reconnect = network.cut({ channels: ['control'], ...from });
  const heal = network.cut({ channels: ['replication'], ...from });
  disableSynchronousStandbys(world);
  await scheduler.runFor(random.between(1_500, 2_500));
  reconnect();
  await scheduler.runFor(NOTICED_MS);
  node.crash();
  heal();
  await scheduler.runFor(random.between(20_000, 30_000));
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
