/** The histories that reveal a rollback, as they appear in messages and records. */
import { type ConfirmedLsns, type WalPosition } from '../../postgres/replication-types';

export interface TermEntry {
  readonly term: number;
  /**
   * An ID that distinguishes terms whose number was reused after a rollback. It defaults to the
   * state record's ID, for example if an earlier pgswarm version started the term.
   */
  readonly id: string;
  /** The last revision of the previous term, if that term ended with a role change. */
  readonly afterRevision?: number;
}

export interface TermHistory {
  /**
   * Incremented for each state change that would be unsafe to lose, such as a change of synchronous
   * standbys.
   */
  readonly revision: number;
  /** The most recent terms, oldest first. */
  readonly terms: readonly TermEntry[];
  /** The IDs of the terms that a user discarded with `pgswarm resolve`. */
  readonly discarded?: readonly string[];
}

export interface RecordTermHistory extends TermHistory {
  readonly recordId: string;
}

export interface ProgressMarker {
  readonly term: number;
  /**
   * The boot ID of the instance manager that incremented the counter. It changes when a server
   * restarts on a restored volume.
   */
  readonly bootId: string;
  readonly tick: number;
}

/**
 * A primary's notice to its peers that they may lack commits, because `synchronous_standby_names` was
 * edited. The position is that of the primary at the time, and serves only to order the notices.
 */
export interface OverrideNotice extends WalPosition {
  readonly term: number;
}

export interface VolumeLedger {
  readonly lineage: RecordTermHistory;
  /**
   * The progress marks that this server wrote as primary, oldest first. Only the latest one is kept
   * for each recent boot ID.
   */
  readonly written: readonly ProgressMarker[];
  /** The latest progress mark that this server received from a primary. */
  readonly witnessed?: ProgressMarker;
  /** What the standbys had confirmed when this server last wrote a progress mark as primary. */
  readonly confirmed?: { readonly term: number; readonly lsns: ConfirmedLsns };
  /** The latest `LeaseExtensionRequest.overrideNotice` that this server received in the term. */
  readonly overrideNotice?: OverrideNotice;
}

/**
 * The progress marks that the operator relays between the primary and its standbys in heartbeat
 * responses.
 */
export interface ReplicatedProgressMarkers {
  /** The primary's progress marks, sent to standbys. Absent if the primary is not reporting any. */
  readonly written?: readonly ProgressMarker[];
  /** The progress marks that the standbys have stored in this term, sent to the primary. */
  readonly witnessed?: readonly ProgressMarker[];
  /**
   * Set if `witnessed` may be incomplete, because a new operator leader has not yet heard from
   * every standby.
   */
  readonly isIncomplete?: true;
  /** Positions up to which the primary has flushed WAL in this term, sent to the primary. */
  readonly reached?: readonly WalPosition[];
}

/**
 * A detected rollback of the state record or the primary's volume. All servers stay stopped until a
 * user chooses which data to keep.
 */
export interface DetectedRollback {
  readonly reason: 'StaleRecord' | 'PrimaryRolledBack';
  /** A description of what was detected, for use in messages. */
  readonly evidence: string;
  /**
   * Set once a user has chosen the new primary. That server must start a timeline with an ID
   * greater than this value before the other servers may start.
   */
  readonly forkAbove?: number;
}
