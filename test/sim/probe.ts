/** Wraps production functions without changing their results. */
import * as decideModule from '../../src/core/reconcile/decide';
import * as diffModule from '../../src/core/swarm/services/diff';
import { type Decision } from '../../src/core/reconcile/decide';
import { type ClusterSnapshot } from '../../src/core/model/situation';
import { currentProcess } from './kernel/virtual-time';

type Observer = (node: string, situation: ClusterSnapshot, decision: Decision) => void;

let observer: Observer | null = null;
const decisionErrors: unknown[] = [];

/**
 * Sets the decision observer. Null removes it, and throws if a decision has thrown in the meantime.
 * The operator only logs such an error and tries again, so a run could otherwise converge despite it.
 */
export function observeDecisions(observe: Observer | null): void {
  observer = observe;
  const errors = decisionErrors.splice(0);
  if (observe === null && errors.length > 0) throw errors[0];
}

/** Passes every decision and its inputs to the observer. */
export function installProbe(): void {
  const { decide } = decideModule;
  Object.assign(decideModule, {
    decide: (situation: ClusterSnapshot): Decision => {
      let decision: Decision;
      try {
        decision = decide(situation);
      } catch (error) {
        decisionErrors.push(error);
        throw error;
      }
      observer?.(currentProcess()?.host ?? '', situation, decision);
      return decision;
    },
  } satisfies Partial<Record<keyof typeof decideModule, unknown>>);
}

/** Caches service comparisons, which rarely change but would take a quarter of the run time. */
export function installDiffCache(): void {
  const { diffServiceSpec } = diffModule;
  const known = new WeakMap<object, Map<string, readonly string[]>>();
  Object.assign(diffModule, {
    diffServiceSpec: (
      ...[desired, seen, ids]: Parameters<typeof diffServiceSpec>
    ): readonly string[] => {
      if (typeof seen !== 'object' || seen === null) return diffServiceSpec(desired, seen, ids);
      const answers = known.get(seen) ?? new Map<string, readonly string[]>();
      known.set(seen, answers);
      const question = JSON.stringify([desired, ids]);
      const answer = answers.get(question) ?? diffServiceSpec(desired, seen, ids);
      answers.set(question, answer);
      return answer;
    },
  } satisfies Partial<Record<keyof typeof diffModule, unknown>>);
}
