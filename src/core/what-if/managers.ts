/**
 * Determines whether the Swarm managers have quorum. Without quorum, the store cannot be updated
 * and no server can be promoted.
 */
import { type ObservedNode } from '../observation';
import { formatCount } from '../plural';

export interface ManagerQuorum {
  readonly all: number;
  /** The number of managers that are ready and would survive the simulated failure. */
  readonly left: number;
  readonly needed: number;
  readonly haveQuorum: boolean;
}

export function computeManagerQuorum(
  nodes: readonly ObservedNode[],
  lost: readonly string[],
): ManagerQuorum {
  const managers = nodes.filter(({ isManager }) => isManager);
  const left = managers.filter(({ id, state }) => state === 'ready' && !lost.includes(id)).length;
  const needed = Math.floor(managers.length / 2) + 1;
  return { all: managers.length, left, needed, haveQuorum: left >= needed };
}

/** Returns a clause such as `1 of 3 managers available (quorum is 2)`. */
export const describeManagerQuorum = ({ all, left, needed }: ManagerQuorum): string =>
  `${left} of ${formatCount(all, 'manager')} available (quorum is ${needed})`;
