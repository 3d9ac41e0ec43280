/** Notices jumps of the wall clock, and remembers them across restarts. */
import { join } from 'node:path';
import { type Log } from '../../adapters/log';
import { readTextFileIfExists, writeFileDurably } from '../../adapters/postgres/durable-files';
import { errorMessage } from '../../core/base/errors';
import { advanceClockHistory, type Clocks } from '../../core/backups/retention/clocks';
import { type Archive } from '../archive/archive';
import { type Worker } from '../workers/worker';

const SAVE_INTERVAL_MS = 60_000;

export class ClockWatch implements Worker {
  readonly name = 'clock-history';
  readonly intervalMs = 1000;
  readonly #volume: string;
  readonly #archive: Pick<Archive, 'database' | 'isPaused'>;
  readonly #log: Pick<Log, 'warn'>;
  #history: Clocks['history'] | null = null;
  #advancedAtMs = performance.now();
  #saved = { atMs: -Infinity, length: 0 };

  constructor(
    volume: string,
    archive: Pick<Archive, 'database' | 'isPaused'>,
    log: Pick<Log, 'warn'>,
  ) {
    this.#volume = volume;
    this.#archive = archive;
    this.#log = log;
  }

  /** Returns the history with the present reading, or null until the saved history has been read. */
  observe(leaderMs: number | null): Clocks['history'] | null {
    if (this.#history === null) return null;
    const clocks = { serverMs: Date.now(), leaderMs, history: this.#history };
    const atMs = performance.now();
    this.#history = advanceClockHistory(clocks, atMs - this.#advancedAtMs);
    this.#advancedAtMs = atMs;
    return this.#history;
  }

  isEnabled(): boolean {
    return this.#archive.database !== null;
  }

  isDue(): boolean {
    const { atMs, length } = this.#saved;
    return this.#history?.length !== length || performance.now() - atMs > SAVE_INTERVAL_MS;
  }

  async run(): Promise<void> {
    const { database } = this.#archive;
    if (database === null) return;
    const path = join(this.#volume, database.systemIdentifier, 'clock-history');
    this.#history ??= [
      ...((await readTextFileIfExists(path)) ?? '').matchAll(/^(\d+) (\d+)$/gm),
    ].map(([, nowMs, sinceMs]) => ({ nowMs: Number(nowMs), sinceMs: Number(sinceMs) }));
    const lines = this.#history.map(
      ({ nowMs, sinceMs }) => `${Math.round(nowMs)} ${Math.round(sinceMs)}\n`,
    );
    this.#saved = { atMs: performance.now(), length: lines.length };
    if (lines.length === 0 || this.#archive.isPaused) return;
    // A full volume has its own condition, and an outdated file looks like an outage.
    await writeFileDurably(path, lines.join('')).catch((error: unknown) => {
      this.#log.warn('Could not save the clock history', { error: errorMessage(error) });
    });
  }
}
