/**
 * A cluster's identity consists of its UID, system identifier and password rotations, and outlives
 * its spec and state records. The identity is stored when a cluster is deleted with its data
 * retained, and when a recovery file is installed. The next cluster with that name reuses the UID,
 * and therefore derives the same passwords and CA.
 */
import { type LoginRotations } from '../postgres/logins';
import { describeBootstrapRestore } from '../restore/bootstrap';
import { type Spec, type SpecRecord } from '../spec/spec';
import { type ClusterState } from '../state';

export const identityRecordName = (cluster: string): string => `pgswarm.${cluster}.identity`;

/** What the state record knows about major upgrades. `majorUpgrade` is one that awaits a decision. */
export type UpgradeMemory = Pick<
  ClusterState,
  'retiredSystems' | 'systemChanges' | 'recomputedSystem' | 'majorUpgrade'
>;

export const selectUpgradeMemory = ({
  retiredSystems,
  systemChanges,
  recomputedSystem,
  majorUpgrade,
}: UpgradeMemory): UpgradeMemory => ({
  ...(retiredSystems === undefined ? {} : { retiredSystems }),
  ...(systemChanges === undefined ? {} : { systemChanges }),
  ...(recomputedSystem === undefined ? {} : { recomputedSystem }),
  ...(majorUpgrade?.phase === 'upgraded' ? { majorUpgrade } : {}),
});

export interface ClusterIdentity extends UpgradeMemory {
  readonly uid: string;
  readonly systemIdentifier: string | null;
  readonly logins?: LoginRotations;
  /**
   * Present if the identity was imported from a recovery file. In that case, the cluster is never
   * initialized with an empty database.
   */
  readonly recovery?: {
    /**
     * The `bootstrap` section with which the lost cluster was originally created, or null if it had
     * none.
     */
    readonly formerBootstrap: NonNullable<Spec['bootstrap']> | null;
  };
}

export function clusterIdentity(state: ClusterState): ClusterIdentity {
  const { uid, systemIdentifier, logins, predecessor } = state;
  if (systemIdentifier === null && predecessor !== undefined) return predecessor;
  return {
    uid,
    systemIdentifier,
    ...(logins === undefined ? {} : { logins }),
    ...selectUpgradeMemory(state),
  };
}

/**
 * Whether deleting the cluster also discards its identity. With shared storage, the identity is
 * kept because the data is never removed.
 */
export const shouldDiscardIdentity = (
  { spec, deletion }: SpecRecord,
  state: ClusterState | null,
): boolean =>
  deletion?.removeVolumes === true &&
  (spec.sharedStorage === undefined || state?.systemIdentifier === null);

/** Applies a stored identity to a new state record. */
export const withIdentity = (state: ClusterState, identity: ClusterIdentity): ClusterState => ({
  ...state,
  uid: identity.uid,
  incarnation: state.uid,
  predecessor: identity,
});

export const isRestoringFromOwnBackup = ({ cluster, bootstrap }: Spec): boolean =>
  bootstrap?.restore?.remoteOf === cluster;

/**
 * Whether the cluster is being recovered but its spec names no source to recover from. The original
 * `bootstrap` does not count, because repeating it would lose everything written since the cluster
 * was created.
 */
export function isRecoverySourceMissing(spec: Spec, { predecessor }: ClusterState): boolean {
  if (predecessor?.recovery === undefined) return false;
  const restore = spec.bootstrap?.restore;
  if (restore === undefined) return true;
  if (isRestoringFromOwnBackup(spec) && restore.target.point.kind === 'latest') return false;
  const { formerBootstrap } = predecessor.recovery;
  return (
    formerBootstrap?.restore !== undefined &&
    describeBootstrapRestore(formerBootstrap.restore) === describeBootstrapRestore(restore)
  );
}
