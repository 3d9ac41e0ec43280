/** Stores how far a slow verification has come, so that it continues after a restart. */
import { writeFile } from 'node:fs/promises';
import { type Log } from '../../adapters/log';
import { readTextFileIfExists } from '../../adapters/postgres/durable-files';
import { errorMessage } from '../../core/base/errors';

export class ScrubPosition {
  readonly #path: string;
  readonly #log: Pick<Log, 'warn'>;
  #text: string | null = null;
  #hasWarned = false;

  constructor(path: string, log: Pick<Log, 'warn'>) {
    this.#path = path;
    this.#log = log;
  }

  /** Returns an empty string at the start of a pass. */
  async read(): Promise<string> {
    return (this.#text ??= (await readTextFileIfExists(this.#path)) ?? '');
  }

  /** The file is not synced, because losing it only repeats work. A full volume must not stop the checks. */
  async write(text: string): Promise<void> {
    this.#text = text;
    await writeFile(this.#path, text, { mode: 0o600 }).catch((error: unknown) => {
      if (!this.#hasWarned) {
        this.#log.warn('Could not save the position of a verification', {
          error: errorMessage(error),
        });
      }
      this.#hasWarned = true;
    });
  }
}
