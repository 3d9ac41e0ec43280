/** Lease extensions between servers, and the response of an operator that does not lead. */
import type { WalPosition } from '../../postgres/replication-types';

/**
 * Asks a peer to refuse promotion for `forMs`. Sent to every peer by a primary that cannot reach an
 * operator leader.
 */
export interface LeaseExtensionRequest {
  readonly cluster: string;
  /** The requesting primary. */
  readonly from: string;
  readonly to: string;
  readonly term: number;
  readonly forMs: number;
  /**
   * The primary's position, sent while the standbys may lack commits that an override of
   * `synchronous_standby_names` let pass. The peer passes it on to the operator.
   */
  readonly overrideNotice?: WalPosition;
}

export type LeaseExtensionResponse =
  { readonly promised: true } | { readonly promised: false; readonly because: string };

/** The response from an operator that is not the leader. */
export interface NotLeaderResponse {
  readonly notLeader: true;
  /** `host:port` of the leader, when known. */
  readonly leader: string | null;
}
