/**
 * The operator's actions. Each step is idempotent and fully determined before it is applied. An
 * update is tied to the version of the object that the decision was based on. If the object has
 * changed since, the adapter fails with `stale` and the controller observes the cluster again.
 */
import type { SecretPurpose } from '../base/names';
import type { ClusterState } from './state';

export type ReconcileStep = SwarmStep | WriteStateRecordStep | RemoveRecordsStep;

export type SwarmStep =
  | { readonly kind: 'create-network'; readonly network: DesiredNetwork }
  | { readonly kind: 'create-secret'; readonly secret: DesiredSecret }
  | { readonly kind: 'create-service'; readonly service: DesiredService }
  | {
      readonly kind: 'update-service';
      readonly service: DesiredService;
      readonly id: string;
      readonly version: number;
      /** Descriptions of the fields that the update changes, for display. */
      readonly differences: readonly string[];
    }
  | { readonly kind: 'remove-service'; readonly id: string; readonly name: string }
  | { readonly kind: 'remove-secret'; readonly id: string; readonly name: string }
  | {
      readonly kind: 'remove-network';
      readonly id: string;
      readonly name: string;
      /** Keep the network if it is still in use. */
      readonly ifUnused?: true;
    }
  | {
      /**
       * Removes volumes by running a job on their node, because only the local Docker daemon can
       * remove a volume.
       */
      readonly kind: 'remove-volumes';
      readonly server: string;
      readonly nodeId: string;
      /** The job uses the first of these images that is available on the node. */
      readonly images: readonly string[];
      readonly volumes: readonly string[];
    };

/** Writes the state record, from which the servers' assignments are derived. */
export interface WriteStateRecordStep {
  readonly kind: 'record';
  readonly next: ClusterState;
  /** The effect of the write, such as `stop PostgreSQL on pg1`. */
  readonly summary: string;
  /** Set for bookkeeping, which only the operator's log mentions. */
  readonly isInternal?: true;
}

export interface DesiredNetwork {
  readonly name: string;
  readonly cluster: string;
  /** If absent, Docker chooses the subnet. */
  readonly subnet?: string;
  /** Network driver options; absent if there are none. */
  readonly options?: Readonly<Record<string, string>>;
  /** Whether standalone containers may join the network. The default is true. */
  readonly isAttachable?: boolean;
}

/** Removes the cluster's records. This is the last step of a deletion. */
export interface RemoveRecordsStep {
  readonly kind: 'forget';
  readonly cluster: string;
}

/** Describes a secret without its value, which the adapter derives from the root key. */
export interface DesiredSecret {
  readonly name: string;
  readonly cluster: string;
  readonly purpose: SecretPurpose;
}

export interface DesiredService {
  readonly name: string;
  readonly server: string;
  /**
   * Set if this is an endpoint service. In that case, `server` only identifies the node that the
   * endpoint runs on.
   */
  readonly isEndpoint?: true;
  /** The network of an import that has ended. An update detaches it. */
  readonly formerImportNetworkId?: string;
  /**
   * Docker's `ServiceSpec`. Network and secret names must be resolved to IDs before it is sent to
   * Docker.
   */
  readonly spec: DesiredServiceSpec;
}

/**
 * The fields of Docker's `ServiceSpec` that pgswarm manages (Docker API v1.41, `ServiceCreate`).
 */
export interface DesiredServiceSpec {
  readonly Name: string;
  readonly Labels: Readonly<Record<string, string>>;
  readonly TaskTemplate: {
    readonly ContainerSpec: Readonly<Record<string, unknown>>;
    readonly Placement: { readonly Constraints: readonly string[] };
    readonly RestartPolicy: Readonly<Record<string, unknown>>;
    readonly Networks: readonly { readonly Target: string; readonly Aliases?: readonly string[] }[];
    /** If absent, a manually set value or Docker's default applies. */
    readonly Resources?: Readonly<Record<string, unknown>>;
    readonly LogDriver?: Readonly<Record<string, unknown>>;
  };
  readonly Mode: { readonly Replicated: { readonly Replicas: number } };
  readonly UpdateConfig: Readonly<Record<string, unknown>>;
  readonly EndpointSpec: Readonly<Record<string, unknown>>;
}

export const buildUpdateStep = (
  service: DesiredService,
  { id, version }: { readonly id: string; readonly version: number },
  differences: readonly string[],
): SwarmStep => ({ kind: 'update-service', service, id, version, differences });

/** Describes the steps that are of interest to users. */
export const describeSteps = (steps: readonly ReconcileStep[]): readonly string[] =>
  steps.filter((step) => !('isInternal' in step)).map(describeStep);

/** A one-line description of a step, used in plans, events and logs. */
export function describeStep(step: ReconcileStep): string {
  switch (step.kind) {
    case 'create-network':
      return `create the overlay network ${step.network.name}${step.network.subnet === undefined ? '' : ` (${step.network.subnet})`}`;
    case 'create-secret':
      return `create the secret ${step.secret.name}`;
    case 'create-service':
      return `create the service ${step.service.name} for ${step.service.isEndpoint === true ? 'an endpoint' : `server ${step.service.server}`}`;
    case 'update-service':
      return `update the service ${step.service.name}: ${step.differences.join(', ')}`;
    case 'remove-service':
      return `remove the service ${step.name}`;
    case 'remove-secret':
      return `remove the secret ${step.name}`;
    case 'remove-network':
      return `remove the network ${step.name}`;
    case 'remove-volumes':
      return `remove the volumes ${step.volumes.join(' and ')} of server ${step.server}, permanently deleting its data`;
    case 'record':
      return step.summary;
    case 'forget':
      return `remove the records of cluster ${step.cluster}`;
  }
}

export interface DesiredSwarmObjects {
  readonly network: DesiredNetwork;
  readonly secrets: readonly DesiredSecret[];
  /** The servers' services, in spec order. Servers whose node could not be resolved are omitted. */
  readonly services: readonly DesiredService[];
}

export interface DesiredEndpoints {
  readonly network: DesiredNetwork;
  readonly secret: DesiredSecret;
  readonly services: readonly DesiredService[];
}
