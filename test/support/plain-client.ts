/**
 * Simulates an application that uses a single address and is unaware of the cluster. It inserts
 * rows sequentially on one connection and reconnects after an error.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { Client } from 'pg';

const RETRY_MS = 10;
const CONNECT_MAX_MS = 60_000;
const WRITTEN_MAX_MS = 120_000;

export interface PlainClientOptions {
  readonly uri: string;
  readonly table: string;
  readonly name: string;
  /** The pause between inserts. */
  readonly pauseMs?: number;
  /** The delay before retrying after an error. */
  readonly retryMs?: number;
}

/** The timing of an acknowledged insert. */
export interface PlainAnswer {
  readonly atMs: number;
  /** The total time that the insert took, including retries. */
  readonly waitMs: number;
}

export class PlainClient {
  readonly #options: PlainClientOptions;
  readonly errors: string[] = [];
  /** The wall-clock time at which each failed attempt began. */
  readonly failedAttemptsAtMs: number[] = [];
  readonly answers: PlainAnswer[] = [];
  readonly acknowledged: number[] = [];
  #isEnding = false;
  #loop: Promise<void> | null = null;

  constructor(options: PlainClientOptions) {
    this.#options = options;
  }

  start(): void {
    this.#loop = this.#run();
  }

  async stop(): Promise<void> {
    this.#isEnding = true;
    await this.#loop;
  }

  /** Waits until `count` more rows have been acknowledged. */
  async untilWritten(count: number): Promise<void> {
    const until = this.acknowledged.length + count;
    for (const giveUpAtMs = performance.now() + WRITTEN_MAX_MS; this.acknowledged.length < until;) {
      if (performance.now() > giveUpAtMs) {
        throw new Error(
          `timed out waiting for ${this.#options.name} to write: ${this.errors.slice(-3).join('; ')}`,
        );
      }
      await sleep(RETRY_MS);
    }
  }

  /** Returns the slowest insert that was acknowledged after `sinceMs`. */
  longestWait(sinceMs: number): PlainAnswer | null {
    const later = this.answers.filter(({ atMs }) => atMs > sinceMs);
    return later.toSorted((a, b) => b.waitMs - a.waitMs)[0] ?? null;
  }

  async #run(): Promise<void> {
    const { uri, table, name, pauseMs = 5, retryMs = RETRY_MS } = this.#options;
    let client: Client | null = null;
    let wantedAtMs = performance.now();
    for (let id = 1; !this.#isEnding; id += 1) {
      const beganAtMs = Date.now();
      try {
        client ??= await this.#connect(uri);
        await client.query(`insert into ${table} (client, id) values ($1, $2)`, [name, id]);
        this.acknowledged.push(id);
        const atMs = performance.now();
        this.answers.push({ atMs, waitMs: atMs - wantedAtMs });
        await sleep(pauseMs);
        wantedAtMs = performance.now();
      } catch (error) {
        this.errors.push((error as Error).message);
        this.failedAttemptsAtMs.push(beganAtMs);
        void client?.end().catch(() => undefined);
        client = null;
        await sleep(retryMs);
      }
    }
    await client?.end().catch(() => undefined);
  }

  async #connect(connectionString: string): Promise<Client> {
    const client = new Client({ connectionString, connectionTimeoutMillis: CONNECT_MAX_MS });
    client.on('error', () => undefined);
    await client.connect();
    return client;
  }
}
