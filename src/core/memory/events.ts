/** Events that update the operator leader's in-memory view of a cluster. */
import { type ObservedSwarm } from '../observation';
import { type Report } from '../protocol';
import { type SpecRecord } from '../spec/spec';
import { type ClusterState } from '../state';

export type ClusterCacheEvent =
  /** The spec and state records were read or written. */
  | {
      readonly kind: 'records';
      readonly record: SpecRecord | null;
      readonly state: ClusterState | null;
    }
  /**
   * This operator has taken over the cluster, so the previous leader can no longer write its state.
   * Leases granted by the previous leader may remain valid for `leasesForMs`.
   */
  | { readonly kind: 'taken-over'; readonly leasesForMs: number }
  | { readonly kind: 'swarm'; readonly seen: ObservedSwarm }
  /** This operator has lost or regained contact with the other operators. */
  | { readonly kind: 'overlay'; readonly isCutOff: boolean }
  | { readonly kind: 'report'; readonly report: Report }
  /** A server sent a report that this operator cannot interpret. The previous report is kept. */
  | { readonly kind: 'report-refused'; readonly report: Report }
  /**
   * A lease was granted to a container. `isPrimary` is true if PostgreSQL is running as a primary
   * in that container.
   */
  | {
      readonly kind: 'lease';
      readonly taskId: string | null;
      readonly leaseMs: number;
      readonly isPrimary: boolean;
    }
  /** The primary was told to stop. */
  | { readonly kind: 'stop-ordered' }
  /** The boot IDs of the instance managers that have an open long-poll request. */
  | { readonly kind: 'connected'; readonly bootIds: readonly string[] }
  | { readonly kind: 'hung-up'; readonly bootId: string }
  | { readonly kind: 'service-updated'; readonly server: string }
  | { readonly kind: 'volumes-removed'; readonly server: string };
