/** Reports progress on stderr, so that scripts can use the stdout of commands such as `lab env`. */

/** Prints a step's description when it starts, and its duration when it finishes. */
export async function step<T>(what: string, work: () => Promise<T>): Promise<T> {
  const startedMs = performance.now();
  note(`${what} …`);
  const value = await work();
  note(`${what} … ${seconds(performance.now() - startedMs)}`);
  return value;
}

/** Prints one line. */
export function note(line: string): void {
  process.stderr.write(`  ${line}\n`);
}

/** Formats a duration in seconds. */
export function seconds(durationMs: number): string {
  const value = durationMs / 1000;
  return `${value < 10 ? value.toFixed(1) : value.toFixed(0)} s`;
}
