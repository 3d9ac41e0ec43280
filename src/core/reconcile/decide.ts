/**
 * Evaluates the rule table, whose order `rules/order.ts` explains. The first rule that returns steps
 * determines the decision. If none does, the first waiting rule is reported, and if no rule
 * matches, the cluster is steady. A blocking rule prevents later rules from acting, but not from
 * being evaluated for conditions (`collectRuleFindings`).
 */
import { describeCommit } from './git/source';
import { type ReconcileStep } from '../model/steps';
import { createInitialClusterState } from '../model/state';
import { type ClusterSnapshot, type ClusterView } from '../model/situation';
import { buildClusterView } from './build-view';
import { adoptDefaultDurability } from '../availability/replication/default-durability';
import { deletionRules } from './rules/deletion';
import { RULE_GROUPS } from './rules/order';
import { type Rule } from './rules/rule';
import { appendClusterEvent } from './transitions/roles';
import { type FailedCondition } from '../model/condition-result';

/** All rules, in evaluation order. */
export const RULES: readonly Rule[] = RULE_GROUPS.flatMap(({ rules }) => rules);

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
  const { record, newUid, leaderEpoch, image } = situation;
  const { cluster } = record.spec;
  const initial = createInitialClusterState(cluster, newUid, leaderEpoch);
  const first = { ...adoptDefaultDurability(initial), image };
  const because = `cluster ${cluster} is new and has no state record yet`;
  if (situation.record.deletion !== null) {
    const steps = [{ kind: 'forget', cluster }] as const;
    return { rule: 'delete-records', because, steps, findings: [] };
  }
  const { source } = record;
  const by = source.kind === 'git' ? ` (${describeCommit(source.commit)})` : '';
  const event = { at: situation.now, rule: 'declare', message: `the cluster was declared${by}` };
  const next = appendClusterEvent(first, event);
  const summary = `register the cluster ${cluster}`;
  return { rule: 'declare', because, steps: [{ kind: 'record', next, summary }], findings: [] };
}

function decideOn(view: ClusterView): Decision {
  const { paused } = view.state;
  const decision = evaluate(view);
  if (paused === null || decision.steps.length > 0) return decision;
  const pendingSuffix = decision.rule === 'steady' ? '' : `; pending: ${decision.because}`;
  const because = `reconciliation was paused by ${paused.by} at ${paused.since}${pendingSuffix}`;
  return { ...decision, rule: 'paused', because };
}

function applicableRules({ situation, state }: ClusterView): readonly Rule[] {
  if (situation.record.deletion !== null) return deletionRules;
  return state.rollback === null ? RULES : RULES.filter((each) => each.appliesDuringRollback);
}

const mayAct = ({ actsWhilePaused }: Rule, view: ClusterView): boolean =>
  view.state.paused === null ||
  (typeof actsWhilePaused === 'function' ? actsWhilePaused(view) : actsWhilePaused === true);

/** Finds steps that start a server for which a blocking rule waits. */
function findServiceRepair(
  view: ClusterView,
  { mayRestartMeanwhile }: Rule,
): Omit<Decision, 'findings'> | null {
  if (view.state.paused !== null || mayRestartMeanwhile === undefined) return null;
  const stopsServer = (step: ReconcileStep): boolean =>
    step.kind === 'update-service' &&
    view.servers.some(
      (server) => server.name === step.service.server && !mayRestartMeanwhile(server, view),
    );
  for (const { id, evaluate, startsServers } of RULES) {
    const outcome = startsServers ? evaluate(view) : null;
    if (outcome === null || outcome.steps.some(stopsServer)) continue;
    return { rule: id, because: outcome.because, steps: outcome.steps };
  }
  return null;
}

/** Evaluates the rules. A rule that may not act during a pause still reports its finding. */
function evaluate(view: ClusterView): Decision {
  const findings: RuleFinding[] = [];
  for (const rule of applicableRules(view)) {
    const outcome = rule.evaluate(view);
    if (outcome === null) continue;
    const { because, steps, condition, blocks } = outcome;
    if (steps.length > 0 && mayAct(rule, view)) return { rule: rule.id, because, steps, findings };
    findings.push({ rule: rule.id, because, condition });
    if (!blocks) continue;
    const repair = findServiceRepair(view, rule);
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
    // Each deletion rule assumes that the preceding ones have finished.
    const isOrdered = isDeleting || rule.assumesEarlierRules === true;
    if (!rule.raisesCondition || (isOrdered && !wasReached(rule.id))) return [];
    const outcome = rule.evaluate(view);
    return outcome === null
      ? []
      : [{ rule: rule.id, because: outcome.because, condition: outcome.condition }];
  });
}
