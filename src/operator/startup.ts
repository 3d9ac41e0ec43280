/** Determines the operator's own address and image at startup. */
import { lookup } from 'node:dns/promises';
import { networkInterfaces } from 'node:os';
import { setTimeout as pause } from 'node:timers/promises';
import { type Log } from '../adapters/log';
import { type Docker } from '../adapters/swarm/docker';
import { findOperatorImage } from '../adapters/swarm/root-key';
import { OperatingError, errorMessage } from '../core/errors';
import { OPERATOR_PORT, OPERATOR_SERVICE } from '../core/names';

/** Retry interval for dependencies that are not yet available after a node boots. */
const RETRY_MS = 2_000;

/** Retries until `attempt` succeeds, logging an error only when it changes. */
export async function retryUntilSuccess<T>(log: Log, attempt: () => Promise<T>): Promise<T> {
  let lastError: string | null = null;
  for (;;) {
    try {
      return await attempt();
    } catch (error) {
      const message = errorMessage(error);
      if (message !== lastError) {
        log.warn('Could not complete operator startup; retrying', { message });
      }
      lastError = message;
      await pause(RETRY_MS);
    }
  }
}

/** Returns this operator's `host:port` on the control network. */
export async function findControlNetworkAddress(): Promise<string> {
  const own = Object.values(networkInterfaces()).flatMap((all) => all ?? []);
  const operators = await lookup(`tasks.${OPERATOR_SERVICE}`, { all: true, family: 4 });
  const mine = operators.find(({ address }) => own.some((each) => each.address === address));
  if (mine !== undefined) return `${mine.address}:${String(OPERATOR_PORT)}`;
  const message = `tasks.${OPERATOR_SERVICE} does not resolve to any address of this container; deploy the stack under the name pgswarm`;
  throw new OperatingError('transient', 'NoControlAddress', message);
}

/** Returns the configured default server image, falling back to the operator's own image. */
export async function resolveInstanceImage(
  docker: Docker,
  configuredImage: string | null,
): Promise<string> {
  const image = configuredImage ?? (await findOperatorImage(docker));
  if (image !== null) return image;
  const message =
    'PGSWARM_IMAGE must be set because the operator is not running as a Swarm service';
  throw new OperatingError('refused', 'ImageUnknown', message);
}
