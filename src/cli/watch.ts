/** Prints a text once, or keeps it up to date until the user interrupts the command. */
import { type CliPorts } from './ports';

const WATCH_INTERVAL_MS = 2_000;

export async function printOrWatch(
  { output, clock }: CliPorts,
  isWatched: boolean,
  render: () => Promise<string>,
): Promise<void> {
  let shown: string | null = null;
  for (;;) {
    const text = await render();
    if (isWatched && output.isTerminal) output.redraw(text);
    else if (text !== shown) output.print(text);
    shown = text;
    if (!isWatched || !(await clock.pause(WATCH_INTERVAL_MS))) return;
  }
}
