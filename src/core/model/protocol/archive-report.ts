/** The parts of a report that describe the archive and the off-site copy. */
import type { RecoveryWindowReport, SegmentRange } from '../types/archive';
import type { Lsn } from '../../postgres/lsn';
import type { OffSiteStoreReport } from './off-site-report';
import type { TimelineHistoryEntry } from '../../postgres/replication-types';
import type { VolumeSpace } from '../types/storage';
import type { ServerProblem } from './problem';

/** The status of WAL archiving on this server. */
export interface ArchiveReport {
  /** The WAL file that was archived last, and when (ISO 8601). */
  readonly last: {
    readonly file: string;
    readonly at: string;
    /** The end LSN of the file; absent unless it is a complete segment. */
    readonly endLsn?: Lsn;
  } | null;
  readonly failure: ArchiveFailure | null;
  /** The number of files that PostgreSQL has marked ready and that are not archived yet. */
  readonly waiting: number;
  /**
   * The time until WAL archiving resumes after `pgswarm archive pause`; null if archiving is not
   * paused.
   */
  readonly pausedLeftMs: number | null;
  /** Disk space on the archive volume; null if it could not be measured. */
  readonly room: VolumeSpace | null;
  /** The recovery window; null until it has been computed. */
  readonly window: RecoveryWindowReport | null;
  /** How long the server has had unarchived WAL; 0 if it has none. */
  readonly behindMs?: number;
  /** The first WAL file in a gap that could not be repaired; absent if there is no such gap. */
  readonly missingFile?: string;
  /** A damaged segment after the newest backup, of which no server is known to have an intact copy. */
  readonly damagedSegment?: string;
  /** The servers whose retained WAL is all in this archive too. */
  readonly hasWalOf: readonly string[];
}

/** The status of the off-site copy, reported by the server that uploads it. */
export interface OffSiteReport {
  /** The number of WAL files and backups awaiting upload; null if not known yet. */
  readonly waiting: number | null;
  /** The number of backups among them. Absent if there are none. */
  readonly waitingBackups?: number;
  /** Time since the oldest WAL awaiting upload was archived; null if all WAL is uploaded. */
  readonly behindMs: number | null;
  /** The number of backups stored off-site. */
  readonly backups: number;
  /** Describes the backup upload that is in progress, if any. */
  readonly progress?: string;
  /** The state of the off-site store. Absent until its contents have been listed. */
  readonly store?: OffSiteStoreReport;
  readonly problem: (ServerProblem & { readonly forMs: number }) | null;
}

export interface ArchiveFailure extends ServerProblem {
  readonly file: string;
  /** Time since the first failed attempt. */
  readonly forMs: number;
}

/** The WAL that an archive volume holds for one database cluster. */
export interface ArchivedWalInventory {
  readonly systemIdentifier: string;
  /** The ranges of archived WAL segments, excluding partial segments. */
  readonly ranges: readonly SegmentRange[];
  /** The archived timeline histories, keyed by timeline. */
  readonly histories: Readonly<Record<number, readonly TimelineHistoryEntry[]>>;
}
