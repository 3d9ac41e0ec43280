/** Transfers Swarm's Raft leadership. See `planSwarmLeadershipTransfer` for when this happens. */
import pRetry from 'p-retry';
import { OperatingError } from '../../core/base/errors';
import {
  SWARM_LEADERSHIP_TRANSFER_LABEL,
  formatTransferFinishedLabel,
  formatTransferStartedLabel,
} from '../../core/availability/failover/swarm-lead';
import { retryEvery } from '../retry';
import { type Docker } from './docker';
import { type NodeResponse } from './responses';

const RETRY_MS = 200;
/**
 * How long to keep trying to promote the node back to manager. This must be longer than a Raft
 * election, during which all writes fail.
 */
const FINISH_MAX_MS = 120_000;

/**
 * Transfers Raft leadership away from node `id` by demoting the node and promoting it again. Throws
 * unless all managers are reachable and the node is the current leader.
 */
export async function transferSwarmLeadership(docker: Docker, id: string): Promise<void> {
  const nodes = (await docker.get('/nodes')) as readonly NodeResponse[];
  const managers = nodes.filter(({ Spec: { Role } }) => Role === 'manager');
  const areAllReachable = managers.every(
    ({ ManagerStatus: status }) => status?.Reachability === 'reachable',
  );
  const lead = managers.find(({ ManagerStatus: status }) => status?.Leader === true);
  if (!areAllReachable || lead?.ID !== id) {
    const message =
      'could not transfer Swarm leadership: the Swarm leader has changed or a manager is unreachable';
    throw new OperatingError('stale', 'ManagersChanged', message);
  }
  await setNodeRole(docker, lead, 'worker', formatTransferStartedLabel(new Date().toISOString()));
  await finishLeadershipTransfer(docker, id);
}

/** Promotes the node back to manager, retrying after any error for up to FINISH_MAX_MS. */
export async function finishLeadershipTransfer(docker: Docker, id: string): Promise<void> {
  const promote = async (): Promise<void> => {
    const node = (await docker.get(`/nodes/${id}`)) as NodeResponse;
    if (node.Spec.Role === 'manager') return;
    const note = formatTransferFinishedLabel(new Date().toISOString());
    await setNodeRole(docker, node, 'manager', note);
  };
  await pRetry(promote, retryEvery(RETRY_MS, FINISH_MAX_MS));
}

async function setNodeRole(
  docker: Docker,
  { ID: id, Version: { Index: version }, Spec: spec }: NodeResponse,
  Role: 'manager' | 'worker',
  note: string,
): Promise<void> {
  const Labels = { ...spec.Labels, [SWARM_LEADERSHIP_TRANSFER_LABEL]: note };
  await docker.post(`/nodes/${id}/update`, { query: { version }, body: { ...spec, Role, Labels } });
}
