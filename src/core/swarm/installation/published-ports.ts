/** Publishes operator ports on the nodes. */
import {
  noopServiceEdit,
  setEnvVariable,
  type ServiceSpec,
  type ServiceSpecEdit,
} from './service-spec';

/** Returns the port on the nodes that leads to the container's `port`, or null if none does. */
export const findPublishedPort = (spec: ServiceSpec, port: number | null): number | null =>
  spec.EndpointSpec?.Ports?.find((each) => each.TargetPort === port)?.PublishedPort ?? null;

/**
 * Replaces the published port `before` with `port`, and updates the environment variable `name`.
 * The container listens on the same port.
 */
export function setPublishedPort(
  name: string,
  before: number | null,
  port: number | null,
): ServiceSpecEdit {
  if (before === port) return noopServiceEdit;
  return (spec) => {
    const others = (spec.EndpointSpec?.Ports ?? []).filter((each) => each.TargetPort !== before);
    const own = { Protocol: 'tcp', TargetPort: port ?? 0, PublishedPort: port ?? 0 };
    const ports = port === null ? others : [...others, { ...own, PublishMode: 'host' }];
    const sorted = ports.toSorted((a, b) => (a.PublishedPort ?? 0) - (b.PublishedPort ?? 0));
    const { Ports: _, ...rest } = spec.EndpointSpec ?? {};
    const endpoint = sorted.length === 0 ? rest : { ...rest, Ports: sorted };
    return setEnvVariable(
      name,
      port === null ? null : String(port),
    )({ ...spec, EndpointSpec: endpoint });
  };
}
