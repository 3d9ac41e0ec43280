/**
 * Evaluates cron expressions in the schedule's time zone. If a daylight saving transition skips a
 * scheduled time, the job runs right after the transition. If a transition repeats a scheduled
 * time, the job runs only once.
 */
import { Cron } from 'croner';
import { type ScheduleSpec } from './spec/spec';

export type CronSchedule = Pick<ScheduleSpec, 'schedule' | 'timeZone'>;

export interface DueCronRuns {
  /** The most recent time at which the schedule was due, in ISO 8601. */
  readonly at: string;
  /** The number of scheduled runs that have become due. */
  readonly count: number;
}

/**
 * The date from which validation searches for a schedule's first occurrence. It is the start of a
 * leap year, because a schedule for February 29 might otherwise not match for up to eight years.
 */
const VALIDATION_START_DATE = '2000-01-01T00:00:00.000Z';
const FIELDS = 5;
/** The maximum count that `countDueCronRuns` returns. */
export const MAX_COUNTED_CRON_RUNS = 1000;

/** Returns an error message if the cron expression is invalid, or null if it is valid. */
export function validateCronExpression(schedule: string): string | null {
  const fields = schedule.trim().split(/\s+/).length;
  if (!schedule.startsWith('@') && fields !== FIELDS) {
    return `expected ${FIELDS} fields (minute, hour, day of month, month, day of week), but found ${fields}`;
  }
  try {
    return nextCronOccurrence({ schedule, timeZone: 'UTC' }, VALIDATION_START_DATE) === null
      ? 'the cron expression does not match any date'
      : null;
  } catch (error) {
    return (error as Error).message.replace(/^Cron\w+: /, '');
  }
}

export function isTimeZone(name: string): boolean {
  try {
    return new Intl.DateTimeFormat('en', { timeZone: name }).format(0) !== '';
  } catch {
    return false;
  }
}

/** Returns the first scheduled time later than `after`, or null if there is none. */
export const nextCronOccurrence = (time: CronSchedule, after: string): string | null =>
  parseCron(time).nextRun(new Date(after))?.toISOString() ?? null;

/** Counts the occurrences from `first` to `now`. Returns null if `first` is in the future. */
export function countDueCronRuns(
  time: CronSchedule,
  first: string,
  now: string,
): DueCronRuns | null {
  if (Date.parse(first) > Date.parse(now)) return null;
  const cron = parseCron(time);
  const until = new Date(now);
  let at = new Date(first);
  for (let count = 1; count < MAX_COUNTED_CRON_RUNS; count += 1) {
    const next = cron.nextRun(at);
    if (next === null || next > until) return { at: at.toISOString(), count };
    at = next;
  }
  return { at: at.toISOString(), count: MAX_COUNTED_CRON_RUNS };
}

const parseCron = ({ schedule, timeZone }: CronSchedule): Cron =>
  new Cron(schedule, { timezone: timeZone, mode: '5-part', paused: true });
