/**
 * The decrypted contents of a recovery file. Existing files must remain readable, so any new field
 * must be optional.
 */
import { type InstallationOptions } from '../../swarm/installation/options';
import { listFormerDefaults, withFormerDefaults } from '../../model/spec/former-defaults';
import { type PostgresCluster } from '../../model/spec/generated';
import { listSecretReferences } from '../../model/spec/secret-references';
import { type Spec } from '../../model/spec/spec';
import { type ClusterIdentity } from '../../model/state';

export interface RecoveryFileContents {
  /** The time of the export, in ISO 8601. */
  readonly exportedAt: string;
  readonly exportedBy: string;
  /** The hex-encoded 32-byte root key. */
  readonly rootKey: string;
  /** The options for `pgswarm install`. */
  readonly installation: Omit<InstallationOptions, 'image'> & {
    readonly image: string;
    readonly mtu?: number;
  };
  readonly clusters: readonly SavedCluster[];
  /** The Base64-encoded contents of the exported Docker secrets, keyed by name. */
  readonly secrets: Readonly<Record<string, string>>;
}

export interface SavedCluster {
  readonly name: string;
  readonly identity: ClusterIdentity;
  /**
   * The cluster file, or null if only the cluster's identity record existed at the time of the
   * export.
   */
  readonly document: PostgresCluster | null;
  /** The primary at the time of the export. */
  readonly primary: string | null;
  readonly requiredSecrets: readonly RequiredSecret[];
}

export interface RequiredSecret {
  readonly name: string;
  readonly purpose: string;
}

/**
 * Lists the user-created Docker secrets that a recovery needs, starting with the one that decrypts
 * the off-site copy. A recovery does not use `bootstrap`; see `buildRecoveryClusterFile`.
 */
export const listRequiredSecrets = ({
  archive,
  bootstrap: _,
  ...others
}: Spec): readonly RequiredSecret[] =>
  [...listSecretReferences({ archive }), ...listSecretReferences(others)].map(
    ({ name, purpose }) => ({ name, purpose }),
  );

/** Returns a message for each required secret that is missing. */
export const describeMissingSecrets = (
  clusters: readonly SavedCluster[],
  available: readonly string[],
): readonly string[] =>
  clusters.flatMap((cluster) =>
    cluster.requiredSecrets
      .filter(({ name }) => !available.includes(name))
      .map(({ name, purpose }) => `${name} (${cluster.name}: ${purpose})`),
  );

/**
 * Builds the cluster file for a recovery, or returns null if the cluster cannot be recovered from
 * the given source. The original `bootstrap` section is removed, because it would restore only the
 * cluster's initial data.
 */
export function buildRecoveryClusterFile(
  { name, identity, document, primary }: SavedCluster,
  source: 'volumes' | 'off-site' | { readonly lostAt: string },
): PostgresCluster | null {
  if (document === null) return null;
  const { bootstrap: _, ...spec } = withFormerDefaults(document, listFormerDefaults(identity)).spec;
  if (source === 'volumes') {
    const server = spec.servers.find((each) => each.name === primary);
    return { ...document, spec: server === undefined ? spec : { ...spec, primary: server.name } };
  }
  if (spec.archive?.remote === undefined) return null;
  const restore = { remote: true, from: name, target: { latest: true } } as const;
  if (source === 'off-site') {
    // No edit of a test cluster's `bootstrap` may hand it the slots of the running original.
    const { subscriptions: _, ...unsubscribed } = spec;
    return { ...document, spec: { ...unsubscribed, bootstrap: { restore } } };
  }
  const bootstrap = {
    replacesOriginal: !identity.isHeldCopy,
    restore: { ...restore, upload: true, ...source },
  };
  return { ...document, spec: { ...spec, bootstrap } };
}
