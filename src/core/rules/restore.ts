/** Rules for an in-place restore. Its phases are described in `core/restore/task.ts`. */
import { contractOfNewPrimary } from '../failover/contract';
import { describeTarget } from '../restore/target';
import {
  type RestoreWish,
  type RestoreProgress,
  type RestoreProspect,
  type RestoreTask,
} from '../restore/task';
import { type ServerView, type View } from '../situation';
import { beginRestore, endRestore, promoteRestored, refuseRestore } from '../transitions/restore';
import { recorded, rule, type Rule } from './rule';
import { silenceOf } from '../servers/silence';
import { syncOfNewPrimary } from '../replication/sync-candidates';

interface Found {
  readonly task: RestoreTask;
  readonly server: ServerView;
}

interface Trial extends Found {
  readonly order: RestoreWish;
}

/**
 * An undo completes without the server after it has been unreachable for this long, so that a
 * standby can take over with the original data.
 */
const SILENCE_MAX_MS = 15_000;

function underWay(view: View): Found | null {
  const { restore: task } = view.state;
  const server = view.servers.find(({ name }) => name === task?.server);
  // A restore applies only to the primary for which it was requested.
  const isOfPrimary = task?.server === view.state.primary;
  return task === null || server === undefined || !isOfPrimary ? null : { task, server };
}

function prospect(view: View): (Trial & { readonly prospect: RestoreProspect }) | null {
  const found = underWay(view);
  const order = found?.task.wanted ?? null;
  const prospect = found?.server.report?.prospect ?? null;
  return found === null || order === null || prospect?.id !== order.id
    ? null
    : { ...found, order, prospect };
}

/** The restore whose copy currently replaces the data, if its decision equals `decision`. */
function trial(view: View, decision: RestoreTask['decision']): Trial | null {
  const found = underWay(view);
  const order = found?.task.current ?? null;
  return found === null || order === null || found.task.decision !== decision
    ? null
    : { ...found, order };
}

/** Whether the server has processed the accept or undo, and reports no separate restored copy. */
const hasLeft = ({ server: { report } }: Found): boolean =>
  report?.obeys?.task === 'primary' && report.restored === null;

const progressOf = ({ server, order }: Trial): RestoreProgress | null =>
  server.report?.restored?.id === order.id ? server.report.restored : null;

export const restoreRules: readonly Rule[] = [
  rule<Trial & { prospect: RestoreProspect }>({
    id: 'restore-refused',
    section: 'restore',
    about: 'Rejects a restore whose recovery target is unreachable. No data is changed.',
    when: (view) => {
      const found = prospect(view);
      return found?.prospect.isPossible === false ? found : null;
    },
    because: ({ prospect }) => prospect.words,
    steps: ({ prospect, order }, view) =>
      recorded(refuseRestore(view.state, order, prospect.words, view.situation.now), {
        summary: 'reject the restore request without changing any data',
        message: `could not restore to ${describeTarget(order.target)}: ${prospect.words}`,
      }),
  }),
  rule<Trial & { prospect: RestoreProspect }>({
    id: 'restore-begin',
    section: 'restore',
    about:
      'Stops PostgreSQL on all servers and recovers a copy of the data once the recovery target is known to be reachable.',
    when: (view) => {
      const found = prospect(view);
      return found?.prospect.isPossible === true && view.state.change === null ? found : null;
    },
    because: ({ prospect }) => prospect.words,
    steps: ({ prospect, order, server }, view) =>
      recorded(beginRestore(view.state, order, view.situation.now), {
        summary: `stop PostgreSQL on all servers and restore ${server.name}`,
        message: `restoring to ${describeTarget(order.target)}, requested by ${order.by}: ${prospect.words}`,
      }),
  }),
  rule<Trial>({
    id: 'restore-look',
    section: 'restore',
    about:
      'A server is checking whether the requested recovery target can be reached from its archive.',
    when: (view) => {
      const found = underWay(view);
      const order = found?.task.wanted ?? null;
      return found === null || order === null ? null : { ...found, order };
    },
    because: ({ server, order }, view) =>
      server.report === null
        ? silenceOf(server, view)
        : `${server.name} is verifying the backup and WAL needed to restore to ${describeTarget(order.target)}`,
  }),
  rule<Trial>({
    id: 'restore-accept',
    section: 'restore',
    about:
      'Promotes the restored server after a user accepts the restore. This starts a new term and a new timeline.',
    when: (view) => {
      const found = trial(view, 'accept');
      return found !== null && progressOf(found)?.state === 'reached' ? found : null;
    },
    because: ({ order }) => `the restore to ${describeTarget(order.target)} was accepted`,
    steps: ({ order, server }, view) => {
      const contract = contractOfNewPrimary(view, server.name);
      const sync = syncOfNewPrimary(view, server.name);
      const next = promoteRestored(view.state, { contract, sync }, view.situation.now);
      return recorded(next, {
        summary: `promote ${server.name}`,
        message: `the restore to ${describeTarget(order.target)} was accepted; promoting ${server.name}`,
      });
    },
  }),
  rule<Trial>({
    id: 'restore-finish',
    section: 'restore',
    about:
      'Completes the restore once the primary is running on the restored data. The other servers then rejoin as standbys.',
    when: (view) => {
      const found = trial(view, 'accepted');
      const isPrimary = view.state.change === null && found?.server.asPrimary != null;
      return found !== null && isPrimary && hasLeft(found) ? found : null;
    },
    because: ({ server }) => `${server.name} is running as primary with the restored data`,
    steps: ({ order, server }, view) =>
      recorded(endRestore(view.state, 'accepted', wordsOf(order), view.situation.now), {
        summary: 'start the other servers as standbys',
        message: `${server.name} is running as primary with the restored data; the other servers will rejoin as standbys`,
      }),
  }),
  rule<Found>({
    id: 'restore-undone',
    section: 'restore',
    about: 'Ends a restore that a user has undone, once the original data is back in place.',
    when: (view) => {
      const found = trial(view, 'undo');
      if (found === null) return null;
      const { lastSeenMs, report } = found.server;
      const heardMs = lastSeenMs ?? view.situation.observation.leadingSinceMs;
      const isGone = report === null && view.nowMs - heardMs > SILENCE_MAX_MS;
      return hasLeft(found) || isGone ? found : null;
    },
    because: ({ server }) =>
      server.report === null
        ? `${server.name} is not reporting and will revert to its original data when it returns`
        : `${server.name} has reverted to its original data`,
    steps: ({ server }, view) =>
      recorded(endRestore(view.state, 'undone', 'the restore was undone', view.situation.now), {
        summary: `start ${server.name} again as primary`,
        message: `the restore was undone: ${server.name} continues with its original data`,
      }),
  }),
  rule<Trial>({
    id: 'restore-wait',
    section: 'restore',
    about:
      'A restore is running, or is waiting for a user to accept it, undo it or choose a different recovery target.',
    when: (view) => {
      const found = underWay(view);
      const order = found?.task.current ?? null;
      return found === null || order === null ? null : { ...found, order };
    },
    because: (found, view) => progressText(found, view),
    condition: (found) => ({ type: 'Ready', reason: reasonOf(found) }),
  }),
];

const wordsOf = ({ target }: RestoreWish): string => `restored to ${describeTarget(target)}`;

function reasonOf(found: Trial): string {
  const state = progressOf(found)?.state;
  if (found.task.decision !== null) return 'RestoreEnding';
  if (state === 'reached') return 'RestoreUndecided';
  return state === 'ended' ? 'RestoreTargetMissed' : 'Restoring';
}

function progressText(found: Trial, view: View): string {
  const { server, order, task } = found;
  const { report } = server;
  const point = describeTarget(order.target);
  if (report === null) return silenceOf(server, view);
  if (report.problem !== null) return `${server.name}: ${report.problem.message}`;
  if (report.busy !== null) return `${server.name} is ${report.busy}`;
  if (task.decision === 'undo') return `${server.name} is reverting to its original data`;
  if (task.decision === 'accepted') {
    return `${server.name} is being promoted with the restored data`;
  }
  const progress = progressOf(found);
  if (progress === null) return `${server.name} is about to be restored to ${point}`;
  const verb = `pgswarm restore ${view.spec.cluster}`;
  const commit = progress.lastCommitAt === null ? '' : `, last commit at ${progress.lastCommitAt}`;
  const where = `at ${progress.lsn ?? '?'}${commit}`;
  if (progress.state === 'replaying')
    return `${server.name} is replaying WAL up to ${point}: ${where}`;
  const remark = progress.remark === undefined ? '' : `; ${progress.remark}`;
  if (progress.state === 'ended') {
    return `${server.name} replayed all available WAL without reaching ${point}: ${where}${remark}; choose a different recovery target, or run: ${verb} --undo`;
  }
  return `${server.name} is restored to ${point}: ${where}${remark}; inspect the data with pgswarm psql ${view.spec.cluster}, then run ${verb} --accept or ${verb} --undo, or choose a different recovery target`;
}
