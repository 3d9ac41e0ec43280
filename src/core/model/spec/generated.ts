/** Generated from crds/postgrescluster.schema.json by `npm run generate`; do not edit. */

/**
 * A highly available PostgreSQL cluster, including its servers and its declared primary.
 */
export interface PostgresCluster {
  /**
   * Version of the file format. Must be `pgswarm.dev/v1`.
   */
  apiVersion: 'pgswarm.dev/v1';
  /**
   * Type of the document. Must be `PostgresCluster`.
   */
  kind: 'PostgresCluster';
  /**
   * Metadata that identifies the cluster.
   */
  metadata: {
    /**
     * Name of the cluster. It is used to name the cluster's Docker objects and cannot be changed later. Use at most 30 lowercase letters, digits and hyphens.
     */
    name: string;
  };
  /**
   * Desired configuration of the cluster.
   */
  spec: {
    /**
     * Container image for the servers, which must include pgswarm. Defaults to the operator's image. Set this field if you need extensions that the operator's image lacks.
     */
    image?: string;
    /**
     * PostgreSQL version and configuration.
     */
    postgres: {
      /**
       * Major version of PostgreSQL. The image must contain this version. `pgswarm image build` uses 17 by default; for any other version, build a matching image and set `image`. Raising the version declares a major upgrade, which requires an `image` with both versions. The version cannot be lowered.
       */
      version: 15 | 16 | 17 | 18 | 19;
      /**
       * PostgreSQL parameters, as in `postgresql.conf`. Parameters that pgswarm manages, such as `port`, `wal_log_hints` and `primary_conninfo`, are rejected with an explanation.
       */
      parameters?: {
        /**
         * Value of the parameter.
         */
        [k: string]: string | number | boolean;
      };
      /**
       * Lets roles that have an MD5 password log in, and makes an import copy those passwords. Other roles still use SCRAM. An MD5 hash can be used in place of the password, so `status` shows a warning.
       */
      allowMd5Passwords?: boolean;
      /**
       * Allows network logins as the superuser `postgres`, subject to `hba`. Use this only for applications that cannot use a different role, because a superuser can read the cluster's keys and break replication.
       */
      networkSuperuser?: {
        /**
         * Docker secret that contains the password for `postgres`. Changing the secret causes a rolling restart.
         */
        passwordSecret: string;
      };
      /**
       * Client authentication rules in `pg_hba.conf` format. They replace the default rule and are evaluated in order, after pgswarm's own rules. Passwords always use scram-sha-256.
       *
       * @maxItems 100
       *
       * Items: One line of `pg_hba.conf`.
       */
      hba?: string[];
      /**
       * Name of the initial database, which is created with the cluster. Use letters, digits, underscores and hyphens. The name is case-sensitive.
       */
      database?: string;
      /**
       * Role that owns the initial database. pgswarm creates the role with the cluster and generates its password. Use letters, digits, underscores and hyphens. The name is case-sensitive.
       */
      owner?: string;
    };
    /**
     * Login roles to create in addition to `postgres.owner`. A role that is removed from the file can no longer log in, but is not dropped; use `DROP ROLE` to do so.
     *
     * @maxItems 200
     *
     * Items: A database role that can log in.
     */
    roles?: {
      /**
       * Name of the role.
       */
      name: string;
      /**
       * How the password is set. With `generated`, pgswarm generates a password, which you can display with `pgswarm connect --as`. pgswarm does not overwrite a password that you set with `ALTER ROLE`. With `none`, you set the password yourself.
       */
      password?: 'generated' | 'none';
      /**
       * Docker secret that contains the role's password, used instead of a generated password. Changing the secret causes a rolling restart.
       */
      passwordSecret?: string;
      /**
       * Predefined set of privileges. `reader` can read all data, for example for reporting. `dump` can take dumps. `monitor` can view statistics and settings. `replication` is for external subscribers and can copy all data in the cluster.
       */
      access?: 'reader' | 'dump' | 'monitor' | 'replication';
      /**
       * Role attributes to grant, as in `CREATE ROLE`. pgswarm revokes an attribute that it granted when you remove it from the list.
       *
       * @maxItems 3
       *
       * Items: A role attribute.
       */
      attributes?: ('createdb' | 'createrole' | 'bypassrls')[];
      /**
       * Roles that this role is a member of.
       *
       * @maxItems 50
       *
       * Items: Name of a role.
       */
      memberOf?: string[];
      /**
       * Maximum number of concurrent connections for this role, or -1 for no limit.
       */
      connectionLimit?: number;
      /**
       * Session defaults for this role, as set by `ALTER ROLE … SET`.
       */
      settings?: {
        /**
         * Value of the setting.
         */
        [k: string]: string | number | boolean;
      };
    }[];
    /**
     * Databases to create in addition to `postgres.database`. You can also list the initial database to declare its extensions and settings. Removing a database from the file does not drop it; use `DROP DATABASE` to do so.
     *
     * @maxItems 200
     *
     * Items: A database that pgswarm creates and configures.
     */
    databases?: {
      /**
       * Name of the database.
       */
      name: string;
      /**
       * Role that owns the database. Defaults to `postgres.owner`.
       */
      owner?: string;
      /**
       * Extensions to create in the database, as `NAME` or `NAME=VERSION`. They must be available in the image. The default image has PostgreSQL's own extensions, `pg_cron` and `vector`, which can also be written as `pgvector`. If a version is given, the extension is updated to that version.
       *
       * @maxItems 100
       *
       * Items: Name of an extension.
       */
      extensions?: string[];
      /**
       * Locale that determines the sort order of text. `C`, `POSIX` and `C.UTF-8` sort by code point. Any other name, such as `de-DE` or `en_US.UTF-8`, selects an ICU locale; every image includes ICU. The encoding is always UTF-8. The locale cannot be changed later. Defaults to the locale of `template1`.
       */
      locale?: string;
      /**
       * Maximum number of concurrent connections to this database, or -1 for no limit.
       */
      connectionLimit?: number;
      /**
       * Session defaults for this database, as set by `ALTER DATABASE … SET`. Role settings take precedence.
       */
      settings?: {
        /**
         * Value of the setting.
         */
        [k: string]: string | number | boolean;
      };
    }[];
    /**
     * Logical replication publications, as created by `CREATE PUBLICATION`. They require `wal_level: logical` under `postgres.parameters`. A publication that pgswarm created is dropped when you remove it from the file.
     *
     * @maxItems 200
     *
     * Items: A publication. If both `tables` and `schemas` are omitted, it includes all tables in the database.
     */
    publications?: {
      /**
       * Name of the publication.
       */
      name: string;
      /**
       * Database that contains the publication. Defaults to `postgres.database`.
       */
      database?: string;
      /**
       * Tables to publish, as `SCHEMA.TABLE`. Names are case-sensitive and can contain spaces. Enclose a name that contains a dot in double quotes, as in SQL.
       *
       * @minItems 1
       * @maxItems 1000
       *
       * Items: Schema-qualified name of a table.
       */
      tables?: string[];
      /**
       * Schemas to publish. All tables in these schemas are published, including tables created later.
       *
       * @minItems 1
       * @maxItems 100
       *
       * Items: Name of a schema.
       */
      schemas?: string[];
      /**
       * Operations to publish. Defaults to all operations.
       *
       * @minItems 1
       * @maxItems 4
       *
       * Items: An operation to publish.
       */
      publish?: ('insert' | 'update' | 'delete' | 'truncate')[];
    }[];
    /**
     * Logical replication subscriptions, as created by `CREATE SUBSCRIPTION`. The subscribed tables must already exist. Removing a subscription from the file drops the subscription and its slot on the publisher, but keeps the replicated rows.
     *
     * @maxItems 100
     *
     * Items: A subscription to publications in another PostgreSQL cluster.
     */
    subscriptions?: {
      /**
       * Name of the subscription.
       */
      name: string;
      /**
       * Database that receives the replicated rows. Defaults to `postgres.database`.
       */
      database?: string;
      /**
       * Publications to subscribe to.
       *
       * @minItems 1
       * @maxItems 100
       *
       * Items: Name of a publication.
       */
      publications: string[];
      /**
       * Connection settings for the publisher.
       */
      from: {
        /**
         * Addresses of the publisher, as `HOST` or `HOST:PORT`. If the publisher is a cluster, list all of its servers; the subscription connects to the current primary.
         *
         * @minItems 1
         * @maxItems 10
         *
         * Items: Host name or IP address, with an optional port (default 5432).
         */
        hosts: string[];
        /**
         * Database on the publisher. Defaults to the name of the subscribing database.
         */
        database?: string;
        /**
         * Role used to connect to the publisher. It needs the replication privilege and read access to the published tables (`access: replication`).
         */
        user: string;
        /**
         * Docker secret that contains the password for `user`. Changing the secret causes a rolling restart.
         */
        passwordSecret: string;
        /**
         * TLS mode for the connection. With `offered`, TLS is used if the publisher supports it. With `required`, the connection fails without TLS.
         */
        tls?: 'offered' | 'required';
      };
    }[];
    /**
     * The private network between the cluster's servers.
     */
    network?: {
      /**
       * IPv4 subnet of the cluster's network. It must not overlap the subnets of other clusters or of your own networks. Physical replication is allowed only from this subnet. By default, a new cluster is permanently assigned the first free subnet, starting at 10.0.200.0/24.
       */
      subnet?: string;
      /**
       * MTU of the network between the nodes. The default is the MTU of the installation. If the value is too high, connections succeed but cloning a standby hangs. Docker subtracts its own overhead from this value. Applies only when the network is created.
       */
      mtu?: number;
      /**
       * Whether servers and endpoints publish their ports on their nodes. Swarm publishes a port on every interface. If omitted, the servers publish their ports only if one of them sets `port`, and the endpoint only if it sets `port` or `readOnlyPort`. If false, the port numbers in this file are unused. A change causes a rolling update.
       */
      publishPorts?: boolean;
      /**
       * Whether to encrypt traffic between servers on different nodes with IPsec. Encryption uses additional CPU, and firewalls must allow IP protocol 50. Applies only when the network is created.
       */
      encrypted?: boolean;
    };
    /**
     * Name of the server that should be the primary. To perform a switchover, change this field and apply the file.
     */
    primary: string;
    /**
     * Servers in the cluster. Each server is a PostgreSQL instance pinned to the node that stores its data.
     *
     * @minItems 1
     * @maxItems 16
     */
    servers: Server[];
    /**
     * Keeps the data on shared storage that every server can access, instead of keeping a copy on each node. Only the primary runs PostgreSQL. If its node fails, another server starts with the same data. This field cannot be added or removed once the cluster has data. Specify either `path`, or `driver` and `options`.
     */
    sharedStorage?: {
      /**
       * Mount point of the shared storage on every node. It must be writable by UID 999.
       */
      path?: string;
      /**
       * Docker volume driver that mounts the storage on each node.
       */
      driver?: string;
      /**
       * Volume driver options, as for `docker volume create --opt`.
       */
      options?: {
        /**
         * Value of the driver option.
         */
        [k: string]: string;
      };
    };
    /**
     * Provides a stable address for clients by running a proxy on each server's node and routing connections to the current primary. Every cluster has an endpoint unless this field is `false`.
     */
    endpoint?:
      | {
          /**
           * Host names or IDs of the nodes that run the endpoint. These nodes do not have to run a server. Defaults to the servers' nodes.
           *
           * @minItems 1
           * @maxItems 100
           *
           * Items: Host name or ID of a node.
           */
          nodes?: string[];
          /**
           * Port on each endpoint node that routes connections to the primary. It is published only if you set it, `readOnlyPort` or `network.publishPorts`.
           */
          port?: number;
          /**
           * Port on each endpoint node that routes connections to the standbys, or to the primary if no standby is available. If omitted, no read-only port is published.
           */
          readOnlyPort?: number;
          /**
           * Connection pooling mode. With `none`, the endpoint is a TCP proxy, and everything that works on a direct connection works through it. With `session`, a client keeps its server connection until it disconnects. With `transaction`, a client holds a server connection only during a transaction, so many clients can share a few connections and stay connected when the primary changes. Transaction pooling does not support `SET`, `LISTEN`, temporary tables or session-level advisory locks.
           */
          pooling?: 'none' | 'session' | 'transaction';
          /**
           * How long a switchover waits for the open transactions of pooled clients. New transactions wait during this time. It must not exceed half of `switchover.timeout`, and has no effect with `pooling: none`.
           */
          drainTimeout?: string;
          /**
           * Existing overlay networks that the endpoint joins, so that applications can keep their database host name. The endpoint listens on port 5432 on these networks. Changing the list restarts the endpoints one at a time.
           *
           * @maxItems 20
           *
           * Items: A network and the endpoint's names on it.
           */
          networks?: {
            /**
             * Name of the overlay network.
             */
            name: string;
            /**
             * Names that route to the primary. A name is not assigned while another service on the network has it.
             *
             * @maxItems 10
             *
             * Items: A DNS name.
             */
            aliases?: string[];
            /**
             * Names that route to the standbys. Requires `readOnlyPort`.
             *
             * @maxItems 10
             *
             * Items: A DNS name.
             */
            readOnlyAliases?: string[];
          }[];
          /**
           * Maximum number of client connections to the endpoint on each node. With `pooling: none`, further clients wait, and PostgreSQL refuses those beyond `max_connections`. In the pooled modes, further clients are refused, and connected clients wait if no server connection is available.
           */
          maxClients?: number;
        }
      | boolean;
    /**
     * TLS settings for connections. Every server and endpoint has a certificate for the name and address of its node. `pgswarm connect --ca` prints the CA certificate that clients need for verification.
     */
    tls?: {
      /**
       * Whether clients must use TLS. With `offered`, TLS is optional. With `required`, unencrypted connections are rejected. The default is `required` if the cluster publishes a port, and `offered` otherwise. A cluster from before version 0.6.0 keeps its former default, `offered`.
       */
      mode?: 'offered' | 'required';
      /**
       * Additional DNS names or IPv4 addresses for the generated certificates, such as the name of a load balancer. Ignored if `secret` is set.
       *
       * @maxItems 50
       *
       * Items: A DNS name, which may start with `*.`, or an IPv4 address.
       */
      names?: string[];
      /**
       * Docker secret that contains your own certificate chain and private key in PEM format. The servers and the endpoint use this certificate instead of the generated ones. Changing the secret causes a rolling restart.
       */
      secret?: string;
    };
    /**
     * Source of the cluster's initial data. Specify either `restore` or `import`. If omitted, the cluster starts with an empty database. The source is used only while the data volumes are empty and is ignored afterward.
     */
    bootstrap?: {
      /**
       * Whether a restored cluster replaces its source, which must be permanently gone. Until then, its declared subscriptions and the jobs of pg_cron and TimescaleDB do not run. You can set this field later, with or without `restore`. The default is `false`, unless `restore.lostAt` is set.
       */
      replacesOriginal?: boolean;
      restore?: RestoreSource;
      import?: ImportSource;
    };
    /**
     * Settings for replication from the primary to the standbys.
     */
    replication?: {
      /**
       * The standbys that must flush a commit to disk before it is acknowledged. If omitted, commits wait for one of the standbys that could be promoted automatically, with `durability: preferred`. They wait for no standby if there is no such standby, with `failover.mode: manual` or `sharedStorage`, or in a pair on a Swarm's only two managers. `true` means `{ number: 1 }`. `false` selects asynchronous replication, in which an automatic failover can lose commits.
       */
      synchronous?:
        | {
            /**
             * How synchronous standbys are chosen. With `any`, commits wait for any `number` standbys. With `first`, commits wait for the standbys with the highest `failover.priorities`.
             */
            mode?: 'any' | 'first';
            /**
             * Number of standbys that must confirm a commit before it is acknowledged.
             */
            number: number;
            /**
             * Behavior when too few standbys are available. With `required`, writes block. With `preferred`, writes continue, but no standby is promoted automatically until one has caught up.
             */
            durability?: 'required' | 'preferred';
          }
        | boolean;
    };
    /**
     * Limits for a switchover (a planned change of primary).
     */
    switchover?: {
      /**
       * Maximum replication lag of the switchover target. The switchover is rejected if the target is further behind, because catching up would prolong write downtime.
       */
      maxLag?: string;
      /**
       * Write downtime after which a switchover is aborted, not counting the time in which the old primary's shutdown checkpoint makes progress. The old primary then finishes its shutdown and restarts without data loss, which adds to the downtime. The switchover is retried once if a server or connection failed, but not if the shutdown or the replay was too slow.
       */
      timeout?: string;
    };
    /**
     * Controls rolling updates, which apply a new image or settings that require a restart. The standbys are updated one at a time, followed by the primary.
     */
    update?: {
      /**
       * How the primary is updated. With `automatic`, pgswarm switches over to a standby and restarts the old primary. It then switches back if the old primary is the declared primary. The primary restarts in place instead if a switchover would empty an unlogged table or abandon a logical slot, or if no standby can be promoted. With `supervised`, the primary is not updated until you run `pgswarm restart` or `pgswarm promote`.
       */
      primary?: 'automatic' | 'supervised';
      /**
       * Maintenance window in which the servers are automatically upgraded to the operator's image, and in which a rehearsed major upgrade begins. A rollout in progress continues after the window closes. If omitted, the servers keep their image until you run `pgswarm upgrade CLUSTER`. Changes to the cluster file do not wait for the window.
       */
      window?: {
        /**
         * Cron expression for the start of the window.
         */
        schedule: string;
        /**
         * IANA time zone of the schedule.
         */
        timeZone?: string;
        /**
         * Duration of the window.
         */
        duration?: string;
      };
    };
    /**
     * Controls how the cluster responds to a primary failure.
     */
    failover?: {
      /**
       * Failover mode. With `automatic`, an eligible standby is promoted when the primary fails; the primary holds a lease and fences itself if the lease expires. With `manual`, there is no lease, and the cluster waits until the primary returns or you run `pgswarm promote`.
       */
      mode?: 'automatic' | 'manual';
      /**
       * Maximum duration of the primary's lease. An isolated primary fences itself before its lease expires, and only then is a standby promoted. The operator grants at most 6 seconds at a time; a longer value applies to extensions by standbys while no operator is reachable. To postpone failover, set `delay`.
       */
      ttl?: string;
      /**
       * Maximum known replication lag of a failover candidate. WAL that the primary wrote after its last known position is not counted. That position normally comes from the last heartbeat, but can be about 30 seconds older if the operator leader also fails. With synchronous replication, the candidate must have every acknowledged commit.
       */
      maxLag?: string;
      /**
       * Additional time to wait for a failed primary to recover before starting a failover.
       */
      delay?: string;
      /**
       * How long the primary's data disk may complete no writes before a failover starts. Choose a value longer than any snapshot freeze or storage path failover. `0s` disables failover for a hung disk, but not for a disk that returns I/O errors.
       */
      diskTimeout?: string;
      /**
       * Failover priority of each server. If several candidates are equally up to date, the one with the highest priority is promoted. A server with priority 0 is promoted only on request. The default priority is 100.
       */
      priorities?: {
        /**
         * Failover priority of the named server.
         */
        [k: string]: number;
      };
      /**
       * Action to take when the declared primary returns after a failover. `hold` keeps the new primary. `auto` switches back after `failbackAfter`. `adopt` keeps the new primary and commits the change to the Git repository that contains the cluster file.
       */
      failback?: 'hold' | 'auto' | 'adopt';
      /**
       * How long the declared primary must stream without interruption before `failback: auto` switches back to it.
       */
      failbackAfter?: string;
    };
    /**
     * WAL archiving settings. Every server archives all WAL to its own archive volume. The archives let lagging standbys catch up and enable point-in-time recovery (PITR).
     */
    archive?: {
      /**
       * Compression method for archived WAL. `zstd` is fast and compresses well. `none` saves CPU time but needs about ten times as much disk space.
       */
      compression?: 'zstd' | 'lz4' | 'gzip' | 'none';
      /**
       * Interval after which the primary switches to a new WAL segment, or `0s` to disable forced switches. This limits the lag of servers with `replication: archive`, which receive only complete 16 MB segments. The setting has no effect if there are no such servers, because the partially written segment is copied to every archive within a second or two.
       */
      timeout?: string;
      remote?: RemoteArchive;
    };
    /**
     * CPU and memory limits and reservations for each server, like `deploy.resources` in a stack file. If omitted, no limits apply except those set with `docker service update`. When this field changes, the servers' containers are replaced one at a time.
     */
    resources?: {
      /**
       * Maximum resources that each server can use.
       */
      limits?: {
        /**
         * CPU limit, such as 0.5 for half a CPU.
         */
        cpus?: number;
        /**
         * Memory limit for the whole container. PostgreSQL is killed if it exceeds the limit, so leave enough memory for sessions. Typically, `shared_buffers` is 25% of the limit and `effective_cache_size` is 75%. pgswarm suggests these values but never sets them automatically.
         */
        memory?: string;
      };
      /**
       * Resources that must be available on the node for each server.
       */
      reservations?: {
        /**
         * Number of CPUs to reserve.
         */
        cpus?: number;
        /**
         * Amount of memory to reserve.
         */
        memory?: string;
      };
    };
    /**
     * How long Docker waits for a server's container to stop before killing it, like `stop_grace_period` in a stack file. If the shutdown checkpoint does not finish in time, PostgreSQL must perform crash recovery. The default is 1 minute.
     */
    stopGracePeriod?: string;
    /**
     * Process limits in each server's container, like `ulimits` in a stack file. Use -1 for no limit.
     */
    ulimits?: {
      /**
       * Maximum number of open files per process. Linux does not allow an unlimited number.
       */
      nofile?: number;
      /**
       * Maximum locked memory per process, in bytes.
       */
      memlock?: number;
    };
    /**
     * Docker logging configuration for the servers, like `logging` in a stack file. If omitted, new containers keep 100 MB of logs (`json-file`, `max-size: 20m`, `max-file: 5`), unless the manager's Docker daemon has a different default driver.
     */
    logging?: {
      /**
       * Docker logging driver. `pgswarm logs` supports `json-file`, `local` and `journald`.
       */
      driver?: string;
      /**
       * Logging driver options. If omitted, `json-file` keeps 100 MB of logs.
       */
      options?: {
        /**
         * Value of the option.
         */
        [k: string]: string | number | boolean;
      };
    };
    /**
     * Action to take when this file is removed from the Git repository that the operator watches. With `retain`, the cluster keeps running. With `delete`, the cluster is stopped and removed, but its volumes are kept, so restoring the file recreates the cluster with its data.
     */
    deletionPolicy?: 'retain' | 'delete';
    /**
     * Backup schedules, retention policy and restore drills.
     */
    backup?: {
      /**
       * Retention policy for each server's archive. Expired backups are deleted first, followed by the WAL that no remaining backup needs. A declared policy replaces the default as a whole. With `{}`, nothing is deleted and the disks eventually fill up.
       */
      retention?: {
        /**
         * Number of most recent restorable backups to keep. Incremental backups count toward this number, and the backups they depend on are also kept. Snapshots and base backups are counted together; dumps are counted separately.
         */
        keep?: number;
        /**
         * Length of the recovery window, within which the cluster can be restored to any point in time. If `keep` is also set, a backup is kept as long as either rule requires it.
         */
        maxAge?: string;
      };
      /**
       * Restore drills verify that the data can be restored and measure the recovery time. A drill restores the newest backup and all WAL to a temporary copy on the archive volume, checks the copy, and deletes it. Drills run on a standby, or on the primary if there is no standby.
       */
      drill?: {
        /**
         * Cron expression for restore drills. If omitted, drills run only on request, with `pgswarm drill`.
         */
        schedule?: string;
        /**
         * IANA time zone of the schedule.
         */
        timeZone?: string;
        /**
         * Validation query to run in the restored copy of the cluster's database. The drill fails unless the query returns true.
         */
        query?: string;
        /**
         * Server that runs the drill. By default, a standby is preferred.
         */
        server?: string;
        /**
         * Whether the drill restores from the off-site copy (`archive.remote`) instead of the local archive. This simulates the loss of all nodes.
         */
        remote?: boolean;
      };
      /**
       * Schedules for automatic backups. The default is one base backup each night at 02:00 UTC, and `[]` disables it. Backups that are due at the same time run in the order listed.
       *
       * @maxItems 16
       */
      schedules?: Schedule[];
    };
  };
}
/**
 * A PostgreSQL instance and its placement.
 */
export interface Server {
  /**
   * Name of the server, which must be unique in the cluster. Do not reuse the name for a server with different data. Use at most 30 lowercase letters, digits and hyphens.
   */
  name: string;
  node: NodeChoice;
  /**
   * Port on the node for direct connections to this server. It is published only if a server sets it, or with `network.publishPorts`.
   */
  port?: number;
  /**
   * How the standby receives WAL. With `streaming`, it uses streaming replication. With `archive`, it restores complete segments from the archives, is never promoted automatically, and is never synchronous.
   */
  replication?: 'streaming' | 'archive';
  /**
   * Whether the server accepts read-only queries as a standby. `false` requires `replication: archive`. Run `pgswarm restart` for a change to take effect.
   */
  hotStandby?: boolean;
  /**
   * How long this standby waits before replaying each commit. The delay gives you time to react to a mistake before it reaches the standby. A delayed standby is never promoted automatically and is never synchronous.
   */
  applyDelay?: string;
  /**
   * Places this server's volumes on specific disks. For an existing server, a change takes effect only when you run `pgswarm reclone`.
   */
  storage?: {
    /**
     * Location of the data volume. Specify either `path`, or `driver` with its `options`. Defaults to an ordinary Docker volume.
     */
    data?: {
      /**
       * Mount point of a disk on the server's node. The disk must contain the directory `pgswarm.CLUSTER.SERVER.data`, owned by UID 999.
       */
      path?: string;
      /**
       * Docker volume driver that provides the volume.
       */
      driver?: string;
      /**
       * Volume driver options, as for `docker volume create --opt`. They must not contain credentials.
       */
      options?: {
        /**
         * Value of the driver option.
         */
        [k: string]: string;
      };
    };
    /**
     * Location of the archive volume. Specify either `path`, or `driver` with its `options`. Defaults to an ordinary Docker volume.
     */
    archive?: {
      /**
       * Mount point of a disk on the server's node. The disk must contain the directory `pgswarm.CLUSTER.SERVER.archive`, owned by UID 999.
       */
      path?: string;
      /**
       * Docker volume driver that provides the volume.
       */
      driver?: string;
      /**
       * Volume driver options, as for `docker volume create --opt`. They must not contain credentials.
       */
      options?: {
        /**
         * Value of the driver option.
         */
        [k: string]: string;
      };
    };
  };
  /**
   * Name of a standby to stream from instead of the primary (cascading replication). The upstream must be a streaming standby without `applyDelay`. If the upstream cannot forward WAL, this server temporarily streams from the next server up the chain, or from the primary as a last resort. A cascaded standby is never synchronous.
   */
  upstream?: string;
}
/**
 * Swarm node that the server is pinned to. Specify exactly one of `hostname`, `id` and `labels`.
 */
export interface NodeChoice {
  /**
   * Host name of the node, as shown by `docker node ls`.
   */
  hostname?: string;
  /**
   * ID of the node, as shown by `docker node ls`. Use the ID if several nodes have the same host name.
   */
  id?: string;
  /**
   * Labels that select the node. Exactly one node must have all of these labels. To add a label, run `docker node update --label-add rack=b NODE`.
   */
  labels?: {
    /**
     * Value of the label.
     */
    [k: string]: string;
  };
}
/**
 * Restores a backup and subsequent WAL from another cluster's archive. The source cluster is never modified, and the restore works even if that cluster has been deleted.
 */
export interface RestoreSource {
  /**
   * Name of the source cluster. Use together with `server` or `remote`.
   */
  from?: string;
  /**
   * Name of the source server whose archive volume is used for the restore. The volume must be on the same node as this cluster's `primary`.
   */
  server?: string;
  /**
   * Name of the Docker volume that contains the archive, such as a volume copied to the primary's node. Use instead of `from` and `server`.
   */
  volume?: string;
  /**
   * Mount point of the disk that holds the source archive, as in the source server's `storage.archive.path`.
   */
  path?: string;
  /**
   * Whether to restore from the off-site store configured in this file's `archive.remote`. Set `from` to the source cluster, and omit `server`.
   */
  remote?: boolean;
  /**
   * When the original cluster was declared lost, in UTC. With `upload: true`, a copy that has a later backup is not continued, so that applying the file a second time cannot disturb the recovered cluster.
   */
  lostAt?: string;
  /**
   * Whether the restored cluster writes to `archive.remote`. Use `false` for a test. Use `true` to continue the off-site copy of a lost cluster with the same name. By default, the cluster uploads unless it restores the copy that has its own name.
   */
  upload?: boolean;
  /**
   * ID of the backup to restore, as shown by `pgswarm backups`. Defaults to the newest backup that ends before the recovery target.
   */
  backup?: string;
  /**
   * Recovery target. Specify exactly one of `time`, `lsn`, `xid`, `name`, `immediate` and `latest`.
   */
  target: {
    /**
     * Timestamp to recover to. It must include a time zone.
     */
    time?: string;
    /**
     * LSN to recover to, in the format returned by `pg_current_wal_lsn()`.
     */
    lsn?: string;
    /**
     * Transaction ID to recover to, as returned by `pg_current_xact_id()`.
     */
    xid?: string | number;
    /**
     * Name of a restore point created with `pg_create_restore_point()`.
     */
    name?: string;
    /**
     * If `true`, recovery stops at the end of the backup, as soon as the data is consistent.
     */
    immediate?: boolean;
    /**
     * If `true`, recovery continues to the end of the archived WAL.
     */
    latest?: boolean;
    /**
     * Whether to stop just before the target time, LSN or transaction instead of just after it.
     */
    exclusive?: boolean;
    /**
     * Timeline to recover along. Use `latest` (the default), `current` (the backup's timeline) or a timeline number.
     */
    timeline?: string | number;
  };
}
/**
 * Copies the roles and databases of a running PostgreSQL server, version 10 or later.
 */
export interface ImportSource {
  /**
   * Docker secret that contains the source's URI, as in `postgresql://USER:PASSWORD@HOST:5432/DATABASE`.
   */
  secret: string;
  /**
   * Existing overlay network on which the servers reach the source.
   */
  network?: string;
  /**
   * Databases to import. Defaults to all databases, except the templates and an empty `postgres`.
   *
   * @minItems 1
   * @maxItems 100
   *
   * Items: Name of a database on the source.
   */
  databases?: string[];
  /**
   * Operating system locale for all imported databases. Defaults to the locale that each one has on the source.
   */
  locale?: string;
  /**
   * Schemas to leave out of every database, with their extensions and event triggers.
   *
   * @minItems 1
   * @maxItems 100
   *
   * Items: Name of a schema on the source.
   */
  excludeSchemas?: string[];
  /**
   * Extensions to leave out of every database, with their data.
   *
   * @minItems 1
   * @maxItems 100
   *
   * Items: Name of an extension on the source.
   */
  excludeExtensions?: string[];
  /**
   * Lets `follow` set the replica identity of large tables that have no key, which briefly locks them on the source. The change is reverted when the import ends. Otherwise, the cutover copies those tables.
   */
  changeReplicaIdentity?: boolean;
  /**
   * Whether to keep the copy current by logical replication until `pgswarm cutover`.
   */
  follow?: boolean;
  /**
   * Number of tables to copy at the same time.
   */
  jobs?: number;
}
/**
 * Keeps an off-site copy of all WAL and backups, so that the data survives the loss of every node. One server encrypts and uploads the contents of its archive. Specify one of `s3`, `sftp`, `azure` and `volume` as the destination.
 */
export interface RemoteArchive {
  /**
   * Maximum amount of data to upload per second, averaged over parts of 4 MB. It must exceed the rate at which compressed WAL and backups are produced. By default, there is no limit.
   */
  maxRate?: string;
  s3?: S3Bucket;
  /**
   * Destination directory on an SFTP server.
   */
  sftp?: {
    /**
     * Host name or IP address of the server.
     */
    host: string;
    /**
     * SSH port of the server.
     */
    port?: number;
    /**
     * User name for the login.
     */
    user: string;
    /**
     * Existing directory, either absolute or relative to the user's home directory.
     */
    path: string;
    /**
     * Public key of the server, as printed by `ssh-keyscan`. A server with any other key is refused.
     */
    hostKey: string;
  };
  /**
   * Destination container in Azure Blob Storage.
   */
  azure?: {
    /**
     * Name of the storage account.
     */
    account: string;
    /**
     * Name of an existing container.
     */
    container: string;
    /**
     * URL of the account's blob service. Defaults to `https://ACCOUNT.blob.core.windows.net`.
     */
    endpoint?: string;
    /**
     * Prefix that precedes the cluster name in blob names. Swarms that share a container must use different prefixes.
     */
    prefix?: string;
  };
  /**
   * What the store keeps in addition to the backups of `backup.retention`. A backup is kept as long as any rule requires it, and does not expire locally before the store has it.
   */
  retention?: {
    /**
     * Number of most recent backups to keep with all later WAL. Dumps are counted separately.
     */
    keep?: number;
    /**
     * Length of the recovery window in the store.
     */
    maxAge?: string;
    /**
     * Number of days (UTC) whose first backup and first dump are kept, without later WAL. Only days with a backup count.
     */
    daily?: number;
    /**
     * Like `daily`, for weeks that start on Monday.
     */
    weekly?: number;
    /**
     * Like `daily`, for calendar months.
     */
    monthly?: number;
  };
  /**
   * Docker volume backed by off-site storage, such as NFS. The volume must have the same name on every server's node. It counts as off site only if you create the file `pgswarm.marker` in its directory on the file server.
   */
  volume?: string;
  /**
   * Docker secret that contains the encryption key and credentials for the off-site copy. It must contain the line `encryption-key = …` and the credentials: `access-key-id` and `secret-access-key` for S3, `password` or a private key for SFTP, and `account-key` or `sas-token` for Azure. Keep a copy of the secret off-site, because the backups cannot be decrypted without the key.
   */
  secret: string;
}
/**
 * Destination bucket in an S3-compatible object store.
 */
export interface S3Bucket {
  /**
   * Name of the bucket.
   */
  bucket: string;
  /**
   * URL of the object store, including `https://`. Defaults to the Amazon S3 endpoint for the region.
   */
  endpoint?: string;
  /**
   * Region of the bucket. If the object store does not use regions, you can specify any value.
   */
  region?: string;
  /**
   * Prefix that precedes the cluster name in object names. Swarms that share a bucket must use different prefixes.
   */
  prefix?: string;
  /**
   * S3 addressing style, either path-style (`https://host/bucket`) or virtual-hosted-style (`https://bucket.host`). Defaults to `path`.
   */
  addressing?: 'path' | 'virtual-host';
}
/**
 * A backup schedule.
 */
export interface Schedule {
  /**
   * Name of the schedule, which must be unique in the cluster. Use at most 30 lowercase letters, digits and hyphens.
   */
  name: string;
  /**
   * Cron expression for the backup. Use five fields (minute, hour, day of month, month, day of week), or `@hourly`, `@daily`, `@weekly` or `@monthly`.
   */
  schedule: string;
  /**
   * IANA time zone of the schedule.
   */
  timeZone?: string;
  /**
   * Backup method. `base` copies the entire data directory with pg_basebackup. `dump` exports the databases with pg_dump. `snapshot` copies the data directory at the file system level, which takes almost no time or disk space if the file system supports file cloning.
   */
  method?: 'base' | 'dump' | 'snapshot';
  /**
   * Whether to store only the changes since the newest base backup. If there is no base backup, a full backup is taken. Requires `summarize_wal: on` under `postgres.parameters`.
   */
  incremental?: boolean;
  /**
   * Server that takes the backup. By default, dumps run on the primary, and other backups prefer a standby.
   */
  server?: string;
  /**
   * Whether the schedule is suspended. Backups that are missed during the suspension are not taken later.
   */
  suspend?: boolean;
}

/** Defaults of the spec's fields; under `servers` those of one server. */
export const DEFAULTS = {
  postgres: {
    parameters: {},
    hba: ['host all all all scram-sha-256'],
    database: 'app',
    owner: 'app',
  },
  roles: { password: 'generated', connectionLimit: -1 },
  databases: { connectionLimit: -1 },
  subscriptions: { from: { tls: 'offered' } },
  network: { encrypted: false },
  servers: { port: 5432, replication: 'streaming', hotStandby: true, applyDelay: '0s' },
  endpoint: { port: 6432, pooling: 'none', drainTimeout: '1s', maxClients: 1000 },
  bootstrap: { import: { follow: false, jobs: 2 } },
  replication: { synchronous: { mode: 'any', durability: 'preferred' } },
  switchover: { maxLag: '16MB', timeout: '10s' },
  update: { primary: 'automatic', window: { timeZone: 'UTC', duration: '2h' } },
  failover: {
    mode: 'automatic',
    ttl: '5s',
    maxLag: '16MB',
    delay: '0s',
    diskTimeout: '15s',
    priorities: {},
    failback: 'hold',
    failbackAfter: '5m',
  },
  archive: {
    compression: 'zstd',
    timeout: '5m',
    remote: { s3: { region: 'us-east-1' }, sftp: { port: 22 } },
  },
  logging: { driver: 'json-file' },
  deletionPolicy: 'retain',
  backup: {
    retention: { keep: 2, maxAge: '7d' },
    drill: { timeZone: 'UTC' },
    schedules: { timeZone: 'UTC', method: 'base', incremental: false, suspend: false },
  },
} as const;
