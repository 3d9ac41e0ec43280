/** The WAL positions, timelines and upstreams that appear in messages and records. */
import { type Lsn } from './lsn';

/** An ancestor timeline and the LSN at which the next one branched off. */
export interface TimelineHistoryEntry {
  readonly timeline: number;
  readonly endLsn: Lsn;
  /** Set if a restore created the next timeline, and discarded commits. */
  readonly abandoned?: AbandonedTimeline;
  /** Set if the next timeline's first WAL does not exist, so that no recovery can continue there. */
  readonly hasGap?: true;
}

/** The timeline that clients used until a restore replaced it. */
export interface AbandonedTimeline {
  readonly timeline: number;
  /** No discarded commit is older than this time. */
  readonly sinceMs: number;
  /** When the restore was accepted. */
  readonly untilMs: number;
  /** No commit begins after this LSN. Null if the timeline may have continued. */
  readonly endLsn: Lsn | null;
}

/** An LSN together with its timeline, without which it cannot be compared with other LSNs. */
export interface WalPosition {
  readonly timeline: number;
  readonly lsn: Lsn;
}

export type ConfirmedLsns = Readonly<Record<string, Lsn>>;

/** The network location of a server's PostgreSQL. */
export interface ServerLocation {
  readonly server: string;
  /** Docker host name on the cluster's network. */
  readonly host: string;
  /** The address that the server reported. If absent, the client resolves `host`. */
  readonly address?: string;
  /** The server is known to support TLS, so connections to it must use TLS. */
  readonly isEncrypted?: true;
  readonly port: number;
}

/**
 * Connection details for the primary, which a standby uses for WAL divergence checks, rewinding and
 * cloning.
 */
export interface Upstream extends ServerLocation {
  /** The standby to stream from; absent to stream directly from the primary. */
  readonly through?: ServerLocation;
  /** This standby's slot on the server it streams from; null if it replays only archived WAL. */
  readonly slot: string | null;
  readonly systemIdentifier: string;
}
