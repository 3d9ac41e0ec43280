/** Compares a cluster's status with what has already been announced, and lists what is new. */
import { getConditionSummary } from '../conditions/summaries';
import { AWAITING_EVIDENCE_REASON } from '../conditions/tracking';
import { SERVER_UNAVAILABLE_REASON } from '../conditions/verdict';
import { type ConditionType } from '../rules/rule';
import { formatSize } from '../spec/quantities';
import { type DataLoss } from '../state';
import { type ClusterStatus, type Condition } from '../status';
import { SERVER_JOINING_REASON } from '../servers/planned-work';

export interface Notification {
  /** The same for every delivery of this notification. */
  readonly id: string;
  readonly kind: 'problem' | 'recovery' | 'failover' | 'data-loss' | 'test';
  /** Null in a test. */
  readonly cluster: string | null;
  readonly at: string;
  readonly summary: string;
  readonly message: string;
  readonly runbook: string | null;
}

export interface Announced {
  /** The conditions that are False, by type. `isSent` is set once they have lasted long enough. */
  readonly problems: Readonly<Record<string, { readonly since: string; readonly isSent: boolean }>>;
  /** The IDs of the failover and the losses that the last status contained. */
  readonly events: readonly string[];
}

export interface Changes {
  readonly announced: Announced;
  readonly notifications: readonly Notification[];
}

const MINUTE_MS = 60_000;
const DEFAULT_DELAY_MS = 2 * MINUTE_MS;
/** How long a condition must be False. Routine work and automatic recovery end sooner. */
const DELAYS_MS: Readonly<Partial<Record<ConditionType, number>>> = {
  Ready: MINUTE_MS / 2,
  ServersReady: 5 * MINUTE_MS,
  OffSiteCopy: 5 * MINUTE_MS,
  ObjectsReady: 10 * MINUTE_MS,
  RecoveryWindow: 15 * MINUTE_MS,
  UpToDate: 30 * MINUTE_MS,
  SourceFollowed: 30 * MINUTE_MS,
  PrimaryAsDeclared: 60 * MINUTE_MS,
};

const INCONCLUSIVE_REASONS = [
  SERVER_UNAVAILABLE_REASON,
  AWAITING_EVIDENCE_REASON,
  SERVER_JOINING_REASON,
];

const runbookOf = (name: string): string => `docs/runbooks/${name}.md`;

/** `before` is undefined for a cluster that is seen for the first time, whose past is not announced. */
export function findChanges(
  before: Announced | undefined,
  status: ClusterStatus,
  now: string,
): Changes {
  const events = [...listFailovers(status), ...listLosses(status)];
  const notifications = events.filter(({ id }) => before?.events.includes(id) === false);
  const problems: Record<string, Announced['problems'][string]> = {};
  for (const condition of status.conditions) {
    const known = before?.problems[condition.type];
    const verdict = judge(condition, status);
    if (known?.isSent === true) {
      if (verdict !== 'well') problems[condition.type] = known;
      else notifications.push(describe('recovery', condition, { ...known, status, now }));
    } else if (verdict === 'failing') {
      const since = known?.since ?? now;
      const delayMs = DELAYS_MS[condition.type] ?? DEFAULT_DELAY_MS;
      const isSent = Date.parse(now) - Date.parse(since) >= delayMs;
      problems[condition.type] = { since, isSent };
      if (isSent) notifications.push(describe('problem', condition, { since, status, now }));
    }
  }
  return { announced: { problems, events: events.map(({ id }) => id) }, notifications };
}

/** An unavailable server makes many conditions False, but only `Ready` or `ServersReady` announce it. */
function judge(
  { status, reason }: Condition,
  { phase }: ClusterStatus,
): 'well' | 'failing' | 'unknown' {
  if (phase === 'Creating' || phase === 'Deleting') return 'unknown';
  if (INCONCLUSIVE_REASONS.includes(reason)) return 'unknown';
  return status === 'True' ? 'well' : 'failing';
}

function describe(
  kind: 'problem' | 'recovery',
  condition: Condition,
  {
    since,
    status,
    now,
  }: { readonly since: string; readonly status: ClusterStatus; readonly now: string },
): Notification {
  const { type, message } = condition;
  const isProblem = kind === 'problem';
  return {
    id: `${status.cluster}/${type}/${since}/${kind}`,
    kind,
    cluster: status.cluster,
    at: isProblem ? since : now,
    summary: isProblem ? getConditionSummary(condition) : `${type} has recovered`,
    message,
    runbook: isProblem ? runbookOf(type) : null,
  };
}

function listFailovers({ cluster, lastChange }: ClusterStatus): readonly Notification[] {
  if (lastChange?.kind !== 'failover') return [];
  const { from, to, at } = lastChange;
  return [
    {
      ...{ id: `${cluster}/failover/${at}`, kind: 'failover', cluster, at },
      summary: `failover from ${from ?? 'the primary'} to ${to}`,
      message: `for the cause, run: pgswarm events ${cluster}`,
      runbook: runbookOf('PrimaryAsDeclared'),
    },
  ];
}

const listLosses = ({ cluster, losses }: ClusterStatus): readonly Notification[] =>
  losses
    .filter(
      ({ isUnacknowledged, measured }) =>
        isUnacknowledged !== true &&
        (measured?.transactions !== 0 || measured.isIncomplete === true),
    )
    .map((loss) => ({
      id: `${cluster}/loss/${loss.at}/${loss.measured === null ? 'estimated' : 'measured'}`,
      ...{ kind: 'data-loss', cluster, at: loss.at },
      summary: `a failover ${loss.measured === null ? 'may have lost' : 'lost'} data`,
      message: describeLoss(loss),
      runbook: runbookOf('DataLost'),
    }));

function describeLoss({ server, measured, estimatedBytes }: DataLoss): string {
  if (measured !== null) {
    const bound = measured.isIncomplete === true ? 'at least ' : '';
    return `transactions that only ${server} had: ${bound}${measured.transactions}`;
  }
  const estimate =
    estimatedBytes === null || estimatedBytes === 0
      ? ''
      : `, and is estimated at ${formatSize(estimatedBytes)} of WAL`;
  return `the loss is measured when ${server} returns${estimate}`;
}
