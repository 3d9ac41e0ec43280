/** The events through which the leading operator learns everything it knows about a cluster. */
import { type ObservedSwarm } from '../observation';
import { type Report } from '../protocol';
import { type SpecRecord } from '../spec/spec';
import { type ClusterState } from '../state';

export type MemoryEvent =
  /** The spec and state records were read or written. */
  | {
      readonly kind: 'records';
      readonly record: SpecRecord | null;
      readonly state: ClusterState | null;
    }
  /**
   * The takeover is complete, so the previous leader's writes now fail. Leases that it granted may
   * remain valid for `leasesForMs`.
   */
  | { readonly kind: 'taken-over'; readonly leasesForMs: number }
  | { readonly kind: 'swarm'; readonly seen: ObservedSwarm }
  | { readonly kind: 'report'; readonly report: Report }
  /** A report that this operator cannot interpret. The previous report is kept. */
  | { readonly kind: 'report-refused'; readonly report: Report }
  /**
   * A lease was granted. `isPrimary` is true if PostgreSQL is running as primary in the container
   * that received it.
   */
  | {
      readonly kind: 'lease';
      readonly taskId: string | null;
      readonly leaseMs: number;
      readonly isPrimary: boolean;
    }
  /** The primary was told to stop. */
  | { readonly kind: 'stop-ordered' }
  /** The boot ids of the instance managers that have an open watch request. */
  | { readonly kind: 'connected'; readonly bootIds: readonly string[] }
  | { readonly kind: 'hung-up'; readonly bootId: string }
  | { readonly kind: 'service-updated'; readonly server: string }
  | { readonly kind: 'volumes-removed'; readonly server: string };
