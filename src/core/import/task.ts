/**
 * The state of an import. The first primary copies the source while it is being initialized. The
 * cluster then stays closed to clients until the import is `opened`.
 *
 * During a cutover, the primary disallows connections to the source and reports that it has applied
 * all changes. The commit point is the operator's next write of the state record. Before that write,
 * any failure reopens the source. After it, pgswarm never reopens the source, and the primary admits
 * clients only after it has checked that the source is still closed.
 */
import { type TruncatedNameList } from '../postgres/types';
import { compareLsn, type Lsn } from '../postgres/lsn';
import { type ClusterState } from '../state';
import { type Spec } from '../spec/spec';
import { type RestoreProgress } from '../restore/types';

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
  /** The primary has not yet reported whether its data follows a source. */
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
  /** Set if the user accepts the copy as it is, because the source is lost. */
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

/** Whether the cluster rejects clients because the source may still accept writes. */
export const isClosedForImport = ({ import: task }: ClusterState): boolean =>
  task !== undefined && task.phase !== 'opened' && task.phase !== 'done';

/** Whether a standby on the primary's timeline has not received the whole cutover. */
export const isBeforeCutover = ({ import: task, timeline }: ClusterState, lsn: Lsn): boolean =>
  task?.openedAt?.timeline === timeline && compareLsn(lsn, task.openedAt.lsn) < 0;

/**
 * Explains why restored data must not be opened to clients; null if it may be. The state record of
 * a cluster that was deleted and applied again no longer has the import, so the data is checked too.
 */
export function describeIncompleteImport(
  { import: task }: ClusterState,
  { lsn, hasImportSubscription }: Pick<RestoreProgress, 'lsn' | 'hasImportSubscription'>,
): string | null {
  const cutover = task?.openedAt?.lsn;
  const isBefore =
    cutover === undefined || lsn === null
      ? hasImportSubscription === true
      : compareLsn(lsn, cutover) < 0;
  const position = cutover === undefined ? '' : ` at ${cutover}`;
  return isBefore
    ? `the recovery target is before the import's cutover${position}, so the data lacks the source's sequence values and still subscribes to the source`
    : null;
}

/** Whether the servers need the source's secret and network. */
const usesImportSource = ({ phase }: ImportTask): boolean =>
  phase !== 'done' && phase !== 'cancelled';

/** Once the cluster has data, the import continues even if it is removed from the spec. */
export function findImportSource(
  { bootstrap }: Spec,
  { systemIdentifier, import: task }: ClusterState,
): { readonly importSource?: Pick<ImportSpec, 'secret' | 'network'> } {
  const active = task !== undefined && usesImportSource(task) ? task : undefined;
  const importSource = systemIdentifier === null ? bootstrap?.import : active;
  return importSource === undefined ? {} : { importSource };
}

/** The source's network once the servers no longer need it. */
export const findFormerImportNetwork = ({ import: task }: ClusterState): string | undefined =>
  task === undefined || usesImportSource(task) ? undefined : task.network;

export function buildImportOrder(task: ImportTask, bootId: string | undefined): ImportOrder | null {
  const { phase, cutover, lastCutover } = task;
  if (!usesImportSource(task)) return null;
  if (phase === 'opened') {
    return { kind: 'finish', ...(lastCutover?.missing === undefined ? {} : { isForced: true }) };
  }
  if (phase === 'cancelling') return { kind: 'cancel' };
  if (cutover?.begun !== undefined && cutover.begun.bootId === bootId) {
    const { begun: _, ...order } = cutover;
    return { kind: 'cutover', ...order };
  }
  return { kind: 'follow', ...(lastCutover === undefined ? {} : { reopensAfter: lastCutover.id }) };
}

export function withImportTask(state: ClusterState, spec: ImportSpec, at: string): ClusterState {
  const { secret, network } = spec;
  const source = { secret, ...(network === undefined ? {} : { network }) };
  return { ...state, import: { ...source, phase: 'copied', since: at, notes: [] } };
}

/** Subscriptions commit asynchronously, so even a synchronous standby can lack their changes. */
export const markImportAfterFailover = (state: ClusterState): ClusterState =>
  state.import !== undefined && isClosedForImport(state)
    ? { ...state, import: { ...state.import, mayLackRows: true } }
    : state;

/** Ends any cutover. A cutover has succeeded only if the new phase is `opened`. */
export function setImportPhase(
  { cutover, ...task }: ImportTask,
  phase: ImportPhase,
  at: string,
  problem = 'the import was cancelled',
): ImportTask {
  return {
    ...task,
    ...(phase === task.phase ? {} : { phase, since: at }),
    ...(cutover === undefined
      ? {}
      : { lastCutover: { id: cutover.id, problem: phase === 'opened' ? null : problem } }),
  };
}
