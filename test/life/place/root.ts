/** The directory for all files of one cluster. */
import {
  chmodSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  statfsSync,
  statSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const MEMORY = '/dev/shm';
const FREE_BYTES_MIN = 4 * 1024 ** 3;
const PREFIX = 'pgswarm-life.';
/** No life takes this long, so an older directory was left by an interrupted run. */
const ABANDONED_AFTER_MS = 6 * 60 * 60_000;

/** The name is random because runs in separate network namespaces may share the file system. */
export function createRoot(): string {
  const parent = process.env['PGSWARM_LIFE_ROOT'] ?? (fitsInMemory() ? MEMORY : tmpdir());
  for (const name of readdirSync(parent).filter((each) => each.startsWith(PREFIX))) {
    const path = join(parent, name);
    const modifiedMs = statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? Infinity;
    if (Date.now() - modifiedMs < ABANDONED_AFTER_MS) continue;
    rmSync(path, { recursive: true, force: true });
  }
  const root = mkdtempSync(join(parent, PREFIX));
  chmodSync(root, 0o755);
  return root;
}

/** Lives kill processes but never the machine, so nothing needs to reach a disk. */
function fitsInMemory(): boolean {
  if (!existsSync(MEMORY)) return false;
  const { bavail, bsize } = statfsSync(MEMORY);
  return bavail * bsize >= FREE_BYTES_MIN;
}
