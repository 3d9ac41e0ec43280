/** Simulates a Swarm node with its servers, and an operator if it is a manager. */
import { type DesiredService } from '../../../src/core/model/steps';
import { MachineClock, SimProcess } from '../kernel/process';
import { type Container, type Volume } from './container';
import { TICK_MS } from './watchdog';
import { startOperator, type RunningOperator } from './operator';
import { type Postgres } from './postgres';
import { RESTART_MS, SimServer } from './server';
import { type World } from './world';
import { overlayTransportOf } from './overlay';

const OPERATOR_BOOT_MS = { min: 300, max: 1_500 };
const OPERATOR_STOP_MS = 3_000;
/** A node is marked `down` after it has been unreachable for this long. */
const DOWN_AFTER_MS = 15_000;
const LOOK_MS = 1_000;
/** The time until Swarm replaces the tasks of a node that was down. */
const REPLACED_MS = { min: 1_000, max: 10_000 };

export class SimNode {
  readonly name: string;
  readonly clock: MachineClock;
  /** Swarm's ID for the node. */
  id: string;
  /** The volumes whose file server is unreachable. */
  readonly unmountable = new Set<string>();
  readonly #world: World;
  readonly #operatorAddress: string;
  #isUp = true;
  #isDrained = false;
  #lacksOperator = false;
  #freezes = 0;
  readonly #frozenContainers: (readonly (readonly [SimServer, Container | null])[])[] = [];
  #operator: RunningOperator | null = null;
  #operatorProcess: SimProcess | null = null;
  readonly #servers: SimServer[] = [];
  #silentMs = 0;
  #starts = 0;

  constructor(name: string, operatorAddress: string, world: World) {
    const random = world.random.fork(`clock ${name}`);
    this.name = name;
    this.id = `id-${name}`;
    this.#operatorAddress = operatorAddress;
    this.#world = world;
    // Two disciplined clocks drift apart by 1000 ppm at most.
    const driftPpm = random.between(-500, 500);
    this.clock = new MachineClock(world.scheduler, random.between(1e4, 1e9), driftPpm);
  }

  get isUp(): boolean {
    return this.#isUp && this.#freezes === 0;
  }

  /** Whether the kernel responds, regardless of the state of its processes. */
  get isPowered(): boolean {
    return this.#isUp;
  }

  /** The servers that have ever run here, oldest first. Most faults affect only the first. */
  get servers(): readonly SimServer[] {
    return this.#servers;
  }

  get container(): Container | null {
    return this.#servers[0]?.container ?? null;
  }

  get postgres(): Postgres | null {
    return this.volume?.postgres ?? null;
  }

  get volume(): Volume | null {
    return this.#servers[0]?.volume ?? null;
  }

  get operator(): RunningOperator | null {
    return this.#operator?.process.isAlive === true ? this.#operator : null;
  }

  begin(): void {
    this.#startOperator();
    this.#lookForNode();
  }

  // ── faults ───────────────────────────────────────────────────────────────────────────────

  /** Simulates a power failure. */
  crash(): void {
    if (!this.#isUp) return;
    this.#isUp = false;
    this.#note('loses power');
    this.#operatorProcess?.kill();
    for (const { container } of this.#servers) container?.vanish();
    this.#world.raft.reconsider();
  }

  boot(): void {
    if (this.#isUp) return;
    this.#isUp = true;
    this.#note('boots');
    this.#world.raft.reconsider();
    this.#startOperator();
    for (const server of this.#servers) server.startLater(RESTART_MS);
  }

  freeze(): void {
    this.#freezes += 1;
    this.#note('is frozen');
    this.#operatorProcess?.freeze();
    this.#frozenContainers.push(this.#servers.map((server) => [server, server.container]));
    for (const server of this.#servers) server.freeze();
    this.#world.raft.reconsider();
  }

  /** `noticedInMs` is the delay before the watchdog notices that time has passed. */
  thaw(noticedInMs = 0): void {
    this.#freezes -= 1;
    this.#note('is thawed');
    this.#operatorProcess?.thaw();
    for (const [server, container] of this.#frozenContainers.pop() ?? []) {
      if (container !== null) server.thaw(container, noticedInMs);
    }
    this.#world.raft.reconsider();
  }

  /** Freezes the machine and also stops its monotonic clock. */
  suspend(): void {
    this.clock.suspend();
    this.freeze();
  }

  resume(): void {
    this.clock.resume();
    this.thaw(TICK_MS);
  }

  freezeContainer(): void {
    this.#servers[0]?.freeze();
  }

  thawContainer(frozen: Container, noticedInMs = 0): void {
    this.#servers[0]?.thaw(frozen, noticedInMs);
  }

  /** Simulates `docker node update --availability drain`. */
  drain(): void {
    this.#isDrained = true;
    this.#world.swarm.setNode(this.name, { availability: 'drain' });
    for (const { container } of this.#servers) container?.terminate();
  }

  fill(): void {
    this.#isDrained = false;
    this.#world.swarm.setNode(this.name, { availability: 'active' });
    for (const server of this.#servers) {
      if (server.container === null) server.startLater(RESTART_MS);
    }
  }

  get isDrained(): boolean {
    return this.#isDrained;
  }

  get isPaused(): boolean {
    return this.#world.swarm.nodes.find(({ id }) => id === this.id)?.availability === 'pause';
  }

  /** Joins the Swarm again after Docker has crashed. The node keeps its volumes, but gets a new ID. */
  rejoin(): void {
    this.id = this.#world.newId(`id-${this.name}`);
    this.#world.swarm.setNode(this.name, { id: this.id });
    for (const server of this.#servers) {
      server.container?.vanish();
      server.run(null);
    }
    this.killOperator();
  }

  /** Makes Swarm reject the operator's task, as it does if the node lacks the image. */
  setOperatorRejected(lacksOperator: boolean): void {
    this.#lacksOperator = lacksOperator;
    this.#world.swarm.setNode(this.name, { lacksOperator });
    this.applyRole();
  }

  killOperator(): void {
    if (this.#operatorProcess?.isAlive !== true) return;
    this.#note('its operator is killed');
    this.#operatorProcess.kill();
    if (this.#isUp) this.#startOperator();
  }

  /** Sends SIGTERM to the operator, which Swarm then restarts. */
  terminateOperator(): void {
    const process = this.#operatorProcess;
    process?.after(0, () => this.#operator?.terminate());
    this.#world.scheduler.after(OPERATOR_STOP_MS, () => {
      if (process === this.#operatorProcess && this.#isUp) {
        process?.kill();
        this.#startOperator();
      }
    });
  }

  /** The node's running operator and instance manager processes. */
  get programs(): readonly SimProcess[] {
    const all = [this.#operatorProcess, this.container?.manager ?? null];
    return all.flatMap((process) => (process?.isAlive === true ? [process] : []));
  }

  freezeOperator(): SimProcess | null {
    this.#operatorProcess?.freeze();
    return this.#operatorProcess;
  }

  // ── the operator ─────────────────────────────────────────────────────────────────────────

  /** Starts or stops the operator after a promotion or demotion. */
  applyRole(): void {
    this.#operatorProcess?.kill();
    if (this.#isUp) this.#startOperator();
  }

  #startOperator(): void {
    if (!this.#world.isManager(this.name) || this.#lacksOperator) return;
    const { scheduler, random } = this.#world;
    const process = this.newProcess(`operator@${this.name}`, true);
    this.#operatorProcess = process;
    for (let count = 0; count < this.#freezes; count += 1) process.freeze();
    scheduler.after(random.between(OPERATOR_BOOT_MS.min, OPERATOR_BOOT_MS.max), () =>
      process.after(0, () => {
        const { raft, swarm, exchange } = this.#world;
        this.#operator = startOperator({
          process,
          node: this.name,
          holder: `${this.name}-${(this.#starts += 1)}`,
          address: this.#operatorAddress,
          raft,
          swarm: swarm.portOf(process),
          exchange,
          transport: overlayTransportOf(this.#world, process),
          log: this.#world.logOf(process),
          newUid: () => `uid-${this.name}-${this.#starts}`,
        });
        swarm.portOf(process).watch((what) => this.#operator?.operator.changed(what));
      }),
    );
  }

  // ── the servers ──────────────────────────────────────────────────────────────────────────

  /** Schedules a service on this node. */
  run(service: DesiredService): void {
    const known = this.#servers.find(({ name }) => name === service.server);
    const server = known ?? new SimServer(service.server, this, this.#world);
    if (known === undefined) this.#servers.push(server);
    server.run(service);
  }

  /** Periodically updates the node's state as seen by the managers. */
  #lookForNode(): void {
    const { scheduler, raft, swarm, random } = this.#world;
    scheduler.after(LOOK_MS, () => {
      const isHeard = this.isUp && raft.isServing(this.name);
      this.#silentMs = isHeard ? 0 : this.#silentMs + LOOK_MS;
      const seen = swarm.nodes.find(({ hostname }) => hostname === this.name);
      if (!isHeard && this.#silentMs >= DOWN_AFTER_MS && seen?.state === 'ready') {
        // Without a quorum, the managers cannot mark the node as down.
        if (raft.leader !== null && raft.isServing(raft.leader)) {
          swarm.setNode(this.name, { state: 'down' });
        }
      } else if (isHeard && seen?.state === 'down') {
        swarm.setNode(this.name, { state: 'ready' });
        const old = this.#servers.map(({ container }) => container);
        scheduler.after(random.between(REPLACED_MS.min, REPLACED_MS.max), () => {
          for (const container of old) container?.terminate();
        });
      }
      this.#lookForNode();
    });
  }

  newProcess(name: string, runsCode: boolean): SimProcess {
    const { scheduler } = this.#world;
    const process = new SimProcess(scheduler, {
      name,
      host: this.name,
      clock: this.clock,
      runsCode,
    });
    return process;
  }

  #note(text: string): void {
    this.#world.trace(this.name, () => text);
  }
}
