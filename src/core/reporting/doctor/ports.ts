/** Checks for conflicts between server ports and other ports published on the same nodes. */
import { DEFAULTS } from '../../model/spec/generated';
import { serviceName } from '../../base/names';
import { resolveNode } from '../../model/node-selection';
import { type DiagnosticData } from './diagnostics';
import { type DoctorFinding } from '../../model/doctor-finding';
import { publishesServerPorts } from '../../model/spec/published-ports';

type PortCheckInputs = Omit<DiagnosticData, 'networks' | 'operator' | 'machine'>;

/** A service or container that publishes a port. */
interface PortOwner {
  /** A display name, such as `the service web`. */
  readonly name: string;
  /** The name of the service, or null for a standalone container. */
  readonly service: string | null;
  readonly port: number;
  /**
   * The nodes that publish the port. Null if the ingress routing mesh publishes it on every node.
   */
  readonly nodeIds: readonly string[] | null;
}

function listPortOwners({
  engine,
  services,
  tasks,
  containers,
}: PortCheckInputs): readonly PortOwner[] {
  const nodesOf = (id: string): readonly string[] =>
    tasks
      .filter(({ serviceId, desiredState }) => serviceId === id && isWanted(desiredState))
      .flatMap(({ nodeId }) => nodeId ?? []);
  return [
    ...services.flatMap(({ id, name, ports }) =>
      ports.map(({ port, mode }) => {
        const nodeIds = mode === 'host' ? nodesOf(id) : null;
        return { name: `the service ${name}`, service: name, port, nodeIds };
      }),
    ),
    ...containers
      .filter(({ service }) => service === null)
      .flatMap(({ name, ports }) =>
        ports.map((port) => {
          const nodeIds = [engine.nodeId];
          return { name: `the container ${name}`, service: null, port, nodeIds };
        }),
      ),
  ];
}

const isWanted = (desiredState: string): boolean => ['ready', 'running'].includes(desiredState);

export function checkPortConflicts(inputs: PortCheckInputs): DoctorFinding[] {
  const { nodes, clusters } = inputs;
  const holders = listPortOwners(inputs);
  if (clusters.length === 0) return checkDefaultPort(holders);
  return clusters.filter(publishesServerPorts).flatMap(({ cluster, servers }) =>
    servers.flatMap(({ name, port, node: selector }): DoctorFinding[] => {
      const found = resolveNode(selector, nodes);
      const node = 'problem' in found ? undefined : nodes.find(({ id }) => id === found.nodeId);
      if (node === undefined) return [];
      return holders
        .filter((holder) => holder.service !== serviceName(cluster, name))
        .filter((holder) => holder.port === port && holder.nodeIds?.includes(node.id) !== false)
        .map((holder) => ({
          severity: 'error',
          code: 'PortTaken',
          what: `Server ${name} in cluster ${cluster} needs port ${port} on ${node.hostname}, but that port is also published by ${holder.name}.`,
          why: 'Only one container can bind the port, so the other cannot start.',
          remedy: `Set a different \`port\` for server ${name} in the cluster file for ${cluster}, or free the port.`,
        }));
    }),
  );
}

/** Checks the default server port when no cluster exists yet. */
const checkDefaultPort = (holders: readonly PortOwner[]): DoctorFinding[] =>
  holders
    .filter(({ port }) => port === DEFAULTS.servers.port)
    .map(({ name, port }) => ({
      severity: 'note',
      code: 'DefaultPortTaken',
      what: `Port ${port} is published by ${name}.`,
      why: 'This is the default port for PostgreSQL servers.',
      remedy: 'Set a different `port` for servers on the affected nodes.',
    }));
