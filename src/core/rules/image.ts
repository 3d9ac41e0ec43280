/**
 * Rules that choose the servers' image. Upgrading the operator does not upgrade the servers. Their
 * image is recorded, and changes only on request or during the spec's update window. The service
 * rules then roll it out to one server at a time.
 */
import { isInWindow, isSameImage, runningImage } from '../swarm/image';
import { type View } from '../situation';
import { recorded, rule, type Rule } from './rule';
import { withImage } from '../transitions/maintenance';

/** The running image, if the state record comes from an earlier version and lacks one. */
function unrecordedImage({ state, swarm }: View): string | null {
  return state.image === undefined && swarm !== null ? runningImage(state, swarm.services) : null;
}

/** The operator's image, if the servers should be upgraded to it now. */
function dueImage({ state, spec, situation, primary }: View): string | null {
  const { window } = spec.update;
  const { image, now } = situation;
  const isConcerned = spec.image === null && state.image !== undefined;
  if (window === undefined || !isConcerned || isSameImage(state.image, image)) return null;
  const isAtRest = state.change === null && state.restart === null && state.restore === null;
  return isAtRest && primary?.asPrimary != null && isInWindow(window, now) ? image : null;
}

export const imageRules: readonly Rule[] = [
  rule<string>({
    id: 'record-image',
    section: 'objects',
    about: 'The servers keep the image that they have, whichever the operator runs.',
    when: unrecordedImage,
    because: (image) => `the servers run ${image}, and the record does not say it yet`,
    steps: (image, view) =>
      recorded(withImage(view.state, image), {
        summary: `the servers run ${image}`,
        message: `the servers run ${image}, and keep it until pgswarm upgrade ${view.spec.cluster}`,
      }),
  }),
  rule<string>({
    id: 'upgrade-window',
    section: 'objects',
    about: 'The operator runs another image, and the spec’s window for it is open.',
    when: dueImage,
    because: (image) => `${image} is given to the servers in the window of spec.update`,
    steps: (image, view) =>
      recorded(withImage(view.state, image), {
        summary: `the servers are to run ${image}`,
        message: `the servers get ${image} instead of ${view.state.image ?? ''}, one after the other`,
      }),
  }),
];
