/** Determines whether the current primary must give way to the declared primary. */
import { type ClusterView } from '../../model/situation';
import { type PrimaryOverride } from '../../model/state';

/**
 * Returns the active override of `spec.primary`, if any. The override is cleared for good when
 * `spec.primary` changes or the current primary is removed from the spec.
 */
export function activePrimaryOverride(view: ClusterView): PrimaryOverride | null {
  const { override, primary } = view.state;
  const isActive = override?.declared === view.spec.primary && primary !== view.spec.primary;
  return isActive && view.primary?.isRemoved !== true ? override : null;
}

export const isSwitchoverDeclared = (view: ClusterView): boolean =>
  view.state.primary !== null &&
  view.state.primary !== view.spec.primary &&
  activePrimaryOverride(view) === null;
