/** Generates a reproducible pseudorandom sequence of cells. */
import { type Cell } from './cells';

/** Marsaglia's xorshift32: small, and good enough to choose from a list. */
export function randomOf(seed: number): () => number {
  let state = seed >>> 0 || 1;
  return () => {
    state ^= state << 13;
    state ^= state >>> 17;
    state ^= state << 5;
    state >>>= 0;
    return state;
  };
}

export function randomCells(cells: readonly Cell[], count: number, seed: number): Cell[] {
  const next = randomOf(seed);
  return Array.from({ length: count }, () => cells[next() % cells.length]!);
}
