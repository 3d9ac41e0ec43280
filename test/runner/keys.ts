/** Computes the key under which the result of a job is recorded. */
import { createHash } from 'node:crypto';
import { readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { attempt, run } from '../lab/shell';
import { findPathWords, InputFinder, type SourceFile, type SourceTree } from './inputs';
import { type Job } from './jobs';

/** The variables that select seeds, images and so on. PGSWARM_KEEP_LAB affects no result. */
const VARIABLES = /^(PGSWARM_(?!KEEP_LAB$)|TS_NODE_|MOCHA_|NODE_OPTIONS$)/;

const sha256 = (content: string | Buffer): string =>
  createHash('sha256').update(content).digest('hex');

/** Covers the job's definition, its input files, the version of Node.js and the environment. */
export function keyFunction(tree: SourceTree, env: NodeJS.ProcessEnv): (job: Job) => string {
  const finder = new InputFinder(tree);
  const variables = Object.entries(env)
    .filter(([name]) => VARIABLES.test(name))
    .toSorted();
  return (job) => {
    const files = finder.inputsOf(job).map((path) => [path, tree.get(path)?.digest]);
    const definition = { ...job, expectedSkips: String(job.expectedSkips) };
    return sha256(JSON.stringify([definition, process.version, variables, files])).slice(0, 16);
  };
}

/** Reads a checkout, including uncommitted and untracked files. Unchanged files are read once. */
export class Checkout {
  readonly #folder: string;
  readonly #known = new Map<string, { readonly version: string; readonly file: SourceFile }>();

  private constructor(folder: string) {
    this.#folder = folder;
  }

  /** Returns null outside a Git repository, where the source files cannot be told from others. */
  static async open(cwd: string): Promise<Checkout | null> {
    const { code } = await attempt(['git', 'rev-parse', '--git-dir'], { cwd });
    return code === 0 ? new Checkout(cwd) : null;
  }

  async read(): Promise<SourceTree> {
    const list = ['git', 'ls-files', '-z', '--cached', '--others', '--exclude-standard'];
    const paths = (await run(list, { cwd: this.#folder })).split('\0');
    return new Map(
      paths.flatMap((path) => {
        const file = this.#readFile(path);
        return file === null ? [] : [[path, file] as const];
      }),
    );
  }

  #readFile(path: string): SourceFile | null {
    const full = join(this.#folder, path);
    const stats = statSync(full, { bigint: true, throwIfNoEntry: false });
    if (stats?.isFile() !== true) return null;
    const version = [stats.ino, stats.size, stats.ctimeNs].join();
    const known = this.#known.get(path);
    if (known?.version === version) return known.file;
    const content = readFileSync(full);
    const file = {
      digest: `${sha256(content)} ${stats.mode}`,
      words: findPathWords(path, () => content.toString()),
    };
    this.#known.set(path, { version, file });
    return file;
  }
}
