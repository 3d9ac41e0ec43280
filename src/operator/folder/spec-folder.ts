/**
 * Watches a directory of cluster files. A file is applied if its contents change while this
 * operator is the leader, or if those contents have never been applied. This prevents a new leader
 * with an outdated copy of the directory from reverting a change, such as a switchover. Deleting a
 * file has no effect.
 */
import { createHash } from 'node:crypto';
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { errorMessage } from '../../core/base/errors';
import { formatFindings } from '../../core/model/spec/findings';
import { type Spec } from '../../core/model/spec/spec';
import { readFileFingerprint } from '../../adapters/files/fingerprint';
import { type Log } from '../../adapters/log';
import { type ValidationResult } from '../../adapters/files/documents';

/**
 * How often the directory is polled. File system events are unreliable here, because editors
 * replace files and network file systems send no events.
 */
const POLL_MS = 1_000;
/**
 * How long a modified file must remain unchanged before it is read, in case it is still being
 * written.
 */
const SETTLE_MS = 200;

export interface SpecDirectoryPorts {
  readonly log: Log;
  /** Reads and validates one file, including checks against the other clusters. */
  readonly validate: (path: string) => Promise<ValidationResult>;
  /** Returns the digests of the files previously applied to this cluster. */
  readonly appliedDigests: (cluster: string) => Promise<readonly string[]>;
  readonly accept: (file: ValidClusterFile) => Promise<void>;
  readonly refuse: (path: string, document: unknown, message: string) => void;
}

export interface ValidClusterFile {
  readonly path: string;
  readonly digest: string;
  readonly spec: Spec;
  readonly document: unknown;
}

/**
 * Whether the name is that of a YAML file. Hidden files are excluded, because editors use them as
 * temporary files.
 */
const isClusterFile = (name: string): boolean => /^[^.].*\.ya?ml$/.test(name);

export class SpecDirectoryWatcher {
  readonly #directory: string;
  readonly #ports: SpecDirectoryPorts;
  /**
   * The file metadata and content digest from the last time each file was processed, keyed by path.
   */
  readonly #processedFiles = new Map<string, { readonly stamp: string; readonly digest: string }>();
  /**
   * File metadata for recently modified files, keyed by path. A file is read once it has been
   * unchanged for `SETTLE_MS`.
   */
  readonly #unsettled = new Map<string, string>();
  #timer: NodeJS.Timeout | null = null;
  #isStopped = true;

  constructor(folder: string, ports: SpecDirectoryPorts) {
    this.#directory = folder;
    this.#ports = ports;
  }

  /** Starts watching. Existing files are applied unless their contents were applied before. */
  start(): void {
    this.#isStopped = false;
    this.#processedFiles.clear();
    void this.#poll();
  }

  stop(): void {
    this.#isStopped = true;
    if (this.#timer !== null) clearTimeout(this.#timer);
  }

  async #poll(): Promise<void> {
    let isFileChanging = false;
    try {
      const names = (await readdir(this.#directory)).filter(isClusterFile).sort();
      for (const name of names) {
        if ((await this.#checkFile(join(this.#directory, name))) === 'moving') {
          isFileChanging = true;
        }
      }
    } catch (error) {
      this.#ports.log.warn('Could not read the watched directory', {
        folder: this.#directory,
        message: errorMessage(error),
      });
    }
    if (this.#isStopped) return;
    this.#timer = setTimeout(() => void this.#poll(), isFileChanging ? SETTLE_MS : POLL_MS);
  }

  async #checkFile(path: string): Promise<'moving' | 'seen'> {
    const stamp = await readFileFingerprint(path);
    const before = this.#processedFiles.get(path);
    if (stamp === null || before?.stamp === stamp) return 'seen';
    if (this.#unsettled.get(path) !== stamp) {
      this.#unsettled.set(path, stamp);
      return 'moving';
    }
    const digest = createHash('sha256')
      .update(await readFile(path))
      .digest('hex');
    const result = await this.#ports.validate(path);
    // The file was read once for the digest and once for the spec. If it changed in between, the
    // two may not match.
    if ((await readFileFingerprint(path)) !== stamp) return 'moving';
    if (before?.digest !== digest) await this.#submit(path, digest, result);
    this.#processedFiles.set(path, { stamp, digest });
    this.#unsettled.delete(path);
    return 'seen';
  }

  async #submit(path: string, digest: string, result: ValidationResult): Promise<void> {
    const { spec, document, findings } = result;
    if (spec === null) {
      this.#ports.refuse(path, document, formatFindings(findings));
      return;
    }
    const isFirstScan = !this.#processedFiles.has(path);
    const applied = isFirstScan ? await this.#ports.appliedDigests(spec.cluster) : [];
    if (applied.includes(digest)) return;
    await this.#ports.accept({ path, digest, spec, document });
  }
}
