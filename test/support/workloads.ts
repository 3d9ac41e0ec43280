/** Builds users' services as Docker lists them. Each has one task. */
import { listWorkloads } from '../../src/adapters/swarm/diagnostics';
import { type Workloads } from '../../src/core/reporting/doctor/other-services';

export interface ServiceFields {
  readonly constraints?: readonly string[];
  readonly mount?: object;
  readonly isGlobal?: boolean;
}

export function workloadsWith(
  nodeId: string,
  { constraints = [], mount = { Type: 'volume', Source: 'data' }, isGlobal = false }: ServiceFields,
): Promise<Workloads> {
  const TaskTemplate = {
    ContainerSpec: { Image: 'panel', Mounts: [mount] },
    Placement: { Constraints: constraints },
  };
  const service = {
    ID: 's',
    Spec: { Name: 'panel', Mode: isGlobal ? { Global: {} } : {}, TaskTemplate },
  };
  const task = { ServiceID: 's', NodeID: nodeId, DesiredState: 'running', Spec: {}, Status: {} };
  return listWorkloads({ get: (path) => Promise.resolve([path === '/tasks' ? task : service]) });
}
