/**
 * Rules for fencing, rolling restarts and reclones. A restart proceeds to the next server only when
 * the previous one is healthy again, so a setting that prevents startup takes down one standby
 * rather than the cluster.
 */
import { nonEmpty } from '../../base/objects';
import { describeCorruption } from '../../databases/activity/corruption';
import { hasRestartedInSwitchover } from '../../availability/restarts/rollout';
import { isReceivingWal } from '../../availability/replication/cascade';
import { hasDelayedReplay } from '../../model/delayed-standby';
import {
  listPendingReclones,
  findRecloneBlocker,
  describeRecloneOutcome,
  type PendingReclone,
} from '../../availability/replication/reclone';
import { findRecordedRestartBlocker } from '../../availability/restarts/gate';
import { isIdleOnSharedStorage } from '../../swarm/storage/shared-storage';
import { describeSilence, type ServerView, type ClusterView } from '../../model/situation';
import { clearRecloneRequest, markServerRestarted } from '../transitions/maintenance';
import {
  isSwitchoverRequiredForRestart,
  nextServerToRestart,
} from '../../availability/restarts/order';
import { isContainerBeingReplaced, hasServiceDrifted } from '../../swarm/services/drift';
import { describeStalledCheckpoint } from '../../postgres/checkpoints';
import { rule, type Rule } from './rule';
import { isReplicatingAsConfigured } from '../../availability/replication/following';

interface CurrentRestart {
  readonly name: string;
  /** The server to restart, or null if it is no longer in the spec. */
  readonly server: ServerView | null;
  /** The remaining servers, in restart order. */
  readonly others: readonly string[];
}

/** The server that is currently due to restart. */
function currentRestart({ state, servers }: ClusterView): CurrentRestart | null {
  const name = nextServerToRestart(state);
  if (name === null) return null;
  const others = (state.restart?.servers ?? []).filter((each) => each !== name);
  return { name, others, server: servers.find((each) => each.name === name) ?? null };
}

/**
 * Returns a message if the server has finished restarting or no longer needs a restart. Returns
 * null while the restart is pending.
 */
function describeRestartOutcome(
  { name, server }: CurrentRestart,
  view: ClusterView,
): string | null {
  const isAutomatic = view.state.restart?.rollout !== undefined;
  if (server === null || (server.isRemoved && isAutomatic)) {
    return `${name} is no longer in the spec`;
  }
  if (view.state.fenced.includes(name)) return `${name} is fenced`;
  if (isIdleOnSharedStorage(server, view)) return `PostgreSQL is not running on ${name}`;
  const hasRestarted = server.report?.restartedFor === view.state.restart?.id;
  if (!hasRestarted && !hasRestartedInSwitchover(server, view)) return null;
  // PostgreSQL has restarted, but the container must also be up to date.
  if (hasServiceDrifted(server, view) || isContainerBeingReplaced(server, view)) return null;
  if (server.asPrimary !== null) return `${name} has restarted and is accepting writes`;
  if (hasDelayedReplay(server.spec)) {
    return isReplicatingAsConfigured(server, view)
      ? `${name} has restarted and is replaying WAL`
      : null;
  }
  return streamsAgain(server, view) ? `${name} has restarted and is streaming` : null;
}

/**
 * Whether the standby is streaming again. Its own report is checked too, because the primary's
 * report may predate the restart.
 */
const streamsAgain = (server: ServerView, view: ClusterView): boolean =>
  server.asStandby?.receiver?.status === 'streaming' && isReceivingWal(server, view);

function describeRestartProgress({ name, server }: CurrentRestart, view: ClusterView): string {
  const { state } = view;
  const report = server?.report ?? null;
  if (report === null) return server ? describeSilence(server) : `${name} is not responding`;
  if (report.problem !== null) return `${name}: ${report.problem.message}`;
  if (report.isCheckpointing === true) return `${name} is running a checkpoint before its restart`;
  if (report.restartedFor !== state.restart?.id) return describeRestartWait(name, view);
  return server?.asStandby == null
    ? `PostgreSQL on ${name} is ${report.postgres.state}`
    : `${name} has restarted but is not streaming yet`;
}

function describeRestartWait(name: string, view: ClusterView): string {
  if (isSwitchoverRequiredForRestart(view.state)) {
    const damage = view.servers.flatMap((each) =>
      each.name === name ? [] : (describeCorruption(each) ?? []),
    );
    return [`waiting for a switchover before restarting ${name}`, ...damage].join('; ');
  }
  const why = findRecordedRestartBlocker(view, name);
  return why === null
    ? `waiting for ${name} to restart PostgreSQL`
    : `the restart of ${name} is postponed: ${why}`;
}

function describeRecloneProgress(pending: PendingReclone, view: ClusterView): string {
  const { name, server } = pending;
  const reason = findRecloneBlocker(pending, view);
  if (reason !== null) return `recloning ${name} has been postponed: ${reason}`;
  const report = server?.report ?? null;
  if (report?.problem != null) return `${name}: ${report.problem.message}`;
  if (report?.busy != null) return `${name} is ${report.busy}`;
  return report?.reclonedFor === pending.id
    ? `${name} was recloned but is not replicating from the primary yet`
    : `waiting for ${name} to start recloning`;
}

const isFenced = (view: ClusterView, { name }: ServerView): boolean =>
  view.state.fenced.includes(name);

export const maintenanceRules: readonly Rule[] = [
  rule<ServerView>({
    id: 'checkpoint-stalled',
    about: 'The CHECKPOINT before a switchover, restart or backup is making no progress.',
    when: ({ servers }) => servers.find(({ report }) => report?.isCheckpointStalled) ?? null,
    because: ({ name }) => describeStalledCheckpoint(name),
    condition: { type: 'ServersReady', reason: 'CheckpointStalled' },
  }),
  rule<ServerView>({
    id: 'primary-fenced',
    about:
      'A user has fenced the primary. The cluster cannot accept writes, and no standby is promoted automatically.',
    when: (view) => (view.primary !== null && isFenced(view, view.primary) ? view.primary : null),
    because: ({ name }, { spec, state, servers }) =>
      `the cluster cannot accept writes because the primary ${name} is fenced. To start the server, run: pgswarm unfence ${spec.cluster} ${servers.length > 1 && servers.every((each) => state.fenced.includes(each.name)) ? '--all' : name}`,
    condition: { type: 'Ready', reason: 'Fenced' },
  }),
  rule<readonly ServerView[]>({
    id: 'fenced-server',
    about: 'A user has fenced a standby.',
    when: (view) =>
      nonEmpty(view.servers.filter((each) => each !== view.primary && isFenced(view, each))),
    because: (fenced, { spec }) =>
      fenced
        .map(
          ({ name }) =>
            `${name} is fenced; to start the server, run: pgswarm unfence ${spec.cluster} ${name}`,
        )
        .join('; '),
    condition: { type: 'ServersReady', reason: 'Fenced' },
  }),
  rule<CurrentRestart & { why: string }>({
    id: 'restart-next',
    about: 'Continues a rolling restart with the next server once the restarted server is healthy.',
    when: (view) => {
      const found = currentRestart(view);
      const why = found === null ? null : describeRestartOutcome(found, view);
      return found === null || why === null ? null : { ...found, why };
    },
    because: ({ why, others }) => `${why}; ${describeNextServer(others)}`,
    update: ({ name, why, others }, view) => ({
      next: markServerRestarted(view.state, name),
      summary: summaryOf(others, view),
      message: `restart: ${why}; ${describeNextServer(others)}`,
    }),
  }),
  rule<CurrentRestart>({
    id: 'restart-waits',
    about: 'A server is restarting. The remaining servers wait until it is healthy.',
    when: currentRestart,
    because: (found, view) => {
      const then =
        found.others.length === 0 ? '' : `; remaining servers: ${found.others.join(', ')}`;
      return `${describeRestartProgress(found, view)}${then}`;
    },
    condition: { type: 'ServersReady', reason: 'RestartUnderWay' },
  }),
  rule<{ name: string; why: string }>({
    id: 'reclone-over',
    about: 'Clears a reclone request that has completed or no longer applies.',
    when: (view) => {
      for (const pending of listPendingReclones(view)) {
        const why = describeRecloneOutcome(pending, view);
        if (why !== null) return { name: pending.name, why };
      }
      return null;
    },
    because: ({ why }) => why,
    update: ({ name, why }, view) => ({
      next: clearRecloneRequest(view.state, name),
      summary: `clear the reclone request for ${name}`,
      message: why,
    }),
  }),
  rule<PendingReclone>({
    id: 'reclone-waits',
    about: "A standby is being recloned from the primary at a user's request.",
    when: (view) => listPendingReclones(view)[0] ?? null,
    because: describeRecloneProgress,
    condition: { type: 'ServersReady', reason: 'RecloneUnderWay' },
  }),
];

function summaryOf([next]: readonly string[], { state }: ClusterView): string {
  if (next === undefined) return 'complete the restart';
  return next === state.primary && state.restart?.rollout?.primary === 'switchover'
    ? `prepare to restart the primary ${next}`
    : `continue the restart with ${next}`;
}

const describeNextServer = (others: readonly string[]): string =>
  others[0] === undefined ? 'no more servers need a restart' : `${others[0]} is next`;
