/** Checks the fault tolerance of the Swarm managers and whether they can run operators. */
import { badlyPlacedLead } from '../failover/swarm-lead';
import { type Spec } from '../spec/spec';
import { resolveNode } from '../swarm/nodes';
import { type EngineSeen, type NodeExamined } from './examined';
import { forNumber, listed, type DoctorFinding } from './finding';

interface Nodes {
  readonly nodes: readonly NodeExamined[];
}

const managersOf = ({ nodes }: Nodes): readonly NodeExamined[] =>
  nodes.filter(({ isManager }) => isManager);
const namesOf = (nodes: readonly NodeExamined[]): readonly string[] =>
  nodes.map(({ hostname }) => hostname);
/** The Raft quorum is a majority of all members, including those that are down. */
const majorityOf = (number: number): number => Math.floor(number / 2) + 1;

export function findManagerNumber(seen: Nodes): DoctorFinding[] {
  const managers = namesOf(managersOf(seen));
  const { length: number } = managers;
  if (number === 0 || number % 2 === 1) return number === 1 ? [single(seen, managers)] : [];
  if (number === 2) {
    return [
      {
        severity: 'warning',
        code: 'TwoManagers',
        what: `The Swarm has two managers, ${listed(managers)}: it stops when either is lost.`,
        why: 'More than half of the managers must be up, so two are worse than one. While they are not, no standby takes over.',
        remedy: `Make a third node a manager${promotion(seen, 1)}, or one of them a worker: \`docker node demote ${managers[1] ?? 'NODE'}\`.`,
      },
    ];
  }
  return [
    {
      severity: 'note',
      code: 'ManagersEven',
      what: `The Swarm has ${number} managers, and survives the loss of ${number - majorityOf(number)}, as it does with ${number - 1}.`,
      why: 'More than half of the managers must be up.',
      remedy: 'Make one a worker: `docker node demote NODE`.',
    },
  ];
}

const single = (seen: Nodes, managers: readonly string[]): DoctorFinding => ({
  severity: 'warning',
  code: 'OneManager',
  what: `The Swarm has one manager, ${listed(managers)}.`,
  why: 'When it is lost, nothing can be changed in the Swarm, and no standby takes over.',
  remedy: `Three managers survive the loss of one: make two more nodes managers${promotion(seen, 2)}.`,
});

/** Suggests a command to promote workers, or to join new nodes if there are too few. */
function promotion({ nodes }: Nodes, wanted: number): string {
  const able = nodes.filter(({ isManager, state }) => !isManager && state === 'ready');
  return able.length < wanted
    ? ' (`docker swarm join-token manager` shows how they join)'
    : `: \`docker node promote ${namesOf(able.slice(0, wanted)).join(' ')}\``;
}

export function findUnreachable(seen: Nodes): DoctorFinding[] {
  const managers = managersOf(seen);
  const away = managers.filter(({ reachability }) => reachability !== 'reachable');
  if (away.length === 0) return [];
  const names = listed(namesOf(away));
  const spare = managers.length - away.length - majorityOf(managers.length);
  const left =
    spare > 0 ? `it survives the loss of ${spare} more` : 'it stops when another one is lost';
  const [first] = namesOf(away);
  return [
    {
      severity: 'warning',
      code: 'ManagersUnreachable',
      what: `${forNumber(away.length, 'The manager', 'The managers')} ${names} cannot be reached by the others.`,
      why: `Of ${managers.length} managers ${majorityOf(managers.length)} must be up for the Swarm to work: ${left}.`,
      remedy: `Start ${forNumber(away.length, 'it', 'them')} again. One that is gone for good still counts until it is taken out: \`docker node demote ${first ?? 'NODE'}\`, then \`docker node rm ${first ?? 'NODE'}\`.`,
    },
  ];
}

/** Uses the primaries declared in the specs, which may differ from the current ones. */
export function findSwarmLead({
  nodes,
  clusters,
}: Nodes & { readonly clusters: readonly Spec[] }): DoctorFinding[] {
  const primaries = clusters.flatMap(({ cluster, primary, servers }) => {
    const server = servers.find(({ name }) => name === primary);
    const found = server === undefined ? null : resolveNode(server.node, nodes);
    return found === null || 'problem' in found ? [] : [{ cluster, nodeId: found.nodeId }];
  });
  const lead = badlyPlacedLead(nodes, new Set(primaries.map(({ nodeId }) => nodeId)));
  if (lead === null) return [];
  const theirs = primaries.filter(({ nodeId }) => nodeId === lead.id);
  return [
    {
      severity: 'note',
      code: 'PrimaryBesideSwarmLead',
      what: `${lead.hostname} leads the Swarm, and has the primary of ${listed(theirs.map(({ cluster }) => cluster))}.`,
      why: 'If it is lost, no standby is promoted before the other managers have elected: that takes 10 to 20 s.',
      remedy: '`pgswarm install --move-swarm-lead` keeps the lead away from primaries.',
    },
  ];
}

// ── operator placement ───────────────────────────────────────────────────────────────────────

const IDLE: Readonly<Record<string, string>> = { drain: 'drained', pause: 'paused' };

/** Swarm schedules new tasks only on active nodes, even for global services. */
export function findIdleManagers(seen: Nodes & { readonly engine: EngineSeen }): DoctorFinding[] {
  const managers = managersOf(seen);
  const idle = managers.filter(({ availability }) => availability !== 'active');
  const [first, ...others] = idle;
  if (first === undefined) return [];
  const fit = managers.filter(
    ({ availability, state }) => availability === 'active' && state === 'ready',
  );
  const names = listed(
    idle.map(({ hostname, availability }) => `${hostname} (${IDLE[availability] ?? availability})`),
  );
  const activate = `Let ${forNumber(idle.length, 'it', 'them')} take tasks: ${[first, ...others]
    .map(({ hostname }) => `\`docker node update --availability active ${hostname}\``)
    .join(', ')}. Other services are kept off managers by the constraint node.role==worker.`;
  if (fit.length === 0) {
    return [
      {
        severity: 'error',
        code: 'NoActiveManager',
        what: `No operator can be started: no manager is active. Idle: ${names}.`,
        why: 'Operators run on managers, and Swarm starts nothing on one that is drained or paused.',
        remedy: activate,
      },
    ];
  }
  return [
    {
      severity: 'warning',
      code: 'IdleManagers',
      what: `No operator is started on ${forNumber(idle.length, 'the manager', 'the managers')} ${names}.`,
      why: `Swarm starts nothing there, and says nothing of it. ${consequence(seen.engine, idle, fit)}`,
      remedy: activate,
    },
  ];
}

function consequence(
  { nodeId, hostname }: EngineSeen,
  idle: readonly NodeExamined[],
  fit: readonly NodeExamined[],
): string {
  const [only] = fit.length === 1 ? fit : [];
  const rest =
    only === undefined
      ? `Operators are left on ${listed(namesOf(fit))}.`
      : `When ${only.hostname} is lost, no operator is left, and no standby takes over.`;
  return idle.some(({ id }) => id === nodeId)
    ? `${rest} Commands that need an operator do not work with the Docker of ${hostname}.`
    : rest;
}
