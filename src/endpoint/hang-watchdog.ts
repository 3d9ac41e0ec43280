/**
 * Kills the endpoint process if it hangs, so that Swarm restarts the container. Otherwise, PgBouncer
 * or HAProxy would keep routing clients to a former primary.
 */
import { spawn } from 'node:child_process';
import { Socket } from 'node:net';
import { type Log } from '../adapters/log';
import { errorMessage } from '../core/base/errors';

export interface HangLimits {
  readonly intervalMs: number;
  /** Intervals are counted instead of elapsed time, so that a paused container misses only one. */
  readonly maxMissed: number;
}

const DEFAULT_LIMITS: HangLimits = { intervalMs: 1000, maxMissed: 10 };

/**
 * A shell needs far less memory than a second Node.js process. `read` returns more than 128 on a
 * timeout, and 1 once the endpoint has exited.
 */
const SCRIPT = `missed=0
while [ "$missed" -lt "$2" ]; do
  if read -r -t "$1" _; then missed=0
  elif [ $? -gt 128 ]; then missed=$((missed + 1))
  else exit 0; fi
done
echo '{"level":"error","component":"endpoint","message":"Killing the endpoint process because it is not responding"}' >&2
kill -KILL "$PPID"`;

/** Starts the watchdog. It exits together with this process, and does not keep it alive. */
export function startHangWatchdog(log: Log, { intervalMs, maxMissed } = DEFAULT_LIMITS): void {
  const child = spawn('bash', ['-c', SCRIPT, 'watchdog', `${intervalMs / 1000}`, `${maxMissed}`], {
    stdio: ['pipe', 'ignore', 'inherit'],
  });
  const timer = setInterval(() => child.stdin.write('\n'), intervalMs / 2).unref();
  const onFailure = (error: unknown): void => {
    clearInterval(timer);
    log.error('The watchdog failed; the endpoint will not be restarted if it hangs', {
      error: errorMessage(error),
    });
  };
  child.on('error', onFailure).unref();
  child.stdin.on('error', onFailure);
  if (child.stdin instanceof Socket) child.stdin.unref();
}
