/** Returns the delay before the next retry, which doubles after each failure up to `longestMs`. */
export const backoffMs = (failures: number, firstMs: number, longestMs: number): number =>
  failures < 1 ? 0 : Math.min(firstMs * 2 ** (failures - 1), longestMs);
