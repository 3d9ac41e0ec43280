/** Rules that promote the new primary, which is the final phase of every role change. */
import { initialLeaseContract } from '../../availability/failover/contract';
import { describeForcedPromotion } from '../../availability/failover/forced-promotion';
import {
  buildPendingPromotion,
  isPromotionOverdue,
} from '../../availability/failover/pending-promotion';
import { type PostgresReport } from '../../model/protocol';
import { type WalPosition } from '../../postgres/replication-types';
import { usesSharedStorage } from '../../swarm/storage/shared-storage';
import { type ServerView, type ClusterView } from '../../model/situation';
import { findSubscriptionsAtRisk } from '../../availability/replication/lost-changes';
import { canAcknowledgeCommits } from '../../availability/replication/sync';
import {
  type ClusterState,
  type LastRoleChange,
  type PrimaryOverride,
  type RoleChange,
} from '../../model/state';
import { isSwitchoverRequiredForRestart } from '../../availability/restarts/order';
import {
  activePrimaryOverride,
  isSwitchoverDeclared,
} from '../../availability/membership/succession';
import { isSilentOrDown } from '../../availability/restarts/gate';
import { rule, type Rule } from './rule';
import { syncStateForNewPrimary } from '../../availability/replication/sync-candidates';
import { addAffectedSubscriptions } from '../transitions/losses';
import { isPrimaryNodeDown } from '../../availability/failover/primary-failure';
import { describeSyncSet } from '../../model/sync-sets';
import {
  recordWritesResumed,
  finishRoleChange,
  recordNewPrimary,
} from '../transitions/role-changes';

export interface ActiveRoleChange {
  readonly change: RoleChange;
  readonly from: ServerView | null;
  readonly to: ServerView | null;
  /** The time since the operator leader first observed the current phase. */
  readonly phaseAgeMs: number;
  /** Like `phaseAgeMs`, but restarts whenever a checkpoint on the old primary makes progress. */
  readonly stalledMs: number;
}

/** The role change in progress, if it is in the given phase. */
export function findRoleChangeInPhase(
  view: ClusterView,
  phase: RoleChange['phase'],
): ActiveRoleChange | null {
  const { change } = view.state;
  if (change?.phase !== phase) return null;
  const since = view.situation.observation.phaseSinceMs ?? view.nowMs;
  const byName = (name: string | null): ServerView | null =>
    view.servers.find((server) => server.name === name) ?? null;
  return {
    change,
    from: byName(change.from),
    to: byName(change.to),
    phaseAgeMs: view.nowMs - since,
    stalledMs: view.nowMs - (view.situation.observation.phaseProgressedAtMs ?? since),
  };
}

type StoppedReport = Extract<PostgresReport, { state: 'stopped' }>;

/**
 * Returns the old primary's report once it confirms that PostgreSQL was stopped for this role
 * change, and will therefore stay stopped.
 */
export function findConfirmedShutdownReport(
  from: ServerView | null,
  change: RoleChange,
): StoppedReport | null {
  const report = from?.report;
  if (
    report?.currentAssignment?.task !== 'stop' ||
    report.currentAssignment.rollCall !== change.id
  ) {
    return null;
  }
  if (change.phase === 'electing' && 'hasExited' in report.postgres) {
    return { state: 'stopped', control: null, standbySignal: false };
  }
  if (report.postgres.state !== 'stopped') return null;
  // A server that was running on a restored copy also counts as stopped, but the copy's final LSN
  // must be ignored.
  return report.restored === null ? report.postgres : { ...report.postgres, control: null };
}

/**
 * Returns the updated cluster state, in which `primary` becomes the primary and a new term starts.
 */
export function withNewPrimary(
  view: ClusterView,
  change: RoleChange,
  primary: string,
  start: WalPosition,
): ClusterState {
  const next = recordNewPrimary(view.state, change, {
    primary,
    contract: initialLeaseContract(view, primary),
    sync: syncStateForNewPrimary(view, primary),
    override: overrideFor(view, change, primary),
  });
  if (usesSharedStorage(view)) return next;
  return {
    ...next,
    sync: next.sync.wanted === null ? next.sync : { ...next.sync, isInitial: true },
    promotion: buildPendingPromotion(view, { ...change, to: primary }, start),
  };
}

/**
 * Builds the override that prevents the operator from switching back to the declared primary.
 * Returns null if the new primary is the declared primary, or takes over only for a rolling
 * restart.
 */
function overrideFor(
  view: ClusterView,
  change: RoleChange,
  primary: string,
): PrimaryOverride | null {
  const declared = view.spec.primary;
  if (primary === declared || isForRollout(view, change)) return null;
  const before = view.state.override;
  return {
    number: before?.declared === declared ? before.number + 1 : 1,
    declared,
    from: change.from,
    to: primary,
    reason: change.reason,
    at: view.situation.now,
  };
}

/**
 * Whether the switchover is only a temporary step in applying an edit. If so, the cluster switches
 * back to the declared primary afterwards. Returns false if an override is already active.
 */
const isForRollout = (view: ClusterView, { cause }: RoleChange): boolean =>
  cause === 'restart' &&
  activePrimaryOverride(view) === null &&
  (isSwitchoverRequiredForRestart(view.state) || isSwitchoverDeclared(view));

/**
 * Returns the write downtime so far. For a restore, the downtime is measured with the wall clock,
 * because the operator leader may have changed while the restore was waiting to be accepted.
 */
function writeDowntimeMs({ kind }: RoleChange, { state, situation }: ClusterView): number | null {
  if (kind !== 'restore') return situation.observation.writeGapMs;
  const stoppedAt = state.restore?.stoppedAt;
  return stoppedAt === undefined ? null : Date.parse(situation.now) - Date.parse(stoppedAt);
}

/** The total write downtime, including the wait for synchronous standbys after the promotion. */
function totalWriteDowntimeMs(
  { kind, writeGapMs, at }: LastRoleChange,
  { situation }: ClusterView,
): number | null {
  if (kind !== 'restore') return situation.observation.writeGapMs;
  return writeGapMs === null ? null : writeGapMs + Date.parse(situation.now) - Date.parse(at);
}

const downtimeSuffix = (ms: number | null): string =>
  ms === null ? '' : `, write downtime ${Math.round(ms)} ms`;

export const promotionRules: readonly Rule[] = [
  rule<ActiveRoleChange & { timeline: number }>({
    id: 'promotion-finish',
    about:
      'Completes the role change and records the write downtime once the new primary accepts writes.',
    when: (view) => {
      const found = findRoleChangeInPhase(view, 'promoting');
      const currentAssignment = found?.to?.report?.currentAssignment;
      const timeline = found?.to?.asPrimary?.timeline;
      return found === null || timeline === undefined || currentAssignment?.term !== view.state.term
        ? null
        : { ...found, timeline };
    },
    because: ({ change }) => `${change.to ?? ''} is accepting writes`,
    update: (found, view) => {
      const { change, timeline } = found;
      const { state, situation } = view;
      const isAnswered = canAcknowledgeCommits(state, situation.observation.reports);
      const result = {
        timeline,
        writeGapMs: writeDowntimeMs(change, view),
        ...(isAnswered ? {} : { areCommitsWaiting: true as const }),
        ...(change.isRoutine && change.from === view.spec.primary
          ? { isRoutine: true as const }
          : {}),
        at: situation.now,
      };
      const rest = isAnswered
        ? downtimeSuffix(result.writeGapMs)
        : `; commits are waiting for ${describeSyncSet(state.sync.wanted)}`;
      const term = state.term - 1;
      const atRisk =
        change.kind === 'failover'
          ? findSubscriptionsAtRisk(view, term, [found.from, found.to])
          : [];
      const next = finishRoleChange(addAffectedSubscriptions(state, term, atRisk), change, result);
      const loss = next.lastChange?.loss === 'unknown' ? '; data loss unknown' : '';
      return {
        next,
        summary: `record that ${change.to ?? ''} is the primary`,
        message: `${change.to ?? ''} is now the primary (previously ${change.from})${rest}${loss}`,
      };
    },
  }),
  rule<LastRoleChange>({
    id: 'promotion-answered',
    about:
      'Records the end of the write downtime once the synchronous standbys are streaming from the new primary.',
    when: ({ state, situation }) => {
      const { change, lastChange } = state;
      const isOpen = change === null && lastChange?.areCommitsWaiting === true;
      return isOpen && canAcknowledgeCommits(state, situation.observation.reports)
        ? lastChange
        : null;
    },
    because: ({ to }) => `${to} is acknowledging commits`,
    update: (last, view) => {
      const writeGapMs = totalWriteDowntimeMs(last, view);
      return {
        next: recordWritesResumed(view.state, writeGapMs),
        summary: `record that writes have resumed on ${last.to}`,
        message: `${last.to} is acknowledging commits again${downtimeSuffix(writeGapMs)}`,
      };
    },
  }),
];

/**
 * Rules that wait for a promotion to finish. They are evaluated after the failover rules, so that
 * the new primary can be replaced if it fails.
 */
export const promotionWaitRules: readonly Rule[] = [
  rule<ActiveRoleChange>({
    id: 'promotion-await',
    mayRestartMeanwhile: isSilentOrDown,
    about:
      'The new primary is being promoted. All other changes to the cluster are deferred until the promotion completes.',
    when: (view) => findRoleChangeInPhase(view, 'promoting'),
    because: ({ change, to }, view) => {
      const problem = to?.report?.problem;
      // Operators that are cut off take turns, and a turn can end before the promotion is overdue.
      const isBlocked = view.situation.observation.isCutOff === true && problem !== null;
      const needsAdvice = isBlocked || isPromotionOverdue(view) || isPrimaryNodeDown(view);
      return `${change.to ?? ''} is being promoted${problem == null ? '' : `; ${problem.message}`}${needsAdvice ? describeForcedPromotion(view) : ''}`;
    },
    condition: { type: 'Ready', reason: 'Promoting' },
    blocks: true,
  }),
];
