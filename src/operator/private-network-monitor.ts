/** Reports the applications that could bypass `postgres.hba`, whether or not they have a session. */
import { type Log } from '../adapters/log';
import { type ClusterWarning } from '../core/conditions/warnings';
import { checkPrivateNetwork, hasBypassableRules } from '../core/doctor/private-network';
import { errorMessage } from '../core/errors';
import { networkName } from '../core/names';
import { type Spec } from '../core/spec/spec';

const CHECK_INTERVAL_MS = 10_000;

export interface PrivateNetworkPorts {
  readonly specs: () => readonly Spec[];
  readonly attachedTo: (network: string) => Promise<readonly string[] | null>;
  readonly log: Pick<Log, 'warn'>;
}

export class PrivateNetworkMonitor {
  readonly #ports: PrivateNetworkPorts;
  #warnings = new Map<string, readonly ClusterWarning[]>();
  #timer: NodeJS.Timeout | null = null;
  #isChecking = false;

  constructor(ports: PrivateNetworkPorts) {
    this.#ports = ports;
  }

  start(): void {
    this.stop();
    this.#timer = setInterval(() => void this.check(), CHECK_INTERVAL_MS).unref();
  }

  stop(): void {
    if (this.#timer !== null) clearInterval(this.#timer);
    this.#warnings.clear();
  }

  warnings(cluster: string): readonly ClusterWarning[] {
    return this.#warnings.get(cluster) ?? [];
  }

  /** Keeps the previous warnings if Docker does not answer. */
  async check(): Promise<void> {
    if (this.#isChecking) return;
    this.#isChecking = true;
    try {
      const warnings = new Map<string, readonly ClusterWarning[]>();
      for (const spec of this.#ports.specs().filter(hasBypassableRules)) {
        const attached = await this.#ports.attachedTo(networkName(spec.cluster));
        warnings.set(
          spec.cluster,
          checkPrivateNetwork(spec, attached ?? []).map(({ code, what, remedy }) => ({
            reason: code,
            message: `${what} ${remedy}`,
          })),
        );
      }
      this.#warnings = warnings;
    } catch (error) {
      this.#ports.log.warn('Could not check the private networks', { error: errorMessage(error) });
    } finally {
      this.#isChecking = false;
    }
  }
}
