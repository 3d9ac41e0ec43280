/**
 * The state of an import. The first primary copies the source while it is being initialized. The
 * cluster then stays closed to clients until the import is `opened`.
 *
 * During a cutover, the primary disallows connections to the source and reports that it has applied
 * all changes. The commit point is the operator's next write of the state record. Before that write,
 * any failure reopens the source. After it, pgswarm never reopens the source, and the primary admits
 * clients only after it has checked that the source is still closed.
 */
import { type Lsn } from '../../postgres/lsn';
import { type TruncatedNameList } from '../../postgres/types';

/** `spec.bootstrap.import`, with defaults applied. */
export interface ImportSpec {
  readonly secret: string;
  readonly network?: string;
  /** Absent to import all databases. */
  readonly databases?: readonly string[];
  /** Replaces the locale of every imported database. */
  readonly locale?: string;
  readonly excludeSchemas?: readonly string[];
  readonly excludeExtensions?: readonly string[];
  readonly follow: boolean;
  readonly changeReplicaIdentity?: boolean;
  readonly jobs: number;
}

export type ImportPhase =
  /** The primary has not yet reported that its data is complete, or follows a source. */
  | 'copied'
  | 'following'
  /** The cluster accepts clients, and the replication objects are being removed. */
  | 'opened'
  | 'done'
  | 'cancelling'
  | 'cancelled';

export interface ImportTask extends Pick<ImportSpec, 'secret' | 'network'> {
  readonly phase: ImportPhase;
  /** When the phase began (ISO 8601). */
  readonly since: string;
  readonly notes: readonly string[];
  readonly cutover?: CutoverTask;
  readonly lastCutover?: CutoverResult;
  /** The ID of the latest cutover that found a difference between the copy and the source. */
  readonly differedIn?: string;
  /** Set by a failover. The source does not resend changes that only the old primary had. */
  readonly mayLackRows?: true;
  /** A standby before this position lacks the source's last rows and all of its sequence values. */
  readonly openedAt?: { readonly timeline: number; readonly lsn: Lsn };
  /** Set from the cutover until the first backup has been requested. */
  readonly isBackupDue?: true;
}

export interface CutoverTask {
  readonly id: string;
  /** How long the source may be closed before the cutover is abandoned. */
  readonly timeoutMs: number;
  /** Set if the user accepts the copy as it is, because the source is lost or was not followed. */
  readonly isForced?: true;
  /** The instance manager that runs the cutover; absent until it starts. */
  readonly begun?: { readonly server: string; readonly bootId: string; readonly term: number };
}

export interface CutoverResult {
  readonly id: string;
  /** Null if the cutover succeeded. */
  readonly problem: string | null;
  /** What may be missing after a forced cutover; absent after a normal one. */
  readonly missing?: readonly string[];
}

/** What the primary should do with the source. */
export type ImportOrder =
  | {
      readonly kind: 'follow';
      /** The ID of a failed cutover, which may have left the source closed. */
      readonly reopensAfter?: string;
    }
  | ({ readonly kind: 'cutover' } & Pick<CutoverTask, 'id' | 'timeoutMs' | 'isForced'>)
  | { readonly kind: 'finish'; readonly isForced?: true }
  | { readonly kind: 'cancel' };

export interface ImportReport {
  /** The results of checking the source. */
  readonly notes: readonly string[];
  /** The columns whose values the source's major version computed differently. */
  readonly outdatedColumns?: TruncatedNameList;
  /** The order to which the other fields apply; absent during the copy. */
  readonly order?: ImportOrder;
  readonly state: 'working' | 'following' | 'drained' | 'complete' | 'failed';
  /** Progress, or the error message if the state is `failed`. */
  readonly message: string;
  /** The WAL on the source that has not been applied yet; absent if unknown. */
  readonly lagBytes?: number;
  /** In the state `drained`, the end of the cluster's WAL that contains the cutover. */
  readonly drainedLsn?: Lsn;
  /** In the state `drained` of a forced cutover, what the copy may lack. */
  readonly missing?: readonly string[];
  /** Set once the source is known to accept connections. */
  readonly isSourceOpen?: true;
  /** In the state `complete`, set if the data shows that a cutover has succeeded. */
  readonly isCutOver?: true;
  /** Set if the order failed because the copy differs from the source. */
  readonly isDifferent?: true;
}
