/** Prints progress messages while a command waits, and suppresses repetitions. */
import { type CliPorts } from '../ports';

/** Minimum interval between messages that differ only in their numbers. */
const MIN_REPEAT_INTERVAL_MS = 10_000;

/** Returns a function that prints each new message with the elapsed time. */
export function createProgressPrinter({ output, clock }: CliPorts): (sentence: string) => void {
  const startedMs = clock.monotonicMs();
  let shown = '';
  let shownAtMs = -Infinity;
  return (sentence) => {
    const nowMs = clock.monotonicMs();
    const isNewMessage = maskNumbers(sentence) !== maskNumbers(shown);
    const isRefreshDue = sentence !== shown && nowMs - shownAtMs >= MIN_REPEAT_INTERVAL_MS;
    if (!isNewMessage && !isRefreshDue) return;
    const prefix = `${formatElapsed(nowMs - startedMs)}  `;
    output.note(prefix + sentence.trimEnd().replaceAll('\n', `\n${' '.repeat(prefix.length)}`));
    shown = sentence;
    shownAtMs = nowMs;
  };
}

/**
 * Replaces the LSNs, times and numbers in a message with a placeholder, so that messages that differ
 * only in those compare equal.
 */
const maskNumbers = (sentence: string): string =>
  sentence.replaceAll(/\b[0-9A-F]+\/[0-9A-F]+\b|\d{4}-\d\d-\d\dT[\d:.]+Z|\b\d+\b/g, '#');

const formatElapsed = (ms: number): string => `${(ms / 1000).toFixed(1).padStart(5)} s`;
