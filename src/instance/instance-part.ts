/** Work that goes on beside PostgreSQL, as the instance sees it. */
import { type Assignment, type PostgresReport, type Report } from '../core/protocol';
import { type UploadContext } from '../core/remote/report';

/** What the leader has said, and what this server knows of itself then. */
export interface Told {
  readonly assignment: Assignment;
  /** Keeps PostgreSQL waiting with its WAL for this long; null: archiving goes on. */
  readonly archivePauseMs: number | null;
  /** The leader's clock; null: it does not say. */
  readonly leaderMs: number | null;
  readonly offSite?: UploadContext | undefined;
  readonly postgres: PostgresReport;
}

/** What the parts add to the instance's report. */
export type PartsReport = Pick<
  Report,
  | 'dataVolume'
  | 'archive'
  | 'remote'
  | 'backup'
  | 'backups'
  | 'load'
  | 'rehearsal'
  | 'prospect'
  | 'restored'
  | 'isEncrypted'
  | 'certificateProblem'
  | 'certificateExpiresAt'
  | 'workers'
  | 'logicalSlots'
  | 'shared'
>;

/** Work that goes on beside PostgreSQL: disk space, archive, backups, restores. */
export interface InstancePart {
  report(): Partial<PartsReport>;
  /** Called with every answer of the leader's: the same is said again and again. */
  follow?(told: Told): void;
  /** The server itself needs the machine: what can wait ends at once. */
  giveWay?(because: string): void;
}
