import { type RemoteArchiveSpec } from '../types/off-site';
import { type BootstrapRestoreConfig } from '../types/restore';
import { type ServerStorage } from '../types/storage';
import { type ImportSpec } from '../types/import';

/**
 * The desired cluster configuration, with defaults applied, durations in milliseconds and sizes in
 * bytes. `applySpecDefaults` produces it, and later stages read this type instead of the YAML.
 */
export interface Spec {
  /** The cluster name from `metadata.name`, which is a DNS label of at most 30 characters. */
  readonly cluster: string;
  /** The image that the servers run, or null to use the operator's image. */
  readonly image: string | null;
  readonly postgres: PostgresSpec;
  readonly network: NetworkSpec;
  /** The declared primary: the user's intent, not necessarily the server that is primary now. */
  readonly primary: string;
  /** The servers, sorted by name. There is always at least one. */
  readonly servers: readonly ServerSpec[];
  /** The source of the initial data. If absent, the cluster starts empty. */
  readonly bootstrap?: {
    readonly restore?: BootstrapRestoreConfig;
    readonly import?: ImportSpec;
    readonly replacesOriginal?: boolean;
  };
  readonly switchover: {
    /** The maximum replication lag, in bytes, that a switchover target may have. */
    readonly lagBytesMax: number;
    /** The write downtime after which the switchover is aborted and the old primary restarts. */
    readonly timeoutMs: number;
  };
  readonly replication: {
    /** Null if the file names no synchronous standbys. See `resolveReplication` for the default. */
    readonly synchronous: SyncReplicationSpec | null;
    /** Set for `synchronous: false`. Only then may an automatic failover lose commits. */
    readonly isAsynchronous?: true;
  };
  readonly failover: {
    readonly mode: 'manual' | 'automatic';
    /** The duration of the primary's lease. */
    readonly ttlMs: number;
    /** The maximum replication lag, in bytes, that a failover candidate may have. */
    readonly lagBytesMax: number;
    /** How long to postpone failover after the primary is known to have failed. */
    readonly delayMs: number;
    /** How long the primary's disk may be unresponsive before a failover, or 0 for no limit. */
    readonly diskTimeoutMs: number;
    /**
     * Failover priorities by server name. The higher priority wins between otherwise equal
     * candidates, and a server with priority 0 is never promoted automatically.
     */
    readonly priorities: Readonly<Record<string, number>>;
    /**
     * What happens after a failover. `auto` switches back to the declared primary after
     * `failbackAfterMs`. `adopt` updates the cluster file in Git to declare the new primary.
     */
    readonly failback: 'hold' | 'auto' | 'adopt';
    readonly failbackAfterMs: number;
  };
  readonly update: UpdateSpec;
  /**
   * Storage on which all servers share a single copy of the data. If absent, each server has its
   * own copy.
   */
  readonly sharedStorage?: SharedStorageSpec;
  /**
   * Database roles in addition to `postgres.owner`, if any. The list includes `postgres` if
   * `postgres.networkSuperuser` is set.
   */
  readonly roles?: readonly RoleSpec[];
  /** Databases in addition to `postgres.database`, if any. */
  readonly databases?: readonly DatabaseSpec[];
  /** The logical replication publications, if any. */
  readonly publications?: readonly PublicationSpec[];
  readonly subscriptions?: readonly SubscriptionSpec[];
  readonly tls: {
    readonly mode: 'offered' | 'required';
    /** Docker secret with the user's own certificate. */
    readonly secret?: string;
    /** Additional DNS names and IP addresses for the generated certificates. */
    readonly names?: readonly string[];
  };
  /** The endpoint settings. If absent, clients connect directly to the servers. */
  readonly endpoint?: EndpointSpec;
  readonly archive: ArchiveSpec;
  readonly backup: BackupSpec;
  /**
   * CPU and memory settings. If `resources`, `ulimits` or `logging` is absent, pgswarm preserves
   * any corresponding settings that were made manually on the Docker services.
   */
  readonly resources?: ResourcesSpec;
  /**
   * Container ulimits, keyed by name. Each value sets both the soft and the hard limit, and -1
   * means unlimited.
   */
  readonly ulimits?: Readonly<Record<string, number>>;
  readonly logging?: LoggingSpec;
  /** The time between SIGTERM and SIGKILL for a server's container. If absent, the default applies. */
  readonly stopGracePeriodMs?: number;
  /**
   * With `delete`, the cluster is deleted when its file is removed from the Git repository. Otherwise, it
   * keeps running.
   */
  readonly deletionPolicy: 'retain' | 'delete';
}

export type SharedStorageSpec =
  /** A path that is already mounted on every node. */
  | { readonly path: string }
  /** A volume that Docker mounts. */
  | { readonly driver: string; readonly options: Readonly<Record<string, string>> };

export interface NetworkSpec {
  readonly subnet: string;
  /**
   * The MTU of the overlay network. If absent, the existing network's MTU or Docker's default
   * applies.
   */
  readonly mtu?: number;
  readonly encrypted?: true;
  /** Restricts the published ports. If absent, both the servers and the endpoints publish theirs. */
  readonly publishPorts?: false | 'servers' | 'endpoint';
}

export interface ResourcesSpec {
  readonly limits: ResourceQuantities;
  readonly reservations: ResourceQuantities;
}

/** CPU and memory amounts for a limit or reservation. A value of 0 means that none is set. */
export interface ResourceQuantities {
  readonly cpus: number;
  readonly memoryBytes: number;
}

export interface LoggingSpec {
  readonly driver: string;
  readonly options: Readonly<Record<string, string>>;
}

/** Controls the rollout of changes that need a restart or a new container. */
export interface UpdateSpec {
  /**
   * With `supervised`, only standbys are updated automatically. The user decides when to update the
   * primary.
   */
  readonly primary: 'automatic' | 'supervised';
  /**
   * When servers may be updated automatically to the operator's image. If absent, they are updated
   * only when a user requests it.
   */
  readonly window?: ImageUpdateWindow;
}

export interface RoleSpec {
  readonly name: string;
  /** Whether pgswarm generates the role's password. If `none`, the user must set it. */
  readonly password: 'generated' | 'none';
  /** The Docker secret that holds the password. */
  readonly passwordSecret?: string;
  readonly memberOf: readonly string[];
  /** The maximum number of concurrent connections, or -1 for no limit. */
  readonly connectionLimit: number;
  readonly settings: Readonly<Record<string, string>>;
  /** Set if the role may open replication connections, as subscribers do. */
  readonly replication?: true;
  readonly attributes?: readonly RoleAttribute[];
}

export type RoleAttribute = 'createdb' | 'createrole' | 'bypassrls';

export interface DatabaseSpec {
  readonly name: string;
  readonly owner: string;
  /** The extensions to install, each in the form `NAME` or `NAME=VERSION`. */
  readonly extensions: readonly string[];
  /** Defaults to the locale of `template1`. */
  readonly locale?: string;
  /** The maximum number of concurrent connections, or -1 for no limit. */
  readonly connectionLimit: number;
  /** Session defaults for this database, if any. */
  readonly settings?: Readonly<Record<string, string>>;
}

/**
 * A logical replication publication. If both `tables` and `schemas` are empty, it includes all
 * tables in the database.
 */
export interface PublicationSpec {
  readonly name: string;
  readonly database: string;
  /** Table names in the form `SCHEMA.TABLE`. */
  readonly tables: readonly string[];
  readonly schemas: readonly string[];
  readonly publish: readonly ('insert' | 'update' | 'delete' | 'truncate')[];
}

export interface SubscriptionSpec {
  readonly name: string;
  readonly database: string;
  readonly publications: readonly string[];
  readonly from: PublisherSpec;
}

/** The publisher that a subscription connects to. It does not have to be managed by pgswarm. */
export interface PublisherSpec {
  /** The `HOST` or `HOST:PORT` of every server that can be the primary. */
  readonly hosts: readonly string[];
  readonly database: string;
  readonly user: string;
  /** Docker secret that holds the password. */
  readonly passwordSecret: string;
  readonly tls: 'offered' | 'required';
}

/** Settings for the endpoint, which gives clients a single address for the cluster. */
export interface EndpointSpec {
  /** The nodes on which the endpoint runs. Defaults to the servers' nodes. */
  readonly nodes?: readonly NodeSelector[];
  /** The published port that routes to the primary. */
  readonly port: number;
  /** The port that routes to the standbys, or null if disabled. */
  readonly readOnlyPort: number | null;
  readonly pooling: 'none' | 'session' | 'transaction';
  /** The maximum number of clients per endpoint. */
  readonly clientsMax: number;
  /** How long open transactions may delay a switchover. If absent, the default applies. */
  readonly drainTimeoutMs?: number;
  /** Existing overlay networks that the endpoints join. */
  readonly networks: readonly EndpointNetworkSpec[];
}

export interface EndpointNetworkSpec {
  readonly name: string;
  /** The DNS names of the read-write endpoint on this network, in lower case. */
  readonly aliases: readonly string[];
  readonly readOnlyAliases: readonly string[];
}

/** A window for image updates that opens on a cron schedule and lasts `forMs`. */
export interface ImageUpdateWindow {
  /** A five-field cron expression. */
  readonly schedule: string;
  /** The IANA time zone of the schedule. */
  readonly timeZone: string;
  readonly forMs: number;
}

export interface ArchiveSpec {
  readonly compression: Compression;
  /** A partially filled segment is archived after this interval. 0 disables the timeout. */
  readonly timeoutMs: number;
  /** The off-site destination, if any. */
  readonly remote?: RemoteArchiveSpec;
}

export interface BackupSpec {
  readonly retention: RetentionSpec;
  /** The backup schedules, in the order in which they were declared. */
  readonly schedules: readonly ScheduleSpec[];
  /**
   * The restore drill settings. If absent, drills run only on request and without a validation
   * query.
   */
  readonly drill?: RestoreDrillSpec;
}

export interface RestoreDrillSpec {
  /** A five-field cron expression, or null to run only on request. */
  readonly schedule: string | null;
  /** The IANA time zone of the schedule. */
  readonly timeZone: string;
  /** A query that must return true on the restored data. */
  readonly query: string | null;
  /**
   * The server that runs the drill. If null, the operator chooses a server, preferably a standby.
   */
  readonly server: string | null;
  /** If true, the drill restores from the off-site copy. */
  readonly remote?: boolean;
}

/** The backup retention policy. If both fields are null, backups are kept indefinitely. */
export interface RetentionSpec {
  /** How many of the newest usable backups to keep. */
  readonly keep: number | null;
  /** The length of the recovery window: how far back point-in-time recovery must be possible. */
  readonly maxAgeMs: number | null;
}

export interface ScheduleSpec {
  readonly name: string;
  /** A five-field cron expression. */
  readonly schedule: string;
  /** The IANA time zone of the schedule. */
  readonly timeZone: string;
  readonly method: 'base' | 'dump' | 'snapshot';
  readonly incremental: boolean;
  /**
   * The server that takes the backup. If null, dumps are taken on the primary, and physical backups
   * are taken on a standby if possible.
   */
  readonly server: string | null;
  readonly suspend: boolean;
}

export type Compression = 'zstd' | 'lz4' | 'gzip' | 'none';

export interface SyncReplicationSpec {
  /**
   * `any` waits for a quorum of `number` standbys. `first` waits for the `number` standbys with the
   * highest priority.
   */
  readonly mode: 'any' | 'first';
  readonly number: number;
  /**
   * With `preferred`, the primary keeps accepting writes when too few standbys are available. A
   * failover may lose those writes.
   */
  readonly durability: 'required' | 'preferred';
}

/** The supported PostgreSQL major versions. */
export type PostgresVersion = 15 | 16 | 17 | 18 | 19;

export interface PostgresSpec {
  readonly version: PostgresVersion;
  /**
   * The user's PostgreSQL parameters. Validation ensures that none of them is reserved by pgswarm.
   */
  readonly parameters: Readonly<Record<string, string>>;
  /** The user's `pg_hba.conf` rules, which are appended after pgswarm's built-in rules. */
  readonly hba: readonly string[];
  readonly allowMd5Passwords?: true;
  /** The database that is created with the cluster. `owner` is the role that owns it. */
  readonly database: string;
  readonly owner: string;
}

export interface ServerSpec {
  readonly name: string;
  readonly node: NodeSelector;
  /**
   * The port published on the node in host mode. Inside its container, PostgreSQL always listens on
   * 5432.
   */
  readonly port: number;
  /** The settings for a delayed standby. Absent for a regular streaming standby. */
  readonly delayed?: DelayedStandbySpec;
  /**
   * The upstream for cascading replication while this server is a standby. Defaults to the primary.
   */
  readonly upstream?: string;
  /** The server's storage locations. If absent, the server uses ordinary Docker volumes. */
  readonly storage?: ServerStorage;
}

/** A delayed standby, which is never promoted automatically and is never synchronous. */
export interface DelayedStandbySpec {
  /** With `archive`, the standby receives WAL only from the archives. */
  readonly replication: 'streaming' | 'archive';
  /** Whether the standby accepts queries. Always true for a streaming standby. */
  readonly hotStandby: boolean;
  /** The delay between a commit and its replay, or 0 for none. */
  readonly applyDelayMs: number;
}

/** Selects a node by host name, ID or labels. The three forms are mutually exclusive. */
export type NodeSelector =
  | { readonly hostname: string }
  | { readonly id: string }
  | { readonly labels: Readonly<Record<string, string>> };

/** A setting whose default was different before version 0.6.0. */
export type FormerDefault = 'ports' | 'tls' | 'endpoint' | 'pooling' | 'schedules' | 'retention';

/** A spec as it is kept in the store. */
export interface SpecRecord {
  /** Incremented by every accepted change. */
  readonly generation: number;
  readonly spec: Spec;
  /**
   * The major version of the data when `spec.postgres.version` was last changed. It applies until
   * the operator records a version in the state record.
   */
  readonly dataVersion?: number;
  /** The parsed cluster file, before defaults were applied. */
  readonly document: unknown;
  /** Absent if the record was written before version 0.6.0. Read it with `listFormerDefaults`. */
  readonly formerDefaults?: readonly FormerDefault[];
  readonly source: SpecSource;
  /** When the spec was applied, in ISO 8601. */
  readonly appliedAt: string;
  /**
   * Digests of previously applied versions of the watched cluster file, newest last. They prevent a
   * new operator leader from reapplying an outdated copy of the file, which could switch the
   * cluster back to an earlier primary.
   */
  readonly appliedDigests: readonly string[];
  /** The last Git revision that was applied, if any. */
  readonly followed?: AppliedGitRevision;
  /**
   * Set by `pgswarm delete`. The operator then removes the cluster's Swarm objects, followed by its
   * records.
   */
  readonly deletion: {
    readonly removeVolumes: boolean;
    /** When the removal of the volumes was requested. Releases up to 0.3.0 omit this. */
    readonly requestedAt?: string;
  } | null;
}

export type SpecSource =
  | { readonly kind: 'apply'; readonly by: string }
  | { readonly kind: 'file'; readonly path: string }
  | { readonly kind: 'git'; readonly path: string; readonly commit: Commit };

/** The Git repository or the watched directory. An installation has at most one of each. */
export type FileSource = Exclude<SpecSource['kind'], 'apply'>;

export interface Commit {
  /** The full commit hash. */
  readonly id: string;
  /** The author's name. */
  readonly author: string;
  /** The committer date (not the author date), in ISO 8601. */
  readonly at: string;
  /** The first line of the commit message. */
  readonly subject: string;
}

/**
 * The Git revision last applied to a cluster. It is stored so that it survives a change of operator
 * leader.
 */
export interface AppliedGitRevision {
  /** The repository address, which never contains a password. */
  readonly repository: string;
  readonly branch: string;
  readonly path: string;
  /** Git's hash of the file's content. */
  readonly blob: string;
  /** The branch head when the file was applied. Later heads are expected to descend from it. */
  readonly head: Pick<Commit, 'id' | 'at'>;
  /** The most recent commit that changed the file, as of `head`. */
  readonly commit: Commit;
}
