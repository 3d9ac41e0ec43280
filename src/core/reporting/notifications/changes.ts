/** Compares a cluster's status with what has already been announced, and lists what is new. */
import { PROCESS_STOPPED_REASON } from '../../databases/activity/hang';
import { getConditionSummary } from '../conditions/summaries';
import { AWAITING_EVIDENCE_REASON } from '../conditions/tracking';
import { SERVER_UNAVAILABLE_REASON, type ConditionType } from '../../model/condition-result';
import { type ClusterStatus, type Condition } from '../status';
import { SERVER_JOINING_REASON } from '../../availability/restarts/planned-work';
import { isUpgradePending } from '../../migration/major-upgrade/status';
import { type Reason } from '../../base/reasons';
import { trackFailovers } from './failovers';
import { runbookOf, type Announced, type Notification } from './types';

export interface Changes {
  readonly announced: Announced;
  readonly notifications: readonly Notification[];
}

const MINUTE_MS = 60_000;
const DEFAULT_DELAY_MS = 2 * MINUTE_MS;
/** How long a condition must be False. Routine work and automatic recovery end sooner. */
const DELAYS_MS: Readonly<Partial<Record<ConditionType, number>>> = {
  Ready: MINUTE_MS / 2,
  ClientsServed: MINUTE_MS,
  ServersReady: 5 * MINUTE_MS,
  OffSiteCopy: 5 * MINUTE_MS,
  ObjectsReady: 10 * MINUTE_MS,
  RecoveryWindow: 15 * MINUTE_MS,
  UpToDate: 30 * MINUTE_MS,
  SourceFollowed: 30 * MINUTE_MS,
  PrimaryAsDeclared: 60 * MINUTE_MS,
};

const INCONCLUSIVE_REASONS: readonly Reason[] = [
  SERVER_UNAVAILABLE_REASON,
  AWAITING_EVIDENCE_REASON,
  SERVER_JOINING_REASON,
];

/** `before` is undefined for a cluster that is seen for the first time, whose past is not announced. */
export function findChanges(
  before: Announced | undefined,
  status: ClusterStatus,
  now: string,
): Changes {
  const { due: notifications, ...failovers } = trackFailovers(before, status, now);
  const topics = [
    ...listTopics(status),
    { ...MANAGEMENT, verdict: 'well', message: 'the operator leader manages the cluster' } as const,
  ];
  const { problems, due } = trackTopics(before, topics, { cluster: status.cluster, now });
  return {
    announced: { problems, ...failovers },
    notifications: [...notifications, ...due],
  };
}

/** Announces a cluster whose status stays unknown, and keeps what is known about it. */
export function findChangesWithoutStatus(
  before: Announced | undefined,
  cluster: string,
  now: string,
): Changes {
  const { problems, due } = trackTopics(before, [MANAGEMENT], { cluster, now });
  return {
    announced: {
      ...(before ?? { events: [], isUnseen: true }),
      problems: { ...before?.problems, ...problems },
    },
    notifications: due,
  };
}

const MANAGEMENT: Topic = {
  name: 'management',
  verdict: 'failing',
  delayMs: MINUTE_MS,
  summary: 'the cluster is not managed',
  recovery: 'the cluster is managed again',
  message:
    'the cluster has no failover, because its records are missing or unreadable. Run: pgswarm doctor',
  runbook: runbookOf('OperatorLeader'),
};

function trackTopics(
  before: Announced | undefined,
  topics: readonly Topic[],
  { cluster, now }: { readonly cluster: string; readonly now: string },
): { readonly problems: Announced['problems']; readonly due: readonly Notification[] } {
  const problems: Record<string, Announced['problems'][string]> = {};
  const due: Notification[] = [];
  for (const topic of topics) {
    const known = before?.problems[topic.name];
    if (known?.isSent === true) {
      if (topic.verdict !== 'well') problems[topic.name] = known;
      else due.push(describe('recovery', topic, { ...known, cluster, now }));
    } else if (topic.verdict === 'failing') {
      const since = known?.since ?? now;
      const isSent = Date.parse(now) - Date.parse(since) >= topic.delayMs;
      problems[topic.name] = { since, isSent };
      if (isSent) due.push(describe('problem', topic, { since, cluster, now }));
    }
  }
  return { problems, due };
}

/** Something whose failure and recovery are announced. */
interface Topic {
  readonly name: string;
  readonly verdict: 'well' | 'failing' | 'unknown';
  readonly delayMs: number;
  readonly summary: string;
  readonly recovery: string;
  readonly message: string;
  readonly runbook: string;
}

interface WarningTopic extends Pick<Topic, 'name' | 'summary' | 'recovery'> {
  readonly reasons: readonly Reason[];
}

/** The causes of these warnings may be deliberate, so they are announced but do not stop the heartbeat. */
const WARNING_TOPICS: readonly WarningTopic[] = [
  {
    name: 'logins',
    reasons: ['LoginBlocked', 'DatabaseClosed'],
    summary: 'logins are refused',
    recovery: 'logins are allowed again',
  },
  {
    name: 'processes',
    reasons: [PROCESS_STOPPED_REASON],
    summary: 'a PostgreSQL process is stopped',
    recovery: 'no PostgreSQL process is stopped',
  },
];

const FAILOVER_TOPIC = 'failover-readiness';

export const hasAnnouncedProblem = ({ problems }: Announced): boolean =>
  Object.entries(problems).some(
    ([name, { isSent }]) =>
      isSent && name !== FAILOVER_TOPIC && WARNING_TOPICS.every((topic) => topic.name !== name),
  );

function listTopics(status: ClusterStatus): readonly Topic[] {
  // A server behind a failing link only seems to be down, so the remedies for that would be risky.
  const overlay = status.warnings.find(({ reason }) => reason === 'OverlayFailing');
  const topics = status.conditions.map((condition) => ({
    name: condition.type,
    verdict: judge(condition, status),
    delayMs: DELAYS_MS[condition.type] ?? DEFAULT_DELAY_MS,
    summary: getConditionSummary(condition),
    recovery: `${condition.type} has recovered`,
    message:
      overlay === undefined || condition.status === 'True'
        ? condition.message
        : `${overlay.message} Repair the network first. ${condition.message}`,
    runbook: runbookOf(condition.type),
  }));
  const clients = topics.find(({ name }) => name === 'ClientsServed');
  if (clients === undefined) return topics;
  const warned = WARNING_TOPICS.map(({ reasons, ...texts }): Topic => {
    const warning = status.warnings.find(({ reason }) => reasons.includes(reason));
    if (warning !== undefined && clients.verdict !== 'unknown') {
      return { ...clients, ...texts, verdict: 'failing', message: warning.message };
    }
    return { ...clients, ...texts, verdict: clients.verdict === 'well' ? 'well' : 'unknown' };
  });
  return [...topics, ...warned, buildFailoverTopic(status, topics)];
}

/** Without a primary, `Ready` says why no standby takes over. */
function buildFailoverTopic({ warnings }: ClusterStatus, topics: readonly Topic[]): Topic {
  const warning = warnings.find(({ reason }) => reason === 'FailoverUnavailable');
  const isReady = topics.some(({ name, verdict }) => name === 'Ready' && verdict === 'well');
  const verdict = warning === undefined ? 'well' : 'failing';
  return {
    name: FAILOVER_TOPIC,
    verdict: isReady ? verdict : 'unknown',
    delayMs: 10 * MINUTE_MS,
    summary: 'automatic failover is unavailable',
    recovery: 'automatic failover is no longer blocked',
    message: warning?.message ?? 'the cause has ended',
    runbook: runbookOf('ServersReady'),
  };
}

/** An unavailable server makes many conditions False, but only `Ready` or `ServersReady` announce it. */
function judge({ status, reason }: Condition, { phase }: ClusterStatus): Topic['verdict'] {
  if (phase === 'Creating' || phase === 'Deleting') return 'unknown';
  if (INCONCLUSIVE_REASONS.includes(reason)) return 'unknown';
  return status === 'True' || isUpgradePending(reason) ? 'well' : 'failing';
}

function describe(
  kind: 'problem' | 'recovery',
  { name: type, summary, recovery, message, runbook }: Topic,
  {
    since,
    cluster,
    now,
  }: { readonly since: string; readonly cluster: string; readonly now: string },
): Notification {
  const isProblem = kind === 'problem';
  return {
    id: `${cluster}/${type}/${since}/${kind}`,
    kind,
    cluster,
    at: isProblem ? since : now,
    summary: isProblem ? summary : recovery,
    message,
    runbook: isProblem ? runbook : null,
  };
}
