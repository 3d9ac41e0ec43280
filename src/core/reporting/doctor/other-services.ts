/**
 * Finds the users' services that a change of a node's role or availability would harm. Swarm moves a
 * task without its local volumes, so the application then starts with empty ones.
 */
import { type DiagnosticData, type ServiceDiagnostics } from './diagnostics';
import { joinWithAnd } from '../../model/doctor-finding';

export type Workloads = Pick<DiagnosticData, 'services' | 'tasks'>;

interface OtherService {
  readonly name: string;
  readonly role: 'manager' | 'worker' | null;
  readonly isGlobal: boolean;
  /** Whether the service has local data and is not tied to one node. */
  readonly canLeaveData: boolean;
  readonly nodeIds: readonly string[];
}

/** Swarm ignores case, and the spaces around the operator. */
const ROLE_CONSTRAINT = /^\s*node\.role\s*(==|!=)\s*(manager|worker)\s*$/i;
const NODE_CONSTRAINT = /^\s*node\.(id|hostname)\s*==/i;

function requiredRole({ constraints = [] }: ServiceDiagnostics): OtherService['role'] {
  const [, operator, role] =
    constraints.map((each) => ROLE_CONSTRAINT.exec(each)).find(Boolean) ?? [];
  if (role === undefined) return null;
  return (operator === '==') === (role.toLowerCase() === 'manager') ? 'manager' : 'worker';
}

const listOtherServices = ({ services, tasks }: Workloads): readonly OtherService[] =>
  services
    .filter(({ cluster, isOperator }) => cluster === null && !isOperator)
    .map((service) => {
      const { id, name, isGlobal = false, hasLocalData = false, constraints = [] } = service;
      return {
        name,
        isGlobal,
        role: requiredRole(service),
        canLeaveData:
          hasLocalData && !isGlobal && !constraints.some((each) => NODE_CONSTRAINT.test(each)),
        nodeIds: tasks
          .filter(
            (task) => task.serviceId === id && !['shutdown', 'remove'].includes(task.desiredState),
          )
          .flatMap(({ nodeId }) => nodeId ?? []),
      };
    });

const namesOf = (services: readonly OtherService[]): string =>
  joinWithAnd(services.map(({ name }) => name).toSorted());

/**
 * Says why the node, or any manager if `nodeId` is null, must not be demoted even briefly. A global
 * service for workers would start on the node, and be evicted when the node is promoted again.
 */
export function findDemotionObstacle(workloads: Workloads, nodeId: string | null): string | null {
  const evicted = listOtherServices(workloads).filter(({ role, isGlobal, nodeIds }) =>
    role === 'manager'
      ? nodeIds.some((id) => id === (nodeId ?? id))
      : role === 'worker' && isGlobal,
  );
  return evicted.length === 0 ? null : `changing the node's role would evict ${namesOf(evicted)}`;
}

export const describeRoleChangeRisk = (workloads: Workloads): string | null =>
  describeRisk('If you add or demote managers', listOtherServices(workloads));

export const describeDrainRisk = (
  workloads: Workloads,
  drained: readonly string[],
): string | null =>
  describeRisk(
    'If the node is drained or lost',
    listOtherServices(workloads).filter(({ nodeIds }) =>
      nodeIds.some((id) => drained.includes(id)),
    ),
  );

function describeRisk(condition: string, services: readonly OtherService[]): string | null {
  const exposed = services.filter(({ canLeaveData }) => canLeaveData);
  if (exposed.length === 0) return null;
  return `${condition}, Swarm could start these services on another node, without their local volumes: ${namesOf(exposed)}. Pin each one first: \`docker service update --constraint-add node.hostname==NODE SERVICE\`.`;
}
