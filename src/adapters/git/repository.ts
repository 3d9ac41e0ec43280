/**
 * The operator's bare clone of the tracked branch. It omits large blobs and starts shallow. The
 * full history is fetched only when an ancestry check needs it.
 */
import { chmod, mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { GIT_LOG_FORMAT_OPTION, parseCommit } from '../../core/reconcile/git/source';
import { isSshRepository, type GitSettings } from '../../core/swarm/installation/git-settings';
import { OperatingError, errorMessage, hasErrorCode } from '../../core/base/errors';
import { type Commit } from '../../core/model/spec/spec';
import { MAX_YAML_FILE_BYTES } from '../files/yaml';
import { GitBlobReader } from './blob-reader';
import { isCorruptRepositoryError } from './failures';
import { runGitPredicate, runGit, type GitOptions } from './git';
import { requireText } from '../../core/base/text';

export interface GitTreeEntry {
  readonly path: string;
  readonly blob: string;
  /** The Git file mode, such as `100644` or `100755`. */
  readonly mode: string;
}

/** The Git file mode of a symbolic link. */
export const LINK_MODE = '120000';

export interface FileReplacement {
  readonly head: string;
  readonly entry: GitTreeEntry;
  readonly text: string;
  readonly message: string;
}

/** Depth of the initial fetch, which is often enough for ancestry checks. */
const FIRST_DEPTH = 50;
const FIRST_FETCH_MS = 10 * 60_000;
const FILES_MAX = 50_000;
const AUTHOR = { name: 'pgswarm', email: 'pgswarm@localhost' };

export interface GitDirectories {
  /** Directory for the clone. */
  readonly cache: string;
  /** A directory on an in-memory file system that holds a private copy of the SSH key. */
  readonly run: string;
}

export class GitRepository {
  readonly #settings: GitSettings;
  readonly #directories: GitDirectories;
  #environment: Readonly<Record<string, string>> = {};
  #isCloned = false;

  constructor(settings: GitSettings, directories: GitDirectories) {
    this.#settings = settings;
    this.#directories = directories;
  }

  /** Fetches the branch and returns its head commit. */
  async fetch(signal: AbortSignal): Promise<Commit> {
    await this.#prepare(signal);
    await this.#fetch([], signal).catch((error: unknown) => this.#fetchWithSuffix(error, signal));
    return this.#commit([`refs/remotes/origin/${this.#settings.branch}`], signal);
  }

  /** Lists the files, symbolic links and submodules below `path`, sorted by their paths. */
  async tree(head: string, path: string, signal: AbortSignal): Promise<readonly GitTreeEntry[]> {
    const below = path === '' ? [] : ['--', path];
    const listed = await this.#git(['ls-tree', '-r', '-z', '--full-tree', head, ...below], signal);
    return listed.split('\0').flatMap((line) => {
      const [, mode = '', blob = '', name] = /^(\d+) \w+ ([0-9a-f]+)\t(.+)$/s.exec(line) ?? [];
      return name === undefined ? [] : [{ path: name, blob, mode }];
    });
  }

  /** Returns a sorted list of the YAML files and links under the configured path. */
  async files(head: string, signal: AbortSignal): Promise<readonly GitTreeEntry[]> {
    const entries = (await this.tree(head, this.#settings.path, signal)).filter(
      ({ path, mode }) => /\.ya?ml$/i.test(path) && (mode.startsWith('100') || mode === LINK_MODE),
    );
    if (entries.length <= FILES_MAX) return entries;
    const text = `the repository contains ${entries.length} YAML files, but the limit is ${FILES_MAX}; set PGSWARM_GIT_PATH to the directory that contains the cluster files`;
    throw new OperatingError('transient', 'GitTooManyFiles', text);
  }

  /**
   * Calls `visit` with the content of each blob, or with null if the blob exceeds the size limit
   * for cluster files.
   */
  async read(
    blobs: readonly string[],
    visit: (blob: string, content: Buffer | null) => void,
    signal: AbortSignal,
  ): Promise<void> {
    if (blobs.length === 0) return;
    const reader = new GitBlobReader(MAX_YAML_FILE_BYTES, visit);
    const onOutput = (part: Buffer): void => reader.push(part);
    await this.#git(['cat-file', '--batch'], signal, { input: `${blobs.join('\n')}\n`, onOutput });
  }

  /**
   * Whether `head` equals or descends from `ancestor`. A negative result from a shallow clone is
   * rechecked against the full history.
   */
  async isDescendant(head: string, ancestor: string, signal: AbortSignal): Promise<boolean> {
    if (await this.#isAncestor(ancestor, head, signal)) return true;
    const shallow = await this.#git(['rev-parse', '--is-shallow-repository'], signal);
    if (shallow.trim() !== 'true') return false;
    await this.#fetch(['--unshallow'], signal, FIRST_FETCH_MS);
    return this.#isAncestor(ancestor, head, signal);
  }

  /** Returns the most recent commit reachable from `head` that modified the file. */
  async lastChange(head: string, path: string, signal: AbortSignal): Promise<Commit> {
    return this.#commit([head, '--', path], signal);
  }

  /** Commits and pushes new content for one file. Throws `GitOutrun` if the branch has moved. */
  async replace(
    { head, entry, text, message }: FileReplacement,
    signal: AbortSignal,
  ): Promise<Commit> {
    const file = join(this.#directories.cache, 'pgswarm.index');
    // Remove any files left behind by a killed process. This is safe because there are no
    // concurrent writers.
    for (const left of [file, `${file}.lock`]) await rm(left, { force: true });
    const index = { GIT_INDEX_FILE: file };
    const write = async (args: readonly string[], input = ''): Promise<string> =>
      (await this.#git(args, signal, { input, environment: index })).trim();
    const blob = await write(['hash-object', '-w', '--stdin'], text);
    await write(['read-tree', head]);
    await write(['update-index', '--cacheinfo', `${entry.mode},${blob},${entry.path}`]);
    const tree = await write(['write-tree', '--missing-ok']);
    const commit = await write(['commit-tree', tree, '-p', head, '-F', '-'], message);
    await this.#git(
      ['push', '--quiet', 'origin', `${commit}:refs/heads/${this.#settings.branch}`],
      signal,
    );
    return this.#commit([commit], signal);
  }

  async #isAncestor(ancestor: string, head: string, signal: AbortSignal): Promise<boolean> {
    if (await this.#runPredicate(['cat-file', '-e', ancestor], signal)) {
      return this.#runPredicate(['merge-base', '--is-ancestor', ancestor, head], signal);
    }
    // A commit that is missing from an intact clone cannot be an ancestor. Run rev-list first,
    // because it fails if the clone is corrupt.
    await this.#git(['rev-list', '--quiet', head], signal);
    return false;
  }

  async #commit(what: readonly string[], signal: AbortSignal): Promise<Commit> {
    const args = ['log', '-1', '--no-show-signature', GIT_LOG_FORMAT_OPTION, ...what];
    return parseCommit(await this.#git(args, signal));
  }

  async #fetch(more: readonly string[], signal: AbortSignal, timeoutMs?: number): Promise<void> {
    const { branch } = this.#settings;
    const isFirst = !this.#isCloned;
    const depth = isFirst
      ? [`--depth=${FIRST_DEPTH}`, `--filter=blob:limit=${MAX_YAML_FILE_BYTES}`]
      : [];
    const refs = `+refs/heads/${branch}:refs/remotes/origin/${branch}`;
    const args = ['fetch', '--quiet', '--no-tags', '--no-write-fetch-head', ...depth, ...more];
    const limit = isFirst ? FIRST_FETCH_MS : timeoutMs;
    await this.#git([...args, 'origin', refs], signal, { timeoutMs: limit });
    this.#isCloned = true;
  }

  /** GitLab redirects a URL without `.git`, and redirects are disabled. */
  async #fetchWithSuffix(error: unknown, signal: AbortSignal): Promise<void> {
    const url = this.#settings.repository.replace(/\/+$/, '');
    const mayLackSuffix = !this.#isCloned && /^https?:/i.test(url) && !url.endsWith('.git');
    if (!mayLackSuffix || !hasErrorCode(error, 'GitRepositoryMissing')) throw error;
    await this.#git(['remote', 'set-url', 'origin', `${url}.git`], signal);
    await this.#fetch([], signal);
  }

  async #prepare(signal: AbortSignal): Promise<void> {
    if (this.#isCloned) return;
    this.#environment = await this.#makeEnvironment();
    const { cache } = this.#directories;
    await rm(cache, { recursive: true, force: true });
    await mkdir(cache, { recursive: true, mode: 0o700 });
    await this.#git(['init', '--quiet', '--bare'], signal);
    await this.#git(['remote', 'add', 'origin', this.#settings.repository], signal);
  }

  async #git(
    args: readonly string[],
    signal: AbortSignal,
    options: Partial<GitOptions> = {},
  ): Promise<string> {
    const environment = { ...this.#environment, ...options.environment };
    return this.#detectCorruption(args, runGit(args, { ...options, environment, signal }));
  }

  async #runPredicate(args: readonly string[], signal: AbortSignal): Promise<boolean> {
    const environment = this.#environment;
    return this.#detectCorruption(args, runGitPredicate(args, { environment, signal }));
  }

  /**
   * Makes the next fetch recreate the clone if an error suggests corruption, for example after a
   * killed process or a disk problem.
   */
  async #detectCorruption<T>([command]: readonly string[], outcome: Promise<T>): Promise<T> {
    try {
      return await outcome;
    } catch (error) {
      // Push failures originate on the server and do not indicate a corrupt clone.
      if (command !== 'push' && isCorruptRepositoryError(error)) this.#isCloned = false;
      throw error;
    }
  }

  async #makeEnvironment(): Promise<Readonly<Record<string, string>>> {
    const { repository } = this.#settings;
    const { run, cache } = this.#directories;
    await mkdir(run, { recursive: true, mode: 0o700 });
    // A local repository may be owned by a different user. Trust it, since it was configured
    // explicitly.
    const config = join(run, 'gitconfig');
    await writeFile(config, `[safe]\n\tdirectory = ${JSON.stringify(repository)}\n`);
    const settings = {
      // Disable redirects. They could leak the token to a different server, and would hide the fact
      // that the repository has moved.
      'http.followRedirects': 'false',
      'http.lowSpeedLimit': '100',
      'http.lowSpeedTime': '20',
      'gc.autoDetach': 'false',
      'pack.threads': '1',
      'core.bigFileThreshold': '1m',
      ...(await this.#authorization()),
      ...(await this.#trustedAuthorities()),
    };
    return {
      GIT_DIR: cache,
      HOME: run,
      LC_ALL: 'C.UTF-8',
      GIT_CONFIG_NOSYSTEM: '1',
      GIT_CONFIG_GLOBAL: config,
      GIT_TERMINAL_PROMPT: '0',
      GIT_ASKPASS: 'true',
      GIT_LITERAL_PATHSPECS: '1',
      // The blobs omitted from the partial clone are too large to be cluster files, so never fetch
      // them on demand.
      GIT_NO_LAZY_FETCH: '1',
      GIT_ALLOW_PROTOCOL: 'file:git:http:https:ssh',
      GIT_SSH_COMMAND: await this.#sshCommand(),
      GIT_AUTHOR_NAME: AUTHOR.name,
      GIT_AUTHOR_EMAIL: AUTHOR.email,
      GIT_COMMITTER_NAME: AUTHOR.name,
      GIT_COMMITTER_EMAIL: AUTHOR.email,
      ...configToEnvironment(settings),
    };
  }

  async #authorization(): Promise<Readonly<Record<string, string>>> {
    const { repository, tokenFile } = this.#settings;
    if (tokenFile === null) return {};
    const { origin, username } = new URL(repository);
    const user = username === '' ? 'x-access-token' : decodeURIComponent(username);
    const token = (await readGitSecretFile(tokenFile)).trim();
    const basic = Buffer.from(`${user}:${token}`).toString('base64');
    return { [`http.${origin}/.extraHeader`]: `Authorization: Basic ${basic}` };
  }

  /** `http.sslCAInfo` replaces the system's CA certificates, which suits a single server. */
  async #trustedAuthorities(): Promise<Readonly<Record<string, string>>> {
    const { caFile } = this.#settings;
    if (caFile == null) return {};
    await readGitSecretFile(caFile);
    return { 'http.sslCAInfo': caFile };
  }

  /**
   * Returns the path of a private copy. ssh rejects a key file that other users can read, that has
   * CRLF line endings or that lacks a final newline, and it misreads a byte order mark.
   */
  async #copySecret(file: string, name: string): Promise<string> {
    const path = join(this.#directories.run, name);
    const text = (await readGitSecretFile(file)).replaceAll('\r\n', '\n').trim();
    await writeFile(path, `${text}\n`, { mode: 0o600 });
    await chmod(path, 0o600);
    return path;
  }

  async #sshCommand(): Promise<string> {
    const { repository, sshKeyFile, knownHostsFile } = this.#settings;
    if (!isSshRepository(repository) || sshKeyFile === null || knownHostsFile === null) {
      return 'false';
    }
    const key = await this.#copySecret(sshKeyFile, 'ssh-key');
    const options = [
      `UserKnownHostsFile=${await this.#copySecret(knownHostsFile, 'known-hosts')}`,
      'StrictHostKeyChecking=yes',
      'IdentitiesOnly=yes',
      'BatchMode=yes',
      'ConnectTimeout=10',
      'ServerAliveInterval=10',
    ];
    return ['ssh', '-F', 'none', '-i', key, ...options.map((each) => `-o ${each}`)].join(' ');
  }
}

/** Passes settings through the environment, because arguments are visible to all local users. */
const configToEnvironment = (
  settings: Readonly<Record<string, string>>,
): Record<string, string> => {
  const entries = Object.entries(settings);
  return {
    GIT_CONFIG_COUNT: String(entries.length),
    ...Object.fromEntries(
      entries.flatMap(([key, value], index) => [
        [`GIT_CONFIG_KEY_${index}`, key],
        [`GIT_CONFIG_VALUE_${index}`, value],
      ]),
    ),
  };
};

/** Reads a mounted Docker secret. */
export async function readGitSecretFile(path: string): Promise<string> {
  const bytes = await readFile(path).catch((error: unknown) => {
    const text = `could not read the secret ${path}: ${errorMessage(error)}; check that the secret is attached to the operator service`;
    throw new OperatingError('transient', 'GitSecretMissing', text);
  });
  return requireText(bytes, `the secret ${path}`, 'GitSecretMissing');
}
