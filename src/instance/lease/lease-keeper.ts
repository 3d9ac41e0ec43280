/**
 * Tracks the primary's lease and fences PostgreSQL when it expires. Leases from the operator leader
 * and lease extensions from peers advance the same deadline, and both are measured from when the
 * request was sent.
 *
 * While PostgreSQL can accept writes, this module enforces the deadline with an escalating
 * shutdown. The watchdog enforces it too, independently of this process.
 */
import { elapsedMs, totalSuspendedMs } from '../../adapters/clock';
import { type Log } from '../../adapters/log';
import { runAfterPendingIo } from '../../adapters/timeout';
import { isLeaseEnforced, maxUnreachablePeers } from '../../core/availability/failover/contract';
import {
  computeLeaseTimings,
  HEARTBEAT_LATENCY_ALLOWANCE_MS,
} from '../../core/availability/failover/lease';
import { invalidatesLeaseExtensions } from '../../core/availability/failover/lease-extension';
import { type LeaseContract, type HeartbeatResponse } from '../../core/model/protocol';
import { type WalPosition } from '../../core/postgres/replication-types';
import { type Watchdog } from './watchdog';
import { type InstanceIdentity } from '../local-state';
import { type PeersPort } from '../ports';
import { type PostgresPort } from '../postgres/postgres-port';

export interface LeaseKeeperPorts {
  readonly identity: InstanceIdentity;
  readonly postgres: Pick<PostgresPort, 'mayWrite' | 'fence'>;
  readonly watchdog: Watchdog;
  readonly peers: PeersPort;
  readonly log: Log;
  readonly isStorageShared: boolean;
  /** Returns the value of `LeaseExtensionRequest.overrideNotice`, if there is one. */
  readonly findOverrideNotice?: () => WalPosition | null;
  /** Called whenever the value of `mayStartPrimary` might have changed. */
  readonly onChange: () => void;
  /** Called when fencing begins. `message` is worded to follow the word "PostgreSQL". */
  readonly onFence: (reason: 'LeaseEnded' | 'GuardGone', message: string) => void;
}

/** How long to wait for the operator leader before asking the peers to extend the lease. */
const SILENCE_MS = 1500;
/**
 * How far ahead of fencing the peers must be asked to extend the lease. This matters when the lease
 * is short, because an operator cannot grant a lease that outlasts its own leadership.
 */
const ASK_BEFORE_MS = 1500;
/**
 * The interval between requests for a lease extension, until one is granted. It is short because a
 * peer may just be restarting. Requests overlap, so that a slow response does not delay the next.
 */
const ASK_AGAIN_MS = 300;
/** How long the peers are asked continuously after a slow response. */
const SLOW_MEMORY_MS = 5000;
/**
 * How much later the watchdog's deadline is than the instance manager's own. The delay ensures that
 * the watchdog acts only if the instance manager hangs.
 */
export const WATCHDOG_DELAY_MS = 50;
/**
 * How long a primary may run without a watchdog. A watchdog that exits is restarted immediately.
 */
const WATCHDOG_GRACE_MS = 2000;
/** A start or promotion is allowed only if at least this much time remains before fencing. */
const START_MARGIN_MS = 500;

type LeaseStatus = 'unlimited' | 'granted' | 'over';

export class LeaseKeeper {
  readonly #ports: LeaseKeeperPorts;
  /**
   * The term and lease settings from this server's last assignment as primary, or null if there has
   * been none.
   */
  #primaryAssignment: { readonly term: number; readonly contract: LeaseContract | null } | null =
    null;
  #isPrimary = false;
  #deadlineMs = -Infinity;
  /** The lease deadline granted by the operator, excluding extensions from peers. */
  #grantedUntilMs = -Infinity;
  #timer: NodeJS.Timeout | null = null;
  #nextRequestAtMs = 0;
  #requestedAtMs = -Infinity;
  #slowAtMs = -Infinity;
  /** Whether the lease was last extended without the operator. */
  #isFailsafe = false;
  #watchdogLostAtMs: number | null = null;
  #isFencing = false;
  #leaseStatus: LeaseStatus = 'over';

  constructor(ports: LeaseKeeperPorts) {
    this.#ports = ports;
  }

  /** Handles the operator's response to a report sent at `sentAtMs`. */
  handleResponse({ assignment, leaseMs }: HeartbeatResponse, sentAtMs: number): void {
    const { task, term } = assignment;
    this.#isPrimary = task.kind === 'primary';
    if (task.kind === 'primary') {
      const isEnforced = isLeaseEnforced(task.contract, this.#ports.isStorageShared);
      this.#setPrimaryAssignment(term, isEnforced ? task.contract : null);
    }
    // A primary that is stopping for a switchover also gets a lease, so that it can shut down
    // cleanly.
    if (leaseMs !== null && this.#primaryAssignment?.term === term) {
      this.#grantedUntilMs = Math.max(this.#grantedUntilMs, sentAtMs + leaseMs);
      this.#extend(sentAtMs, leaseMs);
      this.#isFailsafe = false;
    }
    this.refresh();
  }

  /** Whether the lease currently allows PostgreSQL to be promoted or started as primary. */
  get mayStartPrimary(): boolean {
    if (!this.#isPrimary || this.#primaryAssignment === null || this.#isFencing) return false;
    if (this.#primaryAssignment.contract === null) return true;
    if (!this.#ports.watchdog.isAlive) return false;
    return elapsedMs() + START_MARGIN_MS < this.#fenceAtMs(this.#primaryAssignment.contract);
  }

  /** Time until the lease expires, or null if no lease is required. */
  get leftMs(): number | null {
    return this.#contract === null ? null : Math.max(0, this.#deadlineMs - elapsedMs());
  }

  /**
   * Re-evaluates the lease deadline and timers. Must be called whenever `postgres.mayWrite`
   * changes.
   */
  refresh(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#timer = null;
    const contract = this.#contract;
    const { postgres, watchdog } = this.#ports;
    if (contract === null || !postgres.mayWrite) watchdog.release();
    else this.#watch(contract);
    this.#updateLeaseStatus();
  }

  close(): void {
    this.#isPrimary = false;
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#ports.watchdog.close();
  }

  #setPrimaryAssignment(term: number, contract: LeaseContract | null): void {
    // A lease is valid only in its own term.
    const isNew =
      this.#primaryAssignment?.term !== term ||
      (this.#primaryAssignment.contract === null) !== (contract === null);
    if (isNew) {
      this.#deadlineMs = contract === null ? Infinity : -Infinity;
      this.#grantedUntilMs = -Infinity;
    } else if (contract !== null && invalidatesLeaseExtensions(this.#contract, contract)) {
      const latestMs = elapsedMs() + contract.ttlMs;
      this.#grantedUntilMs = Math.min(this.#grantedUntilMs, latestMs);
      this.#deadlineMs = Math.min(this.#deadlineMs, this.#grantedUntilMs);
    }
    this.#primaryAssignment = { term, contract };
    if (contract !== null) this.#ports.peers.prepare(contract.peers);
  }

  get #contract(): LeaseContract | null {
    return this.#primaryAssignment?.contract ?? null;
  }

  /** Extends the lease. The deadline never moves backward, because earlier grants remain valid. */
  #extend(askedAtMs: number, leaseMs: number): void {
    this.#deadlineMs = Math.max(this.#deadlineMs, askedAtMs + leaseMs);
    const contract = this.#contract;
    if (contract === null) return;
    const dueAtMs = Math.min(askedAtMs + SILENCE_MS, this.#fenceAtMs(contract) - ASK_BEFORE_MS);
    // On busy machines, the next response is likely to be slow too, so there is no time to wait.
    const nowMs = elapsedMs();
    if (nowMs - askedAtMs > HEARTBEAT_LATENCY_ALLOWANCE_MS) this.#slowAtMs = nowMs;
    const isSlow = nowMs - this.#slowAtMs < SLOW_MEMORY_MS;
    this.#nextRequestAtMs = Math.max(isSlow ? 0 : dueAtMs, this.#requestedAtMs + ASK_AGAIN_MS);
  }

  #watch(contract: LeaseContract): void {
    const { watchdog } = this.#ports;
    const { killAtMs } = this.#times(contract);
    const nowMs = elapsedMs();
    // Do not resend an expired deadline during fencing. Killed processes cannot exit while they are
    // blocked on a hung disk, so the watchdog would fire continuously.
    if (!this.#isFencing || nowMs < killAtMs) watchdog.setDeadline(killAtMs + WATCHDOG_DELAY_MS);
    this.#watchdogLostAtMs = watchdog.isAlive ? null : (this.#watchdogLostAtMs ?? nowMs);
    const graceEndsAtMs =
      this.#watchdogLostAtMs === null ? Infinity : this.#watchdogLostAtMs + WATCHDOG_GRACE_MS;
    const fenceAtMs = Math.min(this.#fenceAtMs(contract), graceEndsAtMs);
    if (nowMs >= fenceAtMs) {
      this.#fence(contract);
      return;
    }
    if (this.#isPrimary && nowMs >= this.#nextRequestAtMs) void this.#requestPromises(contract);
    const nextMs = this.#isPrimary && !this.#isFencing ? this.#nextRequestAtMs : Infinity;
    const delayMs = Math.min(nextMs, fenceAtMs) - nowMs;
    this.#timer = setTimeout(() => runAfterPendingIo(() => this.refresh()), Math.max(1, delayMs));
  }

  /** Computes the deadline for each fencing step, using the `elapsedMs` clock. */
  #times({ ttlMs }: LeaseContract): {
    readonly stopAtMs: number;
    readonly quitAtMs: number;
    readonly killAtMs: number;
  } {
    const beginMs = this.#deadlineMs - ttlMs;
    const { stopAtMs, quitAtMs, killAtMs } = computeLeaseTimings(ttlMs);
    return {
      stopAtMs: beginMs + stopAtMs,
      quitAtMs: beginMs + quitAtMs,
      killAtMs: beginMs + killAtMs,
    };
  }

  #fenceAtMs(contract: LeaseContract): number {
    return this.#times(contract).stopAtMs;
  }

  #fence(contract: LeaseContract): void {
    if (this.#isFencing) return;
    this.#isFencing = true;
    const { log, postgres, watchdog, onChange, onFence } = this.#ports;
    const because = watchdog.isAlive
      ? 'the lease was not renewed in time by the operator leader or by a sufficient number of standbys'
      : 'the watchdog process is not running';
    const message = `was stopped after losing its lease as primary: ${because}`;
    onFence(watchdog.isAlive ? 'LeaseEnded' : 'GuardGone', message);
    log.warn('The primary lost its lease; stopping PostgreSQL', { because });
    const { quitAtMs, killAtMs } = this.#times(contract);
    const lostMs = totalSuspendedMs();
    postgres.fence({ quitAtMs: quitAtMs - lostMs, killAtMs: killAtMs - lostMs }).then(
      () => {
        log.info('PostgreSQL is fenced');
        this.#isFencing = false;
        this.refresh();
        onChange();
      },
      (error: unknown) => {
        // If fencing fails here, the watchdog still kills PostgreSQL at its own deadline.
        log.error('Could not fence PostgreSQL', { error: String(error) });
        this.#isFencing = false;
      },
    );
  }

  async #requestPromises(contract: LeaseContract): Promise<void> {
    if (this.#isFencing || this.#primaryAssignment === null) return;
    const { peers, identity, log } = this.#ports;
    const { term } = this.#primaryAssignment;
    const askedAtMs = elapsedMs();
    this.#requestedAtMs = askedAtMs;
    this.#nextRequestAtMs = askedAtMs + ASK_AGAIN_MS;
    const overrideNotice = this.#ports.findOverrideNotice?.() ?? null;
    const request = {
      cluster: identity.cluster,
      from: identity.server,
      term,
      forMs: contract.ttlMs,
      ...(overrideNotice === null ? {} : { overrideNotice }),
    };
    try {
      const skipped = maxUnreachablePeers(contract);
      const { isPromised, refusals } = await peers.requestPromises(
        request,
        contract.peers,
        skipped,
      );
      const isSame =
        this.#primaryAssignment.term === term &&
        !invalidatesLeaseExtensions(contract, this.#contract);
      if (isPromised && this.#isPrimary && isSame) {
        this.#extend(askedAtMs, contract.ttlMs);
        if (!this.#isFailsafe) {
          const { peers: all } = contract;
          log.warn(
            'The operator leader is unreachable; this server will remain the primary as long as enough standbys extend its lease',
            {
              peers: all,
              needed: all.length - skipped,
            },
          );
        }
        this.#isFailsafe = true;
      } else {
        log.warn(
          'The operator leader is unreachable, and too few standbys agreed to extend the lease',
          { refusals },
        );
      }
    } catch (error) {
      log.warn('Could not request a lease extension from the standbys', { error: String(error) });
    } finally {
      this.refresh();
    }
  }

  #updateLeaseStatus(): void {
    const status =
      this.#contract === null ? 'unlimited' : this.mayStartPrimary ? 'granted' : 'over';
    if (status === this.#leaseStatus) return;
    this.#leaseStatus = status;
    this.#ports.onChange();
  }
}
