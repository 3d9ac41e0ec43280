/**
 * Rules for scheduled backups. Each schedule's next run time is stored in the state record, so the
 * backup is still taken if there is no operator leader at the scheduled time. A single backup
 * makes up for all missed runs.
 */
import { countDueCronRuns, nextCronOccurrence, type DueCronRuns } from '../../model/cron';
import { type ScheduleFailure } from '../../model/types/backup';
import { type ClusterView } from '../../model/situation';
import { type ScheduleSpec } from '../../model/spec/spec';
import { type ClusterState, type ScheduleState } from '../../model/state';
import { describeTaskWait, chooseTaskServer } from '../task-servers';
import { rule, type Rule } from './rule';
import { findOperationBlocker } from '../../availability/operations/active';
import { formatCount } from '../../base/plural';
import { buildBackupRequest } from '../../backups/backup';
import { recordTaskRequest } from '../transitions/tasks';

type Schedules = ClusterState['schedules'];

interface DueSchedule {
  readonly spec: ScheduleSpec;
  readonly followed: ScheduleState;
  /** When the schedule became due. */
  readonly since: string;
}

export const backupScheduleRules: readonly Rule[] = [
  rule<Schedules>({
    id: 'schedules-follow',
    about:
      'Records new, changed, suspended or removed backup schedules. Runs that were due before the change are skipped.',
    when: (view) => {
      const { state } = view;
      if (state.primary === null) return null;
      const { schedules } = state;
      const declared = view.spec.backup.schedules.filter(({ suspend }) => !suspend);
      const isFollowed =
        declaredScheduleFailures(view).length === state.scheduleFailures.length &&
        declared.length === Object.keys(schedules).length &&
        declared.every((each) => isSame(each, schedules[each.name]));
      return isFollowed ? null : desiredSchedules(declared, view);
    },
    because: (schedules) => `the backup schedules have changed: ${describe(schedules)}`,
    update: (schedules, view) => ({
      next: { ...view.state, schedules, scheduleFailures: declaredScheduleFailures(view) },
      summary: 'update the backup schedules',
      message: `backup schedules updated: ${describe(schedules)}`,
    }),
  }),
  rule<DueSchedule>({
    id: 'schedule-due',
    about:
      'Requests a scheduled backup when it is due, provided that a server is available and no operation conflicts with it. A single backup makes up for all missed runs.',
    when: (view) => {
      const due = findDueSchedules(view).find(({ spec }) => chooseTaskServer(view, spec) !== null);
      if (due === undefined || view.state.backup !== null) return null;
      return findOperationBlocker(view, 'backup') === null ? due : null;
    },
    because: ({ spec, since }) => `a backup for schedule ${spec.name} has been due since ${since}`,
    update: ({ spec, followed, since }, view) => {
      const { now } = view.situation;
      const due = countDueCronRuns(spec, since, now) ?? { at: since, count: 1 };
      const { name, method, server } = spec;
      const incremental = spec.incremental && !needsNewChain(view);
      const origin = { by: `schedule ${name}`, at: now, schedule: name };
      const request = buildBackupRequest({ method, incremental, server, ...origin });
      const next = {
        ...followed,
        nextDueAt: nextCronOccurrence(spec, now),
        last: { dueAt: due.at, at: now },
      };
      const schedules = { ...view.state.schedules, [name]: next };
      return {
        next: recordTaskRequest({ ...view.state, schedules }, request),
        summary: `request a ${method} backup for schedule ${name}`,
        message: `schedule ${name} requested a ${method} backup: ${describeDueRuns(due, since)}`,
      };
    },
  }),
  rule<DueSchedule>({
    id: 'schedule-waits',
    about: 'A scheduled backup is due, but no server is available to take it.',
    when: (view) => (view.state.backup === null ? (findDueSchedules(view)[0] ?? null) : null),
    because: ({ spec, since }, view) =>
      `a backup for schedule ${spec.name} has been due since ${since} and is waiting ${describeTaskWait(view, 'backup', spec)}`,
  }),
];

/** A little less than a week, so that a daily schedule starts its chains on the same weekday. */
const MAX_CHAIN_AGE_MS = (7 * 24 - 1) * 60 * 60_000;

/** Without full backups, a chain of incremental ones would grow forever and never expire. */
function needsNewChain(view: ClusterView): boolean {
  const hasFullSchedule = view.spec.backup.schedules.some(
    (each) => each.method === 'base' && !each.incremental && !each.suspend,
  );
  if (hasFullSchedule) return false;
  const backups = view.servers.flatMap(({ lastReport }) => lastReport?.backups ?? []);
  const startTimes = backups
    .filter(({ method, parent }) => method === 'base' && parent === null)
    .map(({ startedAt }) => Date.parse(startedAt));
  const limitMs = Date.parse(view.situation.now) - MAX_CHAIN_AGE_MS;
  // The full backup may be too old for the reports.
  return backups.length > 0 && startTimes.every((ms) => ms < limitMs);
}

/** Returns the recorded backup failures for the schedules that are still in the spec. */
const declaredScheduleFailures = ({ spec, state }: ClusterView): readonly ScheduleFailure[] =>
  state.scheduleFailures.filter(({ schedule }) =>
    spec.backup.schedules.some(({ name }) => name === schedule),
  );

/** The schedules that are due, in spec order. */
function findDueSchedules({ spec, state, situation }: ClusterView): readonly DueSchedule[] {
  const nowMs = Date.parse(situation.now);
  return spec.backup.schedules.flatMap((each) => {
    const followed = state.schedules[each.name];
    const since = followed?.nextDueAt ?? null;
    if (followed === undefined || since === null || Date.parse(since) > nowMs) return [];
    return [{ spec: each, followed, since }];
  });
}

function desiredSchedules(
  declared: readonly ScheduleSpec[],
  { state, situation }: ClusterView,
): Schedules {
  return Object.fromEntries(
    declared.map((each) => {
      const before = state.schedules[each.name];
      if (before !== undefined && isSame(each, before)) return [each.name, before];
      const { schedule, timeZone } = each;
      const nextDueAt = nextCronOccurrence(each, situation.now);
      return [each.name, { schedule, timeZone, nextDueAt, last: before?.last ?? null }];
    }),
  );
}

const isSame = (declared: ScheduleSpec, followed: ScheduleState | undefined): boolean =>
  followed?.schedule === declared.schedule && followed.timeZone === declared.timeZone;

const describe = (schedules: Schedules): string =>
  Object.entries(schedules)
    .map(([name, { nextDueAt }]) => `${name}, next run ${nextDueAt ?? 'not scheduled'}`)
    .join('; ') || 'no schedule is active';

const describeDueRuns = ({ at, count }: DueCronRuns, since: string): string =>
  count === 1
    ? `due at ${at}`
    : `due at ${at}, with ${formatCount(count - 1, 'missed run')} since ${since}`;
