/** Reads a service's log from all nodes through the Swarm manager. */
import { finished } from 'node:stream/promises';
import { readFrames } from './frames';
import { splitLines } from '../text/log-lines';
import { type CliPorts, type LogOptions } from '../ports';

/** Idle timeout. The manager waits for every node that ran the service, even unreachable ones. */
const IDLE_TIMEOUT_MS = 10_000;
const INCOMPLETE_LOG_WARNING = 'The log may be incomplete because a node did not respond.';

/**
 * Calls `found` for each line until the log ends or the user presses Ctrl-C. When not following the
 * log, it also stops, with a warning, after `silentMs` without data.
 */
export async function followLog(
  { connect, signal, output }: CliPorts,
  service: string,
  {
    silentMs = IDLE_TIMEOUT_MS,
    ...options
  }: Omit<LogOptions, 'signal'> & { readonly silentMs?: number },
  found: (line: string) => void,
): Promise<void> {
  const lines = splitLines(found);
  const silence = new AbortController();
  const ended = AbortSignal.any([signal, silence.signal]);
  const timer = options.isFollowed
    ? null
    : setTimeout(() => {
        silence.abort();
      }, silentMs);
  try {
    const stream = await connect().serviceLog(service, { ...options, signal: ended });
    const read = readFrames((_, bytes) => lines.push(bytes));
    stream.on('data', (bytes: Buffer) => {
      timer?.refresh();
      read(bytes);
    });
    await finished(stream, { signal: ended });
  } catch (error) {
    if (!ended.aborted) throw error;
  } finally {
    if (timer !== null) clearTimeout(timer);
  }
  lines.flush();
  if (silence.signal.aborted) output.note(`${service}: ${INCOMPLETE_LOG_WARNING}`);
}

/** Returns the last `tail` lines of the log, unformatted. */
export async function readLog(ports: CliPorts, service: string, tail: number): Promise<string> {
  const lines: string[] = [];
  await followLog(ports, service, { isFollowed: false, tail }, (line) => void lines.push(line));
  return lines.join('\n');
}
