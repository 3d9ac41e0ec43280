import { hasDelayedReplay } from '../../model/delayed-standby';
import { type ClusterView } from '../../model/situation';

/** The priority of a server that is not listed in `failover.priorities`. */
export const DEFAULT_FAILOVER_PRIORITY = 100;

/** Returns a server's failover priority. A delayed standby always has priority 0. */
export function failoverPriority(server: string, { spec }: Pick<ClusterView, 'spec'>): number {
  const isDelayedStandby = spec.servers.some(
    (each) => each.name === server && hasDelayedReplay(each),
  );
  return isDelayedStandby ? 0 : (spec.failover.priorities[server] ?? DEFAULT_FAILOVER_PRIORITY);
}
