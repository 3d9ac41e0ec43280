/** Exchanges probes with the other operators, and tracks which overlay links are broken. */
import { type Log } from '../adapters/log';
import { errorMessage } from '../core/base/errors';
import {
  listOverlayFaults,
  listOverlayWarnings,
  type OverlayFault,
} from '../core/reporting/doctor/overlay-faults';
import {
  buildLinkReports,
  createLink,
  isBroken,
  isCutOff,
} from '../core/availability/overlay/links';
import { PROBE_INTERVAL_MS, recordProbe, SILENCE_MS } from '../core/availability/overlay/links';
import {
  type Link,
  type OperatorPeer,
  type OverlayView,
  type Probe,
} from '../core/availability/overlay/links';
import { type Clock } from '../core/model/ports';
import { alignDelay } from '../adapters/align-delay';

const LIST_EVERY_MS = 15_000;
/** Operators are listed more often while one is silent, because it may have been replaced. */
const LIST_WHILE_SILENT_MS = 3_000;
/** Swarm needs some time to notice a failed node. Until then, its links look broken. */
const REPORT_AFTER_MS = 10_000;

export interface OverlayMonitorPorts {
  readonly self: OperatorPeer;
  readonly clock: Clock;
  readonly log: Log;
  readonly listOperators: () => Promise<readonly OperatorPeer[]>;
  readonly send: (address: string, probe: Probe) => void;
  /** Resolves to whether the peer's kernel accepts or refuses a TCP connection in time. */
  readonly isReachable: (address: string) => Promise<boolean>;
  /**
   * Called after each round of probes. `isConfirmed` is true if Swarm has listed the peers as
   * running since their links broke.
   */
  readonly onView: (view: OverlayView, isConfirmed: boolean) => void;
}

export class OverlayMonitor {
  readonly #ports: OverlayMonitorPorts;
  #links = new Map<string, Link>();
  readonly #connecting = new Set<string>();
  /** The addresses of the peers with a broken link, now and at the start of the last listing. */
  #broken = '';
  #confirmed = '';
  #listedAtMs = -Infinity;
  #isListing = false;
  #listError: string | null = null;
  #faultySinceMs: number | null = null;
  #logged = '';
  #timer: NodeJS.Timeout | null = null;

  constructor(ports: OverlayMonitorPorts) {
    this.#ports = ports;
  }

  start(): void {
    const view = this.#view();
    this.#timer = setTimeout(() => this.start(), alignDelay(PROBE_INTERVAL_MS, view.nowMs));
    const links = buildLinkReports(view);
    let isAnySilent = false;
    for (const { peer, last } of view.links) {
      for (const isFullSize of [true, false]) this.#ports.send(peer.address, { isFullSize, links });
      if (last !== null && view.nowMs - last.atMs < SILENCE_MS) continue;
      isAnySilent = true;
      void this.#connect(peer.address);
    }
    const intervalMs = isAnySilent ? LIST_WHILE_SILENT_MS : LIST_EVERY_MS;
    if (view.nowMs - this.#listedAtMs >= intervalMs) void this.#list();
    this.#evaluate();
    this.#logFaults();
  }

  stop(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
  }

  receive(address: string, probe: Probe): void {
    const link = this.#links.get(address);
    const nowMs = this.#ports.clock.monotonicMs();
    if (link !== undefined) this.#links.set(address, recordProbe(link, probe, nowMs));
    // The probe comes from an operator that has just started.
    else if (nowMs - this.#listedAtMs >= LIST_WHILE_SILENT_MS) void this.#list();
  }

  /** The addresses of the other running operators. */
  peers(): readonly string[] {
    return [...this.#links.keys()];
  }

  addressOn(node: string): string | undefined {
    return [...this.#links.values()].find(({ peer }) => peer.node === node)?.peer.address;
  }

  isCutOff(): boolean {
    return isCutOff(this.#view());
  }

  /** Returns the faults, once they have lasted long enough to be reported. */
  faults(): readonly OverlayFault[] {
    const view = this.#view();
    const isLasting = view.nowMs - (this.#faultySinceMs ?? Infinity) >= REPORT_AFTER_MS;
    // Without Swarm's list, a failed node cannot be told from a failed link.
    return isLasting && this.#listError === null ? listOverlayFaults(view) : [];
  }

  #view(): OverlayView {
    const { self, clock } = this.#ports;
    return { self, links: [...this.#links.values()], nowMs: clock.monotonicMs() };
  }

  #evaluate(): void {
    const view = this.#view();
    const broken = view.links.filter((link) => isBroken(link, view));
    const before = this.#broken;
    this.#broken = broken.map(({ peer }) => peer.address).join();
    if (this.#broken === '') this.#confirmed = '';
    const isConfirmed = this.#broken === this.#confirmed;
    if (!isConfirmed && (this.#broken !== before || this.#listError === null)) void this.#list();
    const isFaulty = listOverlayFaults(view).length > 0;
    this.#faultySinceMs = isFaulty ? (this.#faultySinceMs ?? view.nowMs) : null;
    this.#ports.onView(view, isConfirmed);
  }

  async #connect(address: string): Promise<void> {
    if (this.#connecting.has(address)) return;
    this.#connecting.add(address);
    const before = this.#links.get(address)?.last;
    const isUnreachable = !(await this.#ports.isReachable(address));
    this.#connecting.delete(address);
    const link = this.#links.get(address);
    if (link === undefined || link.last !== before || link.isUnreachable === isUnreachable) return;
    this.#links.set(address, { ...link, isUnreachable });
    this.#evaluate();
  }

  async #list(): Promise<void> {
    if (this.#isListing) return;
    this.#isListing = true;
    const { self, clock, log, listOperators } = this.#ports;
    const broken = this.#broken;
    this.#listedAtMs = clock.monotonicMs();
    try {
      // An operator that is being replaced on this node proves nothing about the network.
      const peers = (await listOperators()).filter(({ node }) => node !== self.node);
      this.#links = new Map(
        peers.map((peer) => [
          peer.address,
          { ...(this.#links.get(peer.address) ?? createLink(peer)), peer },
        ]),
      );
      [this.#confirmed, this.#listError] = [broken, null];
    } catch (error) {
      const message = errorMessage(error);
      if (message !== this.#listError) log.warn('Could not list the operators', { message });
      this.#listError = message;
    }
    this.#isListing = false;
    this.#evaluate();
  }

  #logFaults(): void {
    const problem = listOverlayWarnings(this.faults())
      .map(({ message }) => message)
      .join(' ');
    if (problem === this.#logged) return;
    this.#logged = problem;
    if (problem === '') this.#ports.log.info('The overlay network no longer shows a fault');
    else this.#ports.log.warn('The overlay network is failing', { problem });
  }
}
