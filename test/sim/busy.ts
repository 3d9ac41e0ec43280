/** Simulates CPU starvation on otherwise healthy machines. */
import { type Random } from './kernel/random';
import { type SimProcess } from './kernel/process';
import { type World } from './world/world';

/** The length of a process's CPU time slice. */
const TURN_MS = { min: 1, max: 10 };

const busy = new WeakSet<SimProcess>();

/**
 * Makes each operator and instance manager wait independently, up to `waitMaxMs`, for every time
 * slice.
 */
export function beBusy(world: World, random: Random, waitMaxMs: number): () => void {
  let isOver = false;
  const processes = world.nodes.flatMap((node) => node.programs);
  for (const process of processes.filter((each) => !busy.has(each))) {
    busy.add(process);
    const wait = (): void => {
      if (isOver || !process.isAlive) {
        busy.delete(process);
        return;
      }
      process.freeze();
      world.scheduler.after(random.between(0, waitMaxMs), () => {
        process.thaw();
        world.scheduler.after(random.between(TURN_MS.min, TURN_MS.max), wait);
      });
    };
    wait();
  }
  return () => {
    isOver = true;
  };
}
