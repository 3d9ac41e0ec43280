/**
 * Polls a Git branch while this operator is the leader. A webhook triggers an immediate poll, and
 * failures are retried with exponential backoff.
 */
import { backoffMs } from '../../core/backoff';
import { setTimeout as pause } from 'node:timers/promises';
import { type Log } from '../../adapters/log';
import { messageOf, OperatingError } from '../../core/errors';
import { shortId } from '../../core/git/source';
import { type SourceTrouble } from '../../core/status';
import { type Adopted } from './adopt';
import { type Fate, type Round } from './round';
import { ignoreAbort } from '../../adapters/abort';

export interface FollowerPorts {
  readonly log: Log;
  readonly pollMs: number;
  readonly look: (signal: AbortSignal) => Promise<Round>;
  readonly adopt: (round: Round, signal: AbortSignal) => Promise<Adopted>;
  /** Reports a problem with the repository, which affects all clusters defined in it. */
  readonly troubled: (trouble: SourceTrouble) => void;
  /** Reports the per-cluster results of a successful poll. */
  readonly seen: (round: Round, adopted: Adopted) => void;
  /** Publishes the outcome of a commit. Called only when the commit or its outcome changes. */
  readonly report: (round: Round) => void;
}

const BACKOFF_MAX_MS = 5 * 60_000;
/** Returns the polling delay, which doubles with each consecutive failure up to five minutes. */
export const restMs = (pollMs: number, failures: number): number =>
  Math.max(pollMs, backoffMs(failures + 1, pollMs, BACKOFF_MAX_MS));

/** Rate limit for polls triggered by webhooks, because a captured webhook can be replayed. */
const ASKED_EVERY_MS = 500;
/** Maximum number of consecutive immediate retries after concurrent changes. */
const RACES_MAX = 5;

export class GitFollower {
  readonly #ports: FollowerPorts;
  #stop: AbortController | null = null;
  #wake: AbortController | null = null;
  #isAsked = false;
  #trouble: string | null = null;
  #reported: string | null = null;

  constructor(ports: FollowerPorts) {
    this.#ports = ports;
  }

  start(): void {
    this.stop();
    const stop = new AbortController();
    this.#stop = stop;
    this.#reported = null;
    void this.#run(stop.signal);
  }

  stop(): void {
    this.#stop?.abort();
    this.#stop = null;
  }

  /** Requests an immediate poll after a push. */
  look(): void {
    this.#isAsked = true;
    this.#wake?.abort();
  }

  async #run(signal: AbortSignal): Promise<void> {
    let failures = 0;
    let races = 0;
    while (!signal.aborted) {
      this.#isAsked = false;
      const begunMs = performance.now();
      const outcome = await this.#turn(signal);
      failures = outcome === 'failed' ? failures + 1 : 0;
      races = outcome === 'moved' ? races + 1 : 0;
      if (races > 0 && races <= RACES_MAX) continue;
      await this.#rest(restMs(this.#ports.pollMs, failures), signal);
      await sleep(begunMs + ASKED_EVERY_MS - performance.now(), signal);
    }
  }

  async #rest(ms: number, signal: AbortSignal): Promise<void> {
    if (this.#isAsked) return;
    const wake = new AbortController();
    this.#wake = wake;
    const either = AbortSignal.any([signal, wake.signal]);
    await sleep(ms, either);
    if (this.#wake === wake) this.#wake = null;
  }

  async #turn(signal: AbortSignal): Promise<'done' | 'moved' | 'failed'> {
    const { look, adopt, seen, troubled, log } = this.#ports;
    try {
      const round = await look(signal);
      const adopted = await adopt(round, signal);
      signal.throwIfAborted();
      seen(round, adopted);
      this.#tell(round);
      if (this.#trouble !== null) log.info('Resumed syncing with the Git repository');
      this.#trouble = null;
      return adopted.isMoved ? 'moved' : 'done';
    } catch (error) {
      // A concurrent write needs a retry but does not count as a failure.
      if (error instanceof OperatingError && error.kind === 'stale') return 'moved';
      if (signal.aborted) return 'failed';
      const message = messageOf(error);
      const reason = error instanceof OperatingError ? error.code : 'GitFailed';
      if (message !== this.#trouble) {
        log.warn('Could not sync with the Git repository; running clusters are not affected', {
          reason,
          message,
        });
      }
      this.#trouble = message;
      troubled({ reason, message });
      return 'failed';
    }
  }

  #tell(round: Round): void {
    const { commit, fates } = round;
    const isNews = (fate: Fate): boolean => fate.outcome !== 'unchanged';
    // Ignore `applied`, which becomes `unchanged` at the next poll and would be reported twice.
    const verdict = fates.filter((fate) => isNews(fate) && fate.outcome !== 'applied');
    const key = JSON.stringify([commit.id, verdict]);
    if (key === this.#reported) return;
    this.#reported = key;
    for (const { cluster, path, outcome, generation, message } of fates.filter(isNews)) {
      const fields = { cluster, path, commit: shortId(commit.id), author: commit.author };
      const level = outcome === 'applied' ? 'info' : 'warn';
      this.#ports.log.log(level, `A cluster file from Git was ${outcome}`, {
        ...fields,
        generation,
        reason: message,
      });
    }
    this.#ports.report(round);
  }
}

/** Sleeps for `ms`, or until `signal` is aborted. */
async function sleep(ms: number, signal: AbortSignal): Promise<void> {
  if (ms > 0) await pause(ms, undefined, { signal }).catch(ignoreAbort);
}
