/**
 * Decides when a primary may renew its own lease. With two managers, the loss of the primary's node
 * leaves no quorum for a failover, so stopping an isolated primary gains nothing. Safety depends
 * only on the recorded stage, never on the list of managers. See docs/development/decisions/019.
 *
 *   (absent) → announced → active → revoked → (absent)
 */
import { type ObservedNode } from '../observation';
import { type LeaseContract, type Report } from '../protocol';
import { type ClusterView } from '../situation';
import { isTemporarilyDemoted } from './swarm-lead';

export interface ServerPlacement {
  readonly nodes: readonly ObservedNode[];
  readonly servers: readonly { readonly name: string; readonly nodeId: string | null }[];
  readonly primary: string | null;
}

/** Includes managers that are down, because they still count toward the size of the quorum. */
export const listManagers = (nodes: readonly ObservedNode[]): readonly ObservedNode[] =>
  nodes.filter((node) => node.isManager || isTemporarilyDemoted(node));

/**
 * Whether the primary runs on one of two managers, and losing the other would leave it with neither
 * an operator nor enough peers.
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

/** Instance managers older than 0.3.0 ignore `selfRenewal`. */
export const supportsSelfRenewal = (report: Report): boolean => report.workers !== undefined;

/** Whether the operator must assume that the primary renews its own lease. */
export const maySelfRenew = (contract: LeaseContract | null): boolean =>
  contract?.selfRenewal !== undefined;

/**
 * Returns the stage that follows the recorded one. The caller must check that the primary has
 * acknowledged the recorded stage, so that an old report is never mistaken for a confirmation.
 */
export function nextSelfRenewalStage(
  { state, swarm, servers, primary }: ClusterView,
  recorded: LeaseContract,
): LeaseContract['selfRenewal'] {
  const stage = recorded.selfRenewal;
  // Only the container that runs PostgreSQL can confirm a stage.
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
  // The roll call gets a new ID once the primary is known to be unable to write.
  return obeys?.term === term && (obeys.rollCall === change.id || change.harmless !== null);
}

/** Explains why an unreachable primary that may renew its own lease is not replaced. */
export const describeSelfRenewalRisk = ({ state, spec }: ClusterView): string =>
  `${state.primary ?? ''} may still be accepting writes, because it was allowed to renew its own lease on a Swarm with two managers. If it does not return, make sure that it is down, then run: pgswarm promote ${spec.cluster} SERVER --primary-is-dead`;
