/**
 * A cluster's identity outlives its spec and state records. The identity is stored when a cluster
 * is deleted with its data retained, and when a recovery file is installed. The next cluster with
 * that name reuses the UID, and therefore derives the same passwords and CA.
 */
import { type LoginRotations } from '../postgres/logins';
import { describeBootstrapRestore } from '../restore/bootstrap';
import { type Spec, type SpecRecord } from '../spec/spec';
import { type ClusterState } from '../state';

export const identityRecordName = (cluster: string): string => `pgswarm.${cluster}.identity`;

export interface ClusterIdentity {
  readonly uid: string;
  readonly systemIdentifier: string | null;
  readonly logins?: LoginRotations;
  /** Present if the identity comes from a recovery file. Such a cluster never starts empty. */
  readonly recovery?: {
    /** The `bootstrap` from which the lost cluster was originally created, or null. */
    readonly formerBootstrap: NonNullable<Spec['bootstrap']> | null;
  };
}

export function clusterIdentity(state: ClusterState): ClusterIdentity {
  const { uid, systemIdentifier, logins, predecessor } = state;
  if (systemIdentifier === null && predecessor !== undefined) return predecessor;
  return { uid, systemIdentifier, ...(logins === undefined ? {} : { logins }) };
}

/** Whether a deletion discards the identity. Data on shared storage is never removed. */
export const discardsIdentity = (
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

export const restoresOwnOffSiteCopy = ({ cluster, bootstrap }: Spec): boolean =>
  bootstrap?.restore.remoteOf === cluster;

/**
 * Whether initializing empty volumes would replace a lost cluster with the wrong data. Repeating the
 * cluster's original bootstrap would omit everything that was written since.
 */
export function lacksRecoverySource(spec: Spec, { predecessor }: ClusterState): boolean {
  if (predecessor?.recovery === undefined) return false;
  if (spec.bootstrap === undefined) return true;
  const { restore } = spec.bootstrap;
  if (restoresOwnOffSiteCopy(spec) && restore.target.point.kind === 'latest') return false;
  const { formerBootstrap } = predecessor.recovery;
  return (
    formerBootstrap !== null &&
    describeBootstrapRestore(formerBootstrap.restore) === describeBootstrapRestore(restore)
  );
}
