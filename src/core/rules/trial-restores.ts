/** Rules that run restore drills and previews, and report the result of the last drill. */
import { nextBackupId } from '../backup/names';
import { type BackupSummary } from '../backup/task';
import { compareLsn } from '../postgres/lsn';
import { PROTOCOL_OF_REMOTE_TRIALS } from '../protocol';
import {
  describeTrial,
  NO_TIME,
  outcomeText,
  PREVIEW_KEPT_MS,
  type TrialOrder,
  type TrialOutcome,
  type TrialResult,
  type TrialTask,
  type TrialWork,
} from '../restore/trial';
import { type RestorePoint } from '../restore/target';
import { type ServerView, type View } from '../situation';
import { trialBegun, trialEnded, trialRequested } from '../transitions/backups';
import { serverFor } from './backup';
import { recorded, rule, type Rule } from './rule';

type Begun = NonNullable<TrialTask['begun']>;

interface Choice {
  readonly server: ServerView;
  readonly order: TrialOrder;
}

export const trialRules: readonly Rule[] = [
  rule<TrialResult>({
    id: 'rehearsal-end',
    section: 'backup',
    about: 'Records the result when a restore drill finishes, or when a preview fails or expires.',
    when: (view) => {
      const begun = view.state.rehearsal?.begun ?? null;
      const outcome = begun === null ? null : outcomeOf(view, begun);
      if (begun === null || outcome === null) return null;
      const { id, isRemote } = begun.order;
      const from = isRemote === true ? { isRemote } : {};
      return { id, server: begun.server, ...from, at: view.situation.now, ...outcome };
    },
    because: (result, { state }) => wordsOf(result, state.rehearsal),
    steps: (result, view) =>
      recorded(trialEnded(view.state, result), {
        summary: `record the result of ${describeTask(view.state.rehearsal)}`,
        message: wordsOf(result, view.state.rehearsal),
      }),
  }),
  rule<TrialTask>({
    id: 'rehearsal-again',
    section: 'backup',
    about:
      'Retries a restore drill or preview that was aborted because its server was needed for higher-priority work.',
    when: (view) => {
      const { rehearsal } = view.state;
      const begun = rehearsal?.begun ?? null;
      return begun !== null && workOf(view, begun)?.state === 'given up' ? rehearsal : null;
    },
    because: (task, view) => givenUp(task, view),
    steps: (task, view) =>
      recorded(trialRequested(view.state, task.request), {
        summary: `retry ${describeTrial(task.request)}`,
        message: givenUp(task, view),
      }),
  }),
  rule<Choice>({
    id: 'rehearsal-begin',
    section: 'backup',
    about: 'Starts a requested restore drill or preview, preferably on a standby.',
    when: (view) => {
      const { rehearsal, change, restore } = view.state;
      if (rehearsal === null || rehearsal.begun !== null) return null;
      if (change !== null || restore !== null) return null;
      const { request } = rehearsal;
      const { isRemote = false } = request;
      const server = serverFor(view, request, (each) =>
        isRemote ? knowsRemote(each) : hasBackup(each, request),
      );
      if (server === null || (isRemote && !knowsRemote(server))) return null;
      return { server, order: orderFor(view, rehearsal) };
    },
    because: ({ server, order }) => `${server.name} can run ${describeTrial(order)}`,
    steps: ({ server: { name: server }, order }, view) =>
      recorded(trialBegun(view.state, { server, order, at: view.situation.now }), {
        summary: `start ${describeTrial(order)} on ${server}`,
        message: `${server} started ${describeTrial(order)}, requested by ${view.state.rehearsal?.request.by ?? ''}`,
      }),
  }),
  rule<TrialTask>({
    id: 'rehearsal-waits',
    section: 'backup',
    about:
      'A restore drill or preview is running or waiting for a server, or a preview is open for inspection.',
    when: ({ state }) => state.rehearsal,
    because: ({ begun, request }, view) =>
      begun === null
        ? `${describeTrial(request)} is waiting for ${request.server ?? 'a running server'}`
        : `${describeTrial(request)} on ${begun.server}: ${wordsFrom(view)}`,
  }),
  rule<TrialResult>({
    id: 'drill-failed',
    section: 'backup',
    about: 'The last restore drill failed.',
    when: ({ state: { lastDrill } }) => (lastDrill?.problem == null ? null : lastDrill),
    because: ({ server, at, problem, isRemote }) =>
      `the last ${isRemote === true ? 'off-site ' : ''}restore drill failed on ${server} at ${at}: ${problem?.message ?? ''}`,
    condition: ({ problem }) => ({
      type: 'RestoreDrill',
      reason: problem?.reason ?? 'DrillFailed',
    }),
  }),
];

/**
 * Whether the server has a physical backup that precedes the recovery target. A server that lost
 * its volumes has no backups at first, and then only newer ones. A dump cannot restore a data
 * directory.
 */
const hasBackup = ({ report }: ServerView, { backup, target }: TrialTask['request']): boolean =>
  (report?.backups ?? []).some(
    (each) =>
      each.method !== 'dump' &&
      each.verification?.problem == null &&
      (backup ?? each.id) === each.id &&
      isBefore(each, target.point),
  );

const knowsRemote = ({ report }: ServerView): boolean =>
  (report?.protocol ?? 1) >= PROTOCOL_OF_REMOTE_TRIALS;

/** Whether the backup ends before the recovery target. Assumed true if not known in advance. */
function isBefore({ wal, stoppedAt }: BackupSummary, point: RestorePoint): boolean {
  if (point.kind === 'time') return Date.parse(stoppedAt) <= Date.parse(point.time);
  return point.kind !== 'lsn' || wal === null || compareLsn(wal.stopLsn, point.lsn) <= 0;
}

function outcomeOf(view: View, begun: Begun): TrialOutcome | null {
  const { server, order } = begun;
  const nothing = { backup: null, restoredTo: null, durations: NO_TIME };
  if (!view.servers.some(({ name }) => name === server)) {
    const message = `server ${server} is no longer in the spec`;
    return { ...nothing, problem: { reason: 'ServerGone', message } };
  }
  const work = workOf(view, begun);
  const outcome = work?.outcome ?? { ...nothing, problem: null };
  if (work?.state === 'ended') return outcome;
  return order.kind === 'preview' && isOver(view, begun, work) ? outcome : null;
}

/** A preview expires `PREVIEW_KEPT_MS` after it became ready or after its server last reported. */
function isOver(view: View, { server, at }: Begun, work: TrialWork | null): boolean {
  const { situation, servers, nowMs } = view;
  if (work?.state === 'ready') {
    const { unpackMs, recoverMs } = work.outcome?.durations ?? NO_TIME;
    return Date.parse(situation.now) - Date.parse(at) - unpackMs - recoverMs > PREVIEW_KEPT_MS;
  }
  const lastSeenMs = servers.find(({ name }) => name === server)?.lastSeenMs;
  return nowMs - (lastSeenMs ?? situation.observation.leadingSinceMs) > PREVIEW_KEPT_MS;
}

function workOf({ servers }: View, { server, order }: Begun): TrialWork | null {
  const work = servers.find(({ name }) => name === server)?.report?.rehearsal ?? null;
  return work?.id === order.id ? work : null;
}

function wordsFrom(view: View): string {
  const begun = view.state.rehearsal?.begun ?? null;
  return (begun === null ? null : workOf(view, begun))?.words ?? 'not started yet';
}

/** Each attempt gets a new id, so that reports about an earlier attempt are not applied to it. */
function orderFor(view: View, { request }: TrialTask): TrialOrder {
  const { kind, target, backup, isRemote } = request;
  const { now } = view.situation;
  const id = `${kind}-${nextBackupId(new Date(Date.parse(now)), [])}`;
  const query = kind === 'drill' ? (view.spec.backup.drill?.query ?? null) : null;
  return { id, kind, target, backup, query, ...(isRemote === true ? { isRemote } : {}) };
}

const givenUp = ({ request, begun }: TrialTask, view: View): string =>
  `${describeTrial(request)} on ${begun?.server ?? ''} was aborted: ${wordsFrom(view)}`;

const describeTask = (task: TrialTask | null): string =>
  task === null ? 'a restore drill or preview' : describeTrial(task.request);

function wordsOf(result: TrialResult, task: TrialTask | null): string {
  const { server, problem } = result;
  const what = `${describeTask(task)} on ${server}`;
  if (problem !== null) return `${what} failed: ${problem.message}`;
  if (task?.request.kind === 'preview') return `${what} has ended`;
  return `${what} restored the data ${outcomeText(result)}`;
}
