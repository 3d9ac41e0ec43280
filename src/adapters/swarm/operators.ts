/** Lists the running operators with their addresses on the control network. */
import { CONTROL_NETWORK, OPERATOR_SERVICE } from '../../core/base/names';
import { type OperatorPeer } from '../../core/availability/overlay/links';
import { type Docker } from './docker';
import { type NodeResponse, type TaskResponse } from './responses';

/** Omits nodes that Swarm cannot reach. Raft usually notices that before the node is marked down. */
export async function listRunningOperators(docker: Docker): Promise<readonly OperatorPeer[]> {
  const query = { filters: { service: [OPERATOR_SERVICE], 'desired-state': ['running'] } };
  const [nodes, tasks] = await Promise.all([
    docker.get('/nodes') as Promise<readonly NodeResponse[]>,
    docker.get('/tasks', { query }) as Promise<readonly TaskResponse[]>,
  ]);
  return tasks.flatMap(({ NodeID: id, Status: status, NetworksAttachments: networks = [] }) => {
    const node = nodes.find(({ ID }) => ID === id);
    const control = networks.find(({ Network }) => Network.Spec.Name === CONTROL_NETWORK);
    const address = control?.Addresses?.[0]?.split('/')[0];
    const isUp =
      status.State === 'running' &&
      node?.Status.State === 'ready' &&
      node.ManagerStatus?.Reachability !== 'unreachable';
    return isUp && address !== undefined
      ? [{ node: node.Description.Hostname ?? node.ID, address }]
      : [];
  });
}
