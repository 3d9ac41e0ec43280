/** Runs the production operator in this process, with an in-memory store and a simulated Swarm. */
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { createLogger, format, transports } from 'winston';
import { createControlServer } from '../../../src/adapters/control/server';
import { LEADERSHIP_TIMING } from '../../../src/core/availability/failover/leadership';
import { specRecordName } from '../../../src/core/base/names';
import {
  type Clock,
  type Store,
  type StoredRecord,
  type Swarm,
} from '../../../src/core/model/ports';
import { type NotLeaderResponse } from '../../../src/core/model/protocol';
import { LeaderElection } from '../../../src/operator/leadership';
import { Operator } from '../../../src/operator/operator';
import { MemoryStore } from '../../support/memory-store';
import { Detour } from './detour';
import { type RootKeys } from './root-keys';

/** A long leadership lease keeps an overloaded machine from causing unintended failovers. */
const PATIENT = { ...LEADERSHIP_TIMING, leaseMs: 12_000 };

export const IMAGE = 'pgswarm:life';

export interface OperatorOptions {
  readonly cluster: string;
  readonly swarm: Swarm;
  readonly keys: RootKeys;
  /** The port that receives reports from the instance managers. */
  readonly port: number;
  /** Returns a server's PostgreSQL port. */
  readonly portOf: (server: string) => number;
  readonly log: string;
  /** The initial records in the store. */
  readonly records: readonly StoredRecord<unknown>[];
}

export interface LocalOperator {
  readonly store: Store;
  readonly operator: Operator;
  readonly keys: RootKeys;
  /** Triggers an immediate report from every instance manager. */
  readonly ask: () => void;
  /** Sets the difference between the operator's wall clock and that of the servers. */
  readonly shiftClock: (byMs: number) => void;
  readonly stop: () => Promise<void>;
}

export async function startOperator(options: OperatorOptions): Promise<LocalOperator> {
  const { cluster, swarm, keys, port, portOf } = options;
  let shiftMs = 0;
  const clock: Clock = {
    monotonicMs: () => performance.now(),
    now: () => new Date(Date.now() + shiftMs),
  };
  const log = createLogger({
    level: 'debug',
    format: format.combine(format.timestamp(), format.json()),
    // oxlint-disable-next-line typescript/no-unsafe-class-instance-assignment -- winston types its transports in two ways
    transports: new transports.File({ filename: options.log }),
  });
  const store = new AnnouncedStore(cluster, () => operator.written(cluster));
  for (const { name, value } of options.records) await store.create(name, value);
  const leadership: LeaderElection = new LeaderElection({
    ...{ store, clock, log },
    timing: PATIENT,
    self: { holder: 'here', address: `127.0.0.1:${port}`, node: 'n4' },
    onElected: (epoch, haveLeasesExpired) => void operator.startLeading(epoch, haveLeasesExpired),
    onLeadershipLost: () => operator.stopLeading(),
  });
  const operator: Operator = new Operator({
    ...{ store, clock, log, leadership, swarm },
    image: IMAGE,
    node: 'n4',
    newUid: randomUUID,
    fingerprints: () => keys.fingerprints,
  });
  const notLeader = (): NotLeaderResponse | null =>
    leadership.isLeading() ? null : { notLeader: true, leader: null };
  const detour = new Detour(operator, portOf);
  const control = createControlServer({
    keyOf: () => Promise.resolve(keys.controlKeys),
    knownKeyOf: () => keys.controlKeys,
    onReport: (report) => detour.report(report),
    waitForChange: (name, question, signal) => detour.waitForChange(name, question, signal),
    ...{ notLeader, routes: [], log },
  }).listen(port, '127.0.0.1');
  await once(control, 'listening');
  const unwatch = swarm.watch((what) => operator.changed(what));
  leadership.start();
  return {
    ...{ store, operator, keys },
    ask: () => detour.ask(),
    shiftClock: (byMs) => {
      shiftMs = byMs;
    },
    stop: async () => {
      unwatch();
      operator.stopLeading();
      await leadership.release();
      control.close();
      control.closeAllConnections();
      log.close();
    },
  };
}

/** Notifies the operator when the spec record is written, as a Swarm event would. */
class AnnouncedStore extends MemoryStore {
  readonly #name: string;
  readonly #announce: () => void;

  constructor(cluster: string, announce: () => void) {
    super();
    this.#name = specRecordName(cluster);
    this.#announce = announce;
  }

  override async create<T>(name: string, value: T): Promise<StoredRecord<T>> {
    return this.#announced(await super.create(name, value));
  }

  override async update<T>(record: StoredRecord<unknown>, value: T): Promise<StoredRecord<T>> {
    return this.#announced(await super.update(record, value));
  }

  #announced<T>(record: StoredRecord<T>): StoredRecord<T> {
    // Defer the notification, because the initial records are written before the operator is
    // created.
    if (record.name === this.#name) setImmediate(this.#announce);
    return record;
  }
}
