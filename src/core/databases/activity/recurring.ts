/** Finds problems that show only over time: in the server log, or across several samples. */
import { type ActivityFinding } from '../../model/protocol';

export interface Occurrence {
  readonly atMs: number;
  readonly message: string;
}

/** This many occurrences make a problem. Older ones need not be kept. */
export const OCCURRENCES_UNTIL_REPORTED = 3;
const MINUTE_MS = 60_000;
/** Longer than the interval at which a standby that has lost its connection returns. */
const COMMIT_WAIT_MAX_MS = 9000;

/** Returns the latest occurrence if enough fell into `withinMs`, and it is less than `forMs` old. */
function findRecurrence(
  occurrences: readonly Occurrence[],
  nowMs: number,
  { withinMs, forMs }: { readonly withinMs: number; readonly forMs: number },
): Occurrence | null {
  const [first, last] = [occurrences.at(-OCCURRENCES_UNTIL_REPORTED), occurrences.at(-1)];
  if (first === undefined || last === undefined) return null;
  return last.atMs - first.atMs <= withinMs && nowMs - last.atMs < forMs ? last : null;
}

export function findRepeatedCrashes(
  crashes: readonly Occurrence[],
  nowMs: number,
): ActivityFinding | null {
  const last = findRecurrence(crashes, nowMs, { withinMs: 5 * MINUTE_MS, forMs: 2 * MINUTE_MS });
  if (last === null) return null;
  const message = `PostgreSQL has crashed repeatedly within five minutes. The last time, it ${last.message}`;
  return { type: 'ClientsServed', reason: 'RepeatedCrashes', message };
}

const DATA_FILE = /\b(base\/\d+|global\/|pg_tblspc\/)/;

export function findFailingSessions(
  role: string,
  failures: readonly Occurrence[],
  nowMs: number,
): ActivityFinding | null {
  const last = findRecurrence(failures, nowMs, { withinMs: MINUTE_MS, forMs: MINUTE_MS / 2 });
  if (last === null) return null;
  const remedy = DATA_FILE.test(last.message)
    ? 'A file on this server is missing or damaged. Promote another server, and reclone this one'
    : 'Check the settings of the role and the database, and any login trigger';
  const message = `PostgreSQL keeps refusing or ending the sessions of ${role}: ${last.message}. ${remedy}`;
  return { type: 'ClientsServed', reason: 'SessionsFailing', message };
}

/** `waitedMs` is the time for which the samples have shown the same commit. */
export const findWaitingCommits = (waitedMs: number): ActivityFinding | null =>
  waitedMs < COMMIT_WAIT_MAX_MS
    ? null
    : {
        type: 'ClientsServed',
        reason: 'CommitsWaiting',
        message:
          'no synchronous standby is confirming commits; check the standbys and their network',
      };
