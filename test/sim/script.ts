/** Runs a directed scenario on an asynchronous pair. By default, n1 and n2 are the only managers. */
import { runSeed, type RunOptions } from './run';
import { type World } from './world/world';

export type Script = (world: World) => Promise<void>;

const SEED = Number(process.env['PGSWARM_SIM_FROM'] ?? 1);

/** Returns the violated invariant, if any. */
export async function play(
  script: Script,
  options: Partial<RunOptions> = {},
): Promise<string | null> {
  const { violation } = await runSeed(SEED, {
    ...{ servers: 2, managers: ['n1', 'n2'], synchronous: false, ttlMs: 5_000 },
    ...{ faults: [], faultsMs: 0, trace: null },
    ...options,
    prelude: async (world) => {
      await world.scheduler.runFor(6_000);
      // A violation stops the scheduler. It is reported instead of the assertions that then fail.
      await script(world).catch((error: unknown) => {
        if (!world.scheduler.isStopped) throw error;
      });
    },
  });
  return violation === null ? null : `${violation.invariant}: ${violation.what}`;
}

/** Lists the servers that acknowledge commits after the delay. */
export async function writersAfter(world: World, delayMs: number): Promise<readonly string[]> {
  await world.scheduler.runFor(delayMs);
  const writers = new Set<string>();
  world.listen((event) => {
    if (event.kind === 'acknowledged') writers.add(event.server);
  });
  await world.scheduler.runFor(3_000);
  return [...writers];
}
