/** A lab is a real Docker Swarm on the local machine that supports fault injection. */
import { ensureBaseImage } from './base-image';
import { LabDisks } from './disks';
import { docker, tryDocker, type Docker } from './docker';
import { ensureDaemon, findDaemon, stopPrivateDaemon } from './host-docker';
import { buildNodeImage, buildProductImage, productImage } from './images';
import {
  createNode,
  ensureNetwork,
  listLabs,
  listNodes,
  numberOf,
  removeAll,
  resourceName,
  type LabNode,
} from './nodes';
import {
  block,
  blockOverlay,
  blockedPeers,
  isPlugged,
  plug,
  unblock,
  unplug,
  type Port,
} from './partition';
import { note, step } from './progress';
import { attempt, LabError, type Result, type RunOptions } from './shell';
import {
  absentNodes,
  answeringManager,
  daemonOf,
  formSwarm,
  swarmNodes,
  waitForDaemon,
  waitUntilReady,
} from './swarm';
import { saveImage, sendImage } from './transfer';

/** A node by number or by name: 1 or 'n1'. */
export type NodeRef = number | string;

export interface UpOptions {
  readonly nodes?: number;
  /**
   * Whether to build and load the product image (`build`, the default), load the existing image
   * (`existing`) or load no image (`none`).
   */
  readonly image?: 'build' | 'existing' | 'none';
  /** A folder with a compiled program to put into the image instead of src. */
  readonly program?: string | undefined;
}

export interface NodeStatus {
  readonly name: string;
  readonly address: string;
  /** The container's state in Docker: running, paused or exited. */
  readonly container: string;
  /** Either `up`, `cut off`, or a list of the nodes that this node cannot reach. */
  readonly network: string;
  readonly swarm: string;
  readonly manager: string;
}

const nodesMax = 9;

export interface OverlayCut {
  readonly from?: NodeRef;
  /** Drops only the packets that the node sends. */
  readonly oneWay?: boolean;
  /** Drops only packets of more than 1400 bytes. */
  readonly large?: boolean;
}

export class Lab {
  readonly name: string;
  readonly disks: LabDisks;
  readonly #daemon: Docker;
  #nodes: readonly LabNode[] = [];

  private constructor(name: string, daemon: Docker) {
    this.name = name;
    this.#daemon = daemon;
    this.disks = new LabDisks(daemon, name);
  }

  /** Opens the named lab even if it is not running. Starts a Docker daemon if necessary. */
  static async open(name = 'lab'): Promise<Lab> {
    checkName(name);
    const lab = new Lab(name, await ensureDaemon());
    await lab.#look();
    return lab;
  }

  /** Opens the named lab, or returns null if no Docker daemon is running. */
  static async find(name = 'lab'): Promise<Lab | null> {
    checkName(name);
    const daemon = await findDaemon();
    if (daemon === null) return null;
    const lab = new Lab(name, daemon);
    await lab.#look();
    return lab;
  }

  /** Creates and starts the nodes as needed, forms the Swarm and loads the product image. */
  async up(options: UpOptions = {}): Promise<void> {
    const wanted = options.nodes ?? Math.max(this.#nodes.length, 3);
    if (!Number.isInteger(wanted) || wanted < 1 || wanted > nodesMax) {
      throw new LabError(`A lab has 1 to ${nodesMax} nodes, not ${wanted}.`);
    }
    const image = options.image ?? 'build';
    // Create the network first, so that removing another lab does not stop the shared daemon.
    await ensureNetwork(this.#daemon, this.name);
    await ensureBaseImage(this.#daemon);
    const work = [
      this.#startNodes(wanted),
      image === 'build'
        ? buildProductImage(this.#daemon, { program: options.program })
        : Promise.resolve(''),
    ];
    const ended = await Promise.allSettled(work);
    for (const each of ended) if (each.status === 'rejected') throw each.reason;
    if (image !== 'none') await this.load();
  }

  /** Stops the private daemon unless it hosts a lab or runs a test. */
  static async stopDaemonIfUnused(): Promise<void> {
    const daemon = await findDaemon();
    if (daemon === null || (await listLabs(daemon)).length > 0) return;
    if ((await docker(daemon, ['ps', '--quiet'])).trim() === '') await stopPrivateDaemon();
  }

  /** Removes the lab, and stops the private daemon if no other lab remains. */
  async down(): Promise<void> {
    await this.remove();
    await Lab.stopDaemonIfUnused();
  }

  /** Removes the lab with its data. */
  async remove(): Promise<void> {
    await this.disks.thaw();
    await step(`removing the lab ${this.name}`, () => removeAll(this.#daemon, this.name));
    await this.disks.release();
    this.#nodes = [];
  }

  /** Loads the image into every running node and returns the nodes that did not already have it. */
  async load(image: string = productImage): Promise<string[]> {
    return step(`loading ${image} into the nodes`, async () => {
      const saved = await saveImage(this.#daemon, image);
      await this.#look();
      const running = this.#nodes.filter((node) => node.state === 'running');
      const changed = await Promise.all(running.map((node) => sendImage(saved, daemonOf(node))));
      return running.filter((_, index) => changed[index]).map((node) => node.name);
    });
  }

  /** Creates a Docker volume on its own disk, so that disk faults can be injected into it. */
  async addDisk(ref: NodeRef, volume: string): Promise<void> {
    await this.disks.add(this.#node(ref).name, volume);
  }

  /** Kills the nodes at the same time, and discards the unsynced writes on their disks. */
  async powerOff(refs: readonly NodeRef[]): Promise<void> {
    await this.#look();
    const nodes = [...new Set(refs.map((ref) => this.#node(ref)))];
    // Suspend the nodes first, so that no process can react to the I/O errors.
    const running = nodes.filter(({ state }) => state === 'running');
    await Promise.all(running.map(({ name }) => this.freeze(name)));
    await Promise.all(nodes.map(({ name }) => this.disks.discardUnsyncedWrites(name)));
    await Promise.all(nodes.map(({ name }) => this.kill(name)));
  }

  /** Kills the node. Its data is preserved, including unsynced writes. */
  async kill(ref: NodeRef): Promise<void> {
    await this.disks.thaw(this.#node(ref).name);
    await docker(this.#daemon, ['kill', this.#node(ref).container]);
  }

  /** Starts a killed node. The node is reconnected first, because it cannot start offline. */
  async start(ref: NodeRef): Promise<void> {
    const node = this.#node(ref);
    await plug(this.#daemon, this.#port(node));
    await docker(this.#daemon, ['start', node.container]);
    await this.disks.createDeviceFiles(node.name);
    await waitForDaemon(node);
  }

  /**
   * Partitions a node from all nodes or from one node. `oneWay` drops only its outgoing packets.
   */
  async cut(ref: NodeRef, options: { from?: NodeRef; oneWay?: boolean } = {}): Promise<void> {
    const node = this.#node(ref);
    if (options.from === undefined) {
      if (options.oneWay === true) {
        throw new LabError('A one-way partition requires --from NODE.');
      }
      await unplug(this.#daemon, this.#port(node));
      return;
    }
    const other = this.#node(options.from);
    if (other === node) throw new LabError(`${node.name} cannot be cut from itself.`);
    const oneWay = options.oneWay ?? false;
    await block(this.#daemon, node.container, { peer: other.address, oneWay });
  }

  /** Drops only overlay traffic, between the node and all others or one of them. */
  async cutOverlay(ref: NodeRef, options: OverlayCut = {}): Promise<void> {
    const node = this.#node(ref);
    const { from, oneWay = false, large: isLargeOnly = false } = options;
    const others =
      from === undefined ? this.#nodes.filter((each) => each !== node) : [this.#node(from)];
    const paths = [
      ...others.map((other) => [node, other] as const),
      ...(oneWay ? [] : others.map((other) => [other, node] as const)),
    ];
    for (const [sender, { address: peer }] of paths) {
      await blockOverlay(this.#daemon, sender.container, { peer, isLargeOnly });
    }
  }

  /** Reconnects the node and removes all packet filters that affect it. */
  async heal(ref: NodeRef): Promise<void> {
    const node = this.#node(ref);
    await plug(this.#daemon, this.#port(node));
    await this.#look();
    for (const other of this.#nodes.filter((each) => each.state === 'running')) {
      await unblock(
        this.#daemon,
        other.container,
        other.name === node.name ? undefined : node.address,
      );
    }
  }

  /** Suspends all of the node's processes, including its containers. */
  async freeze(ref: NodeRef): Promise<void> {
    await this.disks.thaw(this.#node(ref).name);
    await docker(this.#daemon, ['pause', this.#node(ref).container]);
  }

  /** Resumes a frozen node. */
  async thaw(ref: NodeRef): Promise<void> {
    await docker(this.#daemon, ['unpause', this.#node(ref).container]);
  }

  /** Reverts all injected faults and waits until every node is ready. */
  async repair(): Promise<void> {
    await this.#look();
    for (const node of this.#nodes) {
      if (node.state === 'paused') await this.thaw(node.name);
      if (node.state === 'exited' || node.state === 'created') await this.start(node.name);
    }
    for (const node of this.#nodes) await this.heal(node.name);
    for (const { volume } of await this.disks.list()) await this.disks.repair(volume);
    await this.#insist(() => waitUntilReady(this.#nodes));
  }

  /**
   * If the operation fails, restarts the nodes that are missing from the Swarm and retries once.
   */
  async #insist(what: () => Promise<void>): Promise<void> {
    await what().catch(async (error: unknown) => {
      if (!(await this.restartAbsent())) throw error;
      await what();
    });
  }

  /**
   * Restarts the nodes that are missing from the Swarm and returns whether there were any. Docker's
   * agent sometimes fails to reconnect after a loss of quorum or a node restart.
   */
  async restartAbsent(): Promise<boolean> {
    const absent = await absentNodes(this.#nodes);
    for (const { name } of absent) {
      note(`${name} did not rejoin the Swarm; restarting the node`);
      await this.kill(name);
      await this.start(name);
    }
    return absent.length > 0;
  }

  /** Runs a command inside a node, even if the node is partitioned. */
  exec(ref: NodeRef, argv: readonly string[], options: RunOptions = {}): Promise<Result> {
    const input = options.input === undefined ? [] : ['--interactive'];
    const args = ['exec', ...input, this.#node(ref).container, ...argv];
    return tryDocker(this.#daemon, args, options);
  }

  /** The DOCKER_HOST of a node. */
  docker(ref: NodeRef): string {
    return daemonOf(this.#node(ref)).host ?? '';
  }

  /** Returns the address on which a node publishes ports. */
  address(ref: NodeRef): string {
    return this.#node(ref).address;
  }

  /** Returns the name of a node's container on the host daemon. */
  container(ref: NodeRef): string {
    return this.#node(ref).container;
  }

  /** The daemon that hosts the nodes. */
  get hostDocker(): Docker {
    return this.#daemon;
  }

  /** The names of the nodes, in order. */
  nodes(): string[] {
    return this.#nodes.map((node) => node.name);
  }

  /** Returns the DOCKER_HOST of a reachable manager, or null if there is none. */
  async manager(): Promise<string | null> {
    await this.#look();
    const running = this.#nodes.filter((node) => node.state === 'running');
    const found = await answeringManager(running);
    return found === null ? null : daemonOf(found).host;
  }

  /** Runs a Docker command on a reachable manager. */
  async onManager(args: readonly string[], options: RunOptions = {}): Promise<Result> {
    const host = await this.manager();
    if (host === null) throw new LabError(`Could not reach any manager of lab ${this.name}.`);
    return attempt(['docker', '-H', host, ...args], options);
  }

  /** Returns the status of every node, as reported by a reachable manager. */
  async status(): Promise<NodeStatus[]> {
    await this.#look();
    const running = this.#nodes.filter((node) => node.state === 'running');
    const manager = await answeringManager(running);
    const seen = manager === null ? [] : await swarmNodes(manager);
    return Promise.all(
      this.#nodes.map(async (node) => {
        const row = seen.find((each) => each.hostname === node.name);
        return {
          name: node.name,
          address: node.address,
          container: node.state,
          network: await this.#networkState(node),
          swarm: row?.state ?? 'unknown',
          manager: row?.manager ?? 'unknown',
        };
      }),
    );
  }

  async #networkState(node: LabNode): Promise<string> {
    if (!(await isPlugged(this.#daemon, this.#port(node)))) return 'cut off';
    if (node.state !== 'running') return 'up';
    const peers = await blockedPeers(this.#daemon, node.container);
    const names = peers.map(
      (peer) => this.#nodes.find((each) => each.address === peer)?.name ?? peer,
    );
    return names.length === 0 ? 'up' : `cut from ${names.join(', ')}`;
  }

  async #startNodes(wanted: number): Promise<void> {
    const image = await buildNodeImage(this.#daemon);
    await step(`starting ${wanted} node${wanted === 1 ? '' : 's'}`, async () => {
      const range = await ensureNetwork(this.#daemon, this.name);
      const present = new Set(this.nodes());
      const missing = Array.from({ length: wanted }, (_, index) => `n${index + 1}`);
      for (const name of missing.filter((each) => !present.has(each))) {
        await createNode(this.#daemon, { lab: this.name, name, range, image });
      }
      await this.#look();
      for (const node of this.#nodes) {
        if (node.state === 'paused') await this.thaw(node.name);
        if (node.state !== 'running') await this.start(node.name);
      }
      await Promise.all(this.#nodes.map(waitForDaemon));
    });
    await this.#look();
    await step('forming the Swarm', () => this.#insist(() => formSwarm(this.#nodes)));
  }

  async #look(): Promise<void> {
    this.#nodes = await listNodes(this.#daemon, this.name);
  }

  #node(ref: NodeRef): LabNode {
    const number = typeof ref === 'number' ? ref : numberOf(ref);
    const node = this.#nodes.find((each) => numberOf(each.name) === number);
    if (node !== undefined) return node;
    throw new LabError(
      this.#nodes.length === 0
        ? `Lab "${this.name}" is not running. Run \`npm run lab -- up --name ${this.name}\`.`
        : `The lab ${this.name} has no node ${ref}; it has ${this.nodes().join(', ')}.`,
    );
  }

  #port(node: LabNode): Port {
    return {
      container: node.container,
      network: resourceName(this.name),
      address: node.address,
    };
  }
}

function checkName(name: string): void {
  if (!/^[a-z][a-z0-9]{0,19}$/.test(name)) {
    throw new LabError(
      `Invalid lab name "${name}". Use up to 20 lowercase letters and digits, starting with a letter.`,
    );
  }
}
