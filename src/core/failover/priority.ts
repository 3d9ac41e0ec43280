/** The failover priority of a server. */
import { isDelayed } from '../replication/delayed';
import { type View } from '../situation';

/** The priority of a server that is not listed in `failover.priorities`. */
export const PRIORITY_DEFAULT = 100;

/** A delayed standby always has priority 0. */
export function priorityOf(server: string, { spec }: View): number {
  const isLateOne = spec.servers.some((each) => each.name === server && isDelayed(each));
  return isLateOne ? 0 : (spec.failover.priorities[server] ?? PRIORITY_DEFAULT);
}
