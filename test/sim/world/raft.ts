/**
 * Models Swarm's Raft store as linearizable compare-and-set records. A call takes effect atomically
 * on the leader or not at all, and its response may be lost.
 */
import { OperatingError } from '../../../src/core/base/errors';
import { type StoredRecord } from '../../../src/core/model/ports';
import { type Reason } from '../../../src/core/base/reasons';
import { type Network } from '../kernel/network';
import { type SimProcess } from '../kernel/process';
import { type Random } from '../kernel/random';
import { type Scheduler } from '../kernel/scheduler';
import { decodeRecord, encodeRecord } from '../../../src/adapters/stored/records';

/** A node that is or can become a manager. */
export interface Manager {
  readonly name: string;
  readonly isUp: () => boolean;
  readonly isMember: () => boolean;
}

export interface RaftOptions {
  readonly scheduler: Scheduler;
  readonly network: Network;
  readonly random: Random;
  readonly managers: readonly Manager[];
  readonly onChange: (name: string) => void;
}

/** Followers wait for a random 10 to 20 ticks of one second before they vote. */
const ELECTION_MS = { min: 10_000, max: 20_000 };
const COMMIT_MS = { min: 0.5, max: 2 };
/** Docker times out a call that no leader accepts. */
const GIVEN_UP_MS = { min: 500, max: 15_000 };

export class Raft {
  readonly #options: RaftOptions;
  readonly #records = new Map<string, StoredRecord<unknown>>();
  #index = 0;
  #leader: string | null;
  #isElecting = false;
  /** The fraction of calls that take effect but whose response is lost. */
  answerLoss = 0;

  constructor(options: RaftOptions) {
    this.#options = options;
    this.#leader = options.random.pick(options.managers.filter(({ isMember }) => isMember())).name;
  }

  get leader(): string | null {
    return this.#leader;
  }

  /** Reads the current value directly, for the simulation and its checkers. */
  peek(name: string): unknown {
    return this.#records.get(name)?.value ?? null;
  }

  list(): readonly StoredRecord<unknown>[] {
    return [...this.#records.values()];
  }

  read<T>(name: string): StoredRecord<T> | null {
    return (this.#records.get(name) as StoredRecord<T> | undefined) ?? null;
  }

  create<T>(name: string, value: T): StoredRecord<T> {
    if (this.#records.has(name)) throw stale(`${name} already exists`);
    return this.#write(name, value);
  }

  update<T>({ name, version }: StoredRecord<unknown>, value: T): StoredRecord<T> {
    if (this.#records.get(name)?.version !== version) throw stale('update out of sequence');
    return this.#write(name, value);
  }

  remove({ name }: StoredRecord<unknown>): void {
    this.#records.delete(name);
    this.#options.onChange(name);
  }

  /** Runs `act` on behalf of a process, provided that it can reach a leader with a quorum. */
  call<T>(caller: SimProcess, act: () => T): Promise<T> {
    const { scheduler, network, random } = this.#options;
    return new Promise((resolve, reject) => {
      const answer = (delayMs: number, deliver: () => void): void => {
        scheduler.after(delayMs, () => caller.after(0, deliver));
      };
      scheduler.after(network.delayMs(), () => {
        if (!this.isServing(caller.host)) {
          const waitMs = random.between(GIVEN_UP_MS.min, GIVEN_UP_MS.max);
          answer(waitMs, () => reject(unavailable()));
          return;
        }
        const delayMs = network.delayMs() + random.between(COMMIT_MS.min, COMMIT_MS.max);
        try {
          const value = act();
          const isLost = random.chance(this.answerLoss);
          if (!isLost) answer(delayMs, () => resolve(value));
          else answer(GIVEN_UP_MS.max, () => reject(unavailable()));
        } catch (error) {
          answer(delayMs, () => reject(error instanceof Error ? error : new Error(String(error))));
        }
      });
    });
  }

  /** Whether a call from this node can reach a leader that can commit. */
  isServing(node: string): boolean {
    const leader = this.#leader;
    if (leader === null || !this.#hasMajority(leader) || !this.#isUp(node)) return false;
    return node === leader || this.#options.network.isOpenBothWays('raft', node, leader);
  }

  /** Must be called whenever a node or network link changes state. */
  reconsider(): void {
    const { scheduler, random, managers } = this.#options;
    const isFine = this.#leader !== null && this.#hasMajority(this.#leader);
    if (isFine || this.#isElecting) return;
    this.#isElecting = true;
    scheduler.after(random.between(ELECTION_MS.min, ELECTION_MS.max), () => {
      this.#isElecting = false;
      if (this.#leader !== null && this.#hasMajority(this.#leader)) return;
      const able = managers.filter(({ name }) => this.#hasMajority(name));
      // Without a quorum, the election is retried after the next change.
      this.#leader = able.length === 0 ? null : random.pick(able).name;
    });
  }

  #isUp(node: string): boolean {
    return this.#options.managers.some(({ name, isUp }) => name === node && isUp());
  }

  #hasMajority(node: string): boolean {
    const { network } = this.#options;
    const managers = this.#options.managers.filter(({ isMember }) => isMember());
    if (!this.#isUp(node) || managers.every(({ name }) => name !== node)) return false;
    const heard = managers.filter(
      ({ name, isUp }) => isUp() && (name === node || network.isOpenBothWays('raft', node, name)),
    );
    return heard.length * 2 > managers.length;
  }

  #write<T>(name: string, value: T): StoredRecord<T> {
    this.#index += 1;
    const stored: unknown = JSON.parse(JSON.stringify(encodeRecord(name, value)));
    const record = { name, id: name, version: this.#index, value: decodeRecord(name, stored) as T };
    this.#records.set(name, record);
    this.#options.onChange(name);
    return record;
  }
}

const stale = (why: string): OperatingError => new OperatingError('stale', 'StaleRecord', why);
const unavailable = (): OperatingError =>
  new OperatingError('transient', 'StoreUnavailable' as Reason, 'the swarm does not have a leader');
