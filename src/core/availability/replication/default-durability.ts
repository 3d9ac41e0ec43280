/** Determines how a cluster replicates if its file omits `replication.synchronous`. */
import { failoverPriority } from '../failover/priority';
import { isPairOnOnlyManagers } from '../failover/two-managers';
import { type ObservedNode } from '../../model/observation';
import { type ClusterView } from '../../model/situation';
import { type Spec, type SyncReplicationSpec } from '../../model/spec/spec';
import { type ClusterState } from '../../model/state';

const DEFAULT_DURABILITY: SyncReplicationSpec = { mode: 'any', number: 1, durability: 'preferred' };

export const omitsDurability = ({ replication }: Pick<Spec, 'replication'>): boolean =>
  replication.synchronous === null && replication.isAsynchronous !== true;

/** Whether the cluster is asynchronous only because it was created when that was the default. */
export const hasFormerDefault = (spec: Spec, state: ClusterState | null): boolean =>
  omitsDurability(spec) && state !== null && !state.usesDefaultDurability;

export const withFormerDefault = (spec: Spec, state: ClusterState | null): Spec =>
  hasFormerDefault(spec, state)
    ? { ...spec, replication: { synchronous: null, isAsynchronous: true } }
    : spec;

export const adoptDefaultDurability = (state: ClusterState): ClusterState =>
  state.usesDefaultDurability ? state : { ...state, usesDefaultDurability: true };

/**
 * Returns the declared settings, or else the default: commits wait for one of the standbys that
 * could be promoted automatically. If there is no such standby, nothing waits.
 */
export function resolveReplication(
  spec: Spec,
  state: ClusterState | null,
  nodes: readonly ObservedNode[] | undefined,
): Spec['replication'] {
  const { replication } = withFormerDefault(spec, state);
  if (!omitsDurability({ replication })) return replication;
  const primary = state?.primary ?? spec.primary;
  const servers = spec.servers.filter(
    ({ name }) => name === primary || failoverPriority(name, { spec }) > 0,
  );
  const canFailOver =
    spec.failover.mode === 'automatic' &&
    spec.sharedStorage === undefined &&
    servers.some(({ name }) => name !== primary) &&
    // Without a quorum, the operator could not stop commits from waiting for a lost standby.
    !isPairOnOnlyManagers({ ...spec, servers }, state, nodes);
  return { synchronous: canFailOver ? DEFAULT_DURABILITY : null };
}

/** Announces the change to the default, or returns null if no commit would begin to wait. */
export function describeFormerDefault({ situation, state, primary }: ClusterView): string | null {
  const { spec } = situation.record;
  const nodes = situation.observation.swarm?.nodes;
  const { synchronous } = resolveReplication(spec, adoptDefaultDurability(state), nodes);
  if (!hasFormerDefault(spec, state) || synchronous === null) return null;
  const delays = primary?.asPrimary?.standbys.flatMap((each) => each.flushDelayMs ?? []) ?? [];
  const cost = delays.length === 0 ? '' : ` (currently ${Math.min(...delays).toFixed(1)} ms)`;
  const window = spec.update.window === undefined ? '' : ', or in the next update window';
  return `Replication is asynchronous, so a failover can lose commits. With pgswarm upgrade ${spec.cluster}${window}, commits begin to wait for a standby${cost}. To stay asynchronous, set replication.synchronous to false.`;
}
