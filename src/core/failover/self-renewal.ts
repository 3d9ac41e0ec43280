/**
 * Decides when a primary may renew its own lease. In a Swarm with two managers, losing the
 * primary's node also means losing quorum. No failover is possible then, so there is no benefit in
 * stopping an isolated primary.
 *
 * Self-renewal goes through these stages: (absent) → announced → active → revoked → (absent).
 * Safety depends only on the stage in the state record, never on the list of managers. See
 * docs/development/decisions/019.
 */
import { type ObservedNode } from '../observation';
import { type LeaseContract, type Report } from '../protocol';
import { type ClusterView } from '../situation';
import { listManagers } from './two-managers';

export interface ServerPlacement {
  readonly nodes: readonly ObservedNode[];
  readonly servers: readonly { readonly name: string; readonly nodeId: string | null }[];
  readonly primary: string | null;
}

/**
 * Whether the primary needs to renew its own lease. This is the case if it runs on one of two
 * managers, and losing the other manager would leave no operator leader and too few peers to extend
 * the lease.
 */
export function needsSelfRenewal(
  { nodes, servers, primary }: ServerPlacement,
  { peers, maySkip = 0 }: LeaseContract,
): boolean {
  const nodeOf = (server: string | null) => servers.find(({ name }) => name === server)?.nodeId;
  const managers = listManagers(nodes);
  const others = managers.filter(({ id }) => id !== nodeOf(primary));
  if (managers.length !== 2 || others.length !== 1) return false;
  return peers.filter((peer) => nodeOf(peer) === others[0]?.id).length > maySkip;
}

/**
 * Whether the instance manager supports lease self-renewal. Versions before 0.3.0 ignore
 * `selfRenewal`.
 */
export const supportsSelfRenewal = (report: Report): boolean => report.workers !== undefined;

/** Whether the operator must assume that the primary renews its own lease. */
export const isSelfRenewalPossible = (contract: LeaseContract | null): boolean =>
  contract?.selfRenewal !== undefined;

/**
 * Returns the next self-renewal stage. The caller must first check that the primary has
 * acknowledged the current stage, so that a stale report is never mistaken for a confirmation.
 */
export function nextSelfRenewalStage(
  { state, swarm, servers, primary }: ClusterView,
  recorded: LeaseContract,
): LeaseContract['selfRenewal'] {
  const stage = recorded.selfRenewal;
  // Only the container that is running the primary can acknowledge a self-renewal stage.
  if (swarm === null || primary?.report == null || primary.asPrimary === null) return stage;
  if (stage === 'revoked') return undefined;
  const isWanted =
    supportsSelfRenewal(primary.report) &&
    needsSelfRenewal({ nodes: swarm.nodes, servers, primary: state.primary }, recorded);
  if (stage === undefined) return isWanted ? 'announced' : undefined;
  return isWanted ? 'active' : 'revoked';
}

/**
 * Whether the primary has confirmed during this failover that it no longer renews its lease. The
 * report need not be recent: only a new assignment as primary could undo the confirmation.
 */
export function hasEndedSelfRenewal({ state: { change, term }, primary }: ClusterView): boolean {
  const { obeys, isSelfRenewalOver } = primary?.lastReport ?? {};
  if (change?.phase !== 'electing' || isSelfRenewalOver !== true) return false;
  // The roll call ID changes once the old primary is confirmed unable to write, so the IDs need not
  // match after that point.
  return obeys?.term === term && (obeys.rollCall === change.id || change.harmless !== null);
}
