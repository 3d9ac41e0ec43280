/**
 * Determines the files that a job can read, so that its result stays valid until one of them changes.
 *
 * Every file is an input of every job, except the documentation and the folders under `test`. Such a
 * file is an input if the job's command names it, or if a test file among the inputs does. The search
 * is textual and finds too much rather than too little, because a stale pass is worse than a repeated
 * run.
 */
import { posix } from 'node:path';
import { type Job } from './jobs';

export interface SourceFile {
  /** Identifies the contents and the mode. */
  readonly digest: string;
  /** The words in the file that may be paths. See `findPathWords`. */
  readonly words: readonly string[];
}

/** The files of a checkout, by their paths relative to its root. */
export type SourceTree = ReadonlyMap<string, SourceFile>;

/** These set up, run and judge every job. The plan is left out, because each job is compared itself. */
const RUNNER = ['environment', 'execute', 'prepare'].map((name) => `test/runner/${name}.ts`);

/** The runbooks are not optional, because the image contains them. */
const isOptional = (path: string): boolean =>
  /^test\/[^/]+\/|^\.github\/|^[^/]+\.md$|^docs\/(?!runbooks\/).*\.(md|png|svg)$/.test(path);

const isProgram = (path: string): boolean => /\.(ts|cjs|mjs|sh)$/.test(path);

/** A comment that starts a line, in TypeScript or in a shell script. */
const COMMENT = /^ *(?:\/\*\*[^]*?\*\/|(?:\/\/|#) .*)/gm;

/** Returns the start of each string and of each part of a template, and every program's name. */
export function findPathWords(path: string, text: () => string): readonly string[] {
  if (!path.startsWith('test/') || !isProgram(path)) return [];
  const pattern = /(?<=['"`}])[\w./-]+|(?<![\w./-])[\w./-]+\.(?:ts|cjs|mjs|sh)\b/g;
  return [...new Set(text().replaceAll(COMMENT, '').match(pattern))];
}

function append(index: Map<string, string[]>, key: string, path: string): void {
  const paths = index.get(key);
  if (paths === undefined) index.set(key, [path]);
  else paths.push(path);
}

/** Lists the inputs of jobs in one tree. */
export class InputFinder {
  readonly #tree: SourceTree;
  readonly #paths: readonly string[];
  /** The optional files below each folder, and those with each name. */
  readonly #byFolder = new Map<string, string[]>();
  readonly #byName = new Map<string, string[]>();
  readonly #references = new Map<string, readonly string[]>();

  constructor(tree: SourceTree) {
    this.#tree = tree;
    this.#paths = [...tree.keys()].toSorted();
    for (const path of this.#paths.filter(isOptional)) {
      append(this.#byName, posix.basename(path), path);
      for (let folder = posix.dirname(path); folder !== '.'; folder = posix.dirname(folder)) {
        append(this.#byFolder, folder, path);
      }
    }
  }

  inputsOf({ command, env = {}, reads = [] }: Job): readonly string[] {
    const named = [...RUNNER, ...command, ...Object.values(env)].map((word) =>
      posix.normalize(word),
    );
    const found = new Set(named.filter((path) => this.#tree.has(path)));
    // The iteration includes the paths that it adds.
    for (const path of found) for (const next of this.#referencesOf(path)) found.add(next);
    return this.#paths.filter(
      (path) => !isOptional(path) || found.has(path) || reads.some((each) => path.startsWith(each)),
    );
  }

  #referencesOf(path: string): readonly string[] {
    const known = this.#references.get(path);
    if (known !== undefined) return known;
    const words = this.#tree.get(path)?.words ?? [];
    const references = [
      ...words.flatMap((word) => this.#resolve(word, posix.dirname(path))),
      ...this.#dataBeside(path),
    ];
    this.#references.set(path, references);
    return references;
  }

  /** A word can be a module, a file or a folder, relative to the root or to the file's own folder. */
  #resolve(word: string, folder: string): readonly string[] {
    const candidates = [posix.join(folder, word), posix.join('.', word)]
      .map((path) => path.replace(/\/$/, ''))
      // An enclosing folder is only the start of a path, and other words name the rest.
      .filter((path) => !`${folder}/`.startsWith(`${path}/`));
    const files = candidates
      .flatMap((path) => [path, `${path}.ts`, `${path}/index.ts`])
      .filter((path) => this.#tree.has(path));
    if (files.length > 0) return files;
    const below = (this.#byName.get(posix.basename(word)) ?? []).filter((path) =>
      path.startsWith(`${folder}/`),
    );
    return [...below, ...candidates.flatMap((path) => this.#byFolder.get(path) ?? [])];
  }

  /** The names of fixtures are often computed, so a program depends on all data in its suite. */
  #dataBeside(path: string): readonly string[] {
    const suite = /^test\/[^/]+/.exec(path)?.[0] ?? '';
    return (this.#byFolder.get(suite) ?? []).filter((each) => !/\.(ts|md)$/.test(each));
  }
}
