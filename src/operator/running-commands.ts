/** Finds the programs that the CLI has started in an operator's container. */
import { readdir, readFile } from 'node:fs/promises';
import { askOperator } from '../adapters/control/local-server';
import { type ApiRoute } from '../adapters/control/routes';
import { type SigningKeys } from '../adapters/control/signing';
import { OPERATOR_PORT } from '../core/base/names';

const REQUEST = { method: 'POST', path: '/v1/commands', body: {} } as const;
const TIMEOUT_MS = 2_500;
/**
 * Matches proc_pid_stat(5) of a process whose parent is outside the container. socat only carries one
 * API request or browser connection, which its client repeats.
 */
const EXECUTED = /^(?!1 )\d+ \((?!socat\)).*\) [^Z] 0 /s;

export async function runsCommands(): Promise<boolean> {
  const ids = (await readdir('/proc')).filter((name) => /^\d+$/.test(name));
  // A read fails if the process has just exited.
  const stats = await Promise.allSettled(ids.map((id) => readFile(`/proc/${id}/stat`, 'utf8')));
  return stats.some((stat) => stat.status === 'fulfilled' && EXECUTED.test(stat.value));
}

export const RUNNING_COMMANDS_ROUTE: ApiRoute = {
  method: REQUEST.method,
  path: REQUEST.path,
  isLocal: true,
  handle: runsCommands,
};

/** `host` is undefined if the node has no operator. */
export async function peerRunsCommands(
  keys: SigningKeys | null,
  host: string | undefined,
): Promise<boolean> {
  if (keys === null || host === undefined) return false;
  const { status, body } = await askOperator(keys, `${host}:${OPERATOR_PORT}`, REQUEST, TIMEOUT_MS);
  if (status !== 200) throw new Error(`the node's operator returned HTTP ${status}: ${body}`);
  return JSON.parse(body) !== false;
}
