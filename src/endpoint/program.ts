/** What PgBouncer and HAProxy have in common, from the endpoint's point of view. */
import { type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import pRetry from 'p-retry';
import { type EndpointClient } from '../core/swarm/endpoint/clients';
import { type EndpointRoute } from '../core/swarm/endpoint/route';
import { type EndpointNeighbors, type PoolerPeer } from '../core/swarm/endpoint/status';
import { type EndpointLoad } from '../core/model/types/endpoint';
import { retryEvery } from '../adapters/retry';

export interface EndpointProgram {
  readonly name: string;
  /** Resolves with a description such as `exited with status 1`. */
  readonly exited: Promise<string>;
  /** Applies a route in the background. A later route supersedes an earlier one. */
  send(route: EndpointRoute): void;
  /** The route that is in effect, or null if that is unknown. */
  readonly appliedRoute: EndpointRoute | null;
  /** Why logins are failing although the route is open, if the program can tell. */
  readonly loginProblem?: string | null;
  readonly hasUnsafeTransactionPooling?: boolean;
  readonly measureEveryMs: number;
  /** Measures the load, and adjusts any connection limits to it. */
  measure(): Promise<EndpointLoad>;
  listClients(): Promise<readonly EndpointClient[]>;
  /** The ID and port under which other endpoints forward cancel requests, if they need to. */
  readonly peer?: Omit<PoolerPeer, 'address'>;
  setNeighbors?(neighbors: EndpointNeighbors): void;
  /** Whether the server may stop without waiting for this endpoint. */
  isServerDrained(server: string): boolean;
  /** Stops the program and waits for it to exit. */
  end(): Promise<void>;
  kill(): void;
}

const START_POLL_MS = 5;
const START_MAX_MS = 10_000;

/** Retries `open` until the program is listening. Throws if it exits or does not start in time. */
export async function retryUntilListening<T>(
  open: () => Promise<T>,
  exited: Promise<unknown>,
): Promise<T> {
  let isRunning = true;
  void exited.then(() => (isRunning = false));
  return await pRetry(open, {
    ...retryEvery(START_POLL_MS, START_MAX_MS),
    shouldRetry: () => isRunning,
  });
}

export async function waitForExit(child: ChildProcess): Promise<string> {
  await once(child, 'exit');
  return child.signalCode === null
    ? `exited with status ${String(child.exitCode)}`
    : `was terminated by ${child.signalCode}`;
}

/** Passes on every line of output. Call this at once, so that startup errors are not lost. */
export function forwardOutput(child: ChildProcess, onLine: (line: string) => void): void {
  for (const stream of [child.stdout, child.stderr]) {
    if (stream !== null) createInterface(stream).on('line', onLine);
  }
}
