/**
 * Rules that choose the servers' image. Upgrading the operator does not upgrade the servers. Their
 * image is recorded, and changes only on request or during the spec's update window. The service
 * rules then roll it out to one server at a time.
 */
import { isInUpdateWindow, isSameImage, getRunningImage } from '../../swarm/services/image';
import { type ClusterView } from '../../model/situation';
import { rule, type Rule } from './rule';
import { findOperationBlocker } from '../../availability/operations/active';

/**
 * Returns the servers' current image if it is missing from the state record. Earlier pgswarm
 * versions did not record the image.
 */
function unrecordedImage({ state, swarm }: ClusterView): string | null {
  return state.image === null && swarm !== null ? getRunningImage(state, swarm.services) : null;
}

/** Returns the operator's image if the servers should be upgraded to it now, and null otherwise. */
function dueImage(view: ClusterView): string | null {
  const { state, spec, situation, primary } = view;
  const { window } = spec.update;
  const { image, now } = situation;
  const isConcerned = spec.image === null && state.image !== null;
  if (window === undefined || !isConcerned || isSameImage(state.image, image)) return null;
  const isIdle = state.restart === null && findOperationBlocker(view, 'update') === null;
  return isIdle && primary?.asPrimary != null && isInUpdateWindow(window, now) ? image : null;
}

export const imageRules: readonly Rule[] = [
  rule<string>({
    id: 'record-image',
    about: "Records the servers' current image, so that upgrading the operator does not change it.",
    when: unrecordedImage,
    because: (image) => `the servers' current image ${image} has not been recorded yet`,
    update: (image, view) => ({
      next: { ...view.state, image },
      summary: `pin the servers to their current image ${image}`,
      message: `the servers are pinned to ${image}; to upgrade them, run: pgswarm upgrade ${view.spec.cluster}`,
    }),
  }),
  rule<string>({
    id: 'upgrade-window',
    about: "Upgrades the servers to the operator's image during the update window.",
    when: dueImage,
    because: (image) => `the update window is open and image ${image} is available`,
    update: (image, view) => ({
      next: { ...view.state, image },
      summary: `upgrade the servers to ${image}`,
      message: `upgrading the servers from ${view.state.image ?? ''} to ${image}, one at a time`,
    }),
  }),
];
