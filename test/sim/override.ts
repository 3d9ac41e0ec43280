/** An administrator changes `synchronous_standby_names` on the primary, whose node fails later. */
import { type Random } from './kernel/random';
import { type World } from './world/world';

/** The operator learns of the change only from the primary's reports. */
const NOTICED_MS = 5_000;

export async function overrideSynchronousStandbys(world: World, random: Random): Promise<void> {
  const { scheduler, network, state } = world;
  if (state?.sync.guaranteed == null || scheduler.isStopped) return;
  const { node, volume } = world.server(state.primary!)!;
  world.trace('user', () => "set synchronous_standby_names = ''");
  volume.postgres.data!.sync = null;
  volume.postgres.reload();
  await scheduler.runFor(NOTICED_MS);
  const heal = network.cut({ channels: ['replication'], from: node.name, to: null });
  await scheduler.runFor(random.between(0, 3_000));
  node.crash();
  heal();
  await scheduler.runFor(random.between(5_000, 30_000));
  node.boot();
}
