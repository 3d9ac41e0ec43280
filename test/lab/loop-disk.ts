/** An ext4 file system in an image file that can hang, fail or lose its unsynced writes. */
import { mkdir, rm, rmdir, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { attempt, LabError, run, waitFor } from './shell';

/** Without periodic journal commits, only an fsync makes a change durable. */
export const MOUNT_OPTIONS = 'noatime,commit=600,noauto_da_alloc,noinit_itable';

/** Each request has its ioctl number, and the error that means it is already in effect. */
const REQUESTS = {
  freeze: ['0xC0045877', 'EBUSY'],
  thaw: ['0xC0045878', 'EINVAL'],
  shutdown: ['0x8004587D', 'EIO'],
} as const;

/**
 * Node.js has no ioctl. The device is checked on the open descriptor, so a request can never reach
 * the file system underneath the mount point. The argument 2 is EXT4_GOING_FLAGS_NOLOGFLUSH.
 */
const IOCTL_SCRIPT = `
  my ($device, $path, $request, $harmless) = @ARGV;
  open(my $root, '<', $path) or die "could not open $path: $!\\n";
  (stat $root)[0] == (stat $device)[6] or die "$device is not mounted at $path\\n";
  my $flags = pack('L', 2);
  ioctl($root, hex $request, $flags) or $!{$harmless} or die "ioctl failed: $!\\n";`;

export class LoopDisk {
  readonly image: string;
  readonly device: string;
  #mountPoint: string | null = null;

  private constructor(image: string, device: string) {
    this.image = image;
    this.device = device;
  }

  /** Creates an empty, unmounted file system that belongs to the product image's postgres user. */
  static async create(image: string): Promise<LoopDisk> {
    const empty = await run(['bash', join(__dirname, '../empty-disk.sh')]);
    await mkdir(dirname(image), { recursive: true });
    await writeFile(image, '', { flag: 'wx', mode: 0o600 });
    await run(['cp', '--sparse=always', empty, image]);
    return await LoopDisk.attach(image);
  }

  /** Attaches an existing image to a loop device, unless it is already attached. */
  static async attach(image: string): Promise<LoopDisk> {
    const attached = await LoopDisk.find(image);
    return attached ?? new LoopDisk(image, await run(['losetup', '--find', '--show', image]));
  }

  /** Returns null if the image is not attached to a loop device. */
  static async find(image: string): Promise<LoopDisk | null> {
    const device = await run(['losetup', '--noheadings', '-O', 'NAME', '--associated', image]);
    return device === '' ? null : new LoopDisk(image, device);
  }

  /** Returns the major and minor numbers as arguments for mknod. */
  deviceNumbers(): Promise<string> {
    return run(['stat', '--format=0x%t 0x%T', this.device]);
  }

  async mount(path: string): Promise<void> {
    await mkdir(path, { recursive: true });
    await run(['mount', '-t', 'ext4', '-o', MOUNT_OPTIONS, this.device, path]);
    this.#mountPoint = path;
  }

  /** Retries because a process that was just killed can briefly keep the mount busy. */
  async unmount(): Promise<void> {
    const path = this.#mountPoint;
    if (path === null) return;
    await waitFor(`${path} to be unmounted`, 30_000, async () =>
      (await attempt(['umount', path])).code === 0 ? true : undefined,
    );
    this.#mountPoint = null;
  }

  /** Blocks every write until `thaw` is called. A blocked process cannot be killed. */
  async hang(): Promise<void> {
    await this.#request('freeze');
  }

  /** Does nothing if the disk does not hang. */
  async thaw(): Promise<void> {
    await this.#request('thaw');
  }

  /**
   * Discards all unsynced writes. Every access then returns an I/O error until the file system has
   * been unmounted everywhere and mounted again.
   */
  async fail(): Promise<void> {
    await this.#request('shutdown');
  }

  /** Thaws, unmounts and deletes the disk. */
  async remove(): Promise<void> {
    await this.thaw();
    await this.unmount();
    await run(['losetup', '--detach', this.device]);
    await rm(this.image);
  }

  /** Uses a temporary private mount, because a lasting one would keep a failed disk failed. */
  async #request(name: keyof typeof REQUESTS): Promise<void> {
    if ((await LoopDisk.find(this.image))?.device !== this.device) {
      throw new LabError(`${this.device} is no longer attached to ${this.image}.`);
    }
    const path = await run(['mktemp', '--directory', `${this.image}.XXXXXX`]);
    const script = `mount -t ext4 -o ${MOUNT_OPTIONS} "$1" "$2" && exec perl -e "$0" "$@"`;
    try {
      const operands = [IOCTL_SCRIPT, this.device, path, ...REQUESTS[name]];
      await run(['unshare', '--mount', 'sh', '-c', script, ...operands]);
    } finally {
      await rmdir(path);
    }
  }
}
