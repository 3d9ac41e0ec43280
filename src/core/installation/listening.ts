/** Publishes operator ports on the nodes. */
import { keep, variable, type Change } from './service-spec';

/** True selects the current port, or else the default. False returns null, meaning no port. */
export const portChosen = (
  chosen: number | boolean,
  before: number | null,
  usual: number,
): number | null => (chosen === true ? (before ?? usual) : chosen === false ? null : chosen);

/**
 * The published port equals the container port, because the links that pgswarm prints use the
 * container port.
 */
export function listen(name: string, before: number | null, port: number | null): Change {
  if (before === port) return keep;
  return (spec) => {
    const others = (spec.EndpointSpec?.Ports ?? []).filter((each) => each.TargetPort !== before);
    const own = { Protocol: 'tcp', TargetPort: port ?? 0, PublishedPort: port ?? 0 };
    const ports = port === null ? others : [...others, { ...own, PublishMode: 'host' }];
    const sorted = ports.toSorted((a, b) => (a.PublishedPort ?? 0) - (b.PublishedPort ?? 0));
    const { Ports: _, ...rest } = spec.EndpointSpec ?? {};
    const endpoint = sorted.length === 0 ? rest : { ...rest, Ports: sorted };
    return variable(name, port === null ? null : String(port))({ ...spec, EndpointSpec: endpoint });
  };
}
