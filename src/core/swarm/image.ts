/**
 * Determines the image of a cluster's servers. It is stored in the state record, so that upgrading
 * the operator restarts no servers. They adopt the operator's image on user request or during the
 * spec's update window.
 */
import { nextDue } from '../backup/schedule';
import { type ServiceSeen } from '../observation';
import { serviceName } from '../names';
import { type ImageWindow } from '../spec/spec';
import { type ClusterState } from '../state';

/** The image to use unless the spec names one. */
export function recordedImage(
  state: ClusterState,
  services: readonly ServiceSeen[],
  operatorImage: string,
): string {
  return state.image ?? runningImage(state, services) ?? operatorImage;
}

/**
 * The deployed image, preferably the primary's. Used for state records from older versions, which
 * have no image.
 */
export function runningImage(
  { cluster, primary }: ClusterState,
  services: readonly ServiceSeen[],
): string | null {
  const ofPrimary = services.find(({ name }) => name === serviceName(cluster, primary ?? ''));
  return imageOf(ofPrimary ?? services[0]);
}

export function imageOf(service: ServiceSeen | undefined): string | null {
  const spec = service?.spec as
    | { readonly TaskTemplate?: { readonly ContainerSpec?: { readonly Image?: string } } }
    | undefined;
  return spec?.TaskTemplate?.ContainerSpec?.Image ?? null;
}

/** A name pinned to a digest matches the same name without the digest. */
export const isSameImage = (a: string, b: string): boolean =>
  a === b || a.startsWith(`${b}@sha256:`) || b.startsWith(`${a}@sha256:`);

/** Whether the update window is open at `now`. */
export function isInWindow({ schedule, timeZone, forMs }: ImageWindow, now: string): boolean {
  const from = new Date(Date.parse(now) - forMs).toISOString();
  const begun = nextDue({ schedule, timeZone }, from);
  return begun !== null && Date.parse(begun) <= Date.parse(now);
}
