/** Rules that perform or undo a major upgrade. The phases are described in `major-upgrade/task.ts`. */
import { initialLeaseContract } from '../failover/contract';
import { haveAllLeaseHoldersExited } from '../failover/primary-failure';
import {
  chooseUndoTarget,
  describeMissingUndoTarget,
  isUndoTargetPending,
  findUpgradeBlocker,
  hasDumpBackup,
  listCompleteStandbys,
  needsUpdate,
} from '../major-upgrade/readiness';
import { describeUpgrade, formatSeconds } from '../major-upgrade/status';
import {
  type MajorUpgradePhase,
  type MajorUpgradeTask,
  type UpgradeAttempt,
  type UndoRequest,
} from '../major-upgrade/task';
import { syncStateForNewPrimary, eligibleSyncStandbys } from '../replication/sync-candidates';
import {
  getServerVolumeTag,
  hasReportGracePeriodElapsed,
  type ClusterView,
  type ServerView,
} from '../situation';
import {
  cancelUpgradeUndo,
  commitMajorUpgrade,
  commitUpgradeUndo,
  endUpgradeAttempt,
  requestUpgradeBackup,
  updateMajorUpgrade,
  type NewTermSettings,
} from '../transitions/major-upgrade';
import { truncate } from '../truncate';
import { buildStateUpdateSteps, rule, type Rule } from './rule';
import { hasPersistentDiskFault } from '../servers/disk-health';
import { findDataVolumeProblem } from '../servers/volume';
import { type Lsn } from '../postgres/lsn';
import {
  describeIncompleteUndoCopy,
  findUndoCopyFailure,
  isMakingUndoCopies,
  isReplayPending,
  listLinkedServers,
} from '../major-upgrade/linking';
import { canAcknowledgeCommits } from '../replication/sync';
import { isInUpdateWindow } from '../swarm/image';

type StartedTask = MajorUpgradeTask & { readonly attempt: UpgradeAttempt };

/** After this long without a report from the primary, the upgrade gives way to a failover. */
const MAX_SILENCE_MS = 15_000;
/** How long the standbys have to replay the shutdown checkpoint. */
const STANDBY_TIMEOUT_MS = 30_000;
/** How long an attempt waits for a transient blocker, such as a missed report. */
const MAX_BLOCKED_MS = 3 * 60_000;

function findInPhase({ state }: ClusterView, ...phases: MajorUpgradePhase[]): StartedTask | null {
  const task = state.majorUpgrade;
  if (task?.attempt === undefined || !phases.includes(task.phase)) return null;
  return { ...task, attempt: task.attempt };
}

const silenceMs = ({ lastSeenMs }: ServerView, { nowMs, situation }: ClusterView): number =>
  nowMs - (lastSeenMs ?? situation.observation.leadingSinceMs);

/** Returns why the primary cannot continue, so that the failover rules must be allowed to act. */
function findPrimaryFault(view: ClusterView): string | null {
  const { primary, state } = view;
  if (primary === null) return null;
  if (silenceMs(primary, view) > MAX_SILENCE_MS) return `${primary.name} stopped responding`;
  if (state.fenced.includes(primary.name)) return `${primary.name} was fenced`;
  if (hasPersistentDiskFault(primary)) return `the data disk of ${primary.name} failed`;
  return findDataVolumeProblem(primary, view);
}

const isPrimaryWritable = ({ primary, state }: ClusterView): boolean =>
  primary?.asPrimary != null && primary.report?.obeys?.term === state.term;

/** Matches once commits are acknowledged again, or must wait for a standby that needs repair. */
function findResumed(view: ClusterView, phase: MajorUpgradePhase): StartedTask | null {
  const task = findInPhase(view, phase);
  const { state, situation } = view;
  if (task === null || !isPrimaryWritable(view)) return null;
  if (canAcknowledgeCommits(state, situation.observation.reports)) return task;
  const isLate =
    Date.parse(situation.now) - (state.systemChanges?.at(-1)?.atMs ?? 0) > STANDBY_TIMEOUT_MS;
  const isFailing = (each: ServerView): boolean =>
    (each.report?.problem ?? findDataVolumeProblem(each, view)) !== null;
  const present = eligibleSyncStandbys(view, state.primary)
    .filter(
      (each) => !state.fenced.includes(each.name) && silenceMs(each, view) <= STANDBY_TIMEOUT_MS,
    )
    .filter((each) => !isLate || !isFailing(each));
  return present.length < (state.sync.wanted?.number ?? 0) ? task : null;
}

function measureDowntime(
  stoppedAt: string | undefined,
  { state, situation }: ClusterView,
): { readonly result: Pick<MajorUpgradeTask, 'downtimeMs'>; readonly text: string } {
  if (!canAcknowledgeCommits(state, situation.observation.reports)) {
    return { result: {}, text: 'accepts connections, but commits are waiting for a standby' };
  }
  if (stoppedAt === undefined) return { result: {}, text: 'acknowledges commits' };
  const downtimeMs = Date.parse(situation.now) - Date.parse(stoppedAt);
  return {
    result: { downtimeMs },
    text: `acknowledges commits after ${formatSeconds(downtimeMs)}`,
  };
}

const msSinceStop = ({ attempt }: StartedTask, { situation: { now } }: ClusterView): number =>
  Date.parse(now) - Date.parse(attempt.stoppedAt ?? now);

/** Every standby is about to be stopped, so none counts toward the new term's settings. */
function buildNewTermSettings(view: ClusterView, primary: string): NewTermSettings {
  const alone = { ...view, servers: view.servers.map((each) => ({ ...each, asStandby: null })) };
  return {
    contract: initialLeaseContract(alone, primary),
    sync: syncStateForNewPrimary(alone, primary),
  };
}

interface Conversion {
  readonly systemIdentifier: string;
  readonly holders: readonly string[];
  readonly endLsn: Lsn;
}

/** Returns the new system and the servers that have the old one, once pg_upgrade has succeeded. */
function findConversion({ attempt }: StartedTask, view: ClusterView): Conversion | null {
  const { primary } = view;
  const { conversion, undoWalBytes } = primary?.report?.majorUpgrade?.kept ?? {};
  const systemIdentifier = primary === null ? null : getServerVolumeTag(primary)?.systemIdentifier;
  if (conversion?.id !== attempt.id || systemIdentifier == null) return null;
  const own = attempt.method === 'copy' || undoWalBytes !== undefined ? [attempt.server] : [];
  const { endLsn } = conversion;
  return { systemIdentifier, endLsn, holders: [...own, ...listCompleteStandbys(view, endLsn)] };
}

/** Returns why the attempt cannot continue, or null if it can. */
function findAttemptFailure(task: StartedTask, view: ClusterView): string | null {
  const { server } = task.attempt;
  if (view.situation.record.spec.postgres.version !== task.to) return 'the spec was changed';
  if (view.state.primary !== server) return `${server} is no longer the primary`;
  if (!hasReportGracePeriodElapsed(view)) return null;
  const fault = findPrimaryFault(view);
  if (fault !== null) return fault;
  const conversion = findConversion(task, view);
  if (conversion === null) return findReportedFailure(task, view);
  const isTooLate = conversion.holders.length === 0 && msSinceStop(task, view) > STANDBY_TIMEOUT_MS;
  return isTooLate ? 'no standby confirmed that it has all data of the old version' : null;
}

function findReportedFailure(task: StartedTask, view: ClusterView): string | null {
  const { id, server, bootId } = task.attempt;
  const report = view.primary?.report ?? null;
  if (report !== null && report.bootId !== bootId) return `${server} was restarted`;
  const attempt = report?.majorUpgrade?.attempt;
  if (attempt?.id === id && attempt.problem !== null) return attempt.problem;
  if (task.phase !== 'preparing') return null;
  return (
    findUndoCopyFailure(view) ?? findClosedWindow(task, view) ?? findLastingBlocker(task, view)
  );
}

function findClosedWindow(
  { attempt }: StartedTask,
  { spec, situation }: ClusterView,
): string | null {
  const { window } = spec.update;
  const isOpen = window !== undefined && isInUpdateWindow(window, situation.now);
  return attempt.isScheduled === true && !isOpen
    ? 'the update window closed during the preparation'
    : null;
}

function findLastingBlocker(task: StartedTask, view: ClusterView): string | null {
  const blocker = findUpgradeBlocker(view, task);
  if (blocker === null) return null;
  // A rolling update waits for the upgrade, so the upgrade must not wait for it in turn.
  if (view.servers.some((each) => needsUpdate(each, view))) return blocker.because;
  const { startedAt, copiedAt = startedAt } = task.attempt;
  const mayWait =
    Date.parse(view.situation.now) - Date.parse(copiedAt) < MAX_BLOCKED_MS ||
    (isMakingUndoCopies(task) && listLinkedServers(view).every((each) => mayBeCopying(each, view)));
  return mayWait && !blocker.isPermanent ? null : blocker.because;
}

/** A copy can take hours, so only a server that is down ends the wait for it. */
const mayBeCopying = (server: ServerView, view: ClusterView): boolean =>
  server.report === null
    ? silenceMs(server, view) < MAX_BLOCKED_MS
    : (server.asPrimary ?? server.asStandby) !== null ||
      (server.report.problem === null && !view.state.fenced.includes(server.name));

/** Whether the new version can no longer acknowledge commits. */
function hasNewVersionStopped({ undo }: StartedTask, view: ClusterView): boolean {
  const report = view.primary?.report ?? null;
  if (view.primary === null || report === null) {
    return undo?.primaryIsDead === true || haveAllLeaseHoldersExited(view);
  }
  // A server whose disk hangs keeps reporting, but PostgreSQL never finishes stopping.
  if (undo?.primaryIsDead === true && hasPersistentDiskFault(view.primary)) return true;
  const isStopped = report.postgres.state === 'stopped' || 'hasExited' in report.postgres;
  return isStopped && report.obeys?.rollCall === undo?.id;
}

export const majorUpgradeRules: readonly Rule[] = [
  rule<StartedTask & { failure: string }>({
    id: 'major-upgrade-abort',
    section: 'upgrade',
    about: 'Abandons a major upgrade that failed before the new version was started.',
    when: (view) => {
      const task = findInPhase(view, 'preparing', 'converting');
      const failure = task === null ? null : findAttemptFailure(task, view);
      return task === null || failure === null ? null : { ...task, failure: truncate(failure) };
    },
    because: ({ failure }) => failure,
    steps: ({ phase, failure, from }, { state }) =>
      buildStateUpdateSteps(
        phase === 'preparing'
          ? endUpgradeAttempt(state, failure)
          : updateMajorUpgrade(state, { phase: 'aborting', failure }),
        {
          summary: `continue with PostgreSQL ${from}`,
          message: `the major upgrade was abandoned: ${failure}`,
        },
      ),
  }),
  rule<StartedTask>({
    id: 'major-upgrade-aborted',
    section: 'upgrade',
    about: 'Ends an abandoned upgrade once the primary is running again or needs a failover.',
    when: (view) => {
      const task = findInPhase(view, 'aborting');
      if (task === null) return null;
      const isBroken = (view.primary?.report?.problem ?? findPrimaryFault(view)) !== null;
      return isPrimaryWritable(view) || isBroken ? task : null;
    },
    because: () => 'the major upgrade was abandoned',
    steps: ({ failure = '', from }, { state }) =>
      buildStateUpdateSteps(endUpgradeAttempt(state, failure), {
        summary: 'resume normal operation',
        message: `the cluster continues with PostgreSQL ${from}`,
      }),
  }),
  rule<StartedTask>({
    id: 'major-upgrade-copied',
    section: 'upgrade',
    about: 'Runs `pg_upgrade --check` once every server has copied its data for an undo.',
    when: (view) => {
      const task = findInPhase(view, 'preparing');
      return task !== null && isMakingUndoCopies(task) && describeIncompleteUndoCopy(view) === null
        ? task
        : null;
    },
    because: () => 'the undo copies are complete',
    steps: ({ attempt }, { state, situation }) =>
      buildStateUpdateSteps(
        updateMajorUpgrade(state, { attempt: { ...attempt, copiedAt: situation.now } }),
        {
          summary: `run pg_upgrade --check on ${attempt.server}`,
          message: 'the servers have copied their data for an undo of the major upgrade',
        },
      ),
  }),
  rule<StartedTask>({
    id: 'major-upgrade-stop',
    section: 'upgrade',
    about: 'Pauses the clients and stops the primary once `pg_upgrade --check` has passed.',
    when: (view) => {
      const task = findInPhase(view, 'preparing');
      const attempt = view.primary?.report?.majorUpgrade?.attempt;
      if (task === null || attempt?.id !== task.attempt.id || attempt.problem !== null) return null;
      return findUpgradeBlocker(view, task) === null ? task : null;
    },
    because: ({ attempt, to }) => `${attempt.server} can be upgraded to PostgreSQL ${to}`,
    steps: ({ attempt }, { state, situation }) =>
      buildStateUpdateSteps(
        updateMajorUpgrade(state, {
          phase: 'converting',
          attempt: { ...attempt, stoppedAt: situation.now },
        }),
        {
          summary: `stop ${attempt.server} and run pg_upgrade --${attempt.method}`,
          message: `stopping ${attempt.server} to run pg_upgrade --${attempt.method}`,
        },
      ),
  }),
  rule<StartedTask & Conversion>({
    id: 'major-upgrade-commit',
    section: 'upgrade',
    about: 'Starts the new version once pg_upgrade has succeeded and the old data is safe.',
    when: (view) => {
      const task = findInPhase(view, 'converting');
      const conversion = task === null ? null : findConversion(task, view);
      if (task === null || conversion === null) return null;
      if (isReplayPending(view, conversion.endLsn) && msSinceStop(task, view) <= STANDBY_TIMEOUT_MS)
        return null;
      return conversion.holders.length > 0 ? { ...task, ...conversion } : null;
    },
    because: ({ attempt }) => `pg_upgrade succeeded on ${attempt.server}`,
    steps: ({ attempt, to, systemIdentifier, holders, endLsn }, view) =>
      buildStateUpdateSteps(
        commitMajorUpgrade(
          view.state,
          { systemIdentifier, ...buildNewTermSettings(view, attempt.server) },
          {
            systemIdentifier: view.state.systemIdentifier ?? '',
            holders,
            end: { timeline: view.state.timeline ?? 1, lsn: endLsn },
            hasDumps: hasDumpBackup(view),
          },
          view.situation.now,
        ),
        {
          summary: `start PostgreSQL ${to} on ${attempt.server}`,
          message: `starting PostgreSQL ${to} on ${attempt.server}; the old data is kept on ${holders.join(', ')}`,
        },
      ),
  }),
  rule<StartedTask>({
    id: 'major-upgrade-started',
    section: 'upgrade',
    about: 'Records the downtime and requests a backup once the new version acknowledges commits.',
    when: (view) => findResumed(view, 'starting'),
    because: ({ to }) => `PostgreSQL ${to} is running`,
    steps: (task, view) => {
      const { state, situation } = view;
      const { result, text } = measureDowntime(task.attempt.stoppedAt, view);
      const next = updateMajorUpgrade(state, { phase: 'upgraded', ...result });
      return buildStateUpdateSteps(requestUpgradeBackup(next, null, situation.now), {
        summary: 'update extensions and statistics, and take a backup',
        message: `PostgreSQL ${task.to} ${text}`,
      });
    },
  }),
  rule<readonly string[]>({
    id: 'major-upgrade-finished',
    section: 'upgrade',
    about: 'Records that the extensions and statistics have been updated.',
    when: (view) => {
      const task = findInPhase(view, 'upgraded');
      const finished = view.primary?.report?.majorUpgrade?.finished;
      if (task === null || task.warnings !== undefined) return null;
      return finished?.systemIdentifier === view.state.systemIdentifier ? finished.warnings : null;
    },
    because: () => 'the extensions and statistics have been updated',
    steps: (warnings, { state }) =>
      buildStateUpdateSteps(updateMajorUpgrade(state, { warnings }), {
        summary: 'record that the extensions and statistics are up to date',
        message: ['the extensions and statistics were updated', ...warnings].join('; '),
      }),
  }),
  rule<UndoRequest>({
    id: 'major-upgrade-undo-begin',
    section: 'upgrade',
    about: 'Records when the write downtime of an undo began.',
    when: (view) => {
      const undo = findInPhase(view, 'undoing')?.undo;
      return undo === undefined || undo.stoppedAt !== undefined ? null : undo;
    },
    because: ({ by }) => `${by} requested that the major upgrade be undone`,
    steps: (undo, { state, situation }) =>
      buildStateUpdateSteps(
        updateMajorUpgrade(state, { undo: { ...undo, stoppedAt: situation.now } }),
        {
          summary: 'stop all servers',
          message: 'stopping all servers to undo the major upgrade',
        },
      ),
  }),
  rule<StartedTask & { target: ServerView }>({
    id: 'major-upgrade-undo',
    section: 'upgrade',
    about: 'Makes a server with the old data the primary, once the new version has stopped.',
    when: (view) => {
      const task = findInPhase(view, 'undoing');
      const target = chooseUndoTarget(view);
      if (task === null || target === null) return null;
      return hasNewVersionStopped(task, view) ? { ...task, target } : null;
    },
    because: ({ target, from }) => `${target.name} has the data of PostgreSQL ${from}`,
    steps: ({ target: { name }, from, attempt }, view) =>
      buildStateUpdateSteps(
        commitUpgradeUndo(
          view.state,
          { primary: name, ...buildNewTermSettings(view, name) },
          { at: view.situation.now, hasDumps: hasDumpBackup(view) },
        ),
        {
          summary: `start PostgreSQL ${from} on ${name}`,
          message: `starting PostgreSQL ${from} on ${name}; writes since ${attempt.stoppedAt ?? 'the upgrade'} are discarded`,
        },
      ),
  }),
  rule<StartedTask>({
    id: 'major-upgrade-undo-cancel',
    section: 'upgrade',
    about: 'Restarts the new version if the old data became unavailable during an undo.',
    when: (view) => {
      const task = findInPhase(view, 'undoing');
      if (task === null || !hasReportGracePeriodElapsed(view)) return null;
      return chooseUndoTarget(view) === null && !isUndoTargetPending(view) ? task : null;
    },
    because: describeMissingUndoTarget,
    steps: (task, { state }) =>
      buildStateUpdateSteps(cancelUpgradeUndo(state), {
        summary: `continue with PostgreSQL ${task.to}`,
        message: `could not undo the major upgrade: ${describeMissingUndoTarget(task)}`,
      }),
  }),
  rule<StartedTask>({
    id: 'major-upgrade-undone',
    section: 'upgrade',
    about: 'Completes an undo and requests a backup once the old version accepts writes.',
    when: (view) => findResumed(view, 'reverting'),
    because: ({ from }) => `PostgreSQL ${from} is running`,
    steps: ({ undo, from }, view) => {
      const { state, situation } = view;
      const { result, text } = measureDowntime(undo?.stoppedAt, view);
      const next = updateMajorUpgrade(
        endUpgradeAttempt(state, `${undo?.by ?? 'a user'} undid it`),
        result,
      );
      return buildStateUpdateSteps(requestUpgradeBackup(next, null, situation.now), {
        summary: 'rejoin the standbys and take a backup',
        message: `the major upgrade was undone: PostgreSQL ${from} ${text}`,
      });
    },
  }),
  rule<StartedTask>({
    id: 'major-upgrade-await',
    section: 'upgrade',
    about:
      'The primary is stopped for a major upgrade or its undo. All other changes are deferred.',
    when: (view) => findInPhase(view, 'converting', 'aborting', 'undoing'),
    because: describeUpgrade,
    condition: { type: 'Ready', reason: 'MajorUpgrade' },
    blocks: true,
  }),
  rule<StartedTask>({
    id: 'major-upgrade-waits',
    section: 'upgrade',
    about: 'The primary is checking a major upgrade, or is starting after an upgrade or its undo.',
    when: (view) => findInPhase(view, 'preparing', 'starting', 'reverting'),
    because: describeUpgrade,
    condition: ({ phase }) =>
      phase === 'preparing'
        ? { type: 'UpToDate', reason: 'MajorUpgradeWaiting' }
        : { type: 'Ready', reason: 'MajorUpgrade' },
  }),
];
