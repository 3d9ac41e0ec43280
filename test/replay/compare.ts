/** Compares a replayed decision with one recorded by a release whose messages may be worded differently. */
import { type ReplayedDecision } from '../../src/core/reconcile/leader-memory/recording';

/** Extracts the words that contain a digit: LSNs, counts, durations and names such as `pg1`. */
const extractValues = (message: string): string =>
  (message.match(/[\w/-]*\d[\w/-]*/g) ?? []).join(' ');

/** Whether the rule, the number of steps and the values in the explanation are all unchanged. */
export const isEquivalent = ({ recorded, rule, because, steps }: ReplayedDecision): boolean =>
  recorded.rule === rule &&
  recorded.steps === steps &&
  extractValues(recorded.because) === extractValues(because);
