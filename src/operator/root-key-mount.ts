/**
 * If the operator leader has no root key, it adds the root key secret to the operator service and
 * waits to be restarted by Swarm. A concurrent stack deployment can remove the secret again, in
 * which case no restart happens. The operator therefore keeps checking the service while it waits.
 * The restart can also be held up by a failed node, so the operator makes way for one that has the key.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { type Log } from '../adapters/log';
import { type RootKeyMountResult } from '../adapters/swarm/root-key';
import { errorMessage } from '../core/base/errors';

export interface RootKeyMountPorts {
  readonly mount: () => Promise<RootKeyMountResult>;
  readonly isLeading: () => boolean;
  readonly resign: () => void;
  readonly log: Pick<Log, 'info' | 'warn'>;
  readonly intervalMs: number;
}

/**
 * Keeps the root key secret attached to the operator service for as long as this operator is the
 * leader.
 */
export async function keepRootKeyMounted(ports: RootKeyMountPorts): Promise<void> {
  const { mount, isLeading, resign, log, intervalMs } = ports;
  while (isLeading()) {
    try {
      const isNew = (await mount()) === 'mounted';
      if (isNew) {
        log.info('Mounted the root key; Swarm will restart the operators to apply the change');
      }
    } catch (error) {
      log.warn('Could not mount the root key; retrying', { error: errorMessage(error) });
    }
    if (isLeading()) resign();
    await sleep(intervalMs);
  }
}
