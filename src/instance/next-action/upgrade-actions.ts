/** Chooses the actions of a major upgrade. */
import { type MajorUpgradeOrder } from '../../core/model/protocol/major-upgrade';
import { type InstanceAction, getUpgradeOrder } from './action';
import { type LocalServerState } from './facts';

export function planUpgradeActions(facts: LocalServerState): readonly InstanceAction[] {
  const order = getUpgradeOrder(facts.task);
  if (order !== undefined) return isDue(order, facts) ? [{ kind: 'major-upgrade', order }] : [];
  return facts.upgradeAttempt?.problem === null ? [{ kind: 'cancel-upgrade' }] : [];
}

function isDue(order: MajorUpgradeOrder, facts: LocalServerState): boolean {
  const { postgres, volume, markers, upgradeAttempt } = facts;
  if (volume.kind !== 'tagged') return false;
  const isStopped = postgres.state === 'stopped' || facts.isUnreadable;
  switch (order.step) {
    case 'prepare':
      return postgres.state === 'primary' && upgradeAttempt?.id !== order.id;
    case 'convert':
      return isStopped && upgradeAttempt?.id === order.id && upgradeAttempt.problem === null;
    case 'link':
      return (
        isStopped &&
        volume.tag.systemIdentifier !== order.systemIdentifier &&
        upgradeAttempt?.id !== order.id
      );
    case 'replace':
      return isStopped && volume.tag.systemIdentifier !== order.from.systemIdentifier;
    case 'revert':
      return isStopped && markers.keptData?.systemIdentifier === order.systemIdentifier;
  }
}
