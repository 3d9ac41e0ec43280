/**
 * The data collected by `pgswarm doctor`. A failed query is treated as unknown, never as healthy.
 */
import { type VolumeMeasurement } from '../../model/disk-space';
import { type ObservedNetwork, type ObservedNode } from '../../model/observation';
import { type Spec } from '../../model/spec/spec';
import { type ClusterState } from '../../model/state';
import { type OverlayFault } from './overlay-faults';

/**
 * The result of a query, or its error message. The message is null if the query was skipped because
 * of a failure that has already been reported.
 */
export type DiagnosticResult<T> = { readonly value: T } | { readonly unknown: string | null };

export type DiagnosticResults = {
  readonly [Question in keyof DiagnosticData]: DiagnosticResult<DiagnosticData[Question]>;
};

export interface DiagnosticData {
  readonly engine: EngineDiagnostics;
  readonly nodes: readonly NodeDiagnostics[];
  readonly networks: readonly NetworkDiagnostics[];
  readonly services: readonly ServiceDiagnostics[];
  readonly tasks: readonly TaskDiagnostics[];
  /** The specs of all applied clusters, each with its state record if one exists. */
  readonly clusters: readonly (Spec & {
    readonly state?: ClusterState;
    /** The lines that would replace the defaults from before version 0.6.0. */
    readonly currentDefaultLines?: readonly string[];
  })[];
  /** All running containers on the connected node, including those not managed by Swarm. */
  readonly containers: readonly ContainerDiagnostics[];
  readonly operator: OperatorDiagnostics;
  /** Information about the host. Null if the CLI is not running on the connected node. */
  readonly machine: HostDiagnostics | null;
}

/** The connected Docker daemon, from `GET /info`. */
export interface EngineDiagnostics {
  readonly nodeId: string;
  readonly hostname: string;
  /** The node's Swarm state: `inactive`, `pending`, `active`, `error` or `locked`. */
  readonly swarmState: string;
  readonly isManager: boolean;
  /** The error that prevents the daemon from serving Swarm requests. */
  readonly swarmError: string | null;
  /** The `host:port` of each known manager. */
  readonly managers: readonly string[];
  /** The daemon's security options, such as `name=rootless`. */
  readonly securityOptions: readonly string[];
  readonly loggingDriver: string;
  /**
   * How far the daemon's clock is ahead of the local clock (negative if it is behind), excluding
   * any difference that request latency could explain. Null if unknown.
   */
  readonly clockAheadMs: number | null;
}

export interface NodeDiagnostics extends ObservedNode {
  /** For a manager, `reachable`, `unreachable` or `unknown`; null for a worker. */
  readonly reachability: string | null;
  readonly engineVersion: string | null;
  /** The operating system and architecture, such as `linux/x86_64`. */
  readonly platform: string | null;
  /** Total memory of the node; absent if the node has not reported it. */
  readonly memoryBytes?: number;
}

export interface NetworkDiagnostics extends ObservedNetwork {
  /** Whether the network exists only on the connected node. */
  readonly isLocal: boolean;
  /** The configured MTU, or null for Docker's default of 1500. */
  readonly mtu: number | null;
  /** The stack whose removal would remove the network. */
  readonly stack?: string;
}

export interface ServiceDiagnostics {
  readonly id: string;
  readonly name: string;
  /**
   * The cluster that the service belongs to; null if the service does not run a PostgreSQL server.
   */
  readonly cluster: string | null;
  readonly image: string;
  /** Whether the service runs pgswarm operators, regardless of its name. */
  readonly isOperator: boolean;
  /** Whether Swarm is replacing the service's containers. */
  readonly isUpdating: boolean;
  /** Whether the service has the root key that all operators share. */
  readonly hasRootKey: boolean;
  readonly ports: readonly PublishedPort[];
  readonly constraints?: readonly string[];
  readonly isGlobal?: boolean;
  /** Whether the service can write to a named volume or a directory that exists only on its node. */
  readonly hasLocalData?: boolean;
  readonly movesSwarmLead?: boolean;
}

/**
 * A published TCP port. Ports that use other protocols are ignored, because they cannot conflict
 * with PostgreSQL.
 */
export interface PublishedPort {
  readonly port: number;
  /** `host` publishes only on the nodes that run a task; `ingress` publishes on every node. */
  readonly mode: string;
}

export interface TaskDiagnostics {
  readonly serviceId: string;
  readonly nodeId: string | null;
  readonly state: string;
  readonly desiredState: string;
  readonly image: string;
  readonly error: string | null;
  readonly createdAt: string;
}

export interface ContainerDiagnostics {
  readonly name: string;
  /** The Swarm service that owns the container, or null for a standalone container. */
  readonly service: string | null;
  /** The TCP ports published on the node. */
  readonly ports: readonly number[];
  /**
   * The logging configuration; null if the container does not belong to pgswarm and so was not
   * inspected.
   */
  readonly log: ContainerLogConfig | null;
}

export interface ContainerLogConfig {
  readonly driver: string;
  /** The `max-size` option. */
  readonly sizeMax: string | null;
}

export type OperatorDiagnostics =
  /** No operator runs on the connected node, so none can be queried. */
  | { readonly kind: 'absent' }
  | { readonly kind: 'overlay-failing'; readonly faults: readonly OverlayFault[] }
  | { readonly kind: 'silent'; readonly because: string }
  | {
      readonly kind: 'answers';
      /** The operator leader's version, or null for older operators that do not report it. */
      readonly version: string | null;
      /** The CLI's version. */
      readonly cliVersion: string;
    };

export interface HostDiagnostics {
  /** The network interface that has the node's Swarm address. */
  readonly link: { readonly name: string; readonly mtu: number } | null;
  /** The disk that holds Docker's volumes, images and logs. */
  readonly disk: (Omit<VolumeMeasurement, 'bytesPerSecond'> & { readonly folder: string }) | null;
}
