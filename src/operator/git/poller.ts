/**
 * Polls a Git branch while this operator is the leader. A webhook triggers an immediate poll, and
 * failures are retried with exponential backoff.
 */
import { backoffMs } from '../../core/base/backoff';
import { setTimeout as pause } from 'node:timers/promises';
import { type Log } from '../../adapters/log';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { shortCommitId } from '../../core/reconcile/git/source';
import { type GitSourceProblem } from '../../core/reporting/status';
import { type GitWriteBackResult } from './adopt';
import { type FileSyncOutcome, type GitSyncResult } from './sync';
import { ignoreAbortError } from '../../adapters/abort';
import { type GitPoll, type GitPollStatus } from '../../core/reconcile/git/poll';
import { planGitWriteBack } from '../../core/reconcile/git/adopt';
import { type SpecRecord } from '../../core/model/spec/spec';
import { type ClusterState } from '../../core/model/state';

export interface GitPollerPorts {
  readonly log: Log;
  readonly pollMs: number;
  readonly sync: (signal: AbortSignal) => Promise<GitSyncResult>;
  readonly adopt: (round: GitSyncResult, signal: AbortSignal) => Promise<GitWriteBackResult>;
  /** Reports a problem with the repository, which affects all clusters defined in it. */
  readonly onProblem: (problem: GitSourceProblem) => void;
  /** Reports the per-cluster results of a successful poll. */
  readonly onPolled: (round: GitSyncResult, adopted: GitWriteBackResult) => void;
  /**
   * Publishes the sync result for a commit when the commit or the result changes. If it resolves to
   * false, it is called again at the next poll.
   */
  readonly report: (round: GitSyncResult) => Promise<boolean>;
  readonly now: () => Date;
}

const BACKOFF_MAX_MS = 5 * 60_000;
/** Returns the polling delay, which doubles with each consecutive failure up to five minutes. */
export const pollDelayMs = (pollMs: number, failures: number): number =>
  Math.max(pollMs, backoffMs(failures + 1, pollMs, BACKOFF_MAX_MS));

/** Rate limit for polls triggered by webhooks, because a captured webhook can be replayed. */
const MIN_POLL_INTERVAL_MS = 500;
/** Maximum number of consecutive immediate retries after concurrent changes. */
const MAX_CONFLICT_RETRIES = 5;

export class GitPoller {
  readonly #ports: GitPollerPorts;
  readonly #adoptedTerms = new Map<string, number>();
  #stop: AbortController | null = null;
  #wake: AbortController | null = null;
  #isPollRequested = false;
  #lastError: string | null = null;
  #reported: string | null = null;
  /** The result for `#reported`, if publishing it has failed. */
  #unpublished: GitSyncResult | null = null;
  #lastPoll: GitPoll | null = null;

  constructor(ports: GitPollerPorts) {
    this.#ports = ports;
  }

  start(): void {
    this.stop();
    const stop = new AbortController();
    this.#stop = stop;
    this.#reported = null;
    this.#lastPoll = null;
    void this.#run(stop.signal);
  }

  stop(): void {
    this.#stop?.abort();
    this.#stop = null;
  }

  get status(): GitPollStatus {
    return this.#lastPoll === null ? {} : { last: this.#lastPoll };
  }

  /** Requests an immediate poll after a push. */
  requestPoll(): void {
    this.#isPollRequested = true;
    this.#wake?.abort();
  }

  /** Polls once for each change of primary that `failback: adopt` has to commit. */
  noticeRecords(record: SpecRecord, state: ClusterState): void {
    const { cluster, term } = state;
    if (this.#adoptedTerms.get(cluster) === term || planGitWriteBack(record, state) === null) {
      return;
    }
    this.#adoptedTerms.set(cluster, term);
    this.requestPoll();
  }

  async #run(signal: AbortSignal): Promise<void> {
    let failures = 0;
    let races = 0;
    while (!signal.aborted) {
      this.#isPollRequested = false;
      const startedMs = performance.now();
      const outcome = await this.#pollOnce(signal);
      failures = outcome === 'failed' ? failures + 1 : 0;
      races = outcome === 'moved' ? races + 1 : 0;
      if (races > 0 && races <= MAX_CONFLICT_RETRIES) continue;
      await this.#waitForNextPoll(pollDelayMs(this.#ports.pollMs, failures), signal);
      await sleep(startedMs + MIN_POLL_INTERVAL_MS - performance.now(), signal);
    }
  }

  async #waitForNextPoll(ms: number, signal: AbortSignal): Promise<void> {
    if (this.#isPollRequested) return;
    const wake = new AbortController();
    this.#wake = wake;
    const either = AbortSignal.any([signal, wake.signal]);
    await sleep(ms, either);
    if (this.#wake === wake) this.#wake = null;
  }

  async #pollOnce(signal: AbortSignal): Promise<'done' | 'moved' | 'failed'> {
    const { sync, adopt, onPolled, onProblem, log, now } = this.#ports;
    try {
      const round = await sync(signal);
      const adopted = await adopt(round, signal);
      signal.throwIfAborted();
      onPolled(round, adopted);
      this.#reportOutcome(round);
      const files = round.fileOutcomes.map(({ path, cluster, outcome, message }) => ({
        path,
        cluster,
        outcome,
        message,
      }));
      this.#lastPoll = { at: now().toISOString(), commit: round.commit, files };
      if (this.#lastError !== null) log.info('Resumed syncing with the Git repository');
      this.#lastError = null;
      return adopted.hasBranchAdvanced ? 'moved' : 'done';
    } catch (error) {
      // A concurrent write needs a retry but does not count as a failure.
      if (error instanceof OperatingError && error.kind === 'stale') return 'moved';
      if (signal.aborted) return 'failed';
      const message = errorMessage(error);
      const reason = error instanceof OperatingError ? error.code : 'GitFailed';
      if (message !== this.#lastError) {
        log.warn('Could not sync with the Git repository; running clusters are not affected', {
          reason,
          message,
        });
      }
      this.#lastError = message;
      this.#lastPoll = { at: now().toISOString(), problem: { reason, message } };
      onProblem({ reason, message });
      return 'failed';
    }
  }

  #reportOutcome(round: GitSyncResult): void {
    const { commit, fileOutcomes } = round;
    const isNews = (fileResult: FileSyncOutcome): boolean => fileResult.outcome !== 'unchanged';
    // Leave `applied` outcomes out of the deduplication key. They become `unchanged` at the next
    // poll, which would change the key and report the same commit again.
    const notableOutcomes = fileOutcomes.filter(
      (fileResult) => isNews(fileResult) && fileResult.outcome !== 'applied',
    );
    const key = JSON.stringify([commit.id, notableOutcomes]);
    if (key === this.#reported) {
      if (this.#unpublished !== null) void this.#publish(key, this.#unpublished);
      return;
    }
    this.#reported = key;
    for (const { cluster, path, outcome, generation, message } of fileOutcomes.filter(isNews)) {
      const fields = { cluster, path, commit: shortCommitId(commit.id), author: commit.author };
      const level = outcome === 'applied' ? 'info' : 'warn';
      this.#ports.log.log(level, `A cluster file from Git was ${outcome}`, {
        ...fields,
        generation,
        reason: message,
      });
    }
    void this.#publish(key, round);
  }

  async #publish(key: string, round: GitSyncResult): Promise<void> {
    this.#unpublished = null;
    const isDone = await this.#ports.report(round);
    if (!isDone && key === this.#reported) this.#unpublished = round;
  }
}

/** Sleeps for `ms`, or until `signal` is aborted. */
async function sleep(ms: number, signal: AbortSignal): Promise<void> {
  if (ms > 0) await pause(ms, undefined, { signal }).catch(ignoreAbortError);
}
