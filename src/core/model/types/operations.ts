/** The long-running operations of a cluster, and the requests that can conflict with them. */

/** The columns of the table of conflicts, with the names that the manual uses. */
export const OPERATION_NAMES = {
  failover: 'failover',
  switchover: 'switchover',
  update: 'rolling update',
  restart: 'restart',
  reclone: 'reclone or move',
  backup: 'backup',
  drill: 'drill or preview',
  load: 'load of a backup',
  fileLoad: 'load of a file',
  restore: 'in-place restore',
  import: 'import',
  cutover: 'cutover',
  upgrade: 'major upgrade or undo',
  undecidedUpgrade: 'undecided major upgrade',
  pause: 'pause',
  deletion: 'deletion',
  rollback: 'unresolved rollback',
} as const;

export type OperationKind = keyof typeof OPERATION_NAMES;

/**
 * The rows of the table of conflicts. Each text completes the phrase "Cannot …". Automatic failover
 * has no row, because it does not wait for any of these operations.
 */
export const REQUEST_ACTIONS = {
  switchover: 'switch to the declared primary',
  promote: 'promote a server',
  evacuation: 'move the primary off a node that is drained, full or stopping',
  update: 'update the servers',
  repair: 'update a standby that is not replicating',
  restart: 'restart PostgreSQL',
  reclone: 'reclone a standby',
  move: 'move a standby to new storage',
  backup: 'take a backup',
  drill: 'start a restore drill or preview',
  load: 'load a backup',
  fileLoad: 'load a file',
  restore: 'restore in place',
  cutover: 'start a cutover',
  upgrade: 'start a major upgrade',
  undo: 'undo a major upgrade',
  decision: 'change an import or a major upgrade',
  pause: 'pause the cluster',
  deletion: 'delete the cluster',
  fence: 'fence a server',
  keyRotation: 'switch to a new root key',
  handover: 'transfer the operator leadership',
  operatorUpgrade: 'update the operators',
} as const;

export type RequestKind = keyof typeof REQUEST_ACTIONS;

export interface Operation {
  readonly kind: OperationKind;
  /**
   * - `running`: it is making progress, or is holding servers in a special state.
   * - `queued`: it is in the state record, but has not begun or cannot continue.
   * - `due`: it follows from the spec, and is not in the state record yet.
   */
  readonly stage: 'running' | 'queued' | 'due';
  /** A noun phrase, such as `a switchover from pg1 to pg2`. */
  readonly description: string;
  /** The row that decides when the operation may begin or continue. Absent if it never waits. */
  readonly request?: RequestKind;
  /** The ID by which the command that submitted the request finds its result. */
  readonly id?: string;
  readonly phase?: string;
  /** The servers that the operation depends on. */
  readonly servers?: readonly string[];
  /** A sentence that says how to end the operation early, or why that is not possible. */
  readonly cancel: string;
}

export interface CancelledRequest {
  readonly kind: OperationKind;
  readonly id: string;
  /** The reason as a clause, such as `an in-place restore began`. */
  readonly because: string;
}
