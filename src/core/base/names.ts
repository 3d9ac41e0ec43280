/**
 * The names of all objects that pgswarm creates in Docker and PostgreSQL. They derive from the
 * cluster and server names, never from mutable state such as a server's role.
 */

/** The label set on all Docker objects that belong to a cluster. Its value is the cluster name. */
export const CLUSTER_LABEL = 'dev.pgswarm.cluster';
/**
 * A placeholder that is never a valid cluster name. Pass it to `Swarm.observe` to list nodes and
 * networks without any cluster-specific objects.
 */
export const NO_CLUSTER_LABEL_VALUE = '-';
/** The label set on Docker objects that belong to a server. Its value is the server name. */
export const SERVER_LABEL = 'dev.pgswarm.server';
/** The label that holds a stored record's contents as JSON. */
export const RECORD_PAYLOAD_LABEL = 'dev.pgswarm.payload';

/** Overlay network between the operators and all instances; created by `pgswarm install`. */
export const CONTROL_NETWORK = 'pgswarm_control';
/** The name of the Docker stack that contains the operator service. */
export const OPERATOR_STACK = 'pgswarm';
/**
 * The name of the operator service. Swarm DNS resolves `tasks.<name>` to the addresses of its
 * tasks.
 */
export const OPERATOR_SERVICE = 'pgswarm_operator';
/** A service without tasks that refers to the records, so that Docker refuses to remove them. */
export const RECORD_GUARD_SERVICE = 'pgswarm_records';
/** Port of the operators' API on the control network. */
export const OPERATOR_PORT = 7700;
/** Port of every instance manager's health API. */
export const INSTANCE_PORT = 7701;
/**
 * The port on which operators serve metrics on the control network. Instance managers use the same
 * port.
 */
export const METRICS_PORT = INSTANCE_PORT;
/** Default port of the web UI. */
export const WEB_UI_PORT = 7780;
/** The port on which an instance manager receives the primary's requests for a lease extension. */
export const PEER_PORT = 7702;
/** PostgreSQL's port inside every instance's container. */
export const POSTGRES_PORT = 5432;

/** Port of a preview, inside the container of the server that hosts it. */
export const PREVIEW_PORT = 5433;

/** Where the operator listens for the CLI, inside its container. */
export const OPERATOR_SOCKET = '/run/pgswarm/operator.sock';

export const LEADER_RECORD_NAME = 'pgswarm.leader';
/** The record of the announced problems and the undelivered notifications. */
export const NOTIFICATIONS_RECORD_NAME = 'pgswarm.notifications';
export const TRANSITIONS_RECORD_NAME = 'pgswarm.transitions';
export const specRecordName = (cluster: string): string => `pgswarm.${cluster}.spec`;
export const stateRecordName = (cluster: string): string => `pgswarm.${cluster}.state`;

export const networkName = (cluster: string): string => `pgswarm-${cluster}`;
/**
 * Returns a server's DNS name on the cluster's own network. Docker resolves an unqualified name on
 * the first network that has it, where it may belong to an application or to a different cluster.
 */
export const serverHostName = (cluster: string, server: string): string =>
  `${server}.${networkName(cluster)}`;
/** The inverse of `serverHostName`. Any other host is returned unchanged. */
export const serverOfHostName = (host: string): string => host.replace(/\.pgswarm-[^.]+$/, '');
export const serviceName = (cluster: string, server: string): string =>
  `pgswarm-${cluster}-${server}`;
/**
 * Returns an endpoint's service name. The underscore prevents collisions with server services,
 * because server names cannot contain one. `server` is the first server on the endpoint's node.
 */
export const endpointServiceName = (cluster: string, server: string, kind: 'rw' | 'ro'): string =>
  `${serviceName(cluster, server)}_${kind}`;
/** Whether a cluster's service is an endpoint rather than a server. */
export const isEndpointService = (service: string): boolean => service.includes('_');
/**
 * The endpoint's DNS alias on the application network. Clients on that network connect to
 * PostgreSQL's default port.
 */
export const endpointAlias = (cluster: string, kind: 'rw' | 'ro'): string =>
  kind === 'rw' ? cluster : `${cluster}-ro`;
/** The network on which applications in the Swarm reach the endpoints. */
export const applicationNetworkName = (cluster: string): string => `${networkName(cluster)}_apps`;
/** The network on which transparent endpoints reach the servers. */
export const proxyNetworkName = (cluster: string): string => `${networkName(cluster)}_proxy`;
export const dataVolumeName = (cluster: string, server: string): string =>
  `pgswarm.${cluster}.${server}.data`;
/** The shared volume, which refers to the same storage on every node. */
export const sharedVolumeName = (cluster: string): string => `pgswarm.${cluster}.shared`;
export const archiveVolumeName = (cluster: string, server: string): string =>
  `pgswarm.${cluster}.${server}.archive`;
export const isVolumeOfCluster = (volume: string, cluster: string): boolean =>
  volume.startsWith(`pgswarm.${cluster}.`);

/**
 * The name of the secret that holds the root key, from which all of an installation's keys and
 * passwords are derived.
 */
export const ROOT_KEY_SECRET = 'pgswarm.root-key';
export const ROOT_KEY_FILE = '/run/secrets/pgswarm.root-key';
/**
 * The name of the secret that holds the new root key during a rotation. The old and new keys are
 * both valid until the rotation completes.
 */
export const NEXT_ROOT_KEY_SECRET = `${ROOT_KEY_SECRET}.next`;
export const NEXT_ROOT_KEY_FILE = `${ROOT_KEY_FILE}.next`;

/**
 * The name of the registry credentials file in operator containers, which uses the format of
 * Docker's config.json. A user-supplied secret is mounted under exactly this name. `pgswarm
 * install` appends the registry name for the secrets that it creates.
 */
export const REGISTRY_CREDENTIALS_FILE = 'pgswarm.registry';
/**
 * Returns the secret name for registry credentials. Swarm secrets are immutable, so the name
 * includes a fingerprint that changes with the credentials.
 */
export const registrySecretName = (fingerprint: string): string =>
  `${REGISTRY_CREDENTIALS_FILE}.${fingerprint}`;

export type KeyPurpose = 'control' | 'replication' | 'owner' | 'endpoint';
/** What a secret is used for. During a key rotation, the `next` secret holds all the new keys. */
export type SecretPurpose = KeyPurpose | 'next';
/**
 * The fingerprint of each key. During a key rotation, `next` holds the fingerprint of the new
 * control key.
 */
export type KeyFingerprints = Readonly<Record<KeyPurpose, string>> & { readonly next?: string };
/**
 * Returns the secret name for a key. Swarm secrets are immutable, so the name includes the key's
 * fingerprint.
 */
export const secretName = (cluster: string, purpose: SecretPurpose, fingerprint: string): string =>
  `pgswarm.${cluster}.${purpose}.${fingerprint}`;
/** The secret file that holds the user-supplied TLS certificate. */
export const CERTIFICATE_FILE = 'tls';
/** The secret file that holds the credentials for `spec.archive.remote`. */
export const OFF_SITE_CREDENTIALS_FILE = 'remote';
/**
 * The file by which a user marks the real storage of `spec.archive.remote.volume`. pgswarm never
 * creates it, because it cannot tell that storage from a local substitute. No cluster has this name.
 */
export const OFF_SITE_VOLUME_MARKER = 'pgswarm.marker';
/** The secret file that holds a declared role's password. */
export const rolePasswordFileName = (role: string): string => `password.${role}`;
/**
 * The file that holds the password for connecting to a publisher. It is named after the Swarm
 * secret that provides it.
 */
export const subscriptionPasswordFile = (secret: string): string => `publisher.${secret}`;

/**
 * Whether a service or secret name has this cluster's prefix. The test is not exact: a service of
 * cluster `a-b` also matches cluster `a`.
 */
export const hasClusterPrefix = (cluster: string, name: string): boolean =>
  name.startsWith(serviceName(cluster, '')) || name.startsWith(`pgswarm.${cluster}.`);

/** Database role that standbys use for replication. */
export const REPLICATION_ROLE = 'pgswarm_replication';
/** Database role that endpoints use to look up clients' passwords. */
export const ENDPOINT_ROLE = 'pgswarm_endpoint';
/**
 * The database in which endpoints look up passwords. Restrictions on an application's database must
 * not block all logins, so that database is only a fallback.
 */
export const PASSWORD_LOOKUP_DATABASE = 'postgres';
/** Database role that gives users superuser access. */
export const SUPERUSER_ROLE = 'pgswarm_superuser';
export const SUPERUSER_PASSWORD_LIFETIME_MS = 10 * 60_000;
/** Temporary database role that inserts the rows while a dump is loaded. */
export const DUMP_LOADER_ROLE = 'pgswarm_rows';
/**
 * Returns the name of a standby's replication slot. Replacing hyphens with underscores cannot cause
 * a collision, because server names contain no underscores.
 */
export const slotName = (server: string): string => `pgswarm_${server.replaceAll('-', '_')}`;

/** The file under `/run/secrets` that holds the URI of an import's source. */
export const IMPORT_SECRET_FILE = 'import';
