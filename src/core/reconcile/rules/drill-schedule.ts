/**
 * Rules for scheduled restore drills. As with backups, a single run makes up for all missed runs.
 */
import { type CronSchedule, nextCronOccurrence } from '../../model/cron';
import { buildScratchRestoreRequest } from '../../backups/restore/scratch-restore';
import { type ClusterView } from '../../model/situation';
import { type ScheduleState } from '../../model/state';
import { chooseTaskServer } from '../task-servers';
import { rule, type Rule } from './rule';
import { findOperationBlocker } from '../../availability/operations/active';
import { recordTaskRequest } from '../transitions/tasks';

interface ScheduleChange {
  readonly schedule: ScheduleState | null;
}

export const drillScheduleRules: readonly Rule[] = [
  rule<ScheduleChange>({
    id: 'drill-schedule',
    about:
      'Records a new, changed or removed restore drill schedule. Runs that were due before the change are skipped.',
    when: (view) => {
      const { primary, drillSchedule: before } = view.state;
      const wanted = desiredSchedule(view);
      const isSame = wanted?.schedule === before?.schedule && wanted?.timeZone === before?.timeZone;
      if (primary === null || isSame) return null;
      if (wanted === null) return { schedule: null };
      const nextDueAt = nextCronOccurrence(wanted, view.situation.now);
      return { schedule: { ...wanted, nextDueAt, last: null } };
    },
    because: (followed) => `the restore drill schedule has changed: ${describe(followed)}`,
    update: (followed, view) => ({
      next: { ...view.state, drillSchedule: followed.schedule },
      summary: 'update the restore drill schedule',
      message: `restore drill schedule updated: ${describe(followed)}`,
    }),
  }),
  rule<ScheduleState>({
    id: 'drill-due',
    about:
      'Requests a scheduled restore drill when it is due, provided that a server is available and no operation conflicts with it.',
    when: (view) => {
      const { drillSchedule: followed, scratchRestore } = view.state;
      const dueAt = followed?.nextDueAt ?? null;
      if (followed === null || dueAt === null) return null;
      if (scratchRestore !== null || Date.parse(dueAt) > Date.parse(view.situation.now)) {
        return null;
      }
      if (findOperationBlocker(view, 'drill') !== null) return null;
      return chooseTaskServer(view, { server: serverOf(view) }) === null ? null : followed;
    },
    because: ({ nextDueAt }) => `a restore drill has been due since ${nextDueAt ?? ''}`,
    update: (followed, view) => {
      const { now } = view.situation;
      const { nextDueAt } = followed;
      const isRemote = view.spec.backup.drill?.remote === true;
      const origin = { by: 'the drill schedule', at: now };
      const request = buildScratchRestoreRequest({ server: serverOf(view), isRemote, ...origin });
      const drillSchedule = {
        ...followed,
        nextDueAt: nextCronOccurrence(followed, now),
        last: { dueAt: nextDueAt ?? now, at: now },
      };
      return {
        next: recordTaskRequest({ ...view.state, drillSchedule }, request),
        summary: 'request a restore drill',
        message: `requested the restore drill scheduled for ${nextDueAt ?? ''}`,
      };
    },
  }),
];

function desiredSchedule({ spec }: ClusterView): CronSchedule | null {
  const { schedule = null, timeZone = 'UTC' } = spec.backup.drill ?? {};
  return schedule === null ? null : { schedule, timeZone };
}

const serverOf = ({ spec }: ClusterView): string | null => spec.backup.drill?.server ?? null;

const describe = ({ schedule }: ScheduleChange): string =>
  schedule === null
    ? 'no drills are scheduled'
    : `next run ${schedule.nextDueAt ?? 'not scheduled'}`;
