/** Events that update the operator leader's in-memory view of a cluster. */
import { type ObservedSwarm } from '../../model/observation';
import { type Report } from '../../model/protocol';
import { type SpecRecord } from '../../model/spec/spec';
import { type ClusterState } from '../../model/state';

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
  /** A link between operators has failed or recovered. */
  | { readonly kind: 'overlay'; readonly isCutOff: boolean; readonly isFailing?: boolean }
  | { readonly kind: 'report'; readonly report: Report }
  /** A server sent a report that this operator cannot interpret. The previous report is kept. */
  | { readonly kind: 'report-refused'; readonly report: Report }
  | { readonly kind: 'lease'; readonly leaseMs: number }
  /** The primary was told to stop. */
  | { readonly kind: 'stop-ordered' }
  | { readonly kind: 'service-updated'; readonly server: string }
  | { readonly kind: 'volumes-removed'; readonly server: string };
