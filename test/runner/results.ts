/** Stores the outcome and the log of each job, so that an interrupted run can continue. */
import { existsSync, mkdirSync, mkdtempSync, readFileSync } from 'node:fs';
import { renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { attempt, run } from '../lab/shell';
import { type Outcome } from './outcome';

/**
 * Returns the Git tree ID of the working directory, including uncommitted and untracked files, or
 * null outside a Git repository.
 */
export async function identifySourceTree(cwd: string): Promise<string | null> {
  if ((await attempt(['git', 'rev-parse', '--git-dir'], { cwd })).code !== 0) return null;
  const folder = mkdtempSync(join(tmpdir(), 'pgswarm-index-'));
  const env = { ...process.env, GIT_INDEX_FILE: join(folder, 'index') };
  try {
    await run(['git', 'add', '--all'], { cwd, env });
    return await run(['git', 'write-tree'], { cwd, env });
  } finally {
    rmSync(folder, { recursive: true });
  }
}

export class Results {
  readonly folder: string;

  constructor(folder: string) {
    this.folder = folder;
    mkdirSync(folder, { recursive: true });
  }

  /** Returns the path of one of a job's files. */
  path(job: string, extension: 'json' | 'log' | 'mocha'): string {
    return join(this.folder, `${job.replaceAll(/[^\w.-]+/g, '_')}.${extension}`);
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
