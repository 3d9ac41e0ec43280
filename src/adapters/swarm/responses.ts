/** The fields of Docker's objects that pgswarm reads (Docker API v1.41). */

type Labels = Readonly<Record<string, string>> | null;
/** Docker omits an empty list, or sends null. */
type List<Item> = readonly Item[] | null;

interface SwarmObject<Spec> {
  readonly ID: string;
  readonly Version: { readonly Index: number };
  readonly Spec: Spec;
}

interface NamedSpec {
  readonly Name: string;
  readonly Labels?: Labels;
}

export interface InfoResponse {
  readonly Name: string;
  readonly SystemTime?: string;
  readonly SecurityOptions?: List<string>;
  readonly LoggingDriver: string;
  readonly DockerRootDir: string;
  readonly Swarm?: {
    readonly NodeID?: string;
    readonly NodeAddr?: string;
    readonly LocalNodeState?: string;
    readonly ControlAvailable?: boolean;
    readonly Error?: string;
    readonly RemoteManagers?: List<{ readonly Addr: string }>;
  };
}

interface NodeSpec {
  readonly Labels?: Labels;
  readonly Availability: string;
  readonly Role: string;
}

export interface NodeResponse extends SwarmObject<NodeSpec> {
  readonly Description: {
    /** Absent until the node has reported to a manager, as after a failed `docker swarm join`. */
    readonly Hostname?: string;
    readonly Platform?: { readonly Architecture?: string; readonly OS?: string };
    readonly Engine?: { readonly EngineVersion?: string };
    readonly Resources?: { readonly MemoryBytes?: number };
  };
  readonly Status: { readonly State: string; readonly Addr?: string };
  readonly ManagerStatus?: {
    readonly Addr?: string;
    readonly Leader?: boolean;
    readonly Reachability?: string;
  } | null;
}

export interface NetworkResponse extends NamedSpec {
  readonly Id: string;
  readonly Driver: string;
  readonly Scope: string;
  readonly Options?: Labels;
  readonly IPAM?: { readonly Config?: List<{ readonly Subnet?: string }> } | null;
}

export type SecretResponse = SwarmObject<NamedSpec>;

export interface ServiceResponse<Spec = ServiceSpecResponse> extends SwarmObject<Spec> {
  readonly UpdatedAt: string;
  readonly PreviousSpec?: Spec | null;
  /** The service's published ports, including those that Swarm assigned automatically. */
  readonly Endpoint?: { readonly Ports?: List<PortResponse> };
  readonly UpdateStatus?: { readonly State?: string; readonly Message?: string } | null;
}

interface ServiceSpecResponse extends NamedSpec {
  readonly Mode?: { readonly Global?: object };
  readonly TaskTemplate: TaskSpec;
  /** Older clients put the networks here instead of in the task template. */
  readonly Networks?: TaskSpec['Networks'];
  readonly EndpointSpec?: { readonly Ports?: List<PortResponse> };
}

export interface PortResponse {
  readonly Protocol?: string;
  readonly PublishedPort?: number;
  readonly PublishMode?: string;
}

export interface TaskSpec {
  readonly Placement?: { readonly Constraints?: List<string> };
  readonly Networks?: List<{ readonly Target: string; readonly Aliases?: List<string> }>;
  /** Present if the task represents a standalone container on an overlay network. */
  readonly NetworkAttachmentSpec?: { readonly ContainerID: string };
  readonly ContainerSpec?: {
    readonly Image: string;
    readonly Mounts?: List<MountResponse>;
    readonly Args?: List<string>;
    readonly Env?: List<string>;
    readonly Configs?: List<{ readonly ConfigID: string }>;
    readonly Secrets?: List<{
      readonly SecretName: string;
      readonly File?: { readonly Name: string } | null;
    }>;
  };
}

export interface MountResponse {
  readonly Type?: string;
  readonly Source?: string;
  readonly ReadOnly?: boolean;
  readonly VolumeOptions?: {
    readonly DriverConfig?: {
      readonly Name?: string;
      readonly Options?: { readonly type?: string };
    };
  };
}

export interface TaskResponse extends SwarmObject<TaskSpec> {
  readonly ServiceID: string;
  readonly NodeID?: string;
  readonly CreatedAt: string;
  readonly DesiredState: string;
  readonly Status: { readonly State: string; readonly Err?: string };
  readonly NetworksAttachments?: readonly {
    readonly Network: { readonly Spec: NamedSpec };
    /** In CIDR notation. */
    readonly Addresses?: readonly string[];
  }[];
}

export interface ContainerResponse {
  readonly Id: string;
  readonly Names: readonly string[];
  readonly Image: string;
  readonly ImageID: string;
  readonly Labels: Readonly<Record<string, string>>;
  readonly Ports: readonly { readonly PublicPort?: number; readonly Type: string }[];
  readonly NetworkSettings: {
    readonly Networks: Readonly<Record<string, { readonly NetworkID: string }>>;
  };
}
