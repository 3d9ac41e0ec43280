/** Wrappers that collect metrics for the control loop and the store. */
import { OperatingError, type ErrorKind } from '../core/base/errors';
import { type Clock, type Store } from '../core/model/ports';
import { type ClusterReconcileLoop } from './cluster/cluster-machine';
import { type OperatorMetrics } from './operator-metrics';

/** Wraps the control loop to measure the duration of each iteration, including failed ones. */
export function instrumentReconcileLoop(
  loop: ClusterReconcileLoop,
  { monotonicMs }: Pick<Clock, 'monotonicMs'>,
  meter: Pick<OperatorMetrics, 'recordIteration'>,
): ClusterReconcileLoop {
  let beganMs = monotonicMs();
  const ended = (failure: ErrorKind | null): void =>
    meter.recordIteration(monotonicMs() - beganMs, failure);
  return {
    observe: async () => {
      beganMs = monotonicMs();
      return await loop.observe();
    },
    decide: () => {
      const outcome = loop.decide();
      if (!outcome.hasSteps) ended(null);
      return outcome;
    },
    apply: async () => {
      const done = await loop.apply();
      ended(null);
      return done;
    },
    failed: (error, inARow) => {
      const kind = loop.failed(error, inARow);
      ended(kind);
      return kind;
    },
  };
}

/** Returns the record type, the last part of a name such as `pgswarm.orders.state`. */
const recordType = (name: string): string => name.split('.').at(-1) ?? '';

/** Counts store writes by record type and outcome. */
export function instrumentStore(store: Store, meter: Pick<OperatorMetrics, 'written'>): Store {
  const counted = async <T>(name: string, writing: Promise<T>): Promise<T> => {
    try {
      const written = await writing;
      meter.written(recordType(name), 'done');
      return written;
    } catch (error) {
      const isStale = error instanceof OperatingError && error.kind === 'stale';
      meter.written(recordType(name), isStale ? 'stale' : 'failed');
      throw error;
    }
  };
  return {
    list: () => store.list(),
    read: (name) => store.read(name),
    create: (name, value, labels) => counted(name, store.create(name, value, labels)),
    update: (record, value) => counted(record.name, store.update(record, value)),
    remove: (record) => counted(record.name, store.remove(record)),
  };
}
