/** Checks the fault tolerance of the Swarm managers and whether they can run operators. */
import { describeRoleChangeRisk, findDemotionObstacle, type Workloads } from './other-services';
import {
  adviseOnSwarmLeader,
  findSwarmLeaderOnPrimaryNode,
} from '../../availability/failover/swarm-lead';
import { type Spec } from '../../model/spec/spec';
import { resolveNode } from '../../model/node-selection';
import { type DiagnosticData, type EngineDiagnostics, type NodeDiagnostics } from './diagnostics';
import { joinWithAnd, type DoctorFinding } from '../../model/doctor-finding';
import { currentLayout } from '../what-if/quorum-loss';
import { buildQuorumWarning } from '../what-if/quorum-warning';
import { pluralize } from '../../base/plural';

type Nodes = Pick<DiagnosticData, 'nodes'>;

const managersOf = ({ nodes }: Nodes): readonly NodeDiagnostics[] =>
  nodes.filter(({ isManager }) => isManager);
const namesOf = (nodes: readonly NodeDiagnostics[]): readonly string[] =>
  nodes.map(({ hostname }) => hostname);
/** The Raft quorum is a majority of all members, including those that are down. */
const quorumSize = (number: number): number => Math.floor(number / 2) + 1;

export function checkManagerCount(inputs: Nodes): DoctorFinding[] {
  const managers = namesOf(managersOf(inputs));
  const { length: number } = managers;
  if (number === 0 || number % 2 === 1) {
    return number === 1 ? [singleManagerFinding(inputs, managers)] : [];
  }
  if (number === 2) {
    return [
      {
        severity: 'warning',
        code: 'TwoManagers',
        what: `The Swarm has two managers, ${joinWithAnd(managers)}, and will lose quorum if either fails.`,
        why: 'Quorum requires more than half of the managers, so two managers are less reliable than one. Failover is not possible without quorum.',
        remedy: `Add a third manager${promotionHint(inputs, 1)}. It can be a small witness node that does not run PostgreSQL.`,
      },
    ];
  }
  return [
    {
      severity: 'note',
      code: 'ManagersEven',
      what: `The Swarm has ${number} managers, which provides no more fault tolerance than ${number - 1}.`,
      why: 'Quorum requires more than half of the managers.',
      remedy: 'Demote one manager: `docker node demote NODE`.',
    },
  ];
}

/** Accompanies the advice to change the number of managers. */
export function checkUnpinnedServices(inputs: Nodes & Workloads): DoctorFinding[] {
  const what = checkManagerCount(inputs).length === 0 ? null : describeRoleChangeRisk(inputs);
  if (what === null) return [];
  const why =
    'Swarm creates an empty volume on the new node, so the application appears to have lost its data.';
  return [{ severity: 'warning', code: 'ServicesUnpinned', what, why, remedy: null }];
}

const singleManagerFinding = (inputs: Nodes, managers: readonly string[]): DoctorFinding => ({
  severity: 'warning',
  code: 'OneManager',
  what: `The Swarm has one manager, ${joinWithAnd(managers)}.`,
  why: 'If the only manager fails, pgswarm cannot apply changes or perform a failover.',
  remedy: `To tolerate a manager failure, add two more managers${promotionHint(inputs, 2)}.`,
});

/**
 * Suggests a command for adding managers: `docker node promote` if enough workers are ready, and
 * `docker swarm join-token` otherwise.
 */
function promotionHint({ nodes }: Nodes, wanted: number): string {
  const readyWorkers = nodes.filter(({ isManager, state }) => !isManager && state === 'ready');
  return readyWorkers.length < wanted
    ? ' (`docker swarm join-token manager` prints the join command)'
    : `: \`docker node promote ${namesOf(readyWorkers.slice(0, wanted)).join(' ')}\``;
}

/**
 * Reports nodes whose failure would cause the Swarm to lose quorum and a cluster to stop accepting
 * writes.
 */
export function checkCriticalNodes({
  nodes,
  clusters,
}: Pick<DiagnosticData, 'nodes' | 'clusters'>): DoctorFinding[] {
  return clusters.flatMap((spec): DoctorFinding[] => {
    const warning = buildQuorumWarning(currentLayout(spec, spec.state ?? null, nodes));
    if (warning === null) return [];
    const what = `Cluster ${spec.cluster} stops accepting writes if ${warning.nodes.join(' or ')} fails.`;
    const { consequences: why, remedies: remedy } = warning;
    return [{ severity: 'warning', code: 'TooFewManagers', what, why, remedy }];
  });
}

export function checkManagerReachability(inputs: Nodes): DoctorFinding[] {
  const managers = managersOf(inputs);
  const unreachable = managers.filter(({ reachability }) => reachability !== 'reachable');
  if (unreachable.length === 0) return [];
  const names = joinWithAnd(namesOf(unreachable));
  const spare = managers.length - unreachable.length - quorumSize(managers.length);
  const left =
    spare > 0
      ? `the Swarm can tolerate ${spare} more manager ${pluralize(spare, 'failure', 'failures')}`
      : 'the Swarm will lose quorum if another manager fails';
  const [first] = namesOf(unreachable);
  return [
    {
      severity: 'warning',
      code: 'ManagersUnreachable',
      what: `${pluralize(unreachable.length, 'Manager', 'Managers')} ${names} cannot be reached by the other managers.`,
      why: `Quorum requires ${quorumSize(managers.length)} of ${managers.length} managers, so ${left}.`,
      remedy: `Restart the unreachable ${pluralize(unreachable.length, 'manager', 'managers')}. A permanently lost manager counts toward the quorum size until you remove it: \`docker node demote ${first ?? 'NODE'}\`, then \`docker node rm ${first ?? 'NODE'}\`.`,
    },
  ];
}

/**
 * Checks whether the Swarm leader's node also hosts a cluster's primary. The check uses the primary
 * named in the spec, which may not be the current one.
 */
export function checkSwarmLeaderPlacement({
  nodes,
  clusters,
  ...workloads
}: Nodes & Workloads & { readonly clusters: readonly Spec[] }): DoctorFinding[] {
  const primaries = clusters.flatMap(({ cluster, primary, servers }) => {
    const server = servers.find(({ name }) => name === primary);
    const found = server === undefined ? null : resolveNode(server.node, nodes);
    return found === null || 'problem' in found ? [] : [{ cluster, nodeId: found.nodeId }];
  });
  const lead = findSwarmLeaderOnPrimaryNode(nodes, new Set(primaries.map(({ nodeId }) => nodeId)));
  if (lead === null) return [];
  const colocatedPrimaries = primaries.filter(({ nodeId }) => nodeId === lead.id);
  return [
    {
      severity: 'note',
      code: 'PrimaryBesideSwarmLead',
      what: `${lead.hostname} is the Swarm leader and also hosts the primary of ${joinWithAnd(colocatedPrimaries.map(({ cluster }) => cluster))}.`,
      why: 'If this node fails, failover must wait for a Swarm leader election, which takes 10 to 20 s.',
      remedy: adviseOnSwarmLeader(
        workloads.services.some(({ movesSwarmLead }) => movesSwarmLead === true),
        findDemotionObstacle(workloads, lead.id),
      ),
    },
  ];
}

// ── operator placement ───────────────────────────────────────────────────────────────────────

const IDLE: Readonly<Record<string, string>> = { drain: 'drained', pause: 'paused' };

/**
 * Reports managers that are paused or drained. Swarm schedules new tasks only on active nodes, even
 * for global services.
 */
export function checkManagerAvailability(
  inputs: Nodes & { readonly engine: EngineDiagnostics },
): DoctorFinding[] {
  const managers = managersOf(inputs);
  const idle = managers.filter(({ availability }) => availability !== 'active');
  if (idle.length === 0) return [];
  const activeManagers = managers.filter(
    ({ availability, state }) => availability === 'active' && state === 'ready',
  );
  const names = joinWithAnd(
    idle.map(({ hostname, availability }) => `${hostname} (${IDLE[availability] ?? availability})`),
  );
  const activate = `Activate the ${pluralize(idle.length, 'manager', 'managers')}: ${idle.map(({ hostname }) => `\`docker node update --availability active ${hostname}\``).join(', ')}. To keep other services off the managers, use the constraint node.role==worker.`;
  if (activeManagers.length === 0) {
    return [
      {
        severity: 'error',
        code: 'NoActiveManager',
        what: `No operator can start because no manager is active. Inactive managers: ${names}.`,
        why: 'Operators run on managers, and Swarm does not schedule tasks on drained or paused nodes.',
        remedy: activate,
      },
    ];
  }
  return [
    {
      severity: 'warning',
      code: 'IdleManagers',
      what: `No operator can start on ${pluralize(idle.length, 'manager', 'managers')} ${names}.`,
      why: `Swarm silently skips drained and paused nodes when scheduling tasks. ${consequence(inputs.engine, idle, activeManagers)}`,
      remedy: activate,
    },
  ];
}

function consequence(
  { nodeId, hostname }: EngineDiagnostics,
  idle: readonly NodeDiagnostics[],
  activeManagers: readonly NodeDiagnostics[],
): string {
  const [only] = activeManagers.length === 1 ? activeManagers : [];
  const rest =
    only === undefined
      ? `Operators can still run on ${joinWithAnd(namesOf(activeManagers))}.`
      : `If ${only.hostname} fails, no operator will be available to perform a failover.`;
  return idle.some(({ id }) => id === nodeId)
    ? `${rest} Commands that need an operator will fail if the CLI connects to ${hostname}.`
    : rest;
}
