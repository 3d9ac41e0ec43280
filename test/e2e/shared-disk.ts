/** Emulates network storage with one file system that all lab nodes mount. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Lab } from '../lab/lab';
import { attempt, run } from '../lab/shell';

export const SHARED = '/mnt/databases';
/** The disk image is sparse. A smaller size would trigger low disk space warnings. */
const SIZE = '60G';

export class SharedDisk {
  readonly #lab: Lab;
  readonly #folder: string;
  readonly #device: string;

  private constructor(lab: Lab, folder: string, device: string) {
    this.#lab = lab;
    this.#folder = folder;
    this.#device = device;
  }

  /** Returns null if this machine cannot create an XFS loop device. */
  static async create(lab: Lab): Promise<SharedDisk | null> {
    const folder = mkdtempSync(join(tmpdir(), 'pgswarm-shared-'));
    const image = join(folder, 'disk');
    await run(['truncate', `--size=${SIZE}`, image]);
    const made = await attempt(['mkfs.xfs', '-q', '-m', 'reflink=1', image]);
    const found = await attempt(['losetup', '--find', '--show', image]);
    if (made.code !== 0 || found.code !== 0) {
      rmSync(folder, { recursive: true });
      return null;
    }
    const disk = new SharedDisk(lab, folder, found.stdout.trim());
    for (const node of lab.nodes()) await disk.mount(node);
    // All nodes share the file system, so one `chown` is enough.
    await disk.#on(lab.nodes()[0] ?? 'n1', `chown 999:999 ${SHARED}`);
    return disk;
  }

  /** Mounts the disk on a node. Call this again after the node restarts. */
  async mount(node: string): Promise<void> {
    const number = this.#device.replace(/\D/g, '');
    await this.#on(
      node,
      `[ -e ${this.#device} ] || mknod ${this.#device} b 7 ${number}
      mkdir -p ${SHARED}
      # An aborted run may have left a different disk mounted here.
      if mountpoint -q ${SHARED}; then
        [ "$(findmnt -no SOURCE ${SHARED})" != ${this.#device} ] || exit 0
        umount --lazy ${SHARED}
      fi
      mount ${this.#device} ${SHARED}`,
    );
  }

  async unmount(node: string): Promise<void> {
    await this.#on(node, `umount --lazy ${SHARED}`);
  }

  /** Lists a directory on the shared disk. */
  async list(folder: string): Promise<readonly string[]> {
    const { stdout } = await this.#lab.exec('n1', ['ls', `${SHARED}/${folder}`]);
    return stdout.split('\n').filter(Boolean);
  }

  async remove(): Promise<void> {
    for (const node of this.#lab.nodes()) {
      await this.#lab.exec(node, ['umount', '--lazy', SHARED]);
    }
    await attempt(['losetup', '--detach', this.#device]);
    rmSync(this.#folder, { recursive: true });
  }

  async #on(node: string, script: string): Promise<void> {
    const { code, stderr } = await this.#lab.exec(node, ['sh', '-ec', script]);
    if (code !== 0) throw new Error(`${node}: ${script}: ${stderr}`);
  }
}
