/** The failover priority of a server. */
import { isDelayed } from '../replication/delayed';
import { type View } from '../situation';

/** Of a server that `failover.priorities` does not name. */
export const PRIORITY_DEFAULT = 100;

/** Of one that is delayed on purpose it is 0. */
export function priorityOf(server: string, { spec }: View): number {
  const isLateOne = spec.servers.some((each) => each.name === server && isDelayed(each));
  return isLateOne ? 0 : (spec.failover.priorities[server] ?? PRIORITY_DEFAULT);
}
