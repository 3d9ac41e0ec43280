/** Reports the applications that could bypass `postgres.hba`, whether or not they have a session. */
import { type Log } from '../adapters/log';
import { type ClusterWarning } from '../core/reporting/conditions/warnings';
import { describeBypassingClients } from '../core/swarm/endpoint/private-network';
import { errorMessage } from '../core/base/errors';
import { networkName } from '../core/base/names';
import { type Spec } from '../core/model/spec/spec';

const CHECK_INTERVAL_MS = 10_000;
/** Fewer consecutive failures are normal during a Swarm election. */
const FAILURES_BEFORE_WARNING = 6;

export interface PrivateNetworkPorts {
  /** The clusters whose servers let clients on the private network bypass the rules. */
  readonly specs: () => readonly Spec[];
  readonly attachedTo: (network: string) => Promise<readonly string[] | null>;
  readonly log: Pick<Log, 'warn'>;
}

export class PrivateNetworkMonitor {
  readonly #ports: PrivateNetworkPorts;
  #warnings = new Map<string, readonly ClusterWarning[]>();
  #timer: NodeJS.Timeout | null = null;
  #isChecking = false;
  #failures = 0;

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
    this.#failures = 0;
  }

  warnings(cluster: string): readonly ClusterWarning[] {
    const known = this.#warnings.get(cluster) ?? [];
    const isUnchecked =
      this.#failures >= FAILURES_BEFORE_WARNING &&
      this.#ports.specs().some((spec) => spec.cluster === cluster);
    if (!isUnchecked) return known;
    const message = `The operator cannot check whether applications on ${networkName(cluster)} bypass postgres.hba. Its log shows the cause.`;
    return [...known, { reason: 'PrivateNetworkUnchecked', message }];
  }

  /** Keeps the previous warnings if Docker does not answer. */
  async check(): Promise<void> {
    if (this.#isChecking) return;
    this.#isChecking = true;
    try {
      const warnings = new Map<string, readonly ClusterWarning[]>();
      for (const spec of this.#ports.specs()) {
        const attached = await this.#ports.attachedTo(networkName(spec.cluster));
        const message = describeBypassingClients(spec, attached ?? []);
        if (message !== null) {
          warnings.set(spec.cluster, [{ reason: 'PrivateNetworkShared', message }]);
        }
      }
      this.#warnings = warnings;
      this.#failures = 0;
    } catch (error) {
      this.#failures += 1;
      this.#ports.log.warn('Could not check the private networks', { error: errorMessage(error) });
    } finally {
      this.#isChecking = false;
    }
  }
}
