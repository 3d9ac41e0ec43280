/** Puts Docker volumes of lab nodes on loop disks, and injects faults into them. */
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { fallbackIfNotFound } from '../../src/adapters/files/missing';
import { docker, type Docker } from './docker';
import { stateDir } from './host-docker';
import { LoopDisk, MOUNT_OPTIONS } from './loop-disk';
import { listNodes, resourceName } from './nodes';
import { LabError } from './shell';

export interface LabDisk {
  readonly node: string;
  readonly volume: string;
}

const VOLUME_NAME = /^[a-zA-Z0-9][\w.-]+$/;
const IMAGE_NAME = /^(n\d)\.(.+)\.img$/;

/** The path does not include the loop device's number, which can change when the host restarts. */
const devicePath = (volume: string): string => `/dev/lab-${volume}`;
/** A mount at this path keeps a disk failed even if its container is replaced. */
const failedPath = (volume: string): string => `/run/failed-disks/${volume}`;

/** The image files are the only state, so each lab command can run in a separate process. */
export class LabDisks {
  readonly #daemon: Docker;
  readonly #lab: string;
  readonly #directory: string;

  constructor(daemon: Docker, lab: string) {
    this.#daemon = daemon;
    this.#lab = lab;
    this.#directory = join(stateDir, 'disks', lab);
  }

  /** Lists the disks of one node, or of all nodes. */
  async list(onNode?: string): Promise<LabDisk[]> {
    const names = await readdir(this.#directory).catch(fallbackIfNotFound([]));
    return names.flatMap((name) => {
      const [, node, volume] = IMAGE_NAME.exec(name) ?? [];
      if (node === undefined || volume === undefined) return [];
      return onNode === undefined || onNode === node ? [{ node, volume }] : [];
    });
  }

  /** Creates a Docker volume on a new disk. */
  async add(node: string, volume: string): Promise<void> {
    if (!VOLUME_NAME.test(volume)) throw new LabError(`Invalid volume name "${volume}".`);
    if ((await this.list()).some((disk) => disk.volume === volume)) {
      throw new LabError(`Volume ${volume} already has a disk. Delete it with \`remove-disk\`.`);
    }
    if ((await this.#run(node, 'docker volume ls -q')).split('\n').includes(volume)) {
      throw new LabError(`Volume ${volume} already exists. Add disks before applying the cluster.`);
    }
    await LoopDisk.create(this.#imagePath({ node, volume }));
    await this.createDeviceFiles(node);
    const options = `-o type=ext4 -o device=${devicePath(volume)} -o o=${MOUNT_OPTIONS}`;
    await this.#run(node, `docker volume create ${options} ${volume}`);
  }

  /** Call this after a node starts, because its /dev does not survive a restart. */
  async createDeviceFiles(node: string): Promise<void> {
    for (const disk of await this.list(node)) {
      const numbers = await (await this.#open(disk)).deviceNumbers();
      const path = devicePath(disk.volume);
      await this.#run(node, `[ -e ${path} ] || mknod ${path} b ${numbers}`);
    }
  }

  async hang(volume: string): Promise<void> {
    await (await this.#open(await this.#find(volume))).hang();
  }

  async fail(volume: string): Promise<void> {
    const disk = await this.#find(volume);
    const path = failedPath(volume);
    const mount = `mount --mkdir -t ext4 -o ${MOUNT_OPTIONS} ${devicePath(volume)} ${path}`;
    await this.#run(disk.node, `grep -qF ' ${path} ' /proc/mounts || ${mount}`);
    await (await this.#open(disk)).fail();
  }

  /** Thaws a hung disk. A failed disk must be remounted, so its containers are killed. */
  async repair(volume: string): Promise<void> {
    const disk = await this.#find(volume);
    await (await this.#open(disk)).thaw();
    const nodes = await listNodes(this.#daemon, this.#lab);
    if (nodes.some(({ name, state }) => name === disk.node && state === 'exited')) return;
    const running = `docker ps -q --filter volume=${volume}`;
    await this.#run(
      disk.node,
      `grep -qF ' ${failedPath(volume)} ' /proc/mounts || exit 0
      umount ${failedPath(volume)}
      for id in $(${running}); do docker kill $id || docker wait $id; done`,
    );
  }

  /** Thaws the disks of one node, or of all nodes, so that their processes can be killed. */
  async thaw(node?: string): Promise<void> {
    for (const disk of await this.list(node)) {
      await (await LoopDisk.find(this.#imagePath(disk)))?.thaw();
    }
  }

  /** The caller must suspend the disks' containers first, and kill them afterwards. */
  async discardUnsyncedWrites(node: string): Promise<void> {
    await Promise.all((await this.list(node)).map(async (disk) => (await this.#open(disk)).fail()));
  }

  /** Deletes a volume and its disk. Fails if a container uses the volume. */
  async remove(volume: string): Promise<void> {
    const disk = await this.#find(volume);
    await this.repair(volume);
    await this.#run(disk.node, `docker volume rm -f ${volume}; rm -f ${devicePath(volume)}`);
    await (await this.#open(disk)).remove();
  }

  /** Deletes all disks after the nodes have been removed. This does not use Docker. */
  async release(): Promise<void> {
    for (const disk of await this.list()) {
      await (await LoopDisk.find(this.#imagePath(disk)))?.remove();
    }
    await rm(this.#directory, { recursive: true, force: true });
  }

  async #find(volume: string): Promise<LabDisk> {
    const disk = (await this.list()).find((each) => each.volume === volume);
    if (disk !== undefined) return disk;
    throw new LabError(`Volume ${volume} has no disk in lab ${this.#lab}. See \`add-disk\`.`);
  }

  #open(disk: LabDisk): Promise<LoopDisk> {
    return LoopDisk.attach(this.#imagePath(disk));
  }

  #imagePath({ node, volume }: LabDisk): string {
    return join(this.#directory, `${node}.${volume}.img`);
  }

  #run(node: string, script: string): Promise<string> {
    return docker(this.#daemon, ['exec', resourceName(this.#lab, node), 'sh', '-ec', script]);
  }
}
