/**
 * The fault matrix's client. Several writers follow the primary, and one stays pinned to the
 * original primary. The client records and evaluates the outcome of every write.
 */
import { gapOfAll, merged, twoWriters, type TwoWriters } from './history';
import { parseLibpqUri } from './libpq-uri';
import { raceForSession, serverOf } from './race';
import { PinnedClient, type PinnedClientOptions } from './stubborn-client';
import { Writer, type WriterOptions } from './writer';
import { countOf, gapsIn, type Attempt, type Gap } from './writes';

export interface ClientProgramOptions {
  /** A URI that lists all servers and selects the writable server. */
  readonly uri: string;
  readonly table: string;
  readonly writers?: number;
  /** Longer timeouts for a busy machine. They increase the measured downtime. */
  readonly patience?: Pick<WriterOptions, 'connectTimeoutMs' | 'answerTimeoutMs'>;
  /** Options for the pinned client, or null to run without it. */
  readonly stubborn: Pick<PinnedClientOptions, 'daemon' | 'image' | 'beside'> | null;
}

/** The outcome of all writes. */
export interface Judgement extends TwoWriters {
  readonly acknowledged: number;
  readonly unknown: number;
  /** The number of acknowledged writes that are missing on the current primary. */
  readonly lost: number;
  /** The number of writes that got no response and are missing on the current primary. */
  readonly absent: number;
  /** The number of rows in this client's table. */
  readonly rows: number;
}

const writersDefault = 4;
const judgeMaxMs = 60_000;
/** Short timeouts ensure that the measured downtime reflects the cluster, not the client. */
const impatience = { intervalMs: 10, connectTimeoutMs: 300, answerTimeoutMs: 1000, retryMs: 25 };

export class WritingClient {
  readonly #options: ClientProgramOptions;
  readonly #writers: readonly Writer[];
  #stubborn: PinnedClient | null = null;

  constructor(options: ClientProgramOptions) {
    this.#options = options;
    const { uri, table, writers = writersDefault, patience } = options;
    this.#writers = Array.from(
      { length: writers },
      () => new Writer(uri, { ...impatience, ...patience, table }),
    );
  }

  /** Resolves when every writer has written. */
  async start(): Promise<void> {
    const [first, ...others] = this.#writers;
    await first?.start(); // The first writer creates the table.
    await Promise.all(others.map((writer) => writer.start()));
    this.#stubborn = await this.#stay();
  }

  async stop(): Promise<void> {
    await Promise.all([...this.#writers.map((writer) => writer.stop()), this.#stubborn?.stop()]);
  }

  now(): number {
    return performance.now();
  }

  /** The server that acknowledged the last write, as `host:port`. */
  get server(): string | null {
    return this.#writers[0]?.server ?? null;
  }

  /** Resolves when each writer has committed `count` more writes. */
  async waitForWrites(count: number, timeoutMs?: number): Promise<void> {
    await Promise.all(this.#writers.map((writer) => writer.waitForWrites(count, timeoutMs)));
  }

  /** Resolves with the first write that another server acknowledges. */
  waitForOtherServer(than: string, timeoutMs: number): Promise<Attempt> {
    return firstOf(this.#writers.map((writer) => writer.waitForOtherServer(than, timeoutMs)));
  }

  /** Resolves with the first acknowledged write that was sent after `sinceMs`. */
  waitForWriteSince(sinceMs: number, timeoutMs: number): Promise<Attempt> {
    return firstOf(this.#writers.map((writer) => writer.waitForWriteSince(sinceMs, timeoutMs)));
  }

  /** Returns the longest period without a successful write, ignoring the pinned client. */
  longestGap(sinceMs: number, untilMs: number = this.now()): Gap {
    const histories = this.#writers.map(({ attempts }) => attempts);
    return gapOfAll(histories, { sinceMs, untilMs });
  }

  /** Lists all periods longer than `durationMs` without a successful write. */
  gapsOver(durationMs: number, sinceMs: number, untilMs: number = this.now()): Gap[] {
    const history = merged(this.#writers.map(({ attempts }) => attempts));
    return gapsIn(history, { sinceMs, untilMs }).filter((gap) => gap.durationMs > durationMs);
  }

  /** How often a writer lost its session. */
  get sessionsLost(): number {
    return this.#writers.reduce((sum, { attempts }) => sum + countOf(attempts, 'unknown'), 0);
  }

  /** Whether any write succeeded during this period. */
  hasWritten(sinceMs: number, untilMs: number): boolean {
    return this.#writers.some(({ attempts }) =>
      attempts.some(
        ({ outcome, sentAtMs, endedAtMs }) =>
          outcome === 'acknowledged' && sentAtMs >= sinceMs && endedAtMs <= untilMs,
      ),
    );
  }

  /** Compares the recorded writes with the current primary's table. Call this after `stop`. */
  async judge(): Promise<Judgement> {
    const attempts = merged(this.#clients().map((client) => client.attempts));
    const options = {
      ...{ ...impatience, ...this.#options.patience, answerTimeoutMs: judgeMaxMs },
    };
    const signal = AbortSignal.timeout(judgeMaxMs);
    const session = await raceForSession(parseLibpqUri(this.#options.uri), { ...options, signal });
    try {
      const { rows } = await session.client.query<{ key: string }>(
        `select run || '/' || id as key from ${this.#options.table}`,
      );
      const present = new Set(rows.map(({ key }) => key));
      const missing = this.#clients().flatMap(({ run, attempts: own }) =>
        own.filter(({ id }) => !present.has(`${run}/${id}`)),
      );
      return {
        ...twoWriters(attempts),
        acknowledged: countOf(attempts, 'acknowledged'),
        unknown: countOf(attempts, 'unknown'),
        lost: countOf(missing, 'acknowledged'),
        absent: countOf(missing, 'unknown'),
        rows: rows.length,
      };
    } finally {
      session.close();
    }
  }

  #clients(): (Writer | PinnedClient)[] {
    return this.#stubborn === null ? [...this.#writers] : [...this.#writers, this.#stubborn];
  }

  async #stay(): Promise<PinnedClient | null> {
    const { stubborn, table } = this.#options;
    const { server } = this;
    if (stubborn === null || server === null) return null;
    const uri = parseLibpqUri(this.#options.uri);
    const hosts = uri.hosts.filter((host) => serverOf(host) === server);
    return PinnedClient.start({ ...stubborn, table, uri: { ...uri, hosts } });
  }
}

/** Resolves with the first success. If all promises fail, rejects with the first error. */
function firstOf<T>(waiting: readonly Promise<T>[]): Promise<T> {
  return Promise.any(waiting).catch((error: unknown) => {
    throw error instanceof AggregateError ? error.errors[0] : error;
  });
}
