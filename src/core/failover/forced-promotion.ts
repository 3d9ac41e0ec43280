/** Names the command that replaces a primary when the operator cannot do so safely. */
import { type ClusterView } from '../situation';
import {
  describeUnconfirmedPeers,
  detectPrimaryFailure,
  isPrimaryNodeDown,
} from './primary-failure';

/** Returns a sentence to append to a message, or an empty string if there is no other server. */
export function describeForcedPromotion({ spec, state, primary, servers }: ClusterView): string {
  if (servers.length < 2) return '';
  const name = state.primary ?? 'the primary';
  const command = `pgswarm promote ${spec.cluster} SERVER --accept-data-loss`;
  return primary?.report == null
    ? `. If ${name} does not return, make sure that it is down, then run: ${command} --primary-is-dead`
    : `. If ${name} does not recover, run: ${command}`;
}

const OUTAGE_MS = 30_000;

/** Whether the primary has been silent or failing for longer than a restart takes, and no failover rule applies. */
export function isOutageUnattended(view: ClusterView): boolean {
  const { situation, nowMs, primary, state } = view;
  const { acceptedAtMs, leadingSinceMs } = situation.observation;
  // A change of leader resets the outage timer, but not the node's state in Swarm.
  const isLasting = nowMs - (acceptedAtMs ?? leadingSinceMs) > OUTAGE_MS || isPrimaryNodeDown(view);
  if (primary?.report?.problem === null || !isLasting) return false;
  return (
    state.change === null && (detectPrimaryFailure(view) ?? describeUnconfirmedPeers(view)) === null
  );
}
