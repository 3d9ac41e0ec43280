/**
 * The observed state of a cluster. Observations are timestamped, and unknown values are omitted
 * instead of defaulting to false.
 */
import type { UpstreamConnections } from './upstream-connections';
import type { Report } from './protocol';
import type { PrimaryPosition } from './state';

/** The observed state of a cluster. Times are in milliseconds on the observer's monotonic clock. */
export interface ClusterObservation {
  /** The latest report from each instance manager, keyed by server name. */
  readonly reports: Readonly<Record<string, ReceivedReport>>;
  /** The observed Swarm state, or null until Swarm first responds. */
  readonly swarm: ObservedSwarm | null;
  /**
   * When this operator first saw the current phase of the role change, such as a switchover or
   * failover.
   */
  readonly phaseSinceMs: number | null;
  /** When the primary last reported checkpoint progress during that phase, if it has. */
  readonly phaseProgressedAtMs?: number;
  /** When this operator first saw the pending promotion request, if there is one. */
  readonly requestSinceMs?: number;
  /**
   * The write downtime, or null if it was not observed. It runs from the old primary's stop until
   * commits are acknowledged again. If commits are still waiting for a synchronous standby, the
   * time at which the new primary became writable is used as the end.
   */
  readonly writeGapMs: number | null;
  /** The highest primary LSN that this operator has observed, if any. */
  readonly primaryPosition?: PrimaryPosition;
  /** The leases that this term's primary may hold. Expired leases may be omitted. */
  readonly grants: readonly LeaseGrant[];
  /**
   * When this operator last received a report that the primary accepts writes; null if it has
   * received none in this term.
   */
  readonly acceptedAtMs: number | null;
  /** When the primary acknowledged its assignment. Null if it reports a different assignment. */
  readonly primaryTaskSinceMs: number | null;
  /**
   * The start of each standby's current period of uninterrupted streaming, as observed by this
   * operator.
   */
  readonly streamingSinceMs: Readonly<Record<string, number>>;
  /** Each standby's upstream; absent in recordings from earlier versions. */
  readonly feeds?: UpstreamConnections;
  /**
   * When the operator last chose an archived LSN as each standby's replay target. An old timestamp
   * indicates a stuck standby (see `reconcile/leader-memory/archive-replay-targets.ts`).
   */
  readonly lateSinceMs: Readonly<Record<string, number>>;
  /**
   * The last service update that this operator made for each server, including the server's boot ID
   * at that time. Absent if there were no updates.
   */
  readonly updates?: Readonly<Record<string, ServiceUpdateRecord>>;
  /**
   * When this operator learned that a server's data was declared lost, keyed by server name. Volume
   * information in reports from before that time is invalid.
   */
  readonly volumesForgottenAtMs?: Readonly<Record<string, number>>;
  /** The servers whose volumes this operator has removed during cluster deletion. */
  readonly volumesRemoved: readonly string[];
  /**
   * When this operator became leader. For a short time afterwards, even healthy servers may not
   * have reported to it.
   */
  readonly leadingSinceMs: number;
  /** Set while this operator reaches no other operator over the overlay network. */
  readonly isCutOff?: true;
  /** Set while the overlay network fails between any two operators. */
  readonly isOverlayFailing?: true;
  /** When each server last reported that its running PostgreSQL could not be queried. */
  readonly unansweredAtMs?: Readonly<Record<string, number>>;
}

/**
 * A service update made by this operator. `bootId` identifies the old container, which keeps
 * running briefly after the update.
 */
export interface ServiceUpdateRecord {
  readonly atMs: number;
  readonly bootId: string | null;
}

/** A lease as recorded by the operator that granted it. */
export interface LeaseGrant {
  /**
   * When the lease expires, on the operator leader's clock. This is never earlier than the
   * primary's own deadline.
   */
  readonly endsAtMs: number;
}

export interface ReceivedReport {
  readonly report: Report;
  readonly seenAtMs: number;
  /** How often the server has restarted since it was last free of promises; absent means 0. */
  readonly restarts?: number;
}

/** The Swarm objects that belong to one cluster, plus the list of all nodes. */
export interface ObservedSwarm {
  readonly seenAtMs: number;
  readonly nodes: readonly ObservedNode[];
  readonly services: readonly ObservedService[];
  /** This cluster's network and every other network with a subnet that might overlap. */
  readonly networks: readonly ObservedNetwork[];
  readonly secrets: readonly ObservedSecret[];
  readonly tasks: readonly ObservedTask[];
  /** The DNS names of all services in the Swarm. Observed only if the endpoints join networks. */
  readonly networkNames?: readonly ObservedNetworkNames[];
  /** These services are not in `services`. If absent, as in a plan, every image is assumed present. */
  readonly imageChecks?: readonly ObservedImageCheck[];
}

/** A service that shows whether a node can start an image. */
export interface ObservedImageCheck extends Pick<ObservedService, 'id' | 'name'> {
  readonly nodeId: string;
  readonly image: string;
  /** The files that the check looks for. */
  readonly files?: readonly string[];
  readonly isRunning: boolean;
  /** The error of the last attempt that failed, or null if none has. */
  readonly error: string | null;
}

/** The names under which a service can be reached on one network. */
export interface ObservedNetworkNames {
  readonly service: string;
  /** The network's ID or name. */
  readonly network: string;
  readonly names: readonly string[];
}

export interface ObservedNode {
  readonly id: string;
  readonly hostname: string;
  readonly labels: Readonly<Record<string, string>>;
  /** The node's state: `ready`, `down`, `disconnected` or `unknown`. */
  readonly state: string;
  /** The node's availability: `active`, `pause` or `drain`. */
  readonly availability: string;
  /** Whether the node is a Swarm manager and can therefore run an operator. */
  readonly isManager: boolean;
  /** Whether the node is Swarm's Raft leader; absent if unknown. */
  readonly isSwarmLeader?: boolean;
  /** Whether this manager takes no part in Raft, which can happen although its state is `ready`. */
  readonly isOutOfRaft?: boolean;
  /** Whether this manager is known to run no operator. */
  readonly lacksOperator?: boolean;
  /** The node address that clients use to connect to published ports. */
  readonly address: string;
}

export interface ObservedService {
  readonly id: string;
  readonly name: string;
  /** Swarm's version index. An update succeeds only if this version is still current. */
  readonly version: number;
  /** Docker's `Spec` object, unmodified. */
  readonly spec: unknown;
}

export interface ObservedNetwork {
  readonly id: string;
  readonly name: string;
  /** The value of the cluster label; null if the network has none. */
  readonly cluster: string | null;
  readonly driver: string;
  /** Empty until Swarm has allocated a subnet. */
  readonly subnets: readonly string[];
  /** Driver options; absent if there are none. */
  readonly options?: Readonly<Record<string, string>>;
}

export interface ObservedSecret {
  readonly id: string;
  readonly name: string;
}

/** A current or former container of a service. Swarm retains the last five. */
export interface ObservedTask {
  readonly id: string;
  readonly service: string;
  readonly nodeId: string | null;
  /** The task's state, such as `pending`, `running`, `failed` or `shutdown`. */
  readonly state: string;
  readonly desiredState: string;
  /** Docker's message, e.g. `No such image: …`, `port is already allocated`. */
  readonly error: string | null;
  readonly createdAt: string;
}
