/** An administrator weakens synchronous replication with SQL, and the primary's node fails later. */
import { type Random } from './kernel/random';
import { type World } from './world/world';

/** The operator learns of the change only from the primary's reports. */
const NOTICED_MS = 5_000;

export async function overrideSynchronousStandbys(world: World, random: Random): Promise<void> {
  const { scheduler, state } = world;
  if (state?.sync.guaranteed == null || scheduler.isStopped) return;
  const { volume } = world.server(state.primary!)!;
  world.trace('user', () => "set synchronous_standby_names = ''");
  volume.postgres.data!.sync = null;
  volume.postgres.reload();
  await losePrimary(world, random);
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
