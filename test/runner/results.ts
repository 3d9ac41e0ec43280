/** Stores the outcome and the log of each job, so that an interrupted run can continue. */
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Outcome } from './outcome';

export class Results {
  readonly #folder: string;
  readonly #keys: ReadonlyMap<string, string>;

  /** `keys` identifies the inputs of each job, by its name. Outcomes for other inputs are ignored. */
  constructor(folder: string, keys: ReadonlyMap<string, string> = new Map()) {
    this.#folder = folder;
    this.#keys = keys;
    mkdirSync(folder, { recursive: true });
  }

  /** Returns the path of one of a job's files. */
  path(job: string, extension: 'json' | 'log' | 'mocha'): string {
    const parts = [job.replaceAll(/[^\w.-]+/g, '_'), this.#keys.get(job) ?? [], extension];
    return join(this.#folder, parts.flat().join('.'));
  }

  /** Returns the recorded outcome, whether the job passed or failed. */
  find(job: string): Outcome | null {
    const path = this.path(job, 'json');
    return existsSync(path) ? (JSON.parse(readFileSync(path, 'utf8')) as Outcome) : null;
  }

  record(outcome: Outcome): void {
    const path = this.path(outcome.job, 'json');
    writeFileSync(`${path}.new`, JSON.stringify(outcome));
    renameSync(`${path}.new`, path);
  }

  forget(job: string): void {
    rmSync(this.path(job, 'json'), { force: true });
  }
}
