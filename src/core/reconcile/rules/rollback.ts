/**
 * Rules that handle a rollback of the state record or of the primary's volume. They apply even if
 * the cluster is paused.
 *
 * A detected rollback has no effect until it is written to the state record. This prevents false
 * alarms from a former operator leader: its copy of the record is also behind the servers, but its
 * write fails.
 */
import {
  describeServerData,
  detectRollback,
  findServerWithNewestData,
  getRecordFreshness,
} from '../../availability/outdated-state/evidence';
import { type DetectedRollback } from '../../model/types/outdated-state';
import { type ClusterView, type ServerView } from '../../model/situation';
import { fastForwardStateRecord, cancelPendingWork } from '../transitions/rollback';
import { rule, type Rule } from './rule';
import { type ClusterState } from '../../model/state';
import { recordTaskRequest } from '../transitions/tasks';
import { buildBackupRequest } from '../../backups/backup';

function describeHold({ evidence }: DetectedRollback, view: ClusterView): string {
  const newest = findServerWithNewestData(view);
  const silent = view.servers.filter(({ report }) => report === null).map(({ name }) => name);
  return [
    evidence,
    'Writes are stopped',
    newest === null
      ? 'The server with the newest data is not yet known'
      : `The newest data is on ${newest.name} (${describeServerData(newest, view)})`,
    ...(silent.length === 0 ? [] : [`Servers that could not be examined: ${silent.join(', ')}`]),
    `To choose which data to keep, run: pgswarm resolve ${view.spec.cluster}`,
  ].join('. ');
}

function describeFork({ state, primary }: ClusterView): string {
  const problem =
    primary?.report == null ? 'it is not responding' : primary.report.problem?.message;
  return `${state.primary ?? ''} is being promoted to a new timeline${problem === undefined ? '' : `; ${problem}`}`;
}

/**
 * Requests a base backup if the cluster uses backups. Earlier backups may belong to the discarded
 * history, or depend on WAL files that the off-site store now has in two versions.
 */
function withNewBackup({ state, servers, situation }: ClusterView): ClusterState {
  const hasBackups = servers.some(({ lastReport }) => (lastReport?.backups.length ?? 0) > 0);
  if (!hasBackups && state.lastBackup === null) return state;
  return recordTaskRequest(
    state,
    buildBackupRequest({ server: state.primary, by: 'pgswarm resolve', at: situation.now }),
  );
}

export const rollbackRules: readonly Rule[] = [
  rule<DetectedRollback>({
    id: 'rollback-detect',
    appliesDuringRollback: true,
    actsWhilePaused: true,
    about:
      "Stops all servers when the history stored on a data volume shows that the state record or the primary's volume was rolled back.",
    when: (view) => {
      const { rollback } = view.state;
      const isHeld = rollback !== null && rollback.forkAbove === undefined;
      return isHeld ? null : detectRollback(view);
    },
    because: ({ evidence }) => evidence,
    update: (rollback, { state }) => ({
      next: { ...cancelPendingWork(state), rollback },
      summary: 'stop all servers',
      message: `${rollback.evidence}; stopping all servers`,
    }),
    condition: ({ reason }) => ({ type: 'Ready', reason }),
  }),
  rule<ServerView>({
    id: 'rollback-catch-up',
    appliesDuringRollback: true,
    actsWhilePaused: true,
    about:
      'Cancels pending requests if the state record was rolled back within the current term. Failover cannot rely on the synchronous standbys until they have been verified again.',
    when: (view) =>
      view.state.rollback === null
        ? (view.servers.find((server) => getRecordFreshness(server, view) === 'behind') ?? null)
        : null,
    because: ({ name }) => `${name} has seen a later revision of the cluster state`,
    update: ({ name, lastReport }, { state }) => ({
      next: fastForwardStateRecord(state, lastReport?.ledger?.lineage.revision ?? 0),
      summary: 'cancel pending requests and verify the replication settings',
      message: `${name} has seen a later revision of the cluster state; the primary is unchanged, and pending requests were cancelled`,
    }),
  }),
  rule<number>({
    id: 'rollback-finish',
    appliesDuringRollback: true,
    actsWhilePaused: true,
    about: 'Starts the standbys once the server chosen with `pgswarm resolve` accepts writes.',
    when: ({ state, primary }) =>
      state.rollback?.forkAbove !== undefined &&
      primary?.report?.currentAssignment?.term === state.term
        ? (primary.asPrimary?.timeline ?? null)
        : null,
    because: (_, { state }) => `${state.primary ?? ''} is accepting writes`,
    update: (timeline, view) => ({
      next: { ...withNewBackup(view), rollback: null, timeline },
      summary: 'start the standbys',
      message: `${view.state.primary ?? ''} is now the primary, on timeline ${timeline}`,
    }),
  }),
  rule<DetectedRollback>({
    id: 'rollback-await',
    appliesDuringRollback: true,
    about:
      'After the state record or a volume has been rolled back, waits until a user has chosen which data to keep and the chosen server has been promoted.',
    when: ({ state }) => state.rollback,
    because: (rollback, view) =>
      rollback.forkAbove === undefined ? describeHold(rollback, view) : describeFork(view),
    condition: ({ reason, forkAbove }) => ({
      type: 'Ready',
      reason: forkAbove === undefined ? reason : 'Promoting',
    }),
  }),
];
