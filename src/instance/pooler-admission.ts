/**
 * Keeps the addresses of the pooling endpoints in `pg_hba.conf`. The endpoints announce them in signed
 * requests, so this works without an operator.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { type Log } from '../adapters/log';
import { errorMessage } from '../core/base/errors';

/** A hung disk must not delay the routing reports. */
const WAIT_MS = 500;

export interface PoolerAdmissionPorts {
  /** Stores the addresses for each later rendering of the file. */
  readonly remember: (addresses: readonly string[]) => void;
  /** Puts the stored addresses into effect in a running server. */
  readonly load: () => Promise<void>;
  readonly log: Pick<Log, 'warn'>;
}

export class PoolerAdmission {
  readonly #ports: PoolerAdmissionPorts;
  #last: { readonly addresses: string; readonly loaded: Promise<void> } | null = null;

  constructor(ports: PoolerAdmissionPorts) {
    this.#ports = ports;
  }

  /** The data directory of a server that serves no clients may be being replaced, and is not touched. */
  async admit(addresses: readonly string[], isServing: boolean): Promise<void> {
    const isKnown = this.#last?.addresses === addresses.join();
    if (!isKnown) this.#ports.remember(addresses);
    if (!isServing) {
      this.#last = null;
      return;
    }
    if (!isKnown) {
      const loaded = Promise.race([this.#load(), sleep(WAIT_MS, undefined, { ref: false })]);
      this.#last = { addresses: addresses.join(), loaded };
    }
    await this.#last?.loaded;
  }

  async #load(): Promise<void> {
    await this.#ports.load().catch((error: unknown) => {
      this.#last = null;
      this.#ports.log.warn("Could not write the endpoints' addresses to pg_hba.conf", {
        error: errorMessage(error),
      });
    });
  }
}
