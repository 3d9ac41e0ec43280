/** Minimizes the sequence of steps that reproduces a failure. */

/**
 * Removes progressively smaller groups of steps while the failure persists (delta debugging).
 * `fails` is expensive, so it is called at most `attempts` times and never twice with the same
 * steps.
 */
export async function shorten<T>(
  steps: readonly T[],
  fails: (steps: readonly T[]) => Promise<boolean>,
  attempts: number,
): Promise<readonly T[]> {
  let [shortest, left] = [steps, attempts];
  const asked = new Set<string>();
  for (
    let size = Math.ceil(steps.length / 2);
    size >= 1;
    size = size === 1 ? 0 : Math.ceil(size / 2)
  ) {
    // Iterate backward, so that a removal does not shift the groups that are still to be tried.
    for (let from = shortest.length - size; from > -size; from -= size) {
      const without = shortest.filter((_, index) => index < from || index >= from + size);
      const name = JSON.stringify(without);
      if (without.length === 0 || asked.has(name)) continue;
      if (left === 0) return shortest;
      asked.add(name);
      left -= 1;
      if (await fails(without)) shortest = without;
    }
  }
  return shortest;
}
