/**
 * Evaluates the rule table, whose sections are ordered by safety. The first rule that returns steps
 * determines the decision. If none does, the first waiting rule is reported, and if no rule
 * matches, the cluster is steady. A blocking rule prevents later rules from acting, but not from
 * being evaluated for conditions (`collectRuleFindings`).
 */
import { describeCommit } from './git/source';
import { type ReconcileStep } from '../model/steps';
import { createInitialClusterState } from '../model/state';
import { type ClusterSnapshot, type ClusterView, type ServerView } from '../model/situation';
import { buildClusterView } from './build-view';
import { adoptDefaultDurability } from '../availability/replication/default-durability';
import { isDown } from '../availability/restarts/gate';
import { type Rule } from './rules/rule';
import { archiveRules } from './rules/archive';
import { backupRules } from './rules/backup';
import { bootstrapRules } from './rules/bootstrap';
import { collationRules } from './rules/collations';
import { configurationRules } from './rules/configuration';
import { leaseContractRules } from './rules/contract';
import { certificateRules } from './rules/certificates';
import { databaseRules } from './rules/databases';
import { deletionRules } from './rules/deletion';
import { failoverEligibilityRules } from './rules/eligibility';
import { endpointRules } from './rules/endpoints';
import { failoverRules } from './rules/failover';
import { keyRotationRules } from './rules/keys';
import { dumpLoadRules } from './rules/load';
import { dataLossRules } from './rules/losses';
import { maintenanceRules } from './rules/maintenance';
import { swarmObjectRules } from './rules/objects';
import { promotionRules, promotionWaitRules } from './rules/promotion';
import { backupScheduleRules } from './rules/schedules';
import { diskHealthRules } from './rules/disk-health';
import { diskSpaceRules } from './rules/disk-space';
import { safetyRules } from './rules/safety';
import { serverRules } from './rules/servers';
import { sharedStorageRules } from './rules/shared-storage';
import { storageRules } from './rules/storage';
import { imageRules } from './rules/image';
import { drillScheduleRules } from './rules/drill-schedule';
import { scratchRestoreRules } from './rules/scratch-restores';
import { switchoverRequestRules } from './rules/request';
import { requestExpiryRules } from './rules/request-expiry';
import { disasterRecoveryRules } from './rules/recovery';
import { retentionRules } from './rules/retention';
import { restoreRules } from './rules/restore';
import { switchoverRules } from './rules/switchover';
import {
  isWaitingInVain,
  synchronousReplicationRules,
  syncOverrideRules,
} from './rules/synchronous';
import { appendClusterEvent } from './transitions/roles';
import { rollbackRules, RULES_ALLOWED_DURING_ROLLBACK } from './rules/rollback';
import { importRules, importWaitRules } from './rules/import';
import { imageCheckRules } from './rules/image-checks';
import { majorUpgradeRules } from './rules/major-upgrade';
import { pendingMajorUpgradeRules } from './rules/major-upgrade-pending';
import { membershipRules, pendingMembershipRules } from './rules/membership';
import { strayTimelineRules } from './rules/stray-timeline';
import { type FailedCondition } from '../model/condition-result';

/** All rules, in evaluation order. */
export const RULES: readonly Rule[] = [
  ...deletionRules,
  ...rollbackRules,
  ...safetyRules,
  ...majorUpgradeRules,
  ...importRules,
  ...restoreRules,
  ...sharedStorageRules,
  ...syncOverrideRules,
  ...promotionRules,
  ...requestExpiryRules,
  ...failoverRules,
  ...promotionWaitRules,
  ...failoverEligibilityRules,
  ...switchoverRules,
  ...leaseContractRules,
  ...synchronousReplicationRules,
  ...dataLossRules,
  ...membershipRules,
  ...imageRules,
  ...imageCheckRules,
  ...storageRules,
  ...swarmObjectRules,
  ...disasterRecoveryRules,
  ...keyRotationRules,
  ...bootstrapRules,
  ...importWaitRules,
  ...configurationRules,
  ...maintenanceRules,
  ...diskHealthRules,
  ...serverRules,
  ...certificateRules,
  ...databaseRules,
  ...endpointRules,
  ...collationRules,
  ...strayTimelineRules,
  ...archiveRules,
  ...diskSpaceRules,
  ...backupScheduleRules,
  ...backupRules,
  ...retentionRules,
  ...scratchRestoreRules,
  ...drillScheduleRules,
  ...dumpLoadRules,
  ...switchoverRequestRules,
  ...pendingMajorUpgradeRules,
  ...pendingMembershipRules,
];

export interface Decision {
  /** The ID of the rule that made the decision, or `steady` if no rule matched. */
  readonly rule: string;
  readonly because: string;
  /** The steps to apply, in order; empty if the decision is to wait. */
  readonly steps: readonly ReconcileStep[];
  /** The results of rules that matched but took no action, in evaluation order. */
  readonly findings: readonly RuleFinding[];
}

export interface RuleFinding {
  readonly rule: string;
  readonly because: string;
  readonly condition: FailedCondition | null;
}

/**
 * Decides the next action. The function is pure: the same snapshot always yields the same decision.
 */
export function decide(situation: ClusterSnapshot): Decision {
  const { state } = situation;
  return state === null ? registerCluster(situation) : decideOn(buildClusterView(situation, state));
}

/** Returns the decision to create the state record of a new cluster. */
function registerCluster(situation: ClusterSnapshot): Decision {
  const { record, newUid, leaderEpoch } = situation;
  const { image } = situation;
  const first = {
    ...adoptDefaultDurability(createInitialClusterState(record.spec.cluster, newUid, leaderEpoch)),
    image,
    imageEpoch: leaderEpoch,
  };
  const view = buildClusterView(situation, first);
  const because = `cluster ${view.spec.cluster} is new and has no state record yet`;
  if (situation.record.deletion !== null) {
    return { rule: 'delete-records', because, steps: removeRecordsSteps(view), findings: [] };
  }
  const { source } = record;
  const by = source.kind === 'git' ? ` (${describeCommit(source.commit)})` : '';
  const event = { at: situation.now, rule: 'declare', message: `the cluster was declared${by}` };
  const next = appendClusterEvent(first, event);
  const summary = `register the cluster ${view.spec.cluster}`;
  return { rule: 'declare', because, steps: [{ kind: 'record', next, summary }], findings: [] };
}

const removeRecordsSteps = (view: ClusterView): readonly ReconcileStep[] => [
  { kind: 'forget', cluster: view.spec.cluster },
];

function decideOn(view: ClusterView): Decision {
  const { paused } = view.state;
  const decision = evaluate(view);
  if (paused === null || decision.steps.length > 0) return decision;
  const pendingSuffix = decision.rule === 'steady' ? '' : `; pending: ${decision.because}`;
  const because = `reconciliation was paused by ${paused.by} at ${paused.since}${pendingSuffix}`;
  return { ...decision, rule: 'paused', because };
}

const isRollbackRule = (id: string): boolean => rollbackRules.some((rule) => rule.id === id);

/**
 * A cutover must end, because neither the source nor the cluster accepts clients until it does. A
 * pause does not stop the work that a server has begun, so its result is recorded too. Nor does it
 * stop commits, so a broken guarantee must be withdrawn while the primary can still report it, and
 * commits must not keep waiting for a standby that they can do without. The servers keep deleting
 * expired backups, so the policy in effect must be on record before an edit.
 */
const mayActWhilePaused = (id: string, view: ClusterView): boolean =>
  (id === 'sync-change' && isWaitingInVain(view)) ||
  (id === 'retention-record' && view.state.retention === undefined) ||
  ['cutover-found', 'cutover-revert', 'cutover-end'].includes(id) ||
  ['load-end', 'backup-end', 'rehearsal-end', 'sync-overridden'].includes(id) ||
  isRollbackRule(id);

function applicableRules({ situation, state }: ClusterView): readonly Rule[] {
  if (situation.record.deletion !== null) return deletionRules;
  if (state.rollback === undefined) return RULES;
  return RULES.filter(({ id }) => isRollbackRule(id) || RULES_ALLOWED_DURING_ROLLBACK.includes(id));
}

/** These blocking rules can wait indefinitely for a server whose service is missing or misplaced. */
const WAITS_FOR_SERVERS = ['failover-await', 'promotion-await', 'major-upgrade-await'];
const REPAIR_RULES = swarmObjectRules.filter(({ id }) =>
  ['network-create', 'secrets-create', 'services-create', 'service-update'].includes(id),
);

/**
 * Finds steps that let a server start. A server that is reporting is stopped only if it cannot run
 * PostgreSQL during a role change, because a major upgrade works while PostgreSQL is stopped.
 */
function findServiceRepair(view: ClusterView, waiting: string): Omit<Decision, 'findings'> | null {
  if (view.state.paused !== null) return null;
  const mayStop = (server: ServerView): boolean =>
    server.report === null || (waiting !== 'major-upgrade-await' && isDown(server, view));
  const stopsServer = (step: ReconcileStep): boolean =>
    step.kind === 'update-service' &&
    view.servers.some((server) => server.name === step.service.server && !mayStop(server));
  for (const { id, evaluate } of REPAIR_RULES) {
    const outcome = evaluate(view);
    if (outcome === null || outcome.steps.some(stopsServer)) continue;
    return { rule: id, because: outcome.because, steps: outcome.steps };
  }
  return null;
}

/**
 * Evaluates the rules. If the cluster is paused, problems are still reported, but the only rules
 * that may act are those that handle a rollback, end a cutover or record a result.
 */
function evaluate(view: ClusterView): Decision {
  const rules = applicableRules(view);
  const findings: RuleFinding[] = [];
  for (const { id, evaluate } of rules) {
    const outcome = evaluate(view);
    if (outcome === null) continue;
    const { because, steps, condition, blocks } = outcome;
    if (steps.length > 0 && (view.state.paused === null || mayActWhilePaused(id, view))) {
      return { rule: id, because, steps, findings };
    }
    findings.push({ rule: id, because, condition });
    if (!blocks) continue;
    const repair = WAITS_FOR_SERVERS.includes(id) ? findServiceRepair(view, id) : null;
    if (repair !== null) return { ...repair, findings };
    break;
  }
  const [first] = findings;
  return first === undefined
    ? { rule: 'steady', because: 'the cluster matches its spec', steps: [], findings }
    : { rule: first.rule, because: first.because, steps: [], findings };
}

/**
 * Collects the results of all matching rules that affect a condition, including rules that `decide`
 * did not reach. This is a separate function because `decide` must return as quickly as possible
 * during a failover.
 */
export function collectRuleFindings(
  view: ClusterView,
  decision: Decision | null,
): readonly RuleFinding[] {
  const isDeleting = view.situation.record.deletion !== null;
  const wasReached = (id: string): boolean =>
    decision?.findings.some(({ rule }) => rule === id) === true;
  return applicableRules(view).flatMap((rule) => {
    // Deletion and failover rules assume that the preceding rules did not match. A result such as
    // "no server can take over" is therefore valid only if `decide` reached that rule.
    const isOrdered = isDeleting || failoverRules.includes(rule);
    if (!rule.raisesCondition || (isOrdered && !wasReached(rule.id))) return [];
    const outcome = rule.evaluate(view);
    return outcome === null
      ? []
      : [{ rule: rule.id, because: outcome.because, condition: outcome.condition }];
  });
}
