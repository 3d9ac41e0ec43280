/** Determines the operator's own address and image at startup. */
import { lookup } from 'node:dns/promises';
import { networkInterfaces } from 'node:os';
import pRetry from 'p-retry';
import { type Log } from '../adapters/log';
import { type Docker } from '../adapters/swarm/docker';
import { findOperatorImage } from '../adapters/swarm/root-key';
import { OperatingError, errorMessage } from '../core/base/errors';
import { OPERATOR_PORT, OPERATOR_SERVICE } from '../core/base/names';
import { retryEvery } from '../adapters/retry';

/** Retry interval for dependencies that are not yet available after a node boots. */
const RETRY_MS = 2_000;

/**
 * How long to wait for this container to appear in Swarm's DNS. Docker may never register a
 * container that started while its daemon was restarting, but it does register a replacement.
 */
const DNS_REGISTRATION_TIMEOUT_MS = 30_000;

/**
 * Retries until `attempt` succeeds, logging an error only when it changes. Throws the last error
 * once the timeout has expired.
 */
export async function retryUntilSuccess<T>(
  log: Log,
  attempt: () => Promise<T>,
  timeoutMs = Infinity,
): Promise<T> {
  let lastError: string | null = null;
  return await pRetry(attempt, {
    ...retryEvery(RETRY_MS, timeoutMs),
    onFailedAttempt: ({ error: { message } }) => {
      if (message !== lastError) {
        log.warn('Could not complete operator startup; retrying', { message });
      }
      lastError = message;
    },
  });
}

/**
 * Returns this operator's `host:port` on the control network. Throws on timeout, so that the
 * operator exits and Swarm replaces its container.
 */
export async function waitForControlNetworkAddress(log: Log): Promise<string> {
  return await retryUntilSuccess(log, findControlNetworkAddress, DNS_REGISTRATION_TIMEOUT_MS).catch(
    (error: unknown) => {
      const message = `could not find this operator in Swarm's DNS: ${errorMessage(error)}. Exiting so that Swarm replaces the container`;
      throw new OperatingError('fatal', 'NoControlAddress', message, error);
    },
  );
}

async function findControlNetworkAddress(): Promise<string> {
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
