/** Runs pgbench continuously in a container of the product image, across changes of primary. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { docker, dockerEnv, tryDocker, type Docker } from '../lab/docker';
import { pause } from '../lab/shell';
import { parseLibpqUri } from '../support/libpq-uri';
import { raceForSession } from '../support/race';

/** Where the benchmark's containers run. */
export interface Place {
  readonly daemon: Docker;
  readonly network: string;
  readonly image: string;
}

export interface LoadOptions {
  readonly clients: number;
  /** The pgbench scale factor. Each unit adds 15 MB of data. */
  readonly scale: number;
  /** Transactions per second. By default, the clients run as fast as they can. */
  readonly rate?: number;
}

/** A running load. */
export interface Load {
  /** Resolves when every client of pgbench has a session. */
  readonly busy: () => Promise<void>;
  readonly stop: () => Promise<void>;
}

const container = `pgswarm-bench-load-${process.pid}`;
const busyMaxMs = 60_000;
const busyPollMs = 100;

// pgbench exits when the primary changes, because it does not reconnect.
const forever = `while :; do
  pgbench --no-vacuum --client="$CLIENTS" --jobs=2 --time=3600 $RATE "$URI" > /dev/null 2>&1
  sleep 0.05
done`;

/** Creates the pgbench tables. */
export async function prepareLoad(
  place: Place,
  uri: string,
  { scale }: LoadOptions,
): Promise<void> {
  const command = ['pgbench', '--initialize', '--quiet', `--scale=${scale}`, uri];
  await docker(place.daemon, [...runOn(place), place.image, '--', ...command]);
}

/** Starts the load, which continues until it is stopped. */
export async function startLoad(place: Place, uri: string, options: LoadOptions): Promise<Load> {
  const rate = options.rate === undefined ? '' : `--rate=${options.rate}`;
  const environment = [`URI=${uri}`, `CLIENTS=${options.clients}`, `RATE=${rate}`].flatMap(
    (each) => ['--env', each],
  );
  const command = [place.image, '--', 'bash', '-c', forever];
  const child = spawn(
    'docker',
    [...runOn(place), '--name', container, ...environment, ...command],
    { env: dockerEnv(place.daemon), stdio: 'ignore' },
  );
  const ended = once(child, 'exit');
  const busy = (): Promise<void> => waitUntilBusy(uri, options.clients);
  await busy();
  return {
    busy,
    stop: async () => {
      await tryDocker(place.daemon, ['rm', '--force', container]);
      await ended;
    },
  };
}

const runOn = (place: Place): string[] => [
  ...['run', '--rm', '--network', place.network, '--entrypoint', 'tini'],
];

async function waitUntilBusy(uri: string, clients: number): Promise<void> {
  const signal = AbortSignal.timeout(busyMaxMs);
  const timeouts = { connectTimeoutMs: 1000, answerTimeoutMs: busyMaxMs, retryMs: busyPollMs };
  const session = await raceForSession(parseLibpqUri(uri), { ...timeouts, signal });
  const query = `select from pg_stat_activity where application_name = 'pgbench'`;
  try {
    while (((await session.client.query(query)).rowCount ?? 0) < clients) {
      signal.throwIfAborted();
      await pause(busyPollMs);
    }
  } finally {
    session.close();
  }
}
