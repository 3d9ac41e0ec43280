/** The kinds of random scenario. A family and a seed determine a run. */
import { runEditSeed } from './edits/run';
import { runInterruptionSeed } from './interruptions';
import { listAdministrationFaults } from './lasting/administration';
import { runPartitionSeed } from './lasting/partitions';
import { runLastingSeed } from './lasting/run';
import { runRequestSeed } from './requests';
import { runSeed, type Outcome, type RunOptions } from './run';

type Run = (seed: number, options: Pick<RunOptions, 'servers' | 'trace'>) => Promise<Outcome>;

export const FAMILIES = {
  faults: (seed, options) => runSeed(seed, { ...options, storage: 'some', managers: 'some' }),
  edits: (seed, { trace }) => runEditSeed(seed, trace),
  interruptions: runInterruptionSeed,
  lasting: runLastingSeed,
  partitions: runPartitionSeed,
  requests: (seed, { trace }) => runRequestSeed(seed, trace),
  swarm: (seed, options) =>
    runLastingSeed(seed, options, { later: listAdministrationFaults(seed) }),
} as const satisfies Record<string, Run>;

export type Family = keyof typeof FAMILIES;
