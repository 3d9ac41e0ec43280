/**
 * Adds the state record's term history (lineage) to assignments, and keeps servers stopped after a
 * rollback is detected.
 */
import { type Assignment } from '../../model/protocol';
import { type ClusterView, type ServerView } from '../../model/situation';
import { getRecordTermHistory } from './lineage';
import { type ClusterState } from '../../model/state';

export function withRollbackProtection(
  assignment: Assignment,
  { state, servers }: ClusterView,
  server: ServerView,
): Assignment {
  if (state.systemIdentifier === null) return assignment;
  const { task } = assignment;
  const { rollback } = state;
  const lineage = getRecordTermHistory(state);
  if (rollback !== null) {
    const { forkAbove, evidence } = rollback;
    return forkAbove !== undefined && task.kind === 'primary'
      ? { ...assignment, lineage, task: { ...task, forkAbove } }
      : holdAssignment(assignment, server, evidence);
  }
  // Exclude servers whose data was discarded, so that their WAL and backups are not copied to other
  // archives.
  const discarded = servers.filter((each) => hasDiscardedData(each, state)).map(({ name }) => name);
  const others = assignment.others.filter((name) => !discarded.includes(name));
  return restrictStandby(
    { ...assignment, lineage, others },
    state,
    discarded.includes(server.name),
  );
}

function hasDiscardedData({ name, lastReport }: ServerView, { reclones }: ClusterState): boolean {
  const request = reclones[name];
  return request?.isRequired === true && lastReport?.reclonedFor !== request.id;
}

function restrictStandby(
  assignment: Assignment,
  { timeline, change }: ClusterState,
  isDataDiscarded: boolean,
): Assignment {
  const { task } = assignment;
  if (task.kind !== 'standby') return assignment;
  if (isDataDiscarded && task.recloneFor === undefined) {
    return {
      ...assignment,
      task: { kind: 'stop', because: 'the server is waiting to be recloned' },
    };
  }
  return {
    ...assignment,
    ...(isDataDiscarded ? { isDataDiscarded } : {}),
    ...(timeline === null || change?.phase === 'promoting' ? {} : { primaryTimeline: timeline }),
  };
}

/**
 * Builds an assignment that stops a server after a rollback. Even a server that is ahead of the
 * state record must accept it, so it omits the lineage and uses a term at least as high as the
 * server's. Setting `rollCall` prevents the server from extending the lease of an unreachable
 * primary.
 */
function holdAssignment(
  { copiesOffSite: _, ...assignment }: Assignment,
  { lastReport }: ServerView,
  because: string,
): Assignment {
  return {
    ...assignment,
    term: Math.max(assignment.term, lastReport?.currentAssignment?.term ?? 0),
    task: { kind: 'stop', because, isHeld: true },
    rollCall: 'rollback',
    others: [],
  };
}
