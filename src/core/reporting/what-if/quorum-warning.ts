/** Describes which node failures stop writes on a Swarm with one or two managers. */
import { listManagers } from '../../availability/failover/two-managers';
import { findCriticalNodes, type ClusterLayout, type CriticalNode } from './quorum-loss';

export interface QuorumWarning {
  /** The host names of the nodes whose failure stops writes. */
  readonly nodes: readonly string[];
  readonly consequences: string;
  readonly remedies: string;
  /** The warning text, which describes the impact and how to avoid it. */
  readonly message: string;
}

export function buildQuorumWarning(layout: ClusterLayout): QuorumWarning | null {
  const critical = findCriticalNodes(layout);
  if (critical.length === 0) return null;
  const primary = layout.primary ?? '';
  const isSingle = listManagers(layout.nodes).length === 1;
  const consequences = [
    isSingle
      ? 'The Swarm loses quorum if its only manager fails.'
      : 'The Swarm loses quorum if either of its two managers fails.',
    ...critical.map((node) => `If ${node.hostname} fails, ${describeEffect(node, primary)}.`),
  ].join(' ');
  const remedies = [
    isSingle
      ? 'Use three managers; the third can be a small witness node that does not run PostgreSQL.'
      : 'Add a third manager, which can be a small witness node that does not run PostgreSQL.',
    ...critical.flatMap((node) => describeAlternatives(node)),
  ].join(' ');
  const nodes = critical.map(({ hostname }) => hostname);
  return { nodes, consequences, remedies, message: `${consequences} ${remedies}` };
}

function describeEffect({ obstacles }: CriticalNode, primary: string): string {
  if (obstacles.includes('no-failover')) {
    return `writes stop because no standby can be promoted to replace ${primary}`;
  }
  return obstacles.includes('lease')
    ? `writes stop because the primary ${primary} cannot renew its lease`
    : `commits on ${primary} wait for a synchronous standby, regardless of the durability setting`;
}

/**
 * Suggests settings that would keep the cluster writable. No setting can do so if the primary's own
 * node fails.
 */
function describeAlternatives({ hostname, obstacles }: CriticalNode): readonly string[] {
  const changes = [
    ...(obstacles.includes('lease') ? ['set `failover.mode: manual`'] : []),
    ...(obstacles.includes('synchronous') ? ['set `replication.synchronous: false`'] : []),
  ];
  if (changes.length === 0) return [];
  return [`Alternatively, ${changes.join(' and ')} to keep accepting writes without ${hostname}.`];
}
