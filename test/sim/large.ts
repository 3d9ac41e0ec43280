/** Draws clusters with four or five servers. Lower seeds keep their meaning, because tests name them. */
import { type SyncReplicationSpec } from '../../src/core/model/spec/spec';
import { SYNCHRONOUS } from './faults';
import { Random } from './kernel/random';

export const FIRST_LARGE_SEED = 1_000_000;
export const FIVE_NODES = ['n1', 'n2', 'n3', 'n4', 'n5'];

export const isLargeSeed = (seed: number): boolean => seed >= FIRST_LARGE_SEED && seed % 2 === 0;

interface LargeLayout {
  readonly servers: 4 | 5;
  readonly nodes: readonly string[];
  readonly managers: readonly string[];
  readonly synchronous: SyncReplicationSpec | false;
}

export function drawLargeLayout(seed: number): LargeLayout {
  const random = new Random(seed).fork('large');
  const synchronous = random.pick(SYNCHRONOUS);
  return {
    servers: random.pick([4, 5] as const),
    nodes: FIVE_NODES,
    managers: random.pick([FIVE_NODES, FIVE_NODES.slice(0, 3), FIVE_NODES.slice(2)]),
    synchronous: synchronous && { ...synchronous, number: random.integer(1, 2) },
  };
}
