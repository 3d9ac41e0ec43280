/** Detects that the kernel has killed a process of this container for lack of memory. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { formatSize } from '../core/base/quantities';
import { fallbackIfNotFound } from './files/missing';

/** The files with the number of kills and the limit, in cgroup versions 2 and 1. */
const FILES = [
  ['memory.events', 'memory.max'],
  ['memory/memory.oom_control', 'memory/memory.limit_in_bytes'],
] as const;

export class OutOfMemoryDetector {
  readonly #root: string;
  /** Every container has a new cgroup, so the count starts at zero. */
  #kills = 0;

  constructor(root = '/sys/fs/cgroup') {
    this.#root = root;
  }

  /** Describes the kills since the previous call, or returns null if there were none. */
  async describeNewKills(): Promise<string | null> {
    for (const [events, limit] of FILES) {
      const kills = Number(/^oom_kill (\d+)$/m.exec(await this.#read(events))?.[1] ?? 0);
      if (kills <= this.#kills) continue;
      this.#kills = kills;
      // Without a limit, version 2 has the word `max`, and version 1 a number near 2 ** 63.
      const bytes = Number.parseInt(await this.#read(limit), 10);
      return Number.isSafeInteger(bytes)
        ? `out of memory; the container's limit is ${formatSize(bytes)}`
        : 'the node is out of memory';
    }
    return null;
  }

  async #read(file: string): Promise<string> {
    return await readFile(join(this.#root, file), 'utf8').catch(fallbackIfNotFound(''));
  }
}
