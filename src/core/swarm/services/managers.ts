/**
 * Determines whether the Swarm managers have quorum. Without quorum, the store cannot be updated
 * and no server can be promoted.
 */
import { type ObservedNode } from '../../model/observation';
import { formatCount } from '../../base/plural';

export interface ManagerQuorum {
  readonly all: number;
  /** The number of managers that are ready and would survive the simulated failure. */
  readonly left: number;
  readonly needed: number;
  readonly haveQuorum: boolean;
}

const listSurvivingManagers = (
  nodes: readonly ObservedNode[],
  lost: readonly string[],
): readonly ObservedNode[] =>
  nodes.filter(
    ({ id, isManager, state, isOutOfRaft }) =>
      isManager && state === 'ready' && isOutOfRaft !== true && !lost.includes(id),
  );

export function computeManagerQuorum(
  nodes: readonly ObservedNode[],
  lost: readonly string[],
): ManagerQuorum {
  const managers = nodes.filter(({ isManager }) => isManager);
  const left = listSurvivingManagers(nodes, lost).length;
  const needed = Math.floor(managers.length / 2) + 1;
  return { all: managers.length, left, needed, haveQuorum: left >= needed };
}

/** Returns a clause such as `1 of 3 managers available (quorum is 2)`. */
export const describeManagerQuorum = ({ all, left, needed }: ManagerQuorum): string =>
  `${left} of ${formatCount(all, 'manager')} available (quorum is ${needed})`;

/** Returns a clause that names the surviving managers if none of them runs an operator, or null. */
export function describeMissingOperators(
  nodes: readonly ObservedNode[],
  lost: readonly string[],
): string | null {
  const left = listSurvivingManagers(nodes, lost);
  const active = left.filter(({ availability }) => availability !== 'drain');
  if (active.length === 0) return 'the other managers are drained, so they run no operator';
  return active.every(({ lacksOperator }) => lacksOperator === true)
    ? `no operator is running on ${active.map(({ hostname }) => hostname).join(' or ')}`
    : null;
}
