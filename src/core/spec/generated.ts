/** Generated from crds/postgrescluster.schema.json by `npm run generate`; do not edit. */

/**
 * One highly available PostgreSQL: the servers it runs on, and which of them is the primary.
 */
export interface PostgresCluster {
  /**
   * Version of this format. Always `pgswarm.dev/v1`.
   */
  apiVersion: 'pgswarm.dev/v1';
  /**
   * What the document describes. Always `PostgresCluster`.
   */
  kind: 'PostgresCluster';
  /**
   * The cluster's identity.
   */
  metadata: {
    /**
     * Name of the cluster: every Docker object of the cluster carries it, so it cannot be changed later. Small letters, digits and `-`, at most 30 characters.
     */
    name: string;
  };
  /**
   * What the cluster shall be.
   */
  spec: {
    /**
     * Image that the servers run. Without it they run the operator's own image, which is right unless you need extensions that it does not have. It must contain pgswarm.
     */
    image?: string;
    /**
     * PostgreSQL itself.
     */
    postgres: {
      /**
       * Major version of PostgreSQL. The image must have it: that of `pgswarm image build` has 17 unless another one is asked for, and then belongs into `image`. Later it cannot be changed: a new cluster and a dump lead to another version.
       */
      version: 15 | 16 | 17 | 18;
      /**
       * PostgreSQL parameters, as in `postgresql.conf`. A few belong to pgswarm, such as `port`, `wal_log_hints` and `primary_conninfo`; they are refused with the reason.
       */
      parameters?: {
        /**
         * Value of the parameter.
         */
        [k: string]: string | number | boolean;
      };
      /**
       * Who may connect from where: lines of `pg_hba.conf`, tried in this order after pgswarm's own. Passwords are always scram-sha-256.
       *
       * @maxItems 100
       *
       * Items: One line of `pg_hba.conf`.
       */
      hba?: string[];
      /**
       * Database that is created with the cluster. Small letters, digits and `_`.
       */
      database?: string;
      /**
       * Role that is created with the cluster and owns the database; pgswarm makes its password. Small letters, digits and `_`.
       */
      owner?: string;
    };
    /**
     * Roles that can log in, beside the owner of the first database. One that is taken out of the file stays in PostgreSQL; drop it there.
     *
     * @maxItems 200
     *
     * Items: A role.
     */
    roles?: {
      /**
       * Name of the role.
       */
      name: string;
      /**
       * `generated`: pgswarm makes one, and `pgswarm connect --as` prints it. One that you set with `ALTER ROLE` stays. `none`: you set it yourself.
       */
      password?: 'generated' | 'none';
      /**
       * Docker secret with its password, in place of one that pgswarm makes. Another secret restarts the servers, one after the other.
       */
      passwordSecret?: string;
      /**
       * `reader` reads all data, for reports. `dump` can make dumps. `monitor` sees statistics and settings. `replication` is for subscriptions of others: it can copy all data of the cluster.
       */
      access?: 'reader' | 'dump' | 'monitor' | 'replication';
      /**
       * Roles whose rights it has.
       *
       * @maxItems 50
       *
       * Items: Name of a role.
       */
      memberOf?: string[];
      /**
       * Most connections at a time of this role; -1 is no limit.
       */
      connectionLimit?: number;
      /**
       * Defaults of its sessions, as by `ALTER ROLE … SET`.
       */
      settings?: {
        /**
         * Value of the setting.
         */
        [k: string]: string | number | boolean;
      };
    }[];
    /**
     * Databases beside the first one (`postgres.database`), which may be listed here, too, for its extensions and settings. One that is taken out of the file stays in PostgreSQL; drop it there.
     *
     * @maxItems 200
     *
     * Items: A database.
     */
    databases?: {
      /**
       * Name of the database.
       */
      name: string;
      /**
       * Role that owns it. Without it the owner of the first database.
       */
      owner?: string;
      /**
       * Extensions that are created in it, `NAME` or `NAME=VERSION`. The image must have them. With a version they are updated to it.
       *
       * @maxItems 100
       *
       * Items: Name of an extension.
       */
      extensions?: string[];
      /**
       * How text in it is sorted: a locale of ICU, which every image has, or `C.UTF-8`. PostgreSQL cannot change it later. Without it the database is like `template1`.
       */
      locale?: string;
      /**
       * Most connections at a time to it; -1 is no limit.
       */
      connectionLimit?: number;
      /**
       * Defaults of the sessions in it, as by `ALTER DATABASE … SET`. Those of a role take precedence.
       */
      settings?: {
        /**
         * Value of the setting.
         */
        [k: string]: string | number | boolean;
      };
    }[];
    /**
     * Tables whose changes others may subscribe to: publications, as by `CREATE PUBLICATION`. They need `wal_level: logical` under `postgres.parameters`. One that is taken out of the file is dropped.
     *
     * @maxItems 200
     *
     * Items: A publication. Without `tables` and `schemas` it has every table of the database.
     */
    publications?: {
      /**
       * Name of the publication.
       */
      name: string;
      /**
       * Database that it is in. Without it the first one (`postgres.database`).
       */
      database?: string;
      /**
       * Tables, `SCHEMA.TABLE` with capitals and spaces as PostgreSQL shows them. A name with a dot in it is written in quotation marks, as in SQL.
       *
       * @minItems 1
       * @maxItems 1000
       *
       * Items: A table.
       */
      tables?: string[];
      /**
       * Schemas of which every table is in it, also those that are made later.
       *
       * @minItems 1
       * @maxItems 100
       *
       * Items: Name of a schema.
       */
      schemas?: string[];
      /**
       * Which changes are sent. Without it all of them.
       *
       * @minItems 1
       * @maxItems 4
       *
       * Items: A kind of change.
       */
      publish?: ('insert' | 'update' | 'delete' | 'truncate')[];
    }[];
    /**
     * Tables that are copied from another PostgreSQL and follow it: subscriptions, as by `CREATE SUBSCRIPTION`. The tables must exist. One that is taken out of the file is dropped together with its slot on the publisher; the rows stay.
     *
     * @maxItems 100
     *
     * Items: A subscription.
     */
    subscriptions?: {
      /**
       * Name of the subscription.
       */
      name: string;
      /**
       * Database that gets the rows. Without it the first one (`postgres.database`).
       */
      database?: string;
      /**
       * Publications of the other PostgreSQL.
       *
       * @minItems 1
       * @maxItems 100
       *
       * Items: Name of a publication.
       */
      publications: string[];
      /**
       * The PostgreSQL that publishes.
       */
      from: {
        /**
         * Where it is: `HOST` or `HOST:PORT`. Name every server of a cluster; the one that is primary is found.
         *
         * @minItems 1
         * @maxItems 10
         *
         * Items: Name or address, and the port, without which it is 5432.
         */
        hosts: string[];
        /**
         * Database there. Without it the one with the same name as here.
         */
        database?: string;
        /**
         * Role there that may replicate and read the tables (`access: replication`).
         */
        user: string;
        /**
         * Docker secret with its password. Another secret restarts the servers, one after the other.
         */
        passwordSecret: string;
        /**
         * `offered`: the connection is encrypted if the other side can. `required`: without that there is none.
         */
        tls?: 'offered' | 'required';
      };
    }[];
    /**
     * The private network between the cluster's servers.
     */
    network?: {
      /**
       * IPv4 subnet that nothing else uses, neither another cluster nor your own networks. Replication is allowed from here only. Without it a new cluster gets a free one, from 10.0.200.0/24 on, and keeps it.
       */
      subnet?: string;
      /**
       * Largest packet that the network between the machines carries, where that is less than the usual 1500: VPNs and several clouds. Without it connections work there, and clones hang. Docker takes off what it needs for itself. It counts when the network is made.
       */
      mtu?: number;
      /**
       * What the servers send each other is encrypted between the machines (IPsec), which costs processor time; their firewalls must let IP protocol 50 pass. It counts when the network is made.
       */
      encrypted?: boolean;
    };
    /**
     * Name of the server that shall accept writes. Change it and apply the file again: that is a switchover.
     */
    primary: string;
    /**
     * The servers: one PostgreSQL each, tied to a node, because its data is there.
     *
     * @minItems 1
     * @maxItems 16
     */
    servers: Server[];
    /**
     * One set of data on storage that the nodes of all servers see, in place of a copy on each node. Only the primary runs PostgreSQL; when its node is lost, another server goes on with the same data. It cannot be added to a cluster that has data, nor be taken away. Either `path`, or `driver` with its `options`.
     */
    sharedStorage?: {
      /**
       * Folder under which every node has the storage mounted. The user 999 must be allowed to write there.
       */
      path?: string;
      /**
       * Docker volume driver with which each node mounts the storage.
       */
      driver?: string;
      /**
       * Options of the driver, as for `docker volume create --opt`.
       */
      options?: {
        /**
         * Value of one option, as the driver wants it.
         */
        [k: string]: string;
      };
    };
    /**
     * One address for all clients: PgBouncer on the node of each server, which always leads to the primary. Without it clients connect to the servers themselves.
     */
    endpoint?: {
      /**
       * Run it on these nodes instead, by their hostname or id. They need no server.
       *
       * @minItems 1
       * @maxItems 100
       *
       * Items: Hostname or id of a node.
       */
      nodes?: string[];
      /**
       * Port of each node that leads to the primary.
       */
      port?: number;
      /**
       * Port of each node that leads to the standbys, or to the primary when there is none. Without it there is no such port.
       */
      readOnlyPort?: number;
      /**
       * `session`: a client keeps its connection to PostgreSQL until it disconnects. `transaction`: it has one only during a transaction, so that many clients share few connections, and a change of the primary is only a pause; `SET`, `LISTEN`, temporary tables and advisory locks of a session do not work then.
       */
      pooling?: 'session' | 'transaction';
      /**
       * Clients that can be connected to each node's endpoint. Those for whom PostgreSQL has no connection wait.
       */
      maxClients?: number;
    };
    /**
     * Encryption of connections. Every server and endpoint has a certificate, for the name and the address of its node; `pgswarm connect --ca` prints what clients need to verify it.
     */
    tls?: {
      /**
       * `offered`: a client that asks for TLS gets it. `required`: one that does not is refused.
       */
      mode?: 'offered' | 'required';
      /**
       * Docker secret with a certificate of your own: its chain and its private key, as PEM. Servers and endpoint use it in place of their own ones. Another secret restarts them, one after the other.
       */
      secret?: string;
    };
    /**
     * Where the cluster's first data comes from. Without it the database is empty. It counts once, while the data volumes are empty; later it means nothing.
     */
    bootstrap?: {
      restore: RestoreSource;
    };
    /**
     * How standbys follow the primary.
     */
    replication?: {
      /**
       * A commit is acknowledged only when standbys have it on disk. Without it replication is asynchronous.
       */
      synchronous?: {
        /**
         * `any`: as many of the standbys as `number` says. `first`: those with the highest `failover.priorities`.
         */
        mode?: 'any' | 'first';
        /**
         * How many standbys must have a commit before it is acknowledged.
         */
        number: number;
        /**
         * `required`: without enough standbys writes wait. `preferred`: without enough standbys writes go on, and a failover in that time may lose them.
         */
        durability?: 'required' | 'preferred';
      };
    };
    /**
     * Bounds of a planned change of primary.
     */
    switchover?: {
      /**
       * A new primary that is further behind than this is refused: writes would stop too long while it catches up.
       */
      maxLag?: string;
      /**
       * Writes are stopped at most this long. If the new primary is not there by then, the old one goes on and nothing is lost.
       */
      timeout?: string;
    };
    /**
     * How settings that need a restart, and a new image, are brought to running servers: to one standby after the other, and then to the primary.
     */
    update?: {
      /**
       * `automatic`: a standby takes over, and the old primary is restarted as a standby; it becomes primary again when it is the declared one. `supervised`: the primary is left as it is until a person says `pgswarm restart` or `pgswarm promote`.
       */
      primary?: 'automatic' | 'supervised';
      /**
       * Within this time the servers get the image of an upgraded operator by themselves; a rollout that has begun goes on after it. Without a window they keep theirs until you say `pgswarm upgrade CLUSTER`. Changes of this file do not wait for it.
       */
      window?: {
        /**
         * When it begins, as in a crontab.
         */
        schedule: string;
        /**
         * Time zone of the schedule, by its IANA name.
         */
        timeZone?: string;
        /**
         * How long it lasts.
         */
        duration?: string;
      };
    };
    /**
     * What happens when the primary is gone.
     */
    failover?: {
      /**
       * `automatic`: when the primary is gone, a standby that is safe to promote takes over; the primary works under a lease and stops itself when nobody renews it. `manual`: no lease, and the cluster waits for the primary or for `pgswarm promote`.
       */
      mode?: 'automatic' | 'manual';
      /**
       * Length of the primary's lease: a primary that is cut off from everybody is stopped within this time, and nobody else is promoted before.
       */
      ttl?: string;
      /**
       * A standby that is known to miss more than this does not become primary in a failover. What the primary wrote after its last heartbeat, a second at most, is not known. With synchronous replication nothing may be missing.
       */
      maxLag?: string;
      /**
       * Wait this much longer once the primary is known to be gone, in the hope that it comes back.
       */
      delay?: string;
      /**
       * Of candidates that have the same data the one with the highest number is promoted; 0 is never promoted. A server that is not named has 100.
       */
      priorities?: {
        /**
         * Priority of the server of this name.
         */
        [k: string]: number;
      };
      /**
       * What happens when the declared primary is back after a failover. `hold`: the new primary stays. `auto`: the role moves back by a switchover, after `failbackAfter`. `adopt`: the new primary stays, and is committed to the Git repository that the file comes from.
       */
      failback?: 'hold' | 'auto' | 'adopt';
      /**
       * With `failback: auto`, how long the declared primary must have been streaming without a break.
       */
      failbackAfter?: string;
    };
    /**
     * Every server keeps the whole WAL in its own archive volume: from there a standby that fell behind catches up, and the cluster can be restored to a point in time.
     */
    archive?: {
      /**
       * How WAL is compressed in the archive. `zstd` is small and fast; `none` costs no processor time and about ten times the space.
       */
      compression?: 'zstd' | 'lz4' | 'gzip' | 'none';
      /**
       * For servers with `replication: archive`, which get whole segments of 16 MB only: a segment that is not full is closed after this long. `0s`: none is. Without such a server it has no effect: every archive follows the segment in use, a second or two behind.
       */
      timeout?: string;
      remote?: RemoteArchive;
    };
    /**
     * What every server may take of its node, and what is kept for it there, as under `deploy.resources` in a stack file. Without it there is no limit, or the one that you set with `docker service update`. A change gives the servers new containers, one after the other.
     */
    resources?: {
      /**
       * It gets no more than this.
       */
      limits?: {
        /**
         * Processors; 0.5 is half of one.
         */
        cpus?: number;
        /**
         * Memory for everything in the container. PostgreSQL is killed when it wants more, so leave room for sessions: usual are a quarter of it as `shared_buffers` and three quarters as `effective_cache_size`. They are proposed, and never changed for you.
         */
        memory?: string;
      };
      /**
       * The node must have so much free for it.
       */
      reservations?: {
        /**
         * Processors.
         */
        cpus?: number;
        /**
         * Memory.
         */
        memory?: string;
      };
    };
    /**
     * Limits of the processes in every server's container, as under `ulimits` in a stack file. -1 is no limit.
     */
    ulimits?: {
      /**
       * Open files of one process.
       */
      nofile?: number;
      /**
       * Bytes of memory that a process may lock.
       */
      memlock?: number;
    };
    /**
     * Where Docker keeps what the servers write to their log, as under `logging` in a stack file. Without it new containers keep 100 MB (`json-file`, `max-size: 20m`, `max-file: 5`), unless the manager's Docker has another driver as its default.
     */
    logging?: {
      /**
       * Docker's log driver. `pgswarm logs` can read `json-file`, `local` and `journald`.
       */
      driver?: string;
      /**
       * Options of the driver. Without them `json-file` keeps 100 MB.
       */
      options?: {
        /**
         * Value of the option.
         */
        [k: string]: string | number | boolean;
      };
    };
    /**
     * What happens when this file is removed from the Git repository that the operator follows. `retain`: the cluster goes on. `delete`: it is stopped and taken away; its volumes are kept, and the file brought back brings the data back.
     */
    deletionPolicy?: 'retain' | 'delete';
    /**
     * When backups are taken, and how long they are kept.
     */
    backup?: {
      /**
       * What every server throws away of its own archive: backups that no rule wants, then the WAL that no backup needs any more. Without a rule everything is kept, and the disks fill.
       */
      retention?: {
        /**
         * So many backups stay, the newest that can be restored; increments count, and what they build on stays with them. Snapshots and base backups are counted together, dumps for themselves.
         */
        keep?: number;
        /**
         * The cluster can be restored to every point since then. With `keep`, too, a backup stays for as long as either of the two wants it.
         */
        maxAge?: string;
      };
      /**
       * Restore tests: a standby, or else the primary, restores the newest backup and all WAL into a copy on its archive volume, looks at it, and throws it away. So one knows that the data can be had back, and how long that takes.
       */
      drill?: {
        /**
         * When, as in a crontab. Without it only `pgswarm drill` makes one.
         */
        schedule?: string;
        /**
         * Time zone of the schedule, by its IANA name.
         */
        timeZone?: string;
        /**
         * A query of the cluster's database that must say true of the restored data.
         */
        query?: string;
        /**
         * The server that makes it. Without it a standby does, if there is one.
         */
        server?: string;
        /**
         * `true`: the backup and the WAL are fetched from off site (`archive.remote`), as if every node was lost.
         */
        remote?: boolean;
      };
      /**
       * Backups that are taken by themselves. Of several that are due at once the one that stands first is taken first.
       *
       * @maxItems 16
       */
      schedules?: Schedule[];
    };
  };
}
/**
 * One server.
 */
export interface Server {
  /**
   * Name of the server, unique in the cluster and never reused for other data. Small letters, digits and `-`, at most 30 characters.
   */
  name: string;
  node: NodeChoice;
  /**
   * Port on the node at which clients reach this server.
   */
  port?: number;
  /**
   * `streaming`: this server follows the primary moment by moment. `archive`: it is fed from the archives alone, a segment at a time; it never takes over by itself, and no commit waits for it.
   */
  replication?: 'streaming' | 'archive';
  /**
   * Whether this server answers queries while it is a standby. `false` only with `replication: archive`. A change takes effect with `pgswarm restart`.
   */
  hotStandby?: boolean;
  /**
   * This server replays every commit so much later than the primary made it: time to notice a mistake. It never takes over by itself, and no commit waits for it.
   */
  applyDelay?: string;
  /**
   * Another server of the cluster, which this one follows instead of the primary while both are standbys. It must stream itself, without `applyDelay`. While it cannot pass WAL on, this server follows the next one above, at last the primary. No commit waits for a server that follows a standby.
   */
  upstream?: string;
}
/**
 * The Swarm node that the server is tied to: exactly one of `hostname`, `id` and `labels`.
 */
export interface NodeChoice {
  /**
   * The node's hostname, as `docker node ls` shows it.
   */
  hostname?: string;
  /**
   * The node's id, as `docker node ls` shows it: for nodes that share a hostname.
   */
  id?: string;
  /**
   * Labels that the node carries, all of them; they must fit one node only. Set one with `docker node update --label-add rack=b NODE`.
   */
  labels?: {
    /**
     * Value of the label.
     */
    [k: string]: string;
  };
}
/**
 * Another cluster's archive: a backup in it, and the WAL behind that. The other cluster need not exist any more, and nothing of it is changed.
 */
export interface RestoreSource {
  /**
   * Name of the other cluster; with `server`.
   */
  from?: string;
  /**
   * The server of the other cluster whose archive volume is read. It must be on the node of this cluster's `primary`.
   */
  server?: string;
  /**
   * Instead of `from` and `server`: the archive volume by its name in Docker, such as one that was copied to this node.
   */
  volume?: string;
  /**
   * `true`: from the copy off site that `archive.remote` of this file leads to. `from` names the other cluster, and no `server` is needed.
   */
  remote?: boolean;
  /**
   * Id of the backup to begin with, as `pgswarm backups` shows it. Without it the newest one that ends before the target.
   */
  backup?: string;
  /**
   * To which point: exactly one of `time`, `lsn`, `xid`, `name`, `immediate` and `latest`.
   */
  target: {
    /**
     * A moment, with its time zone: what was committed by then.
     */
    time?: string;
    /**
     * A WAL position, as `pg_current_wal_lsn()` shows it.
     */
    lsn?: string;
    /**
     * A transaction, by the number that `pg_current_xact_id()` shows.
     */
    xid?: string | number;
    /**
     * A restore point, by the name that was given to `pg_create_restore_point()`.
     */
    name?: string;
    /**
     * `true`: the end of the backup, as soon as the data is consistent.
     */
    immediate?: boolean;
    /**
     * `true`: the end of the WAL that the archive has.
     */
    latest?: boolean;
    /**
     * Stop just before the time, position or transaction instead of just after it.
     */
    exclusive?: boolean;
    /**
     * Timeline on whose way the point lies: `latest`, `current` (that of the backup) or its number. Without it `latest`.
     */
    timeline?: string | number;
  };
}
/**
 * A copy of all WAL and backups off site, so that the loss of every node is not the loss of every backup. One server copies what its archive has, encrypted. Either `s3` or `volume` says where.
 */
export interface RemoteArchive {
  s3?: S3Bucket;
  /**
   * Docker volume that leads to another place, such as one on NFS: the same name on every server's node.
   */
  volume?: string;
  /**
   * Docker secret with lines `encryption-key = …`, and for a bucket `access-key-id = …` and `secret-access-key = …`. Keep a copy of it off site, too: without the key nobody can read the backups.
   */
  secret: string;
}
/**
 * A bucket of an S3-compatible store.
 */
export interface S3Bucket {
  /**
   * Its name.
   */
  bucket: string;
  /**
   * Address of the store, with `https://`. Without it Amazon's own of the region.
   */
  endpoint?: string;
  /**
   * Region of the bucket; stores that have none take any.
   */
  region?: string;
  /**
   * Names in the bucket begin so, then with the cluster's name. Two Swarms that use one bucket need one each.
   */
  prefix?: string;
  /**
   * Whether requests name the bucket in the path (`https://host/bucket`) or in the host name (`https://bucket.host`). If omitted, `path` is used.
   */
  addressing?: 'path' | 'virtual-host';
}
/**
 * One schedule.
 */
export interface Schedule {
  /**
   * Name of the schedule, unique in the cluster. Small letters, digits and `-`, at most 30 characters.
   */
  name: string;
  /**
   * When, as in a crontab: minute, hour, day of the month, month and day of the week, or `@hourly`, `@daily`, `@weekly`, `@monthly`.
   */
  schedule: string;
  /**
   * Time zone of the schedule, by its IANA name.
   */
  timeZone?: string;
  /**
   * `base`: of the whole server, by pg_basebackup. `dump`: of its databases, by pg_dump. `snapshot`: of the whole server, by the file system, in no time and no room where it can clone files.
   */
  method?: 'base' | 'dump' | 'snapshot';
  /**
   * Only what has changed since the newest base backup; a full one where there is none. Needs `summarize_wal: on` among the parameters.
   */
  incremental?: boolean;
  /**
   * The server that takes it. Without it a standby does, if there is one.
   */
  server?: string;
  /**
   * No backup is taken; what would have been due meanwhile is not made up for.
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
  endpoint: { port: 6432, pooling: 'session', maxClients: 1000 },
  tls: { mode: 'offered' },
  replication: { synchronous: { mode: 'any', durability: 'preferred' } },
  switchover: { maxLag: '16MB', timeout: '10s' },
  update: { primary: 'automatic', window: { timeZone: 'UTC', duration: '2h' } },
  failover: {
    mode: 'automatic',
    ttl: '5s',
    maxLag: '16MB',
    delay: '0s',
    priorities: {},
    failback: 'hold',
    failbackAfter: '5m',
  },
  archive: { compression: 'zstd', timeout: '5m', remote: { s3: { region: 'us-east-1' } } },
  logging: { driver: 'json-file' },
  deletionPolicy: 'retain',
  backup: {
    drill: { timeZone: 'UTC' },
    schedules: { timeZone: 'UTC', method: 'base', incremental: false, suspend: false },
  },
} as const;
