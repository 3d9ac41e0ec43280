/**
 * Predicts the operator's actions by running `decide` against a simulated cluster (`model.ts`)
 * until nothing changes. A plan therefore contains only decisions that the operator itself would
 * make.
 */
import { withoutImageChecks } from '../../swarm/services/image-checks';
import { decide, type Decision } from '../decide';
import { simulateInstances, simulateStep } from './model';
import { buildSwitchoverWarnings } from '../../availability/replication/subscribers';
import { INITIAL_REPORT_GRACE_MS, type ClusterSnapshot } from '../../model/situation';
import { buildClusterView } from '../build-view';
import { type LastRoleChange } from '../../model/state';
import { describeSteps } from '../../model/steps';
import { describeUpgradeImpact } from '../../migration/major-upgrade/status';
import { describeBlockedCommits } from '../../availability/restarts/rollout';

export interface ReconciliationPlan {
  readonly lines: readonly ReconciliationPlanStep[];
  /** The last simulated decision: either `steady`, or a rule that is still waiting. */
  readonly end: Decision;
  /** The expected write downtime; null if writes are not interrupted. */
  readonly writeGap: string | null;
  /** Warnings about side effects, such as unlogged tables that will not survive a switchover. */
  readonly leftBehind: readonly string[];
}

export interface ReconciliationPlanStep {
  /** The rule that produced this step; null for an action taken by an instance manager. */
  readonly rule: string | null;
  readonly text: string;
}

/** The simulation is assumed to be in an infinite loop if it exceeds this many rounds. */
const ROUNDS_MAX = 1000;

/**
 * The typical switchover downtime, taken from benchmarks. It is shown if no downtime was measured
 * during the cluster's latest role change.
 */
const SWITCHOVER_GAP = 'about 0.4 s (measured: 0.3 to 1.8 s; no transaction is lost)';
const IN_PLACE_GAP = 'the duration of a PostgreSQL restart';
const RESTART_GAP = "about 10 s (Swarm replaces the primary's container)";
const STANDBY_GAP = 'about 10 s each time that commits wait for a synchronous standby to restart';

export function planReconciliation(situation: ClusterSnapshot): ReconciliationPlan {
  const lines: ReconciliationPlanStep[] = [];
  const pauses = new Set<string>();
  let now = withoutGracePeriod(withoutImageChecks(situation));
  for (let round = 0; round < ROUNDS_MAX; round += 1) {
    const decision = decide(now);
    for (const text of describeSteps(decision.steps)) lines.push({ rule: decision.rule, text });
    for (const step of decision.steps) {
      if (step.kind === 'update-service' && step.service.isEndpoint !== true) {
        for (const pause of describePause(now, step.service.server, RESTART_GAP)) pauses.add(pause);
      }
      now = simulateStep(now, step);
    }
    const acted = simulateInstances(now);
    for (const { server, text, isRestart } of acted.actions) {
      for (const pause of isRestart ? describePause(now, server, IN_PLACE_GAP) : []) {
        pauses.add(pause);
      }
      // Omit an action that the preceding step already describes.
      const preceding = [lines.at(-1), lines.findLast(({ rule }) => rule !== null)];
      const isDescribed = preceding.some((line) => line?.text === text);
      if (text !== null && !isDescribed) lines.push({ rule: null, text });
    }
    now = acted.situation;
    const isForgotten = decision.steps.some(({ kind }) => kind === 'forget');
    const isIdle = decision.steps.length === 0 && acted.actions.length === 0;
    if (isIdle || isForgotten) {
      const writeGap = estimateWriteDowntime(lines, [...pauses], situation);
      const lost = includesSwitchover(lines)
        ? describeMissingObjects(situation, now.state?.primary)
        : [];
      return withUpgradeImpact({ lines, end: decision, writeGap, leftBehind: lost }, now);
    }
  }
  throw new Error(
    `could not compute a plan: the simulation did not reach a stable state (last step: ${lines.at(-1)?.text ?? 'none'})`,
  );
}

/** No time passes in the model, so a new leader would otherwise wait for reports that it already has. */
function withoutGracePeriod(situation: ClusterSnapshot): ClusterSnapshot {
  const { state, observation } = situation;
  if (state === null) return situation;
  const view = buildClusterView(situation, state);
  const isComplete = view.servers.every(
    ({ service, report }) => service === null || report !== null,
  );
  const leadingSinceMs = Math.min(
    observation.leadingSinceMs,
    view.nowMs - INITIAL_REPORT_GRACE_MS - 1,
  );
  return isComplete ? { ...situation, observation: { ...observation, leadingSinceMs } } : situation;
}

/** The model does not run pg_upgrade, so the plan describes a pending upgrade separately. */
function withUpgradeImpact(plan: ReconciliationPlan, after: ClusterSnapshot): ReconciliationPlan {
  if (after.state?.majorUpgrade?.phase !== 'pending') return plan;
  const { downtime, warnings } = describeUpgradeImpact(buildClusterView(after, after.state));
  return {
    ...plan,
    writeGap: plan.writeGap === null ? downtime : `${plan.writeGap}; later, ${downtime}`,
    leftBehind: [...plan.leftBehind, ...warnings],
  };
}

const includesSwitchover = (lines: readonly ReconciliationPlanStep[]): boolean =>
  lines.some(({ rule }) => rule === 'switchover-stop');

/**
 * Describes the objects that will not survive the planned switchover. If the plan switches back to
 * the original primary, as in a rolling restart, a standby is checked in place of the final
 * primary.
 */
function describeMissingObjects(
  situation: ClusterSnapshot,
  successor: string | null | undefined,
): readonly string[] {
  if (situation.state === null) return [];
  const view = buildClusterView(situation, situation.state);
  const others = view.servers.filter(({ name }) => name !== view.state.primary);
  const target = others.find(({ name }) => name === successor) ?? others[0];
  return buildSwitchoverWarnings(view, target?.name ?? '');
}

/** Describes the write downtime that restarting a server causes, if any. */
function describePause(
  situation: ClusterSnapshot,
  server: string,
  ofPrimary: string,
): readonly string[] {
  if (situation.state === null) return [];
  if (server === situation.state.primary) return [ofPrimary];
  const isAwaited = describeBlockedCommits(buildClusterView(situation, situation.state), server);
  return isAwaited === null ? [] : [STANDBY_GAP];
}

function estimateWriteDowntime(
  lines: readonly ReconciliationPlanStep[],
  pauses: readonly string[],
  { state }: ClusterSnapshot,
): string | null {
  const count = lines.filter(({ rule }) => rule === 'switchover-stop').length;
  const times = count > 1 ? `, ${count} times` : '';
  const switchovers = count === 0 ? [] : [estimateSwitchoverDowntime(state?.lastChange) + times];
  return [...switchovers, ...pauses].join('; and ') || null;
}

function estimateSwitchoverDowntime(last: LastRoleChange | null | undefined): string {
  const gapMs = last?.kind === 'switchover' ? last.writeGapMs : null;
  return gapMs == null
    ? SWITCHOVER_GAP
    : `about ${Math.round(gapMs)} ms, based on the last switchover (no transaction is lost)`;
}
