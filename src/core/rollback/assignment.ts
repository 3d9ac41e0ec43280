/** Adds the record's lineage to an assignment, and keeps servers stopped after a rollback. */
import { type Assignment } from '../protocol';
import { type ClusterView, type ServerView } from '../situation';
import { lineageOfRecord } from './lineage';
import { type ClusterState } from '../state';

export function withRollbackProtection(
  assignment: Assignment,
  { state, servers }: ClusterView,
  server: ServerView,
): Assignment {
  if (state.systemIdentifier === null) return assignment;
  const { task } = assignment;
  const { rollback } = state;
  const lineage = lineageOfRecord(state);
  if (rollback !== undefined) {
    const { forkAbove, evidence } = rollback;
    return forkAbove !== undefined && task.kind === 'primary'
      ? { ...assignment, lineage, task: { ...task, forkAbove } }
      : holdAssignment(assignment, server, evidence);
  }
  // WAL and backups of a discarded history must not spread to other archives.
  const discarded = servers.filter((each) => hasDiscardedData(each, state)).map(({ name }) => name);
  const others = assignment.others.filter((name) => !discarded.includes(name));
  return restrictStandby({ ...assignment, lineage, others }, state, discarded.includes(server.name));
}

function hasDiscardedData({ name, lastReport }: ServerView, { reclones }: ClusterState): boolean {
  const request = reclones?.[name];
  return request?.isRequired === true && lastReport?.reclonedFor !== request.id;
}

function restrictStandby(assignment: Assignment, { timeline, change }: ClusterState, isDataDiscarded: boolean): Assignment {
  const { task } = assignment;
  if (task.kind !== 'standby') return assignment;
  if (isDataDiscarded && task.recloneFor === undefined) {
    return { ...assignment, task: { kind: 'stop', because: 'the server is waiting to be recloned' } };
  }
  return {
    ...assignment,
    ...(isDataDiscarded ? { isDataDiscarded } : {}),
    ...(timeline === null || change?.phase === 'promoting' ? {} : { primaryTimeline: timeline }),
  };
}

/**
 * Builds an assignment that every server accepts, including one that is ahead of the record. It has
 * no lineage, and its term is not lower than the server's. The roll call keeps the server from
 * extending the lease of a primary that the operator cannot reach.
 */
function holdAssignment(
  { copiesOffSite: _, ...assignment }: Assignment,
  { lastReport }: ServerView,
  because: string,
): Assignment {
  return {
    ...assignment,
    term: Math.max(assignment.term, lastReport?.obeys?.term ?? 0),
    task: { kind: 'stop', because, isHeld: true },
    rollCall: 'rollback',
    others: [],
  };
}
