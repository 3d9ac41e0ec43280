/**
 * Backups, loads of a dump, drills and previews are tasks. A user or a rule adds a request to the
 * state record. The operator begins an attempt on one server, the server reports its progress, and
 * the operator records the result. A task therefore survives a change of operator leader.
 */

export interface Task<Request extends TaskRequest, Attempt extends TaskAttempt> {
  readonly request: Request;
  /** Null while the request waits for a server or for a different operation. */
  readonly begun: Attempt | null;
}

export interface TaskRequest {
  readonly by: string;
  /** When the task was requested, in ISO 8601. A command identifies its request by this time. */
  readonly at: string;
}

export interface TaskAttempt {
  readonly server: string;
}

/** An attempt of a task that can be repeated. Each attempt has its own order, with a new ID. */
export interface OrderedAttempt<Order> extends TaskAttempt {
  readonly order: Order;
  /** The term in which the attempt began, or null if a version before 0.5.0 began it. */
  readonly term: number | null;
}

/** What a server reports about an attempt. */
export interface TaskProgress<State extends string = 'running' | 'done' | 'failed'> {
  /** The ID of the attempt. */
  readonly id: string;
  readonly state: State;
  /** Progress text for the user, or the error message. */
  readonly words: string;
}

export interface TaskResult<Problem = string> extends TaskAttempt {
  /** The ID of the last attempt. */
  readonly id: string;
  /** Why the task failed, or null if it succeeded. */
  readonly problem: Problem | null;
}
