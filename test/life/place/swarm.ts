/**
 * Simulates Swarm by running each task in a local container with persistent volumes. As in Swarm, a
 * container that exits is replaced.
 */
import { chownSync, existsSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import {
  type ObservedNode,
  type ObservedSwarm,
  type ObservedTask,
} from '../../../src/core/model/observation';
import { type Swarm } from '../../../src/core/model/ports';
import { type DesiredService, type SwarmStep } from '../../../src/core/model/steps';
import { Container } from './container';
import { type Network } from './network';
import { secretValue } from './secrets';

/** The UID and GID of `postgres` in the image. */
export const POSTGRES = 999;
/** This is shorter than the real `RestartPolicy.Delay` of 2 s, to speed up the tests. */
const RESTART_DELAY_MS = 300;
/** Swarm's default task history limit. */
const TASKS_KEPT = 5;

export interface SwarmOptions {
  readonly root: string;
  readonly program: string;
  readonly network: Network;
  /** The host directories to mount in every container, keyed by container path. */
  readonly mounts: Readonly<Record<string, string>>;
  /** Returns the environment variables to add to those in a server's service spec. */
  readonly environmentOf: (server: string) => Readonly<Record<string, string>>;
}

/** The Swarm's object definitions, without tasks. */
export interface SwarmObjects extends Pick<ObservedSwarm, 'networks' | 'secrets'> {
  readonly services: readonly DesiredService[];
}

interface Task {
  readonly seen: ObservedTask;
  readonly container: Container;
}

interface Service {
  desired: DesiredService;
  version: number;
  tasks: Task[];
  /** Incremented whenever the tasks must be replaced, which cancels any pending restart. */
  turn: number;
}

interface Mount {
  readonly Type: string;
  readonly Source: string;
  readonly Target: string;
  readonly ReadOnly?: boolean;
}

interface SecretReference {
  readonly SecretName: string;
  readonly File: { readonly Name: string };
}

export class LocalSwarm implements Swarm {
  readonly #options: SwarmOptions;
  readonly #services = new Map<string, Service>();
  readonly #listeners = new Set<(what: { type: string; name: string }) => void>();
  readonly #work = new Set<Promise<void>>();
  #networks: ObservedSwarm['networks'] = [];
  #secrets: ObservedSwarm['secrets'] = [];
  #tasks = 0;
  #isOver = false;
  /** How long it takes to remove a service. */
  removalDelayMs = 0;

  constructor(options: SwarmOptions) {
    this.#options = options;
    for (const folder of ['volumes', 'tasks', 'logs', 'run']) this.#folder(folder);
  }

  observe(): Promise<ObservedSwarm> {
    const services = [...this.#services.values()];
    return Promise.resolve({
      seenAtMs: performance.now(),
      nodes: NODES,
      networks: this.#networks,
      secrets: this.#secrets,
      services: services.map(({ desired: { name, spec }, version }) => ({
        ...{ id: name, name, version, spec },
      })),
      tasks: services.flatMap(({ tasks }) => tasks.map(({ seen }) => seen)),
    });
  }

  watch(changed: (what: { type: string; name: string }) => void): () => void {
    this.#listeners.add(changed);
    return () => this.#listeners.delete(changed);
  }

  async apply(step: SwarmStep): Promise<void> {
    if (step.kind === 'remove-service' && this.removalDelayMs > 0) await pause(this.removalDelayMs);
    this.#apply(step);
  }

  /** Returns a server's most recent container, even if it has exited. */
  container(server: string): Container {
    return this.#task(server).container;
  }

  /** Returns the host path of `/run/pgswarm` in a server's most recent container. */
  runFolder(server: string): string {
    return join(this.#options.root, 'run', server);
  }

  volume(name: string): string {
    return join(this.#options.root, 'volumes', name);
  }

  /** Stops a container gracefully and replaces it, like `docker service update --force`. */
  restart(server: string): void {
    const service = this.#serviceOf(server);
    service.turn += 1;
    this.#do(this.#replace(service, service.turn));
  }

  /** Simulates a disk loss by restarting the server with empty volumes. */
  async loseVolumes(server: string): Promise<void> {
    const restart = await this.takeDown(server);
    for (const { Source: name } of volumesOf(this.#serviceOf(server).desired)) {
      this.#removeVolume(name);
    }
    restart();
  }

  /** Kills a server's container. No replacement starts until the returned function is called. */
  async takeDown(server: string): Promise<() => void> {
    const service = this.#serviceOf(server);
    const turn = (service.turn += 1);
    const { container } = this.#task(server);
    await container.kill();
    await container.ended;
    return () => this.#start(service, turn);
  }

  /** Restores saved Swarm objects and starts their services. */
  adopt({ networks, secrets, services }: SwarmObjects): void {
    [this.#networks, this.#secrets] = [networks, secrets];
    for (const desired of services) this.#apply({ kind: 'create-service', service: desired });
  }

  get objects(): SwarmObjects {
    const services = [...this.#services.values()].map(({ desired }) => desired);
    return { networks: this.#networks, secrets: this.#secrets, services };
  }

  /** Stops all containers and waits for them to exit. `SIGTERM` allows a clean shutdown. */
  async end(signal: 'SIGKILL' | 'SIGTERM' = 'SIGKILL'): Promise<void> {
    this.#isOver = true;
    const all = [...this.#services.values()].flatMap(({ tasks }) => tasks);
    await Promise.all(
      all.map(({ container }) => (signal === 'SIGKILL' ? container.kill() : container.terminate())),
    );
    await Promise.all(all.map(({ container }) => container.ended));
    await Promise.all(this.#work);
  }

  #apply(step: SwarmStep): void {
    switch (step.kind) {
      case 'create-network': {
        const { name, cluster, subnet } = step.network;
        const network = {
          id: name,
          name,
          cluster,
          driver: 'overlay',
          subnets: subnet === undefined ? [] : [subnet],
        };
        this.#networks = [...this.#networks, network];
        return;
      }
      case 'create-secret':
        this.#secrets = [...this.#secrets, { id: step.secret.name, name: step.secret.name }];
        return;
      case 'create-service': {
        const service = { desired: step.service, version: 1, tasks: [], turn: 0 };
        this.#services.set(step.service.name, service);
        this.#start(service, 0);
        return;
      }
      case 'update-service': {
        const service = this.#services.get(step.id);
        if (service === undefined) throw new Error(`service ${step.id} does not exist`);
        service.desired = step.service;
        service.version += 1;
        service.turn += 1;
        this.#do(this.#replace(service, service.turn));
        return;
      }
      case 'remove-service': {
        const service = this.#services.get(step.id);
        this.#services.delete(step.id);
        if (service === undefined) return;
        service.turn += 1;
        this.#do(this.#stop(service));
        return;
      }
      case 'remove-network':
        this.#networks = this.#networks.filter(({ id }) => id !== step.id);
        return;
      case 'remove-secret':
        this.#secrets = this.#secrets.filter(({ id }) => id !== step.id);
        return;
      case 'remove-volumes':
        for (const name of step.volumes) this.#removeVolume(name);
    }
  }

  #removeVolume(name: string): void {
    rmSync(this.volume(name), { recursive: true, force: true });
  }

  #do(work: Promise<void>): void {
    const done = work.finally(() => this.#work.delete(done));
    this.#work.add(done);
  }

  async #stop({ tasks }: Service): Promise<void> {
    for (const { container } of tasks) await container.terminate();
    for (const { container } of tasks) await container.ended;
  }

  async #replace(service: Service, turn: number): Promise<void> {
    await this.#stop(service);
    this.#start(service, turn);
  }

  #start(service: Service, turn: number): void {
    if (this.#isOver || service.turn !== turn) return;
    const task = this.#run(service.desired);
    service.tasks = [...service.tasks, task].slice(-TASKS_KEPT);
    this.#do(this.#follow(service, task, turn));
  }

  async #follow(service: Service, task: Task, turn: number): Promise<void> {
    const code = await task.container.ended;
    const ended = {
      state: service.turn === turn ? (code === 0 ? 'complete' : 'failed') : 'shutdown',
      desiredState: 'shutdown',
      error: code === 0 ? null : `task: non-zero exit (${code})`,
    };
    service.tasks = service.tasks.map((each) =>
      each === task ? { ...task, seen: { ...task.seen, ...ended } } : each,
    );
    await pause(RESTART_DELAY_MS);
    this.#start(service, turn);
  }

  #run({ name, server, spec }: DesiredService): Task {
    const { root, program, network, mounts, environmentOf } = this.#options;
    this.#tasks += 1;
    const id = `task${this.#tasks}`;
    const secrets = this.#folder(join('tasks', id, 'secrets'));
    const { Env: variables, Secrets: references } = spec.TaskTemplate.ContainerSpec as {
      Env: readonly string[];
      Secrets: readonly SecretReference[];
    };
    for (const { SecretName: secret, File: file } of references) {
      writeFileSync(join(secrets, file.Name), secretValue(secret, file.Name));
    }
    const volumes = volumesOf({ name, server, spec });
    const run = this.#folder(join('tasks', id, 'run'));
    rmSync(this.runFolder(server), { force: true });
    symlinkSync(run, this.runFolder(server));
    const container = new Container({
      program,
      hosts: network.hosts,
      readOnly: volumes.filter((each) => each.ReadOnly === true).map((each) => each.Target),
      log: join(root, 'logs', server),
      environment: {
        ...Object.fromEntries(variables.map((line) => variable(line, id))),
        ...environmentOf(server),
        PGSWARM_LIFE_ADDRESS: network.assign(server),
      },
      mounts: {
        ...mounts,
        '/run/addresses': network.folder,
        '/run/secrets': secrets,
        '/run/pgswarm': run,
        ...Object.fromEntries(
          volumes.map(({ Source: source, Target: target }) => [
            target,
            this.#folder(join('volumes', source)),
          ]),
        ),
      },
    });
    const seen: ObservedTask = {
      ...{ id, service: name, state: 'running', desiredState: 'running', error: null },
      nodeId: NODES.find((node) => isPlacedOn(spec, node.id))?.id ?? null,
      createdAt: new Date().toISOString(),
    };
    return { seen, container };
  }

  /** Creates a directory owned by the postgres user, as in the image. */
  #folder(name: string): string {
    const path = join(this.#options.root, name);
    if (existsSync(path)) return path;
    mkdirSync(path, { recursive: true });
    chownSync(path, POSTGRES, POSTGRES);
    return path;
  }

  #task(server: string): Task {
    const task = this.#serviceOf(server).tasks.at(-1);
    if (task === undefined) throw new Error(`${server} has never run`);
    return task;
  }

  #serviceOf(server: string): Service {
    const found = [...this.#services.values()].find(({ desired }) => desired.server === server);
    if (found === undefined) throw new Error(`server ${server} has no service`);
    return found;
  }
}

const NODES: readonly ObservedNode[] = ['n1', 'n2', 'n3', 'n4'].map((hostname, index) => ({
  ...{ id: `id-${hostname}`, hostname, labels: {}, state: 'ready', availability: 'active' },
  ...{ isManager: true, address: `192.0.2.${index + 1}` },
}));

const isPlacedOn = (spec: DesiredService['spec'], id: string): boolean =>
  spec.TaskTemplate.Placement.Constraints.includes(`node.id==${id}`);

function volumesOf({ spec }: DesiredService): readonly Mount[] {
  const { Mounts: mounts } = spec.TaskTemplate.ContainerSpec as { Mounts: readonly Mount[] };
  return mounts.filter(({ Type: type }) => type === 'volume');
}

function variable(line: string, task: string): readonly [string, string] {
  const [name = ''] = line.split('=', 1);
  return [name, line.slice(name.length + 1).replace('{{.Task.ID}}', task)];
}
