/**
 * Rules that update the lease contract (the lease duration and failover candidates) in the state
 * record. Changes that weaken the guarantees are recorded before the primary applies them, and
 * other changes afterwards. Failover thus never relies on a guarantee that the primary does not
 * provide.
 */
import {
  combineContracts,
  getContractHandshake,
  isLeaseContractAcknowledged,
  isSameLeaseContract,
  restrictLeaseContract,
  maxUnreachablePeers,
  desiredLeaseContract,
} from '../../availability/failover/contract';
import { type LeaseContract } from '../../model/protocol';
import { type ClusterView } from '../../model/situation';
import { type PromotionRequest } from '../../model/state';
import { recordLeaseContract } from '../transitions/roles';
import { rule, type Rule } from './rule';
import { formatCount } from '../../base/plural';
import { clearPromotionForceFlags } from '../transitions/role-changes';

function describeContract(contract: LeaseContract | null): string {
  if (contract === null) return 'no lease';
  const skipped = maxUnreachablePeers(contract);
  const without =
    skipped === 0
      ? ''
      : `; lease extensions tolerate ${formatCount(skipped, 'unreachable standby')}`;
  return `${contract.ttlMs / 1000} s lease; failover candidates: ${contract.peers.join(', ') || 'none'}${without}`;
}

const isSettled = ({ state }: ClusterView): boolean =>
  state.primary !== null && state.change === null;

/**
 * How long `--accept-data-loss` remains valid while the primary appears to be running. The flag is
 * not cleared immediately, because a primary that has just failed appears healthy until its last
 * report becomes stale.
 */
const LOSS_ACCEPTANCE_TTL_MS = 60_000;

/**
 * Finds a promotion request that sets `primaryIsDead` or `acceptsLoss` even though the primary is
 * running. The CLI normally withdraws such a request, but it may have been disconnected. If the
 * flags remained set, a later failover could skip its safety checks or lose commits.
 */
function findStaleForcedPromotion({
  state,
  primary,
  situation,
}: ClusterView): PromotionRequest | null {
  const { request } = state;
  const isAlive =
    primary?.asPrimary != null && primary.report?.currentAssignment?.term === state.term;
  if (request === null || !isAlive) return null;
  const ageMs = Date.parse(situation.now) - Date.parse(request.at);
  const isOver = request.primaryIsDead || (request.acceptsLoss && ageMs > LOSS_ACCEPTANCE_TTL_MS);
  return isOver ? request : null;
}

/**
 * A lease that is no longer wanted stays assigned until the next write. `--force-new-cluster` can
 * discard the last write, and the record would then rely on a lease that the primary has dropped.
 */
const offerAfterNarrowing = (view: ClusterView): LeaseContract | null =>
  desiredLeaseContract(view) ??
  combineContracts(view.state.contract, getContractHandshake(view.state).offer);

export const leaseContractRules: readonly Rule[] = [
  rule<PromotionRequest>({
    id: 'promotion-terms-over',
    about:
      'Clears `--primary-is-dead` and `--accept-data-loss` from a promotion request if the primary is still accepting writes.',
    when: (view) => (isSettled(view) ? findStaleForcedPromotion(view) : null),
    because: ({ to }, { state }) =>
      `${state.primary ?? ''} is still accepting writes, so promoting ${to} requires a normal switchover`,
    update: ({ by, to }, view) => ({
      next: clearPromotionForceFlags(view.state),
      summary: `clear the force options from the request to promote ${to}`,
      message: `${view.state.primary ?? ''} is still accepting writes, so --primary-is-dead and --accept-data-loss were cleared from the request to promote ${to} (submitted by ${by})`,
    }),
  }),
  rule<{ next: LeaseContract | null }>({
    id: 'contract-narrow',
    about:
      'Records a change to the failover settings before the primary applies it. This order is required when removing a failover candidate, lengthening or disabling the lease, or allowing lease extensions while one standby is unreachable.',
    when: (view) => {
      const next = restrictLeaseContract(view);
      return isSettled(view) && !isSameLeaseContract(next, view.state.contract) ? { next } : null;
    },
    because: ({ next }) => `the failover settings have changed (${describeContract(next)})`,
    update: ({ next }, view) => ({
      next: recordLeaseContract(view.state, next, offerAfterNarrowing(view)),
      summary: `update the failover settings (${describeContract(next)})`,
      message: `failover settings updated (${describeContract(next)})`,
    }),
  }),
  rule<{ next: LeaseContract | null }>({
    id: 'contract-offer',
    about:
      'Sends changed failover settings to the primary under a new revision, so that an earlier report cannot confirm them.',
    when: (view) => {
      const next = desiredLeaseContract(view);
      const sent = getContractHandshake(view.state).offer ?? view.state.contract;
      const canConfirm = view.primary?.report?.currentAssignment?.task === 'primary';
      return isSettled(view) && canConfirm && !isSameLeaseContract(next, sent) ? { next } : null;
    },
    because: ({ next }) => `the failover settings have changed (${describeContract(next)})`,
    // No event is recorded, because the confirmation has one.
    update: ({ next }, { state }) => ({
      next: recordLeaseContract(state, state.contract, next),
      summary: `send the failover settings to ${state.primary ?? ''}`,
      message: null,
    }),
  }),
  rule<{ next: LeaseContract }>({
    id: 'contract-widen',
    about:
      'Records the lease duration and the failover candidates after the primary has confirmed them.',
    when: (view) => {
      const next = desiredLeaseContract(view);
      if (!isSettled(view) || next === null || isSameLeaseContract(next, view.state.contract)) {
        return null;
      }
      return isLeaseContractAcknowledged(view) ? { next } : null;
    },
    because: ({ next }, { state }) =>
      `${state.primary ?? ''} has confirmed the failover settings (${describeContract(next)})`,
    update: ({ next }, view) => ({
      next: recordLeaseContract(view.state, next),
      summary: `enable automatic failover (${describeContract(next)})`,
      message: `${view.state.primary ?? ''} confirmed the failover settings (${describeContract(next)})`,
    }),
  }),
];
