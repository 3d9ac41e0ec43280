/** Simulates one server on one node: its volume, and the containers that Swarm starts for it. */
import { readPlacement } from '../../../src/core/swarm/servers/placement';
import { type ObservedTask } from '../../../src/core/model/observation';
import { type DesiredService } from '../../../src/core/model/steps';
import { EMPTY_VOLUME_MARKERS } from '../../../src/instance/volume/volume';
import { type SimProcess } from '../kernel/process';
import { Container, type Volume } from './container';
import { type SimNode } from './node';
import { Postgres } from './postgres';
import { type World } from './world';

/** Swarm's restart delay plus the container's startup time. */
export const RESTART_MS = { min: 2_000, max: 3_500 };
const CREATE_MS = { min: 300, max: 1_500 };
/** The time until a node's agent reports a container exit to the managers. */
const TASK_REPORT_MS = { min: 50, max: 900 };
const AGENT_RETRY_MS = 500;

export const placementOf = ({ name, spec }: DesiredService): ReturnType<typeof readPlacement> =>
  readPlacement({ id: name, name, version: 0, spec });

const taskDefinition = (service: DesiredService | null): string =>
  JSON.stringify([service?.spec.TaskTemplate, service?.spec.EndpointSpec]);

export class SimServer {
  readonly name: string;
  readonly node: SimNode;
  readonly volume: Volume;
  /** Called when a container starts with a changed service. */
  onUpdated: (() => void) | null = null;
  readonly #world: World;
  #service: DesiredService | null = null;
  /** The service as it was when the container started. */
  #started: DesiredService | null = null;
  #container: Container | null = null;
  /** A pause delays only the start after an update, since no operator can prevent other exits. */
  #wasUpdatedWhilePaused = false;

  constructor(name: string, node: SimNode, world: World) {
    this.name = name;
    this.node = node;
    this.#world = world;
    this.volume = {
      postgres: new Postgres(name, node.name, world.postgresWorld(name)),
      tag: null,
      ledger: null,
      markers: EMPTY_VOLUME_MARKERS,
      divergence: null,
      oldCopy: null,
    };
  }

  get container(): Container | null {
    return this.#container?.isRunning === true ? this.#container : null;
  }

  get isScheduled(): boolean {
    return this.#service !== null;
  }

  /** The host port that the running container holds. */
  get port(): number | null {
    return this.container === null || this.#started === null
      ? null
      : placementOf(this.#started).port;
  }

  /** Applies a new or updated service. Null removes it from this node. */
  run(service: DesiredService | null): void {
    this.#service = service;
    this.#wasUpdatedWhilePaused = this.node.isPaused && this.container !== null;
    if (this.container === null) this.startLater(CREATE_MS);
    else if (this.#isOutdated) this.#stopWhenReachable(this.container);
    if (service !== null && this.#isOutdated && this.port !== null) this.#waitForPort(service);
  }

  /** Swarm creates the next task at once, and reports an error while the old one has the port. */
  #waitForPort({ name }: DesiredService): void {
    this.#world.swarm.setTask({
      id: `next-${name}`,
      service: name,
      nodeId: null,
      state: 'pending',
      desiredState: 'ready',
      error: 'no suitable node (host-mode port already in use on 1 node)',
      createdAt: new Date(this.#world.scheduler.nowMs).toISOString(),
    });
  }

  freeze(): void {
    this.container?.freeze();
    this.#world.frozen(this.name, true);
  }

  /** Thawing has no effect on a container that has exited in the meantime. */
  thaw(frozen: Container, noticedInMs: number): void {
    frozen.thaw();
    this.#world.frozen(this.name, false, noticedInMs);
  }

  startLater({ min, max }: typeof CREATE_MS): void {
    const { scheduler, random, raft } = this.#world;
    const { node } = this;
    scheduler.after(random.between(min, max), () => {
      const service = this.#service;
      if (service === null || node.isDrained || this.container !== null || !node.isPowered) return;
      const { port } = placementOf(service);
      const isPortFree = port === null || node.servers.every((other) => other.port !== port);
      const isPending = this.#wasUpdatedWhilePaused && node.isPaused;
      if (raft.isServing(node.name) && isPortFree && !isPending) this.#start(service);
      else this.startLater({ min, max });
    });
  }

  get #isOutdated(): boolean {
    return taskDefinition(this.#service) !== taskDefinition(this.#started);
  }

  #stopWhenReachable(container: Container): void {
    const { scheduler, random, raft } = this.#world;
    scheduler.after(random.between(TASK_REPORT_MS.min, TASK_REPORT_MS.max), () => {
      if (!container.isRunning) return;
      if (raft.isServing(this.node.name)) container.terminate();
      else this.#stopWhenReachable(container);
    });
  }

  #start(service: DesiredService): void {
    const world = this.#world;
    const taskId = world.newId('task');
    const error = this.#findMountError(service);
    if (error !== null) {
      this.#recordTask(taskId, service, error);
      this.startLater(RESTART_MS);
      return;
    }
    const manager: { process: SimProcess | null } = { process: null };
    if (this.#isOutdated) this.onUpdated?.();
    this.#started = service;
    this.#container = new Container({
      cluster: world.cluster,
      taskId,
      image: String(service.spec.TaskTemplate.ContainerSpec['Image']),
      bootId: world.newId('boot'),
      volume: this.volume,
      isStorageShared: world.spec.sharedStorage !== undefined,
      operators: world.operatorAddresses,
      address: world.addressOf(this.name),
      addressOf: (server) => world.addressOf(server),
      scheduler: world.scheduler,
      exchange: world.exchange,
      world: world.postgresWorld(this.name),
      random: world.random.fork(taskId),
      log: world.logOf(() => manager.process),
      newProcess: (name, runsCode) => this.node.newProcess(name, runsCode),
      newSystemIdentifier: () => world.newId('system'),
      onReport: (report) => world.happen({ kind: 'reported', report }),
      onExit: () => this.#exited(taskId),
    });
    manager.process = this.#container.manager;
    this.#recordTask(taskId, service, null);
  }

  #findMountError({ spec }: DesiredService): string | null {
    const mounts = spec.TaskTemplate.ContainerSpec['Mounts'] as readonly { Source?: string }[];
    const { Source } = mounts.find((each) => this.node.unmountable.has(each.Source ?? '')) ?? {};
    return Source === undefined
      ? null
      : `error while mounting volume '/var/lib/docker/volumes/${Source}/_data'`;
  }

  #recordTask(id: string, service: DesiredService, error: string | null): void {
    this.#world.swarm.setTask({
      id,
      service: service.name,
      nodeId: this.node.id,
      state: error === null ? 'running' : 'failed',
      desiredState: 'running',
      error,
      createdAt: new Date(this.#world.scheduler.nowMs).toISOString(),
    });
  }

  #exited(taskId: string): void {
    this.#world.trace(this.node.name, () => `the container of ${taskId} has exited`);
    const end = this.#isOutdated
      ? { state: 'shutdown', error: null }
      : { state: 'failed', error: 'task: non-zero exit (137)' };
    this.#reportExit(taskId, end, TASK_REPORT_MS);
    // An administrator activates a paused node on which a container has failed.
    if (end.error !== null && this.node.isPaused) this.node.fill();
    const extraMs = this.#world.containerStartMs;
    if (this.node.isPowered) {
      this.startLater({ min: RESTART_MS.min + extraMs, max: RESTART_MS.max + extraMs });
    }
  }

  /** Reports a container exit as soon as the node can reach the managers. */
  #reportExit(
    taskId: string,
    end: Pick<ObservedTask, 'state' | 'error'>,
    { min, max }: typeof TASK_REPORT_MS,
  ): void {
    const { scheduler, random, raft, swarm } = this.#world;
    scheduler.after(random.between(min, max), () => {
      const task = swarm.task(taskId);
      if (task === null) return;
      if (raft.isServing(this.node.name)) swarm.setTask({ ...task, ...end });
      else this.#reportExit(taskId, end, { min: AGENT_RETRY_MS, max: AGENT_RETRY_MS });
    });
  }
}
