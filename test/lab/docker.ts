/** Runs the Docker CLI against a specific daemon. */
import { attempt, passThrough, run, type Result, type RunOptions } from './shell';

/** Identifies a daemon. A null host selects the daemon configured in the environment. */
export interface Docker {
  readonly host: string | null;
}

/** Runs `docker ARGS` and returns its output. Throws if the command fails. */
export function docker(
  daemon: Docker,
  args: readonly string[],
  options: RunOptions = {},
): Promise<string> {
  return run(['docker', ...args], { ...options, env: dockerEnv(daemon, options.env) });
}

/** Runs `docker ARGS` and returns the result even if the command fails. */
export function tryDocker(
  daemon: Docker,
  args: readonly string[],
  options: RunOptions = {},
): Promise<Result> {
  return attempt(['docker', ...args], { ...options, env: dockerEnv(daemon, options.env) });
}

/** Runs `docker ARGS` on this terminal. */
export function showDocker(daemon: Docker, args: readonly string[]): Promise<number> {
  return passThrough(['docker', ...args], { env: dockerEnv(daemon) });
}

/** Returns environment variables that direct the Docker CLI to this daemon. */
export function dockerEnv(
  daemon: Docker,
  base: NodeJS.ProcessEnv = process.env,
): NodeJS.ProcessEnv {
  if (daemon.host === null) return base;
  const env: NodeJS.ProcessEnv = { ...base, DOCKER_HOST: daemon.host };
  delete env['DOCKER_CONTEXT'];
  delete env['DOCKER_TLS_VERIFY'];
  delete env['DOCKER_TLS'];
  return env;
}
