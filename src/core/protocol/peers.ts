/** Lease extensions between servers, and the response of an operator that does not lead. */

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
}

export type LeaseExtensionResponse =
  | { readonly promised: true }
  | {
      readonly promised: false;
      readonly because: string;
      /** The peer knows of a later term. Versions before 0.3.0 omit this field. */
      readonly isSuperseded?: true;
    };

/** The response from an operator that is not the leader. */
export interface NotLeaderResponse {
  readonly notLeader: true;
  /** `host:port` of the leader, when known. */
  readonly leader: string | null;
}
