/** Resolves the server and node names that the user passes to a failure simulation. */
import { findClosestMatch } from '../../base/suggestions';
import { resolveNode, type NodeResolution } from '../../model/node-selection';
import { type ClusterView } from '../../model/situation';

export interface FailureTargets {
  /** The sorted names of the lost servers, including those on lost nodes. */
  readonly servers: readonly string[];
  /** The IDs of the lost nodes. */
  readonly nodes: readonly string[];
}

export type FailureTargetsResult =
  | { readonly kind: 'lost'; readonly lost: FailureTargets }
  | { readonly kind: 'problem'; readonly message: string };

/**
 * Matches a name with an optional `node:` or `server:` prefix. The prefix is needed if a node and a
 * server have the same name.
 */
const FORM = /^(?:(node|server):)?(.+)$/;

/** Resolves each name to a server or node. Fails at the first unknown or ambiguous name. */
export function resolveFailureTargets(
  view: ClusterView,
  names: readonly string[],
): FailureTargetsResult {
  const servers = new Set<string>();
  const nodes = new Set<string>();
  for (const argument of names) {
    const [, kind, name = argument] = FORM.exec(argument) ?? [];
    const server = kind === 'node' ? undefined : view.servers.find((each) => each.name === name);
    const node = kind === 'server' ? undefined : nodeOf(view, name);
    if (server !== undefined && node !== undefined) {
      return problem(`${name} is both a server and a node. Use server:${name} or node:${name}.`);
    }
    if (server !== undefined) servers.add(server.name);
    else if (node === undefined) return problem(unknownNameMessage(view, name));
    else if ('problem' in node) return problem(node.problem);
    else nodes.add(node.nodeId);
  }
  for (const { name, nodeId } of view.servers) if (nodes.has(nodeId ?? '')) servers.add(name);
  return { kind: 'lost', lost: { servers: [...servers].sort(), nodes: [...nodes].sort() } };
}

function nodeOf({ swarm }: ClusterView, name: string): NodeResolution | undefined {
  const nodes = swarm?.nodes ?? [];
  if (nodes.some(({ id }) => id === name)) return { nodeId: name };
  const isKnown = nodes.some(({ hostname }) => hostname === name);
  return isKnown ? resolveNode({ hostname: name }, nodes) : undefined;
}

const problem = (message: string): FailureTargetsResult => ({ kind: 'problem', message });

function unknownNameMessage({ servers, swarm }: ClusterView, name: string): string {
  const known = [
    ...servers.map((each) => each.name),
    ...(swarm?.nodes ?? []).map(({ hostname }) => hostname),
  ];
  const suggestion = findClosestMatch(name, known);
  const question = suggestion === null ? '' : ` Did you mean ${suggestion}?`;
  return `No server or node is named ${name}.${question} Valid names: ${known.join(', ')}.`;
}
