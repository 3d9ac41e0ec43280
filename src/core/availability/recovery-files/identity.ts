/**
 * A cluster's identity consists of its UID, system identifier and password rotations, and outlives
 * its spec and state records. The identity is stored when a cluster is deleted with its data
 * retained, and when a recovery file is installed. The next cluster with that name reuses the UID,
 * and therefore derives the same passwords and CA.
 */
import { type VolumeTag } from '../../model/protocol';
import {
  describeBootstrapRestore,
  isRestoringFromOwnBackup,
} from '../../backups/restore/bootstrap';
import { hasRetentionRules } from '../../backups/retention/pruning';
import { type Spec, type SpecRecord } from '../../model/spec/spec';
import {
  IDENTITY_DEFAULTS,
  type ClusterState,
  type UpgradeMemory,
  type ClusterIdentity,
} from '../../model/state';
import { recordedStorage } from '../../swarm/storage/active';
import { volumeSource } from '../../model/storage-location';
import { type ServerWithStorage } from '../../model/types/storage';

export const identityRecordName = (cluster: string): string => `pgswarm.${cluster}.identity`;

export const selectUpgradeMemory = ({ majorUpgrade, ...memory }: UpgradeMemory): UpgradeMemory => ({
  retiredSystems: memory.retiredSystems,
  systemChanges: memory.systemChanges,
  recomputedSystem: memory.recomputedSystem,
  recomputedAt: memory.recomputedAt,
  loadedColumns: memory.loadedColumns,
  unconfirmedColumns: memory.unconfirmedColumns,
  majorUpgrade:
    majorUpgrade?.phase === 'upgraded' || majorUpgrade?.phase === 'starting'
      ? { ...majorUpgrade, phase: 'upgraded' }
      : null,
});

export function clusterIdentity(state: ClusterState): ClusterIdentity {
  const { uid, systemIdentifier, logins, isHeldCopy, predecessor, retention } = state;
  if (systemIdentifier === null && predecessor !== null) return predecessor;
  return {
    ...IDENTITY_DEFAULTS,
    uid,
    systemIdentifier,
    logins,
    isHeldCopy,
    hadRetentionPolicy: retention !== null && hasRetentionRules(retention.local),
    ...selectUpgradeMemory(state),
  };
}

export const deletedClusterIdentity = (state: ClusterState): ClusterIdentity => ({
  ...clusterIdentity(state),
  lastVolumes: Object.entries(state.volumes).map(([name, { volumeId }]) => {
    const storage = recordedStorage(state, name);
    return { name, volumeId, ...(storage === undefined ? {} : { storage }) };
  }),
});

/**
 * Explains that a server has found the data that it left behind in a move, or returns null. Files that a
 * user has copied to a different location keep their volume ID, and are accepted.
 */
export function describeAbandonedLocation(
  { cluster, predecessor }: ClusterState,
  server: ServerWithStorage,
  tag: VolumeTag,
): string | null {
  const last = predecessor?.lastVolumes.find(({ name }) => name === server.name);
  if (last === undefined || last.volumeId === tag.volumeId) return null;
  const [declared, current] = [server, last].map((each) => volumeSource(cluster, each, 'data'));
  return declared === current
    ? null
    : `${declared} has outdated data, because ${server.name} used ${current} when the cluster was deleted; declare that location in its storage field`;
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

/** Services that have outlived their records keep their UID, and therefore their keys and passwords. */
export const chooseIdentity = (
  stored: ClusterIdentity | null,
  deployedUid: string | undefined,
): ClusterIdentity | null =>
  deployedUid === undefined || stored?.uid === deployedUid
    ? stored
    : { ...IDENTITY_DEFAULTS, uid: deployedUid, systemIdentifier: null };

/** Applies a stored identity to a new state record. */
export const withIdentity = (state: ClusterState, identity: ClusterIdentity): ClusterState => ({
  ...state,
  uid: identity.uid,
  incarnation: state.uid,
  predecessor: identity,
});

/**
 * Whether the cluster is being recovered but its spec names no source to recover from. The original
 * `bootstrap` does not count, because repeating it would lose everything written since the cluster
 * was created.
 */
export function isRecoverySourceMissing(spec: Spec, { predecessor }: ClusterState): boolean {
  if (predecessor?.recovery == null) return false;
  const restore = spec.bootstrap?.restore;
  if (restore === undefined) return true;
  if (isRestoringFromOwnBackup(spec) && restore.target.point.kind === 'latest') return false;
  const { formerBootstrap } = predecessor.recovery;
  return (
    formerBootstrap?.restore !== undefined &&
    describeBootstrapRestore(formerBootstrap.restore) === describeBootstrapRestore(restore)
  );
}
