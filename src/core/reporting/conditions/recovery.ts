/** Condition checks for backups and recoverability. */
import { selectBestRecoveryWindow } from '../../backups/archive/window-report';
import { type RecoveryWindowReport } from '../../model/types/archive';
import { SCHEDULE_OVERDUE_THRESHOLD_MS } from '../../backups/health';
import { type Report } from '../../model/protocol';
import { findOffSiteProblem } from '../../backups/off-site/status';
import { type ClusterView } from '../../model/situation';
import {
  ARCHIVE_CONTENTS_MEASUREMENT,
  checkRunningServers,
  checkBackupListStaleness,
  requireFreshMeasurement,
} from '../../model/evidence';
import {
  createFailedResult,
  createInactiveResult,
  createPassedResult,
  createNotConfiguredResult,
  createUnknownResult,
  pickWorstResult,
  type ConditionCheck,
  type ConditionCheckResult,
} from '../../model/condition-result';
import { readableArchives, listUsableBackups } from '../../backups/usable';

export const checkBackupRecent: ConditionCheck = (view) => {
  const newest = listUsableBackups(view)
    .map(({ stoppedAt }) => stoppedAt)
    .toSorted()
    .at(-1);
  if (view.spec.backup.schedules.every(({ suspend }) => suspend)) {
    const manual = newest === undefined ? '' : `; the newest backup finished at ${newest}`;
    return createNotConfiguredResult(`no backup schedule is active${manual}`);
  }
  if (newest !== undefined) {
    return createPassedResult(
      `the newest backup finished at ${newest}, and no scheduled backup is overdue`,
    );
  }
  if (view.state.lastBackup === null) return AWAITING_BACKUP;
  return (
    checkRunningServers(view, checkBackupListStaleness) ??
    createUnknownResult(
      'NoBackup',
      `no server has a usable backup; ${describeBackupRemedy(view.state)}`,
    )
  );
};

const describeBackupRemedy = ({ backup, cluster }: ClusterView['state']): string =>
  backup === null ? `run pgswarm backup ${cluster}` : 'a backup is in progress';

const AWAITING_BACKUP = createInactiveResult(
  'AwaitingFirstRun',
  'no scheduled backup has completed yet',
);

export const checkRecoveryWindow: ConditionCheck = (view) => {
  const damaged = view.primary?.report?.archive?.damagedSegment;
  if (damaged !== undefined) {
    const message = `WAL segment ${damaged} is damaged or missing, and no server has an intact copy, so later commits cannot be restored without a new backup; ${describeBackupRemedy(view.state)}`;
    return createFailedResult('WalMissing', message);
  }
  const best = evaluateBestArchive(view);
  return best.kind === 'failed'
    ? best
    : (pickWorstResult(readableArchives(view).map(checkUnrepairedGap)) ?? best);
};

function checkUnrepairedGap({ server, archive }: Report): ConditionCheckResult | null {
  if (archive?.missingFile === undefined) return null;
  const message = `could not repair a gap in the archive on ${server}: WAL file ${archive.missingFile} is missing or damaged`;
  return createFailedResult('ArchiveIncomplete', message);
}

/**
 * Evaluates the archive with the best recovery window. One complete archive is sufficient, even if
 * other servers are unavailable.
 */
function evaluateBestArchive(view: ClusterView): ConditionCheckResult {
  const best = selectBestRecoveryWindow(
    readableArchives(view).flatMap(({ archive }) => archive?.window ?? []),
  );
  if (best !== null && (best.points !== null || best.isDisturbed)) {
    return evaluateWindow(view, best);
  }
  return (
    checkRunningServers(view, (report) =>
      requireFreshMeasurement(report, ARCHIVE_CONTENTS_MEASUREMENT, report.archive?.window),
    ) ?? withoutBaseBackup(view)
  );
}

function evaluateWindow(
  { primary, state }: ClusterView,
  window: RecoveryWindowReport,
): ConditionCheckResult {
  const { isDisturbed, because } = window;
  const gap = `the recovery window is incomplete: ${because ?? 'WAL is missing'}`;
  if (isDisturbed) return createFailedResult('WalMissing', gap);
  // WAL that is missing only from the end of the recovery window may simply not have been archived
  // yet.
  if (because !== null) return createUnknownResult('WalMissing', gap);
  const timeline = primary?.asPrimary?.timeline ?? state.timeline;
  return timeline !== null && window.timeline < timeline
    ? createUnknownResult(
        'WalMissing',
        `no archive contains WAL from the current timeline (${timeline})`,
      )
    : createPassedResult('the cluster can be restored to any point since the oldest backup');
}

function withoutBaseBackup({ spec, state }: ClusterView): ConditionCheckResult {
  const schedules = spec.backup.schedules.filter(
    ({ suspend, method }) => !suspend && method !== 'dump',
  );
  if (schedules.length === 0) {
    return createNotConfiguredResult('no base backup exists, and none is scheduled');
  }
  const hasRun = schedules.some(({ name }) => state.schedules[name]?.last != null);
  return hasRun && state.lastBackup !== null
    ? createUnknownResult(
        'NoBackup',
        `no server has a usable base backup; ${describeBackupRemedy(state)}`,
      )
    : AWAITING_BACKUP;
}

/**
 * Checks the restore drill condition. Failed drills are not handled here, because the
 * `drill-failed` rule reports them.
 */
export const checkRestoreDrill: ConditionCheck = ({
  spec,
  state: { lastDrill, drillSchedule },
  situation,
}) => {
  const passed = lastDrill === null ? null : `the last restore drill passed at ${lastDrill.at}`;
  if (spec.backup.drill?.schedule == null) {
    return createNotConfiguredResult(
      `no restore drill is scheduled${passed === null ? '' : `; ${passed}`}`,
    );
  }
  const dueAt = drillSchedule?.nextDueAt ?? situation.now;
  if (Date.parse(situation.now) - Date.parse(dueAt) >= SCHEDULE_OVERDUE_THRESHOLD_MS) {
    return createFailedResult(
      'DrillOverdue',
      `the restore drill scheduled for ${dueAt} has not started`,
    );
  }
  return passed === null
    ? createInactiveResult('AwaitingFirstRun', 'no restore drill has completed yet')
    : createPassedResult(passed);
};

export const checkOffSiteCopy: ConditionCheck = (view) => {
  if (view.spec.archive.remote === undefined) {
    return createNotConfiguredResult('no off-site copy is configured');
  }
  const problem = findOffSiteProblem(view);
  if (problem === null) return createPassedResult('the off-site copy is restorable and up to date');
  const { reason, because } = problem;
  return 'isUnknown' in problem
    ? createUnknownResult(reason, because)
    : createFailedResult(reason, because);
};
