import { createRemainingTimeEstimator } from '../remaining-time';

/**
 * Returns a function that converts a progress line of pg_basebackup or pg_rewind (`123456/307200 kB
 * (40%) …`) to `121 of 300 MB, about 2 min left`. The function returns null for other lines.
 */
export function createCopyProgressParser(): (line: string) => string | null {
  const estimate = createRemainingTimeEstimator();
  return (line) => {
    const match = /^\s*(\d+)\/(\d+) kB \(\d+%\)/.exec(line);
    if (match === null) return null;
    const [done, total] = [Number(match[1]), Number(match[2])];
    return `${Math.round(done / 1024)} of ${Math.round(total / 1024)} MB${estimate(done, total)}`;
  };
}
