/**
 * Rules that update the recorded contract. Each change is recorded either before or after the
 * primary adopts it, so that the state record never claims more than the primary guarantees.
 */
import {
  assignedContract,
  isContractUnderstood,
  isSameContract,
  narrowedContract,
  skippedBy,
  wantedContract,
} from '../failover/contract';
import { type Contract } from '../protocol';
import { type View } from '../situation';
import { type PromotionRequest } from '../state';
import { contractRecorded, termsEnded } from '../transitions/roles';
import { recorded, rule, type Rule } from './rule';

function inWords(contract: Contract | null): string {
  if (contract === null) return 'no lease';
  const skipped = skippedBy(contract);
  const without = skipped === 0 ? '' : ` (${skipped} may be missing)`;
  return `leases of ${contract.ttlMs / 1000} s and the peers ${contract.peers.join(', ') || '(none)'}${without}`;
}

const isSettled = ({ state }: View): boolean => state.primary !== null && state.change === null;

/**
 * How long an accepted data loss stays valid while the primary appears alive. Its last report may
 * still be fresh when the user makes the request.
 */
const ACCEPTED_MS = 60_000;

/**
 * A promotion request with `primaryIsDead` or `acceptsLoss` although the primary is alive. The CLI
 * normally withdraws such a request but may have been disconnected. Left in place, the flags could
 * make a later failover skip its safety checks or lose commits.
 */
function outlivedTerms({ state, primary, situation }: View): PromotionRequest | null {
  const { request } = state;
  const isAlive = primary?.asPrimary != null && primary.report?.obeys?.term === state.term;
  if (request === null || !isAlive) return null;
  const ageMs = Date.parse(situation.now) - Date.parse(request.at);
  const isOver = request.primaryIsDead || (request.acceptsLoss && ageMs > ACCEPTED_MS);
  return isOver ? request : null;
}

export const contractRules: readonly Rule[] = [
  rule<PromotionRequest>({
    id: 'promotion-terms-over',
    section: 'contract',
    about:
      'A person has vouched that the primary is dead, or has accepted what is lost with it, and it accepts writes: that does not count any more.',
    when: (view) => (isSettled(view) ? outlivedTerms(view) : null),
    because: ({ to }, { state }) =>
      `${state.primary ?? ''} accepts writes: ${to} takes over from it without a loss, or not at all`,
    steps: ({ by, to }, view) =>
      recorded(termsEnded(view.state), {
        summary: `let ${to} take over only without a loss`,
        message: `${view.state.primary ?? ''} accepts writes: what ${by} has answered for when asking for ${to} does not count any more`,
      }),
  }),
  rule<{ next: Contract | null }>({
    id: 'contract-narrow',
    section: 'contract',
    about:
      'A server is no candidate any more, leases become longer or are given up, or the primary may go on without the promise of one peer: the record says so before the primary is told.',
    when: (view) => {
      const next = narrowedContract(view);
      return isSettled(view) && !isSameContract(next, view.state.contract) ? { next } : null;
    },
    because: ({ next }) => `the record is to rely on no more than ${inWords(next)}`,
    steps: ({ next }, view) =>
      recorded(contractRecorded(view.state, next), {
        summary: `rely on ${inWords(next)}`,
        message: `the primary is relied on to have ${inWords(next)}`,
      }),
  }),
  rule<{ next: Contract }>({
    id: 'contract-widen',
    section: 'contract',
    about:
      'The primary has confirmed its lease and its peers: from now on the record relies on them.',
    when: (view) => {
      const next = wantedContract(view);
      const assigned = assignedContract(view);
      if (!isSettled(view) || next === null || isSameContract(next, view.state.contract)) {
        return null;
      }
      return isContractUnderstood(view, assigned) ? { next } : null;
    },
    because: ({ next }, { state }) => `${state.primary ?? ''} has confirmed ${inWords(next)}`,
    steps: ({ next }, view) =>
      recorded(contractRecorded(view.state, next), {
        summary: `rely on ${inWords(next)}`,
        message: `${view.state.primary ?? ''} has confirmed ${inWords(next)}`,
      }),
  }),
];
