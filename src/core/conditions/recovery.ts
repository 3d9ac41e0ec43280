/** Conditions on backups and on the ability to restore them. */
import { bestWindow, type WindowReport } from '../archive/window-report';
import { OVERDUE_AFTER_MS } from '../backup/recent';
import { type BackupSummary } from '../backup/task';
import { type Report } from '../protocol';
import { offSiteTrouble } from '../remote/status';
import { type View } from '../situation';
import {
  ARCHIVE_CONTENTS,
  checkRunningServers,
  isFresh,
  backupListStaleness,
  unlessMeasured,
} from './evidence';
import {
  failed,
  inactive,
  met,
  notConfigured,
  unknown,
  worstOf,
  type Check,
  type Verdict,
} from './verdict';

/** Reports of servers that have recently read their archive volume. */
const readableArchives = ({ servers }: View): readonly Report[] =>
  servers
    .flatMap(({ report }) => report ?? [])
    .filter((report) => isFresh(report, ARCHIVE_CONTENTS));

/** Returns the backups that are known to exist and are neither damaged nor unverified. */
export const usableBackups = (view: View): readonly BackupSummary[] =>
  readableArchives(view)
    .filter((report) => backupListStaleness(report) === null)
    .flatMap(({ backups }) => backups)
    .filter(
      ({ verification, isUnverified }) => verification?.problem == null && isUnverified !== true,
    );

export const backupRecent: Check = (view) => {
  const newest = usableBackups(view)
    .map(({ stoppedAt }) => stoppedAt)
    .toSorted()
    .at(-1);
  if (view.spec.backup.schedules.every(({ suspend }) => suspend)) {
    const manual = newest === undefined ? '' : `; the newest backup finished at ${newest}`;
    return notConfigured(`no backup schedule is active${manual}`);
  }
  if (newest !== undefined) return met(`the newest backup finished at ${newest}; none is overdue`);
  if (view.state.lastBackup === null) return AWAITING_BACKUP;
  return (
    checkRunningServers(view, backupListStaleness) ??
    unknown('NoBackup', `no server has a usable backup; run pgswarm backup ${view.spec.cluster}`)
  );
};

const AWAITING_BACKUP = inactive('AwaitingFirstRun', 'no scheduled backup has completed yet');

export const recoveryWindow: Check = (view) => {
  const best = judgeBestArchive(view);
  return best.kind === 'failed' ? best : (worstOf(readableArchives(view).map(lastingGap)) ?? best);
};

function lastingGap({ server, archive }: Report): Verdict | null {
  if (archive?.missingFile === undefined) return null;
  const message = `the archive of ${server} has a gap that could not be repaired: WAL file ${archive.missingFile} is missing or damaged`;
  return failed('ArchiveIncomplete', message);
}

/** One complete archive is sufficient, even if other servers are unavailable. */
function judgeBestArchive(view: View): Verdict {
  const best = bestWindow(readableArchives(view).flatMap(({ archive }) => archive?.window ?? []));
  if (best !== null && (best.points !== null || best.isDisturbed)) return judgeWindow(view, best);
  return (
    checkRunningServers(view, (report) =>
      unlessMeasured(report, ARCHIVE_CONTENTS, report.archive?.window),
    ) ?? withoutBaseBackup(view)
  );
}

function judgeWindow({ primary, state }: View, window: WindowReport): Verdict {
  const { isDisturbed, because } = window;
  const gap = `the recovery window is incomplete: ${because ?? 'WAL is missing'}`;
  if (isDisturbed) return failed('WalMissing', gap);
  // WAL that is missing only at the end may be about to be archived.
  if (because !== null) return unknown('WalMissing', gap);
  const timeline = primary?.asPrimary?.timeline ?? state.timeline;
  return timeline !== null && window.timeline < timeline
    ? unknown('WalMissing', `no archive reaches the current timeline ${timeline}`)
    : met('every point since the oldest backup can be restored');
}

function withoutBaseBackup({ spec, state }: View): Verdict {
  const schedules = spec.backup.schedules.filter(
    ({ suspend, method }) => !suspend && method !== 'dump',
  );
  if (schedules.length === 0) return notConfigured('no base backup exists or is scheduled');
  const hasRun = schedules.some(({ name }) => state.schedules[name]?.last != null);
  return hasRun && state.lastBackup !== null
    ? unknown('NoBackup', `no server has a usable base backup; run pgswarm backup ${spec.cluster}`)
    : AWAITING_BACKUP;
}

/** A failed drill is reported by the `drill-failed` rule, so this check does not handle it. */
export const restoreDrill: Check = ({ spec, state: { lastDrill, drillSchedule }, situation }) => {
  const passed = lastDrill === null ? null : `the last restore drill passed at ${lastDrill.at}`;
  if (spec.backup.drill?.schedule == null) {
    return notConfigured(`no restore drill is scheduled${passed === null ? '' : `; ${passed}`}`);
  }
  const dueAt = drillSchedule?.nextDueAt ?? situation.now;
  if (Date.parse(situation.now) - Date.parse(dueAt) >= OVERDUE_AFTER_MS) {
    return failed('DrillOverdue', `the restore drill scheduled for ${dueAt} has not started`);
  }
  return passed === null
    ? inactive('AwaitingFirstRun', 'no restore drill has completed yet')
    : met(passed);
};

export const offSiteCopy: Check = (view) => {
  if (view.spec.archive.remote === undefined) {
    return notConfigured('no off-site copy is configured');
  }
  const trouble = offSiteTrouble(view);
  if (trouble === null) return met('the off-site copy is restorable and up to date');
  const { reason, because } = trouble;
  if (!('isUnknown' in trouble)) return failed(reason, because);
  return reason === 'ServersTooOld' ? inactive('NotReported', because) : unknown(reason, because);
};
