/** The simulated environment: machines, their network and their processes. */
import { type Log } from '../../../src/adapters/log';
import { OPERATOR_PORT, specRecordName, stateRecordName } from '../../../src/core/base/names';
import {
  type Spec,
  type SpecRecord,
  type SyncReplicationSpec,
} from '../../../src/core/model/spec/spec';
import { type ClusterState } from '../../../src/core/model/state';
import { Network } from '../kernel/network';
import { type SimProcess } from '../kernel/process';
import { Random } from '../kernel/random';
import { Scheduler } from '../kernel/scheduler';
import { enterWorld } from '../kernel/virtual-time';
import { enterExchange, Exchange } from './exchange';
import { type WorldEvent, type Listener, type ServerTruth } from './journal';
import { SimNode } from './node';
import { type Postgres, type PostgresWorld } from './postgres';
import { Raft } from './raft';
import { SimSwarm } from './swarm';
import { placementOf, type SimServer } from './server';
import { type DesiredService } from '../../../src/core/model/steps';

const NODES = ['n1', 'n2', 'n3'];
const SERVER_CHANGES: readonly WorldEvent['kind'][] = [
  'cloned',
  'restarted',
  'updated',
  'writable',
];

export type Tracer = (atMs: number, who: string, text: string) => void;

export interface WorldOptions {
  readonly seed: number;
  readonly spec: Spec;
  /** The nodes that start as managers. By default, all do. */
  readonly managers?: readonly string[] | undefined;
  /** By default, there are three. */
  readonly nodes?: readonly string[] | undefined;
  readonly trace: Tracer | null;
}

export class World {
  readonly random: Random;
  readonly scheduler = new Scheduler();
  readonly network: Network;
  readonly raft: Raft;
  readonly swarm: SimSwarm;
  readonly exchange: Exchange;
  readonly nodes: readonly SimNode[];
  readonly cluster: string;
  readonly operatorAddresses: readonly string[];
  /** The additional time that each clone takes. */
  cloneMs = 0;
  /** The additional time that Swarm takes to start the next container. */
  containerStartMs = 0;
  hasUnloggedTable = false;
  /** When a server was last cloned, restarted, updated or made writable. */
  lastChangeAtMs = 0;
  readonly #trace: Tracer | null;
  readonly #listeners: Listener[] = [];
  readonly #thawedAtMs = new Map<string, number>();
  readonly #placed = new Map<string, SimServer>();
  #lastState: ClusterState | null = null;
  #managers: readonly string[];
  #ids = 0;

  constructor({ seed, spec, trace, nodes = NODES, managers = nodes }: WorldOptions) {
    this.#managers = managers;
    this.random = new Random(seed);
    this.#trace = trace;
    this.cluster = spec.cluster;
    this.network = new Network(this.scheduler, this.random.fork('network'));
    this.nodes = nodes.map((name, index) => new SimNode(name, operatorAddress(index), this));
    this.operatorAddresses = nodes.map(
      (_, index) => `${operatorAddress(index)}:${String(OPERATOR_PORT)}`,
    );
    this.raft = new Raft({
      scheduler: this.scheduler,
      network: this.network,
      random: this.random.fork('raft'),
      managers: this.nodes.map((node) => ({
        name: node.name,
        isUp: () => node.isUp,
        isMember: () => this.isManager(node.name),
      })),
      onChange: (name) => this.#recordChanged(name),
    });
    this.swarm = new SimSwarm(this.raft, (service, isRemoved) =>
      this.#schedule(service, isRemoved),
    );
    this.swarm.nodes.push(
      ...nodes.map((hostname, index) => ({
        id: `id-${hostname}`,
        hostname,
        labels: {},
        state: 'ready',
        availability: 'active',
        isManager: this.isManager(hostname),
        address: operatorAddress(index),
      })),
    );
    this.exchange = new Exchange({
      scheduler: this.scheduler,
      network: this.network,
      hostOf: (address) => `n${address.split('.').at(-1) ?? ''}`,
      isUp: (host) => this.node(host).isPowered,
    });
    enterWorld(this.scheduler);
    enterExchange(this.exchange);
    this.raft.create(specRecordName(spec.cluster), recordOf(spec, 1));
    for (const node of this.nodes) node.begin();
  }

  // ── looking ──────────────────────────────────────────────────────────────────────────────

  node(name: string): SimNode {
    const node = this.nodes.find((each) => each.name === name);
    if (node === undefined) throw new Error(`node ${name} does not exist`);
    return node;
  }

  isManager(node: string): boolean {
    return this.#managers.includes(node);
  }

  /** Returns null if the server has never been scheduled. */
  postgresOf(server: string): Postgres | null {
    return this.server(server)?.volume.postgres ?? null;
  }

  /** Returns the server on the node where it was last scheduled. */
  server(name: string): SimServer | null {
    return this.#placed.get(name) ?? null;
  }

  get state(): ClusterState | null {
    return this.raft.peek(stateRecordName(this.cluster)) as ClusterState | null;
  }

  get spec(): Spec {
    const record = this.raft.peek(specRecordName(this.cluster)) as SpecRecord | null;
    if (record === null) throw new Error('the spec record does not exist');
    return record.spec;
  }

  /** Returns the true state of every server that has been scheduled. */
  servers(): readonly ServerTruth[] {
    return this.nodes
      .flatMap(({ servers }) => servers)
      .flatMap(({ volume: { postgres } }) => {
        const isFrozen = postgres.process?.isFrozen === true;
        return [
          {
            name: postgres.server,
            canAcknowledge: postgres.isWritable && !isFrozen,
            end: postgres.data?.end ?? null,
            isFrozen,
            thawedAtMs: this.#thawedAtMs.get(postgres.server) ?? -Infinity,
          },
        ];
      });
  }

  // ── judging ──────────────────────────────────────────────────────────────────────────────

  listen(listener: Listener): void {
    this.#listeners.push(listener);
  }

  happen(happening: WorldEvent): void {
    if (this.#trace !== null) this.#traceHappening(happening);
    if (SERVER_CHANGES.includes(happening.kind)) this.lastChangeAtMs = this.scheduler.nowMs;
    for (const listener of this.#listeners) listener(happening, this.scheduler.nowMs);
  }

  trace(who: string, text: () => string): void {
    this.#trace?.(this.scheduler.nowMs, who, text());
  }

  frozen(server: string, isFrozen: boolean, noticedInMs = 0): void {
    if (!isFrozen) this.#thawedAtMs.set(server, this.scheduler.nowMs + noticedInMs);
    this.happen({ kind: isFrozen ? 'frozen' : 'thawed', server });
  }

  // ── changing ─────────────────────────────────────────────────────────────────────────────

  /** Promotes and demotes nodes. Without quorum, this simulates `--force-new-cluster`. */
  setManagers(managers: readonly string[]): void {
    const changed = this.nodes.filter(
      ({ name }) => managers.includes(name) !== this.isManager(name),
    );
    this.#managers = managers;
    for (const node of changed) {
      this.swarm.setNode(node.name, { isManager: this.isManager(node.name) });
      node.applyRole();
    }
    this.raft.reconsider();
  }

  /** Simulates a user applying a changed spec. */
  changeSpec(change: (spec: Spec) => Spec): void {
    const record = this.raft.read<SpecRecord>(specRecordName(this.cluster));
    if (record === null) return;
    const { generation, spec } = record.value;
    this.raft.update(record, recordOf(onSharedStorage(change(spec)), generation + 1));
  }

  /** Simulates a CLI command that updates the state record. */
  changeState(change: (state: ClusterState) => ClusterState): void {
    const record = this.raft.read<ClusterState>(stateRecordName(this.cluster));
    if (record !== null) this.raft.update(record, change(record.value));
  }

  newId(what: string): string {
    this.#ids += 1;
    return `${what}-${String(this.#ids)}`;
  }

  addressOf(server: string): string {
    return `10.9.${server.slice(-1)}.${(this.server(server)?.node.name ?? server).slice(-1)}`;
  }

  logOf(process: SimProcess | (() => SimProcess | null)): Log {
    const say = (level: string, message: string, fields?: object): void => {
      if (this.#trace === null) return;
      const who = typeof process === 'function' ? process() : process;
      this.trace(who?.name ?? '?', () => `${level} ${message} ${JSON.stringify(fields ?? {})}`);
    };
    const at =
      (level: string) =>
      (message: string, fields?: object): void =>
        say(level, message, fields);
    const log = {
      log: say,
      error: at('error'),
      warn: at('warn'),
      info: at('info'),
      debug: at('debug'),
    };
    return log as unknown as Log;
  }

  postgresWorld(server: string): PostgresWorld {
    return {
      network: this.network,
      random: this.random.fork(`postgres ${server}`),
      cloneMs: () => this.cloneMs,
      hasUnloggedTable: () => this.hasUnloggedTable,
      find: (name) => this.postgresOf(name),
      isHostUp: (host) => this.node(host).isPowered,
      isRecordedPrimary: () => this.state?.primary === server,
      happen: (happening) => this.happen(happening),
      trace: (who, text) => this.trace(who, text),
    };
  }

  /** An endpoint has no container, so its task runs at once. */
  #schedule(service: DesiredService, isRemoved: boolean): void {
    const { nodeId } = placementOf(service);
    if (service.isEndpoint === true) {
      const { name } = service;
      const createdAt = new Date(this.scheduler.nowMs).toISOString();
      const state = isRemoved ? 'shutdown' : 'running';
      const task = { id: name, service: name, nodeId, state, desiredState: state };
      this.swarm.setTask({ ...task, error: null, createdAt });
      return;
    }
    const node = this.nodes.find(({ id }) => !isRemoved && id === nodeId);
    const before = this.server(service.server);
    if (before?.isScheduled === true && !isRemoved) {
      this.happen({ kind: 'updated', server: service.server });
    }
    if (before?.node !== node) before?.run(null);
    node?.run(service);
    const placed = node?.servers.find(({ name }) => name === service.server);
    if (placed !== undefined) this.#placed.set(service.server, placed);
  }

  #recordChanged(name: string): void {
    if (name === stateRecordName(this.cluster) && this.state !== null) {
      const before = this.#lastState;
      this.#lastState = this.state;
      this.happen({ kind: 'state', before, after: this.state });
    }
    if (name === specRecordName(this.cluster)) {
      const record = this.raft.peek(name) as SpecRecord | null;
      if (record !== null) this.happen({ kind: 'spec', record });
    }
    this.swarm.announce('config', name);
  }

  #traceHappening(happening: WorldEvent): void {
    switch (happening.kind) {
      case 'acknowledged':
      case 'reported':
        return;
      case 'decided': {
        const { rule, because, steps } = happening.decision;
        if (steps.length > 0) this.trace(`operator@${happening.node}`, () => `${rule}: ${because}`);
        return;
      }
      case 'state': {
        const { term, primary, change, contract, sync, leaderEpoch, paused } = happening.after;
        const text = JSON.stringify({ leaderEpoch, term, primary, change, contract, sync, paused });
        this.trace('store', () => `state ${text}`);
        return;
      }
      case 'spec':
        this.trace('store', () => `spec generation ${happening.record.generation}`);
        return;
      default:
        this.trace(happening.server, () => happening.kind);
    }
  }
}

/** `replication.synchronous` as in a cluster file. Null omits the setting. */
export type SynchronousSetting = SyncReplicationSpec | false | null;

export const replicationOf = (synchronous: SynchronousSetting): Spec['replication'] =>
  synchronous === false ? { synchronous: null, isAsynchronous: true } : { synchronous };

/** Removes the replication settings that are invalid on shared storage. */
export const onSharedStorage = (spec: Spec): Spec =>
  spec.sharedStorage === undefined
    ? spec
    : {
        ...spec,
        replication: { synchronous: null },
        servers: spec.servers.map(({ name, node, port }) => ({ name, node, port })),
      };

const operatorAddress = (index: number): string => `10.9.0.${String(index + 1)}`;

const recordOf = (spec: Spec, generation: number): SpecRecord => ({
  generation,
  spec,
  document: {},
  source: { kind: 'apply', by: 'simulation' },
  appliedAt: '2026-01-01T00:00:00.000Z',
  appliedDigests: [],
  formerDefaults: [],
  deletion: null,
});
