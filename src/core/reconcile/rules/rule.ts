/**
 * A rule is one row of the decision table. When it matches, it returns an explanation and the steps
 * to take. A rule that matches but returns no steps is considered to be waiting. Its explanation is
 * reported, and later rules can still act unless it sets `blocks`.
 */
import { type ClusterView, type ServerView } from '../../model/situation';
import { type ClusterState } from '../../model/state';
import { type WriteStateRecordStep, type ReconcileStep } from '../../model/steps';
import { describeServerStates, describeSpecSource } from '../history';
import { appendClusterEvent } from '../transitions/roles';
import { advanceTermHistory } from '../../availability/outdated-state/lineage';
import { type FailedCondition } from '../../model/condition-result';

interface RuleProperties {
  /** A stable, unique ID that appears in logs, events, the status and the documentation. */
  readonly id: string;
  /** A one-sentence description, from which the rule reference is generated. */
  readonly about: string;
  /**
   * Lets the rule act in a paused cluster. A pause does not stop the work that a server has begun,
   * so the rules that record its result have this property, as do those that handle a rollback.
   * An earlier rule that blocks still keeps it from acting.
   */
  readonly actsWhilePaused?: true | ((view: ClusterView) => boolean);
  /** Set if the rule handles a rollback, or is needed to start the instance managers during one. */
  readonly appliesDuringRollback?: true;
  /**
   * Set for a blocking rule that could wait forever for a server whose service is missing or
   * misplaced. The rules with `startsServers` act during the wait, and may restart these servers.
   */
  readonly mayRestartMeanwhile?: (server: ServerView, view: ClusterView) => boolean;
  readonly startsServers?: true;
  /**
   * Set if a result such as "no server can take over" is valid only if no earlier rule has matched.
   * The rule then raises its condition only when `decide` has reached it.
   */
  readonly assumesEarlierRules?: true;
}

export interface Rule extends RuleProperties {
  readonly raisesCondition: boolean;
  /** Returns null if the rule does not match. */
  readonly evaluate: (view: ClusterView) => RuleOutcome | null;
}

export interface RuleOutcome {
  readonly because: string;
  /** The steps to execute. Empty if the rule matches but has to wait. */
  readonly steps: readonly ReconcileStep[];
  /** Prevents later rules from acting while this one waits. */
  readonly blocks: boolean;
  /** The condition that becomes False while the rule matches. */
  readonly condition: FailedCondition | null;
}

interface Definition<Found> extends RuleProperties {
  /**
   * Returns the match that is passed to the other callbacks, or null if the rule does not apply.
   */
  readonly when: (view: ClusterView) => Found | null;
  /** May be omitted if the match is a string, which is then the explanation. */
  readonly because?: (found: Found, view: ClusterView) => string;
  /** Changes the state record. */
  readonly update?: (found: Found, view: ClusterView) => StateUpdate;
  /** Changes Swarm objects. A rule has either this callback or `update`. */
  readonly steps?: (found: Found, view: ClusterView) => readonly ReconcileStep[];
  readonly condition?: FailedCondition | ((found: Found) => FailedCondition);
  readonly blocks?: boolean;
}

/** Requires `because` unless the match is a string. */
type Explained<Found> = [Found] extends [string] ? unknown : { readonly because: unknown };

export function rule<Found>(definition: Definition<Found> & Explained<Found>): Rule {
  const fields: Definition<Found> = definition;
  const { when, because = String, update, steps, condition, blocks = false, ...rest } = fields;
  return {
    ...rest,
    raisesCondition: condition !== undefined,
    evaluate: (view) => {
      const found = when(view);
      if (found === null) return null;
      return {
        because: because(found, view),
        steps: update
          ? [recordStep(rest.id, update(found, view), view)]
          : (steps?.(found, view) ?? []),
        blocks,
        condition: (typeof condition === 'function' ? condition(found) : condition) ?? null,
      };
    },
  };
}

/**
 * A state record update requested by a rule. The update also appends an event with the rule's ID.
 */
export interface StateUpdate {
  readonly next: ClusterState;
  /** A short description of the step. */
  readonly summary: string;
  /**
   * The event message for the cluster history. Null records no event and does not advance the term
   * history, which suits only routine updates within a term. Users then do not see the step.
   */
  readonly message: string | null;
}

function recordStep(
  id: string,
  { next, summary, message }: StateUpdate,
  view: ClusterView,
): WriteStateRecordStep {
  if (message === null) {
    const isInternal = next.events === view.state.events;
    return { kind: 'record', summary, next, ...(isInternal && { isInternal }) };
  }
  const { record, now } = view.situation;
  const event = {
    at: now,
    rule: id,
    message,
    generation: record.generation,
    appliedBy: describeSpecSource(record.source),
    // To keep the record small, attach a snapshot of the servers' states only to role change
    // events.
    ...(next.change === view.state.change ? {} : { evidence: describeServerStates(view) }),
  };
  const advanced = advanceTermHistory(view.state, next, now);
  return { kind: 'record', summary, next: appendClusterEvent(advanced, event) };
}
