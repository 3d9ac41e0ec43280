/** Models the nodes, services and tasks that the operator sees in Docker Swarm. */
import {
  type ObservedNode,
  type ObservedSwarm,
  type ObservedTask,
} from '../../../src/core/model/observation';
import { type Swarm } from '../../../src/core/model/ports';
import { type DesiredService, type SwarmStep } from '../../../src/core/model/steps';
import { type SimProcess } from '../kernel/process';
import { type Raft } from './raft';
import { mergeUserSettings } from '../../../src/core/swarm/services/user-settings';

interface Service {
  readonly desired: DesiredService;
  version: number;
}

type Changed = Parameters<Swarm['watch']>[0];

/** Holds Swarm's state, which operators access through Raft. */
export class SimSwarm {
  readonly nodes: ObservedNode[] = [];
  /** The entries that rejoined nodes have left behind. */
  readonly obsoleteNodes: ObservedNode[] = [];
  readonly #services = new Map<string, Service>();
  readonly #networks = new Map<string, { readonly cluster: string; readonly subnet?: string }>();
  readonly #secrets = new Set<string>();
  readonly #tasks = new Map<string, ObservedTask>();
  readonly #watchers = new Set<{ readonly process: SimProcess; readonly changed: Changed }>();
  readonly #raft: Raft;
  readonly #onService: (desired: DesiredService, isRemoved: boolean) => void;

  constructor(raft: Raft, onService: (desired: DesiredService, isRemoved: boolean) => void) {
    this.#raft = raft;
    this.#onService = onService;
  }

  /** Returns the Swarm adapter for one operator process. */
  portOf(process: SimProcess): Swarm {
    return {
      observe: (cluster) =>
        this.#raft
          .call(process, () => this.#seen(cluster))
          .then((seen) => ({
            ...seen,
            seenAtMs: performance.now(),
          })),
      apply: (step) => this.#raft.call(process, () => this.#apply(step)),
      watch: (changed) => {
        const watcher = { process, changed };
        this.#watchers.add(watcher);
        return () => this.#watchers.delete(watcher);
      },
    };
  }

  setNode(name: string, changes: Partial<ObservedNode>): void {
    const index = this.nodes.findIndex(({ hostname }) => hostname === name);
    const before = this.nodes[index];
    if (before === undefined) return;
    this.nodes[index] = { ...before, ...changes };
    this.announce('node', name);
  }

  /** Simulates `docker service rm`. */
  removeService(name: string): void {
    this.#apply({ kind: 'remove-service', id: name, name });
  }

  setTask(task: ObservedTask): void {
    this.#tasks.set(task.id, task);
    this.announce('container', task.id);
  }

  task(id: string): ObservedTask | null {
    return this.#tasks.get(id) ?? null;
  }

  /** Delivers a Docker event to the watchers whose nodes can reach the Raft leader. */
  announce(type: string, name: string): void {
    for (const watcher of this.#watchers) {
      const { process, changed } = watcher;
      if (!process.isAlive) this.#watchers.delete(watcher);
      else if (this.#raft.isServing(process.host)) {
        process.after(2, () => changed({ type, name }));
      }
    }
  }

  #seen(cluster: string): ObservedSwarm {
    return {
      seenAtMs: 0,
      nodes: [...this.obsoleteNodes, ...this.nodes],
      services: [...this.#services].map(([name, { desired, version }]) => ({
        id: name,
        name,
        version,
        spec: desired.spec,
      })),
      networks: [...this.#networks].map(([name, network]) => ({
        id: name,
        name,
        cluster: network.cluster === cluster ? cluster : null,
        driver: 'overlay',
        subnets: [network.subnet ?? '10.0.1.0/24'],
      })),
      secrets: [...this.#secrets].map((name) => ({ id: name, name })),
      tasks: [...this.#tasks.values()],
    };
  }

  #apply(step: SwarmStep): void {
    switch (step.kind) {
      case 'create-network':
        this.#networks.set(step.network.name, step.network);
        return;
      case 'create-secret':
        this.#secrets.add(step.secret.name);
        return;
      case 'create-service':
      case 'update-service': {
        const { name } = step.service;
        const before = this.#services.get(name);
        const { spec } = step.service;
        const desired = {
          ...step.service,
          spec: before === undefined ? spec : mergeUserSettings(spec, before.desired.spec),
        };
        this.#services.set(name, { desired, version: (before?.version ?? 0) + 1 });
        this.#onService(desired, false);
        this.announce('service', name);
        return;
      }
      case 'remove-service': {
        const removed = this.#services.get(step.name);
        this.#services.delete(step.name);
        if (removed !== undefined) this.#onService(removed.desired, true);
        for (const [id, { service }] of this.#tasks) {
          if (service === step.name) this.#tasks.delete(id);
        }
        this.announce('service', step.name);
        return;
      }
      case 'remove-secret':
        this.#secrets.delete(step.name);
        return;
      case 'remove-network':
        this.#networks.delete(step.name);
        return;
      case 'remove-volumes':
        throw new Error('cluster deletion is not simulated');
    }
  }
}
