/** Restarts PgBouncer or HAProxy after a crash, which is much faster than a restart by Swarm. */
import { setTimeout as sleep } from 'node:timers/promises';
import { type Log } from '../adapters/log';
import { type EndpointProgram } from './program';
import { type Router } from './router';

export interface RunningProgram {
  readonly program: Pick<EndpointProgram, 'name' | 'exited' | 'end'>;
  readonly router: Pick<Router, 'announceStop' | 'close'>;
}

export interface SupervisorOptions {
  readonly start: () => Promise<RunningProgram>;
  readonly shutdown: AbortSignal;
  readonly log: Log;
  readonly now?: () => number;
}

/** If a restarted program exits within this time, Swarm gets to replace the whole container. */
const MIN_UPTIME_MS = 60_000;
/** The time allowed for sending the last status. */
const LAST_STATUS_MS = 200;

/** Runs the program until shutdown or until it crashes repeatedly. Returns the process exit code. */
export async function superviseProgram(options: SupervisorOptions): Promise<number> {
  const { shutdown, log, now = () => performance.now() } = options;
  let restartedAtMs = -Infinity;
  for (;;) {
    await runOnce(options);
    if (shutdown.aborted) return 0;
    if (now() - restartedAtMs < MIN_UPTIME_MS) return 1;
    restartedAtMs = now();
    log.warn('Restarting the endpoint after an unexpected exit');
  }
}

async function runOnce({ start, shutdown, log }: SupervisorOptions): Promise<void> {
  const { program, router } = await start();
  const stop = (): void => {
    router.announceStop('it is restarting');
    void program.end();
  };
  if (shutdown.aborted) stop();
  else shutdown.addEventListener('abort', stop);
  const exit = `${program.name} ${await program.exited}`;
  shutdown.removeEventListener('abort', stop);
  log.log(shutdown.aborted ? 'info' : 'error', exit);
  router.announceStop(exit);
  await sleep(LAST_STATUS_MS);
  router.close();
}
