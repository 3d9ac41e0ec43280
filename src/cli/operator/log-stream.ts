/** Reads a service's log from all nodes through the Swarm manager. */
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { PassThrough } from 'node:stream';
import { finished } from 'node:stream/promises';
import { createDockerStreamDemuxer } from '../../adapters/frames';
import { type CliPorts, type LogOptions } from '../ports';

/**
 * How long to wait for more log data. A timeout is needed because the Swarm manager waits for every
 * node that ran the service, including unreachable nodes.
 */
const IDLE_TIMEOUT_MS = 10_000;
const INCOMPLETE_LOG_WARNING = 'The log may be incomplete because a node did not respond.';

/**
 * Invokes the callback for each line until the log ends or the user presses Ctrl-C. Unless
 * `isFollowed` is set, also stops with a warning if no data arrives for `idleTimeoutMs`.
 */
export async function streamServiceLog(
  { connect, signal, output }: CliPorts,
  service: string,
  {
    idleTimeoutMs = IDLE_TIMEOUT_MS,
    ...options
  }: Omit<LogOptions, 'signal'> & { readonly idleTimeoutMs?: number },
  onLine: (line: string) => void,
): Promise<void> {
  const input = new PassThrough();
  const lines = createInterface({ input, crlfDelay: Infinity }).on('line', onLine);
  const idleAbort = new AbortController();
  const ended = AbortSignal.any([signal, idleAbort.signal]);
  const timer = options.isFollowed ? null : setTimeout(() => idleAbort.abort(), idleTimeoutMs);
  try {
    const stream = await connect().serviceLog(service, { ...options, signal: ended });
    const read = createDockerStreamDemuxer((_, bytes) => void input.write(bytes));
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
  input.end();
  await once(lines, 'close');
  if (idleAbort.signal.aborted) output.note(`${service}: ${INCOMPLETE_LOG_WARNING}`);
}

/**
 * Returns the last `tail` lines of the log, unformatted. Swarm sends that many lines from each of the
 * service's containers, in no particular order.
 */
export async function readServiceLog(
  ports: CliPorts,
  service: string,
  tail: number,
  idleTimeoutMs = IDLE_TIMEOUT_MS,
): Promise<readonly string[]> {
  const lines: { readonly line: string; readonly at: string }[] = [];
  await streamServiceLog(ports, service, { isFollowed: false, tail, idleTimeoutMs }, (line) => {
    // A line without a time stays behind its predecessor.
    lines.push({ line, at: timeOf(line) ?? lines.at(-1)?.at ?? '' });
  });
  const sorted = lines.toSorted((a, b) => Number(a.at > b.at) - Number(a.at < b.at));
  return sorted.slice(Math.max(0, sorted.length - tail)).map(({ line }) => line);
}

const timeOf = (line = ''): string | undefined => /"timestamp":"([^"]+)"/.exec(line)?.[1];

/**
 * Like `readServiceLog`, but warns about a damaged log file, which a full disk can leave behind.
 * Docker stops reading at the damaged line, and Swarm discards the error. The last line can still be
 * read alone. It is read first, so that it is never newer than an intact log.
 */
export async function readCheckedLog(
  ports: CliPorts,
  service: string,
  tail: number,
): Promise<readonly string[]> {
  const silent = { ...ports, output: { ...ports.output, note: () => undefined } };
  const last = timeOf((await readServiceLog(silent, service, 1, IDLE_TIMEOUT_MS / 5))[0]) ?? '';
  const lines = await readServiceLog(ports, service, tail);
  const shown = lines.map(timeOf).findLast((at) => at !== undefined) ?? last;
  const warning = `${service}: Docker could not read the log beyond ${shown}, although it continues until ${last}. A full disk can damage the log file. To read the newest lines, use a smaller --tail.`;
  if (last > shown) ports.output.note(warning);
  return lines;
}
