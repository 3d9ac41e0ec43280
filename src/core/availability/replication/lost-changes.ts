/**
 * Tracks the subscriptions affected when a cluster loses commits. A publisher never resends changes
 * that the subscriber has confirmed (see "Logical Replication" in the PostgreSQL manual). Lost
 * changes can be recovered only by recreating the subscription, which copies the tables again and
 * gives the subscription a new OID.
 */
import { type LogicalReplicationReport } from '../../model/protocol';
import { type DataLoss } from '../../model/state';
import { type ServerView, type ClusterView } from '../../model/situation';

export type Subscription = LogicalReplicationReport['subscriptions'][number];

/**
 * Returns the OIDs of the subscriptions affected by data loss in the given term. These
 * subscriptions may have lost changes that they had already acknowledged to the publisher. The
 * subscriptions are read from the reports sent by `servers`.
 */
export function findSubscriptionsAtRisk(
  { spec, state }: ClusterView,
  term: number,
  servers: readonly (ServerView | null)[],
): readonly number[] {
  // With synchronous replication, a failover cannot lose confirmed changes, but a restore still
  // can.
  const isUnguarded =
    spec.replication.synchronous === null ||
    (state.change ?? state.lastChange)?.isUnguarded === true ||
    state.restoredTerms.includes(term);
  if (!isUnguarded) return [];
  const oids = servers.flatMap((server) =>
    (server?.lastReport?.logical?.subscriptions ?? []).flatMap(({ oid }) => oid ?? []),
  );
  return [...new Set(oids)].toSorted((a, b) => a - b);
}

/** The most recent data loss that may have affected this subscription; null if there is none. */
export const findSubscriptionDataLoss = (
  losses: readonly DataLoss[],
  { oid }: Subscription,
): DataLoss | null =>
  (oid === undefined
    ? undefined
    : losses.findLast(({ subscriptions }) => subscriptions?.includes(oid))) ?? null;
