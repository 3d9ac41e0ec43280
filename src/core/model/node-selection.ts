/** Resolves a server's node selector to exactly one Swarm node, or explains why it cannot. */
import { type ObservedNode } from './observation';
import { type NodeSelector } from './spec/spec';
import { pluralize } from '../base/plural';

export type NodeResolution = { readonly nodeId: string } | { readonly problem: string };

/**
 * Resolves a selector to a single node. If several nodes match, ready nodes are preferred, because
 * a machine that rejoins the Swarm leaves behind an entry that is permanently `down`. A single
 * match is accepted in any state, because a server remains pinned to its node even while the node
 * is down.
 */
export function resolveNode(
  selector: NodeSelector,
  nodes: readonly ObservedNode[],
): NodeResolution {
  const matching = nodes.filter((node) => matches(selector, node));
  const ready = matching.filter(({ state }) => state === 'ready');
  const candidates = matching.length > 1 && ready.length > 0 ? ready : matching;
  const [node, ...others] = candidates;
  const wanted = describeSelector(selector);
  if (node === undefined) {
    return {
      problem: `No Swarm node has ${wanted}. The Swarm has ${describeNodes(nodes)}. ${REMEDY_NONE[kindOf(selector)]}`,
    };
  }
  if (others.length > 0) {
    return {
      problem: `More than one node has ${wanted}: ${describeNodes(candidates)}. ${REMEDY_MANY[kindOf(selector)]}`,
    };
  }
  return { nodeId: node.id };
}

type SelectorKind = 'hostname' | 'id' | 'labels';

const REMEDY_NONE: Readonly<Record<SelectorKind, string>> = {
  hostname: 'Correct the host name, or add the machine to the Swarm.',
  id: 'Use an ID listed by `docker node ls`.',
  labels: 'Label one node with `docker node update --label-add KEY=VALUE NODE`.',
};

const REMEDY_MANY: Readonly<Record<SelectorKind, string>> = {
  hostname: 'Select the node by its ID, or remove the obsolete node with `docker node rm`.',
  id: 'Use the full ID listed by `docker node ls`.',
  labels: 'Remove the label from all but one node, or select the node by its ID.',
};

function kindOf(selector: NodeSelector): SelectorKind {
  if ('hostname' in selector) return 'hostname';
  return 'id' in selector ? 'id' : 'labels';
}

function matches(selector: NodeSelector, node: ObservedNode): boolean {
  if ('hostname' in selector) return node.hostname === selector.hostname;
  // Accept a prefix, because users often abbreviate the IDs from `docker node ls`.
  if ('id' in selector) return selector.id !== '' && node.id.startsWith(selector.id);
  const labels = Object.entries(selector.labels);
  return labels.length > 0 && labels.every(([name, value]) => node.labels[name] === value);
}

function describeSelector(selector: NodeSelector): string {
  if ('hostname' in selector) return `the host name ${selector.hostname}`;
  if ('id' in selector) return `the ID ${selector.id}`;
  const labels = Object.entries(selector.labels).map(([name, value]) => `${name}=${value}`);
  return `the ${pluralize(labels.length, 'label', 'labels')} ${labels.join(', ')}`;
}

function describeNodes(nodes: readonly ObservedNode[]): string {
  if (nodes.length === 0) return 'no nodes';
  const names = nodes.map(({ hostname, id, state }) =>
    state === 'ready' ? `${hostname} (${id})` : `${hostname} (${id}, ${state})`,
  );
  return names.toSorted().join(', ');
}

/** Parses a node ID or host name. Any string in Docker's node ID format is treated as an ID. */
export const parseNodeSelector = (name: string): NodeSelector =>
  /^[a-z0-9]{25}$/.test(name) ? { id: name } : { hostname: name };

/**
 * Returns the host name and IP address at which clients can reach a node. Skips 0.0.0.0, which
 * Docker reports if it has no address for the node.
 */
export const nodeAddresses = ({ hostname, address }: ObservedNode): readonly string[] =>
  [hostname, address].filter((name) => /^[\w.:-]+$/.test(name) && name !== '0.0.0.0');
