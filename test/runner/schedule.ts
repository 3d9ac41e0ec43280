/** Runs the queues of a part. No job is ever run twice; only the set-up of a lab is retried. */
import { type Job } from './jobs';
import { type Outcome } from './outcome';

/** Jobs that start in the listed order. */
export interface Queue {
  readonly jobs: readonly Job[];
  /** How many jobs run at the same time. The default is one. */
  readonly width?: number;
  /** The name of the Swarm that these jobs use, one after the other. */
  readonly lab?: string;
}

export interface SchedulerPorts {
  /** Returns the outcome that an earlier run with the same inputs recorded. */
  readonly find: (job: Job) => Outcome | null;
  readonly run: (job: Job, lab: string | undefined) => Promise<Outcome>;
  /** Creates the lab, replacing any lab of that name. */
  readonly createLab: (name: string) => Promise<void>;
  /** The labs that exist and in which no job has failed. The scheduler updates this set. */
  readonly usableLabs: Set<string>;
  readonly warn: (message: string) => void;
}

/** Runs all queues concurrently. If one throws, the others finish before the error is rethrown. */
export async function runQueues(queues: readonly Queue[], ports: SchedulerPorts): Promise<void> {
  const workers = queues.flatMap(({ jobs, width = 1, lab }) => {
    const pending = jobs.filter((job) => ports.find(job) === null);
    return Array.from({ length: width }, () => work(pending, lab, ports));
  });
  for (const each of await Promise.allSettled(workers)) {
    if (each.status === 'rejected') throw each.reason;
  }
}

async function work(pending: Job[], lab: string | undefined, ports: SchedulerPorts): Promise<void> {
  for (let job = pending.shift(); job !== undefined; job = pending.shift()) {
    if (lab !== undefined && !ports.usableLabs.has(lab)) {
      await ports.createLab(lab).catch(async (error: unknown) => {
        ports.warn(`could not create the lab ${lab}; retrying: ${String(error)}`);
        await ports.createLab(lab);
      });
    }
    const { failures } = await ports.run(job, lab);
    if (lab === undefined) continue;
    // A failed test may leave a fault behind, which must not affect the next file.
    if (failures.length === 0) ports.usableLabs.add(lab);
    else ports.usableLabs.delete(lab);
  }
}
