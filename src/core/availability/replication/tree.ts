/**
 * The replication tree declared by `upstream` in the spec, which is independent of the current
 * primary. A standby streams from its nearest ancestor that can relay WAL, or ultimately from the
 * primary. The declared tree has no cycles (`upstream-checks.ts`) and standbys follow only their
 * ancestors, so skipping servers cannot create a cycle.
 */
import { type ServerSpec } from '../../model/spec/spec';

export interface ReplicationTree {
  readonly primary: string;
  readonly servers: readonly Pick<ServerSpec, 'name' | 'upstream'>[];
}

/** The upstream chosen for a standby. */
export interface UpstreamChoice {
  readonly server: string;
  /** Explains why the declared upstream was not chosen; null if it was chosen. */
  readonly because: string | null;
}

/**
 * Returns a server's ancestor standbys, nearest first. The list ends when it reaches the current
 * primary, because a server's `upstream` setting is ignored while that server is the primary.
 */
export function getUpstreamChain(
  server: string,
  { primary, servers }: ReplicationTree,
): readonly string[] {
  const upstreamOf = (name: string): string | undefined =>
    servers.find((each) => each.name === name)?.upstream;
  const line: string[] = [];
  for (let at = upstreamOf(server); at !== undefined; at = upstreamOf(at)) {
    if (at === primary || at === server || line.includes(at)) break;
    line.push(at);
  }
  return line;
}

/**
 * Chooses the nearest ancestor that can relay WAL, or else the primary. The `rejectionReason`
 * callback explains why a standby is unsuitable, or returns null if it is suitable.
 */
export function nearestUsableUpstream(
  server: string,
  tree: ReplicationTree,
  rejectionReason: (upstream: string) => string | null,
): UpstreamChoice {
  const rejections: string[] = [];
  for (const upstream of getUpstreamChain(server, tree)) {
    const rejection = rejectionReason(upstream);
    if (rejection === null) return { server: upstream, because: rejections.join('; ') || null };
    rejections.push(rejection);
  }
  return { server: tree.primary, because: rejections.join('; ') || null };
}
