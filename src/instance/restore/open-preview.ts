/** A preview that accepts connections, and the dumps that are reading it. */
import { type Readable } from 'node:stream';
import { type StreamedDumpRequest } from '../../core/backups/streamed-dump';
import { streamDump, type DumpSource } from '../backup/streamed-dump';

/** Long enough for the CLI to notice the preview despite a change of the operator leader. */
const CLAIM_MS = 120_000;

export class OpenPreview {
  readonly #source: DumpSource;
  #dumps = 0;
  #neededUntilMs = performance.now() + CLAIM_MS;

  constructor(source: DumpSource) {
    this.#source = source;
  }

  get isDumping(): boolean {
    return this.#dumps > 0;
  }

  /** Whether the dump has ended, or has not begun in time because its command was killed. */
  get isDumpOver(): boolean {
    return !this.isDumping && performance.now() >= this.#neededUntilMs;
  }

  dump(request: StreamedDumpRequest): Readable {
    this.#dumps += 1;
    this.#neededUntilMs = -Infinity;
    return streamDump(request, this.#source).once('close', () => (this.#dumps -= 1));
  }
}
