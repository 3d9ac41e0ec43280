/**
 * Simulates a container with the production instance manager, its watchdog and PostgreSQL. All
 * processes exit when the instance manager does.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { ControlClient } from '../../../src/adapters/control/client';
import { PeerClient } from '../../../src/adapters/control/peer-client';
import { type Log } from '../../../src/adapters/log';
import { PEER_PORT } from '../../../src/core/base/names';
import {
  type WalDivergence,
  type LeaseExtensionRequest,
  type VolumeTag,
} from '../../../src/core/model/protocol';
import { Instance } from '../../../src/instance/instance';
import { type InstanceComponent } from '../../../src/instance/instance-component';
import { type LocalState } from '../../../src/instance/local-state';
import { type VolumeMarkers } from '../../../src/instance/volume/volume';
import { type SimProcess } from '../kernel/process';
import { type Random } from '../kernel/random';
import { type Scheduler } from '../kernel/scheduler';
import { type Exchange } from './exchange';
import { SimWatchdog } from './watchdog';
import { SimLocalPostgres } from './local-postgres';
import { perform } from './perform';
import { type Data, type Postgres, type PostgresWorld } from './postgres';
import { type VolumeLedger } from '../../../src/core/model/types/outdated-state';

/** The state that survives the container. */
export interface Volume {
  readonly postgres: Postgres;
  tag: VolumeTag | null;
  markers: VolumeMarkers;
  ledger: VolumeLedger | null;
  divergence: WalDivergence | null;
  /** The previous data directory, kept until the new copy is streaming. */
  oldCopy: Data | null;
}

export interface ContainerOptions {
  readonly cluster: string;
  readonly taskId: string;
  readonly image: string;
  readonly bootId: string;
  readonly volume: Volume;
  readonly isStorageShared: boolean;
  readonly operators: readonly string[];
  readonly address: string;
  readonly addressOf: (server: string) => string;
  readonly scheduler: Scheduler;
  readonly exchange: Exchange;
  readonly world: PostgresWorld;
  readonly random: Random;
  readonly log: Log;
  readonly newProcess: (name: string, runsCode: boolean) => SimProcess;
  readonly newSystemIdentifier: () => string;
  readonly onReport: (report: Parameters<ControlClient['sendHeartbeat']>[0]) => void;
  readonly onExit: () => void;
}

/** The time needed to start Node.js and inspect the volume. */
const BOOT_MS = { min: 200, max: 700 };
const LEDGER_WRITE_MS = 3;
const STOP_GRACE_MS = 60_000;
/** The time between the exit of PID 1 and the termination of all other processes. */
const KERNEL_MS = { min: 0, max: 30 };

export class Container {
  readonly taskId: string;
  readonly manager: SimProcess;
  readonly #options: ContainerOptions;
  readonly #watchdogProcess: SimProcess;
  #instance: Instance | null = null;
  #isRunning = true;
  #isTold = false;
  #freezes = 0;

  constructor(options: ContainerOptions) {
    const { newProcess, volume, random, taskId } = options;
    this.#options = options;
    this.taskId = taskId;
    const { server } = volume.postgres;
    this.manager = newProcess(`instance@${server}`, true);
    this.#watchdogProcess = newProcess(`watchdog@${server}`, false);
    this.manager.after(random.between(BOOT_MS.min, BOOT_MS.max), () => void this.#run());
  }

  get isRunning(): boolean {
    return this.#isRunning;
  }

  /** Whether the instance has received an assignment. It gives no promises before then. */
  get isTold(): boolean {
    return this.#isTold;
  }

  get isFrozen(): boolean {
    return this.#freezes > 0;
  }

  // ── faults ───────────────────────────────────────────────────────────────────────────────

  /** `docker kill`, or SIGKILL to the instance manager. */
  kill(): void {
    if (!this.#isRunning) return;
    this.manager.kill();
    const { scheduler, random } = this.#options;
    // The kernel terminates the processes even if they are frozen.
    scheduler.after(random.between(KERNEL_MS.min, KERNEL_MS.max), () => this.vanish());
  }

  /** Terminates all processes immediately, as in a power failure. */
  vanish(): void {
    if (!this.#isRunning) return;
    this.#isRunning = false;
    this.manager.kill();
    this.#watchdogProcess.kill();
    this.#options.volume.postgres.vanish();
    this.#options.onExit();
  }

  /** Sends SIGTERM to the instance manager. */
  terminate(): void {
    this.manager.after(0, () => this.#instance?.terminate());
    this.manager.after(STOP_GRACE_MS, () => this.kill());
  }

  /** The watchdog is the only child of PID 1, so its exit ends the container. */
  killWatchdog(): void {
    this.kill();
  }

  /** Freezes all processes in the container, including PostgreSQL. */
  freeze(): void {
    this.#freezes += 1;
    for (const process of this.#processes()) process.freeze();
  }

  thaw(): void {
    this.#freezes -= 1;
    for (const process of this.#processes()) process.thaw();
  }

  #processes(): readonly SimProcess[] {
    const { process } = this.#options.volume.postgres;
    return [this.manager, this.#watchdogProcess, ...(process === null ? [] : [process])];
  }

  // ── life ─────────────────────────────────────────────────────────────────────────────────

  async #run(): Promise<void> {
    const { cluster, taskId, bootId, volume, operators, addressOf, log } = this.#options;
    const { server } = volume.postgres;
    const key = Buffer.alloc(0);
    const control = new ControlClient({
      cluster,
      key,
      operators: operators.join(','),
      operatorPort: 0,
    });
    const peers = new PeerClient({
      cluster,
      key,
      resolve: (peer) => Promise.resolve([addressOf(peer)]),
    });
    const instance = new Instance({
      identity: { cluster, server, bootId },
      taskId,
      volume: volume.tag === null ? { kind: 'empty' } : { kind: 'tagged', tag: volume.tag },
      persisted: { markers: volume.markers, divergence: volume.divergence },
      ledger: {
        initial: volume.ledger,
        write: async (ledger) => {
          await pause(LEDGER_WRITE_MS);
          volume.ledger = ledger;
        },
      },
      stopGraceMs: STOP_GRACE_MS,
      isStorageShared: this.#options.isStorageShared,
      control: this.#observed(control),
      peers,
      log,
      ownAddress: () => null,
      assemble: (state, onChange) => this.#assemble(state, onChange),
    });
    this.#instance = instance;
    this.#listen(instance);
    await instance.run();
    this.vanish();
  }

  #assemble(
    state: Parameters<ConstructorParameters<typeof Instance>[0]['assemble']>[0],
    onChange: () => void,
  ): ReturnType<ConstructorParameters<typeof Instance>[0]['assemble']> {
    const { cluster, volume, world, random, newProcess, newSystemIdentifier } = this.#options;
    const model = volume.postgres;
    const postgres = new SimLocalPostgres({
      model,
      manager: this.manager,
      newProcess: () => newProcess(`postgres@${model.server}`, false),
      onChange,
      onCheckpointProgress: (isCheckpointing) => state.set({ isCheckpointing }),
    });
    const performer = {
      world,
      random,
      cluster,
      image: this.#options.image,
      volume,
      model,
      postgres,
      state,
      newSystemIdentifier,
    };
    return {
      postgres,
      watchdog: new SimWatchdog(this.#watchdogProcess, this.manager, model, onChange),
      others: [
        { report: () => ({ workers: [] }) },
        { report: () => (model.commitsLocally ? { commitDefaults: ['local'] } : {}) },
        sharedData(model, world, state),
        model.disk.createMonitor({
          postgres: () => postgres.report,
          log: this.#options.log,
          onChange,
        }),
        {
          report: () =>
            model.logicalSlots.length === 0 ? {} : { logicalSlots: model.logicalSlots },
        },
        databaseContents(world, state),
      ],
      perform: (action, signal) => perform(performer, action, signal),
    };
  }

  /** Notifies the checkers when a report is created, regardless of when it arrives. */
  #observed(control: ControlClient): ConstructorParameters<typeof Instance>[0]['control'] {
    return {
      sendHeartbeat: (report) => {
        this.#isTold = report.currentAssignment !== null;
        this.#options.onReport(report);
        return control.sendHeartbeat(report);
      },
      watch: (question, signal) => control.watch(question, signal),
      close: () => control.close(),
    };
  }

  #listen(instance: Instance): void {
    const { exchange, address } = this.#options;
    exchange.listen(
      { host: address, port: PEER_PORT },
      {
        process: this.manager,
        channel: 'peers',
        answer: ({ body }) => {
          const promise = instance.promise(JSON.parse(body) as LeaseExtensionRequest);
          return Promise.resolve({ status: 200, body: JSON.stringify(promise) });
        },
      },
    );
  }
}

/** Stands in for the periodic inspection of the databases. */
const databaseContents = (world: PostgresWorld, state: LocalState): InstanceComponent => ({
  report: () => ({}),
  follow: () => {
    const names = world.hasUnloggedTable?.() === true ? ['app: public.sessions'] : [];
    if (state.values.contents?.unlogged.count === names.length) return;
    state.set({
      contents: { collations: [], slots: [], unlogged: { count: names.length, names } },
    });
  },
});

/** Reports this server's view of the data in another server's directory. */
const sharedData = (
  { server }: Postgres,
  world: PostgresWorld,
  state: LocalState,
): InstanceComponent => ({
  report: () => {
    const task = state.values.assignment?.task;
    if (task?.kind !== 'idle' || task.holder === server) return {};
    const volumeId = world.find(task.holder)?.volumeId ?? null;
    return { shared: { volumeId, canClone: true, bytes: 0 } };
  },
});
