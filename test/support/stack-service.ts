/**
 * Reproduces how `docker stack deploy` merges stack files and converts a service, for the fields
 * that pgswarm uses (docker/cli, `cli/compose/convert/service.go`).
 */
import { readFileSync } from 'node:fs';
import { load } from 'js-yaml';

type Value =
  string | number | boolean | null | readonly Value[] | { readonly [name: string]: Value };
type Fields = Readonly<Record<string, Value>>;

export interface Stack {
  readonly service: unknown;
  /** The networks, keyed by their names in the stack files. */
  readonly networks: Readonly<Record<string, unknown>>;
}

export interface StackOptions {
  readonly stack: string;
  readonly service: string;
  /** Values to substitute. Other variables use the defaults in the stack files. */
  readonly variables?: Readonly<Record<string, string>>;
  /** Ids of secrets by name. */
  readonly secrets?: Readonly<Record<string, string>>;
}

export function stackOf(files: readonly string[], options: StackOptions): Stack {
  const texts = files.map((file) => substituted(readFileSync(file, 'utf8'), options.variables));
  const all = texts.map((text) => load(text) as Value).reduce(merged) as Readonly<
    Record<string, Readonly<Record<string, Fields>>>
  >;
  const networks = Object.entries(all['networks'] ?? {}).map(([name, network]) => [
    name,
    networkOf(network, options),
  ]);
  return {
    service: serviceOf(all, options),
    networks: Object.fromEntries(networks) as object as Fields,
  };
}

const substituted = (text: string, variables: StackOptions['variables'] = {}): string =>
  text.replaceAll(
    /\$\{(\w+):-([^}]*)\}/g,
    (_, name: string, usual: string) => variables[name] ?? usual,
  );

/** Merges maps by key and concatenates lists. For scalars, the later value wins. */
function merged(one: Value, other: Value): Value {
  if (Array.isArray(one) && Array.isArray(other)) {
    return [...(one as Value[]), ...(other as Value[])];
  }
  if (!isMap(one) || !isMap(other)) return other;
  const names = new Set([...Object.keys(one), ...Object.keys(other)]);
  return Object.fromEntries(
    [...names].map((name) => {
      const [a, b] = [one[name], other[name]];
      return [name, a === undefined ? b! : b === undefined ? a : merged(a, b)];
    }),
  );
}

const isMap = (value: Value): value is Fields =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

const labelled = ({ stack }: StackOptions): unknown => ({ 'com.docker.stack.namespace': stack });

const networkOf = (network: Fields, options: StackOptions): unknown => ({
  Name: network['name'],
  Driver: network['driver'],
  Attachable: network['attachable'],
  Labels: labelled(options),
  ...driverOptions((network['driver_opts'] ?? {}) as Fields),
});

/** Omits an MTU of 1500, which is Docker's default. */
function driverOptions(given: Fields): object {
  const options = Object.entries(given).filter(([, value]) => value !== 1500);
  return options.length === 0 ? {} : { Options: Object.fromEntries(options) };
}

function serviceOf(
  all: Readonly<Record<string, Readonly<Record<string, Fields>>>>,
  options: StackOptions,
): unknown {
  const { stack, service: name, secrets = {} } = options;
  const service = all['services']![name]! as never as ComposeService;
  const { deploy } = service;
  const mounts = service.volumes.map((volume) => {
    const { type, source, target, read_only: isReadOnly } = volume;
    const own = { Type: type, Target: target, ...(isReadOnly === true ? { ReadOnly: true } : {}) };
    if (type === 'tmpfs') return own;
    if (type === 'bind') return { ...own, Source: source };
    const Source = all['volumes']![source!]!['name'];
    return { ...own, Source, VolumeOptions: { Labels: labelled(options) } };
  });
  const ports = (service.ports ?? [])
    .toSorted((a, b) => a.published - b.published)
    .map((port) => ({
      Protocol: port.protocol,
      TargetPort: port.target,
      PublishedPort: port.published,
      PublishMode: port.mode,
    }));
  const references = (service.secrets ?? []).toSorted().map((secret) => ({
    SecretID: secrets[secret],
    SecretName: secret,
    File: { Name: secret, UID: '0', GID: '0', Mode: 0o444 },
  }));
  return {
    Name: `${stack}_${name}`,
    Labels: { 'com.docker.stack.image': service.image, 'com.docker.stack.namespace': stack },
    TaskTemplate: {
      ContainerSpec: {
        Image: service.image,
        Args: service.command,
        User: service.user,
        Env: Object.entries(service.environment)
          .map(([variable, value]) => `${variable}=${value}`)
          .toSorted(),
        Labels: labelled(options),
        Privileges: {},
        Mounts: mounts,
        StopGracePeriod: nanoseconds(service.stop_grace_period),
        ...(references.length === 0 ? {} : { Secrets: references }),
      },
      Resources: {
        Limits: { MemoryBytes: bytes(deploy.resources.limits.memory) },
        Reservations: { MemoryBytes: bytes(deploy.resources.reservations.memory) },
      },
      RestartPolicy: {
        Condition: deploy.restart_policy.condition,
        Delay: nanoseconds(deploy.restart_policy.delay),
      },
      Placement: { Constraints: deploy.placement.constraints },
      Networks: service.networks.map((network) => ({
        Target: all['networks']![network]!['name'],
        Aliases: [name],
      })),
    },
    Mode: deploy.mode === 'global' ? { Global: {} } : null,
    UpdateConfig: {
      Parallelism: deploy.update_config.parallelism,
      FailureAction: deploy.update_config.failure_action,
      Order: deploy.update_config.order,
    },
    EndpointSpec: { Mode: deploy.endpoint_mode, ...(ports.length === 0 ? {} : { Ports: ports }) },
  };
}

const nanoseconds = (text: string): number => Number(/^(\d+)s$/.exec(text)![1]) * 1e9;
const bytes = (text: string): number => Number(/^(\d+)M$/.exec(text)![1]) * 1024 ** 2;

/** The service fields that pgswarm's stack files use. */
interface ComposeService {
  readonly image: string;
  readonly command: readonly string[];
  readonly user: string;
  readonly environment: Readonly<Record<string, string>>;
  readonly volumes: readonly {
    readonly type: string;
    readonly source?: string;
    readonly target: string;
    readonly read_only?: boolean;
  }[];
  readonly networks: readonly string[];
  readonly stop_grace_period: string;
  readonly ports?: readonly {
    readonly target: number;
    readonly published: number;
    readonly protocol: string;
    readonly mode: string;
  }[];
  readonly secrets?: readonly string[];
  readonly deploy: {
    readonly mode: string;
    readonly endpoint_mode: string;
    readonly placement: { readonly constraints: readonly string[] };
    readonly update_config: {
      readonly parallelism: number;
      readonly failure_action: string;
      readonly order: string;
    };
    readonly restart_policy: { readonly condition: string; readonly delay: string };
    readonly resources: Readonly<Record<'limits' | 'reservations', { readonly memory: string }>>;
  };
}
