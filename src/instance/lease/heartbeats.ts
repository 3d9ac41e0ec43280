/**
 * Sends reports at the interval that the operator leader requests, and immediately after a
 * significant change. A late response does not block the next report. A concurrent long poll (the
 * watch) receives new assignments without delay.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { type ControlResponse, type ControlClientPort } from '../../adapters/control/client';
import { elapsedMs } from '../../adapters/clock';
import { type Log } from '../../adapters/log';
import { resultWithin } from '../../adapters/timeout';
import { errorMessage } from '../../core/base/errors';
import {
  HEARTBEAT_INTERVAL_MS,
  type HeartbeatResponse,
  type Report,
} from '../../core/model/protocol';
import { type InstanceIdentity } from '../local-state';

export interface HeartbeatSenderPorts {
  readonly identity: InstanceIdentity;
  readonly control: ControlClientPort;
  readonly log: Log;
  /** Returns the current report, with a new sequence number. */
  report(): Report;
  /**
   * Handles the response to a request sent at `sentAtMs`. Returns the delay until the next report.
   */
  accept(answer: ControlResponse, sentAtMs: number): number;
}

/** Initial delay before retrying a failed watch. It doubles with each failure. */
const WATCH_RETRY_MS = 100;
const WATCH_RETRY_MAX_MS = 1000;

export class HeartbeatSender {
  readonly #ports: HeartbeatSenderPorts;
  readonly #stop = new AbortController();
  #digest: string | null = null;
  #isWakeRequested = false;
  #wake: () => void = () => undefined;
  #onAnswer: () => void = () => undefined;
  #hasContact: boolean | null = null;
  #lastLoopAtMs = elapsedMs();
  #answeredAtMs: number | null = null;
  #sent = 0;
  /** The sequence number of the latest report that received a response. */
  #answered = 0;
  #newest: ControlResponse | null = null;
  #intervalMs = HEARTBEAT_INTERVAL_MS;

  constructor(ports: HeartbeatSenderPorts) {
    this.#ports = ports;
  }

  /** Time since the last heartbeat was sent. */
  get ageMs(): number {
    return elapsedMs() - this.#lastLoopAtMs;
  }

  get contactAgeMs(): number | null {
    return this.#answeredAtMs === null ? null : elapsedMs() - this.#answeredAtMs;
  }

  /** Sends heartbeats until `stop` is called. */
  async run(): Promise<void> {
    await Promise.all([this.#runHeartbeatLoop(), this.#runWatchLoop()]);
  }

  /** Sends a report immediately, or right after the one in flight. */
  sendNow(): void {
    this.#isWakeRequested = true;
    this.#wake();
  }

  stop(): void {
    this.#stop.abort();
    this.#wake();
  }

  /** Sends one report and returns the delay until the next, even if the request fails. */
  async sendHeartbeat(): Promise<number> {
    const { control } = this.#ports;
    const sentAtMs = elapsedMs();
    const contact = this.#answered < this.#sent ? { isUnanswered: true as const } : {};
    const number = (this.#sent += 1);
    this.#lastLoopAtMs = sentAtMs;
    try {
      const answer = await control.sendHeartbeat({ ...this.#ports.report(), ...contact });
      // Ignore this response if a later report has already been answered, because its assignment
      // and lease are out of date.
      if (number < this.#answered) return HEARTBEAT_INTERVAL_MS;
      this.#answered = number;
      return this.#accept(answer, sentAtMs);
    } catch (error) {
      if (number > this.#answered) this.#recordContact(error);
      return HEARTBEAT_INTERVAL_MS;
    }
  }

  /** Applies a response, unless a newer one has already arrived. */
  #accept(answer: ControlResponse, sentAtMs: number): number {
    this.#recordContact(null);
    this.#answeredAtMs = elapsedMs();
    if (this.#newest !== null && isStaleResponse(answer, this.#newest)) return this.#intervalMs;
    this.#newest = answer;
    this.#digest = answer.digest;
    this.#intervalMs = this.#ports.accept(answer, sentAtMs);
    return this.#intervalMs;
  }

  async #runHeartbeatLoop(): Promise<void> {
    while (!this.#isStopped) {
      this.#isWakeRequested = false;
      // A slow response must not delay the next report.
      const waitMs = await resultWithin(HEARTBEAT_INTERVAL_MS, this.sendHeartbeat(), 0);
      this.#onAnswer();
      await this.#wait(waitMs);
    }
  }

  async #wait(milliseconds: number): Promise<void> {
    if (this.#isWakeRequested || this.#isStopped) return;
    await new Promise<void>((resolve) => {
      const timer = setTimeout(resolve, milliseconds);
      this.#wake = () => {
        clearTimeout(timer);
        resolve();
      };
    });
  }

  async #runWatchLoop(): Promise<void> {
    let retryMs = WATCH_RETRY_MS;
    while (!this.#isStopped) {
      const isWatched = this.#digest !== null && (await this.#watch(this.#digest));
      if (isWatched) {
        retryMs = WATCH_RETRY_MS;
        continue;
      }
      await sleep(retryMs, undefined, { signal: this.#stop.signal }).catch(() => undefined);
      retryMs = this.#digest === null ? retryMs : Math.min(retryMs * 2, WATCH_RETRY_MAX_MS);
    }
  }

  /**
   * Long-polls for a new assignment. A failure triggers a heartbeat, which locates the new operator
   * leader if the leader has changed.
   */
  async #watch(digest: string): Promise<boolean> {
    const { control, identity } = this.#ports;
    const { cluster, server, bootId } = identity;
    const askedAtMs = elapsedMs();
    try {
      const response = await control.watch({ cluster, server, bootId, digest }, this.#stop.signal);
      if (response !== null) {
        this.#accept(response, askedAtMs);
        this.sendNow();
        return true;
      }
      const answered = new Promise<void>((resolve) => (this.#onAnswer = resolve));
      this.sendNow();
      await answered;
      return true;
    } catch {
      if (!this.#isStopped) this.sendNow();
      return false;
    }
  }

  get #isStopped(): boolean {
    return this.#stop.signal.aborted;
  }

  #recordContact(error: unknown): void {
    const hasContact = error === null;
    if (hasContact === this.#hasContact) return;
    this.#hasContact = hasContact;
    if (hasContact) this.#ports.log.info('Connected to the operator leader');
    else {
      this.#ports.log.warn('Could not reach the operator leader', { error: errorMessage(error) });
    }
  }
}

/** Whether a later response from the same operator leader supersedes `answer`. */
const isStaleResponse = (answer: HeartbeatResponse, newest: HeartbeatResponse): boolean =>
  answer.assignment.leaderEpoch === newest.assignment.leaderEpoch &&
  (answer.atMs ?? Infinity) < (newest.atMs ?? -Infinity);
