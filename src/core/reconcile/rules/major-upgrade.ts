/** Rules that perform or undo a major upgrade. The phases are described in `model/types/major-upgrade.ts`. */
import {
  chooseUndoTarget,
  describeMissingUndoTarget,
  isUndoTargetPending,
  findUpgradeBlocker,
  hasDumpBackup,
} from '../../migration/major-upgrade/readiness';
import { describeUpgrade } from '../../migration/major-upgrade/status';
import { type UndoRequest } from '../../model/types/major-upgrade';
import { hasReportGracePeriodElapsed, type ServerView } from '../../model/situation';
import {
  cancelUpgradeUndo,
  commitMajorUpgrade,
  commitUpgradeUndo,
  endUpgradeAttempt,
  requestUpgradeBackup,
  updateMajorUpgrade,
} from '../transitions/major-upgrade';
import { truncate } from '../../base/truncate';
import { rule, type Rule } from './rule';
import {
  describeIncompleteUndoCopy,
  isMakingUndoCopies,
  isReplayPending,
} from '../../migration/major-upgrade/linking';
import {
  type StartedTask,
  STANDBY_TIMEOUT_MS,
  findInPhase,
  findPrimaryFault,
  isPrimaryWritable,
  findResumed,
  measureDowntime,
  msSinceStop,
  buildNewTermSettings,
  type Conversion,
  findConversion,
  findAttemptFailure,
  hasNewVersionStopped,
} from '../../migration/major-upgrade/progress';

export const majorUpgradeRules: readonly Rule[] = [
  rule<StartedTask & { failure: string }>({
    id: 'major-upgrade-abort',
    about: 'Abandons a major upgrade that failed before the new version was started.',
    when: (view) => {
      const task = findInPhase(view, 'preparing', 'converting');
      const failure = task === null ? null : findAttemptFailure(task, view);
      return task === null || failure === null ? null : { ...task, failure: truncate(failure) };
    },
    because: ({ failure }) => failure,
    update: ({ phase, failure, from }, { state }) => ({
      next:
        phase === 'preparing'
          ? endUpgradeAttempt(state, failure)
          : updateMajorUpgrade(state, { phase: 'aborting', failure }),
      summary: `continue with PostgreSQL ${from}`,
      message: `the major upgrade was abandoned: ${failure}`,
    }),
  }),
  rule<StartedTask>({
    id: 'major-upgrade-aborted',
    about: 'Ends an abandoned upgrade once the primary is running again or needs a failover.',
    when: (view) => {
      const task = findInPhase(view, 'aborting');
      if (task === null) return null;
      const isBroken = (view.primary?.report?.problem ?? findPrimaryFault(view)) !== null;
      return isPrimaryWritable(view) || isBroken ? task : null;
    },
    because: () => 'the major upgrade was abandoned',
    update: ({ failure = '', from }, { state }) => ({
      next: endUpgradeAttempt(state, failure),
      summary: 'resume normal operation',
      message: `the cluster continues with PostgreSQL ${from}`,
    }),
  }),
  rule<StartedTask>({
    id: 'major-upgrade-copied',
    about: 'Runs `pg_upgrade --check` once every server has copied its data for an undo.',
    when: (view) => {
      const task = findInPhase(view, 'preparing');
      return task !== null && isMakingUndoCopies(task) && describeIncompleteUndoCopy(view) === null
        ? task
        : null;
    },
    because: () => 'the undo copies are complete',
    update: ({ attempt }, { state, situation }) => ({
      next: updateMajorUpgrade(state, { attempt: { ...attempt, copiedAt: situation.now } }),
      summary: `run pg_upgrade --check on ${attempt.server}`,
      message: 'the servers have copied their data for an undo of the major upgrade',
    }),
  }),
  rule<StartedTask>({
    id: 'major-upgrade-stop',
    about: 'Pauses the clients and stops the primary once `pg_upgrade --check` has passed.',
    when: (view) => {
      const task = findInPhase(view, 'preparing');
      const attempt = view.primary?.report?.majorUpgrade?.attempt;
      if (task === null || attempt?.id !== task.attempt.id || attempt.problem !== null) return null;
      return findUpgradeBlocker(view, task) === null ? task : null;
    },
    because: ({ attempt, to }) => `${attempt.server} can be upgraded to PostgreSQL ${to}`,
    update: ({ attempt }, { state, situation }) => ({
      next: updateMajorUpgrade(state, {
        phase: 'converting',
        attempt: { ...attempt, stoppedAt: situation.now },
      }),
      summary: `stop ${attempt.server} and run pg_upgrade --${attempt.method}`,
      message: `stopping ${attempt.server} to run pg_upgrade --${attempt.method}`,
    }),
  }),
  rule<StartedTask & Conversion>({
    id: 'major-upgrade-commit',
    about: 'Starts the new version once pg_upgrade has succeeded and the old data is safe.',
    when: (view) => {
      const task = findInPhase(view, 'converting');
      const conversion = task === null ? null : findConversion(task, view);
      if (task === null || conversion === null) return null;
      if (
        isReplayPending(view, conversion.endLsn) &&
        msSinceStop(task, view) <= STANDBY_TIMEOUT_MS
      ) {
        return null;
      }
      return conversion.holders.length > 0 ? { ...task, ...conversion } : null;
    },
    because: ({ attempt }) => `pg_upgrade succeeded on ${attempt.server}`,
    update: ({ attempt, to, systemIdentifier, holders, endLsn }, view) => ({
      next: commitMajorUpgrade(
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
      summary: `start PostgreSQL ${to} on ${attempt.server}`,
      message: `starting PostgreSQL ${to} on ${attempt.server}; the old data is kept on ${holders.join(', ')}`,
    }),
  }),
  rule<StartedTask>({
    id: 'major-upgrade-started',
    about: 'Records the downtime and requests a backup once the new version acknowledges commits.',
    when: (view) => findResumed(view, 'starting'),
    because: ({ to }) => `PostgreSQL ${to} is running`,
    update: (task, view) => {
      const { state, situation } = view;
      const { result, text } = measureDowntime(task.attempt.stoppedAt, view);
      const next = updateMajorUpgrade(state, { phase: 'upgraded', ...result });
      return {
        next: requestUpgradeBackup(next, null, situation.now),
        summary: 'update extensions and statistics, and take a backup',
        message: `PostgreSQL ${task.to} ${text}`,
      };
    },
  }),
  rule<readonly string[]>({
    id: 'major-upgrade-finished',
    about: 'Records that the extensions and statistics have been updated.',
    when: (view) => {
      const task = findInPhase(view, 'upgraded');
      const finished = view.primary?.report?.majorUpgrade?.finished;
      if (task === null || task.warnings !== undefined) return null;
      return finished?.systemIdentifier === view.state.systemIdentifier ? finished.warnings : null;
    },
    because: () => 'the extensions and statistics have been updated',
    update: (warnings, { state }) => ({
      next: updateMajorUpgrade(state, { warnings }),
      summary: 'record that the extensions and statistics are up to date',
      message:
        warnings.length === 0
          ? 'the extensions and statistics were updated'
          : `updating the extensions and statistics ended with warnings: ${warnings.join('; ')}`,
    }),
  }),
  rule<UndoRequest>({
    id: 'major-upgrade-undo-begin',
    about: 'Records when the write downtime of an undo began.',
    when: (view) => {
      const undo = findInPhase(view, 'undoing')?.undo;
      return undo === undefined || undo.stoppedAt !== undefined ? null : undo;
    },
    because: ({ by }) => `${by} requested that the major upgrade be undone`,
    update: (undo, { state, situation }) => ({
      next: updateMajorUpgrade(state, { undo: { ...undo, stoppedAt: situation.now } }),
      summary: 'stop all servers',
      message: 'stopping all servers to undo the major upgrade',
    }),
  }),
  rule<StartedTask & { target: ServerView }>({
    id: 'major-upgrade-undo',
    about: 'Makes a server with the old data the primary, once the new version has stopped.',
    when: (view) => {
      const task = findInPhase(view, 'undoing');
      const target = chooseUndoTarget(view);
      if (task === null || target === null) return null;
      // An earlier report may be the last one of a server that has just failed.
      if (target.report?.currentAssignment?.rollCall !== task.undo?.id) return null;
      return hasNewVersionStopped(task, view) ? { ...task, target } : null;
    },
    because: ({ target, from }) => `${target.name} has the data of PostgreSQL ${from}`,
    update: ({ target: { name }, from, attempt }, view) => ({
      next: commitUpgradeUndo(
        view.state,
        { primary: name, ...buildNewTermSettings(view, name) },
        { at: view.situation.now, hasDumps: hasDumpBackup(view) },
      ),
      summary: `start PostgreSQL ${from} on ${name}`,
      message: `starting PostgreSQL ${from} on ${name}; writes since ${attempt.stoppedAt ?? 'the upgrade'} are discarded`,
    }),
  }),
  rule<StartedTask>({
    id: 'major-upgrade-undo-cancel',
    about: 'Restarts the new version if the old data became unavailable during an undo.',
    when: (view) => {
      const task = findInPhase(view, 'undoing');
      if (task === null || !hasReportGracePeriodElapsed(view)) return null;
      return chooseUndoTarget(view) === null && !isUndoTargetPending(view) ? task : null;
    },
    because: describeMissingUndoTarget,
    update: (task, { state }) => ({
      next: cancelUpgradeUndo(state),
      summary: `continue with PostgreSQL ${task.to}`,
      message: `could not undo the major upgrade: ${describeMissingUndoTarget(task)}`,
    }),
  }),
  rule<StartedTask>({
    id: 'major-upgrade-undone',
    about: 'Completes an undo and requests a backup once the old version accepts writes.',
    when: (view) => findResumed(view, 'reverting'),
    because: ({ from }) => `PostgreSQL ${from} is running`,
    update: ({ undo, from }, view) => {
      const { state, situation } = view;
      const { result, text } = measureDowntime(undo?.stoppedAt, view);
      const next = updateMajorUpgrade(
        endUpgradeAttempt(state, `${undo?.by ?? 'a user'} undid it`),
        result,
      );
      return {
        next: requestUpgradeBackup(next, null, situation.now),
        summary: 'rejoin the standbys and take a backup',
        message: `the major upgrade was undone: PostgreSQL ${from} ${text}`,
      };
    },
  }),
  rule<StartedTask>({
    id: 'major-upgrade-await',
    // A server that reports is left alone, because an upgrade works while PostgreSQL is stopped.
    mayRestartMeanwhile: ({ report }) => report === null,
    about:
      'The primary is stopped for a major upgrade or its undo. All other changes are deferred.',
    when: (view) => findInPhase(view, 'converting', 'aborting', 'undoing'),
    because: describeUpgrade,
    condition: { type: 'Ready', reason: 'MajorUpgrade' },
    blocks: true,
  }),
  rule<StartedTask>({
    id: 'major-upgrade-waits',
    about: 'The primary is checking a major upgrade, or is starting after an upgrade or its undo.',
    when: (view) => findInPhase(view, 'preparing', 'starting', 'reverting'),
    because: describeUpgrade,
    condition: ({ phase }) =>
      phase === 'preparing'
        ? { type: 'UpToDate', reason: 'MajorUpgradeWaiting' }
        : { type: 'Ready', reason: 'MajorUpgrade' },
  }),
];
