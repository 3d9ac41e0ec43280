/** The stored record from which any operator leader can continue to send notifications. */
import { type ClusterStatus } from '../status';
import { findChanges, findChangesWithoutStatus, hasAnnouncedProblem } from './changes';
import { runbookOf, type Announced, type Notification } from './types';

/** If a receiver is unavailable for long, it gets only this many of the newest notifications. */
export const MAX_QUEUED = 100;

export interface QueuedNotification {
  readonly notification: Notification;
  /** The fingerprints of the receivers that have accepted it. */
  readonly deliveredTo: readonly string[];
}

export interface NotificationLedger {
  readonly clusters: Readonly<Record<string, Announced>>;
  readonly queue: readonly QueuedNotification[];
  /** When an operator last checked the clusters, to within `PRESENCE_INTERVAL_MS`. */
  readonly checkedAt?: string;
}

export const EMPTY_LEDGER: NotificationLedger = { clusters: {}, queue: [] };

/** Every stored cluster, with its status. That is null until the leader manages the cluster. */
export type ClusterStatuses = ReadonlyMap<string, ClusterStatus | null>;

/** Queues what is new. The queue may exceed its limit until `trimQueue` is applied. */
export function queueChanges(
  ledger: NotificationLedger,
  statuses: ClusterStatuses,
  now: string,
): NotificationLedger {
  const clusters: Record<string, Announced> = {};
  const queue = [...ledger.queue];
  for (const [cluster, status] of statuses) {
    const before = Object.hasOwn(ledger.clusters, cluster) ? ledger.clusters[cluster] : undefined;
    const { announced, notifications } =
      status === null
        ? findChangesWithoutStatus(before, cluster, now)
        : findChanges(before, status, now);
    clusters[cluster] = announced;
    queue.push(...notifications.map((notification) => ({ notification, deliveredTo: [] })));
  }
  return { ...ledger, clusters, queue };
}

const PRESENCE_INTERVAL_MS = 20_000;
/** Longer than that interval, a Swarm election and a change of the operator leader together. */
const OUTAGE_MS = 75_000;

/** Records that an operator is working, and announces the outage that this ends. */
export function recordPresence(ledger: NotificationLedger, now: string): NotificationLedger {
  const { checkedAt, queue } = ledger;
  if (checkedAt === undefined) return { ...ledger, checkedAt: now };
  const gapMs = Date.parse(now) - Date.parse(checkedAt);
  if (Math.abs(gapMs) < PRESENCE_INTERVAL_MS) return ledger;
  if (gapMs < OUTAGE_MS) return { ...ledger, checkedAt: now };
  const notification: Notification = {
    id: `operators/${checkedAt}/recovery`,
    kind: 'recovery',
    cluster: null,
    at: now,
    summary: 'the operators are working again',
    message: `no operator reported between ${checkedAt} and ${now}, so failovers and notifications may have been delayed`,
    runbook: runbookOf('OperatorLeader'),
  };
  return { ...ledger, checkedAt: now, queue: [...queue, { notification, deliveredTo: [] }] };
}

export const trimQueue = (ledger: NotificationLedger): NotificationLedger => ({
  ...ledger,
  queue: ledger.queue.slice(-MAX_QUEUED),
});

/**
 * Records deliveries, and removes the notifications that every receiver has. `delivered` has the IDs
 * that each configured receiver has accepted.
 */
export function recordDeliveries(
  ledger: NotificationLedger,
  delivered: ReadonlyMap<string, ReadonlySet<string>>,
): NotificationLedger {
  const queue = ledger.queue.map(({ notification, deliveredTo }) => ({
    notification,
    deliveredTo: [...delivered].flatMap(([receiver, ids]) =>
      deliveredTo.includes(receiver) || ids.has(notification.id) ? [receiver] : [],
    ),
  }));
  return {
    ...ledger,
    queue: queue.filter(({ deliveredTo }) => deliveredTo.length < delivered.size),
  };
}

/** Whether every cluster is managed, and none has an announced problem. */
export const isAllWell = ({ clusters }: NotificationLedger, statuses: ClusterStatuses): boolean =>
  [...statuses.values()].every((status) => status !== null) &&
  !Object.values(clusters).some(hasAnnouncedProblem);
