/** The interface between the instance and its background components. */
import { type Assignment, type PostgresReport, type Report } from '../core/model/protocol';
import { type UploadContext, type StoredOffSite } from '../core/model/protocol/off-site-report';

/**
 * A response from the operator leader, together with PostgreSQL's state at the time of the
 * response.
 */
export interface AssignmentUpdate {
  readonly assignment: Assignment;
  /** How long to pause WAL archiving, or null if it is not paused. */
  readonly archivePauseMs: number | null;
  /** The operator leader's wall-clock time, or null if the response omits it. */
  readonly leaderMs: number | null;
  readonly offSite?: UploadContext | undefined;
  readonly storedOffSite?: StoredOffSite | undefined;
  readonly postgres: PostgresReport;
}

/**
 * A component that runs alongside PostgreSQL, e.g. for disk space, archiving, backups or restores.
 */
export interface InstanceComponent {
  /** The component's part of the report. Fields that `LocalState` provides take precedence. */
  report(): Partial<Report>;
  /** Returns the assignment without the parts that the component is not ready for. */
  restrict?(assignment: Assignment): Assignment;
  /** Called for every operator response, even an unchanged one, so it must be idempotent. */
  follow?(update: AssignmentUpdate): void;
  /** Aborts non-urgent background work to free up resources for PostgreSQL. */
  abortBackgroundWork?(because: string): void;
}
