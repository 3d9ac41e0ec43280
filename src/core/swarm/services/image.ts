/**
 * Determines which image a cluster's servers run. The image is stored in the state record, so that
 * upgrading the operator does not restart any servers. The servers switch to the operator's image
 * at a user's request or during the spec's update window.
 */
import { nextCronOccurrence } from '../../model/cron';
import { type ObservedService } from '../../model/observation';
import { serviceName } from '../../base/names';
import { type ImageUpdateWindow } from '../../model/spec/spec';
import { type ClusterState } from '../../model/state';

/** Returns the image that the servers should run if the spec does not set one. */
export function getRecordedImage(
  state: ClusterState,
  services: readonly ObservedService[],
  operatorImage: string,
): string {
  return state.image ?? getRunningImage(state, services) ?? operatorImage;
}

/**
 * Returns the image of the primary's service, or of the first service if the primary has no
 * service. This is the fallback for older state records, which have no `image` field.
 */
export function getRunningImage(
  { cluster, primary }: ClusterState,
  services: readonly ObservedService[],
): string | null {
  const ofPrimary = services.find(({ name }) => name === serviceName(cluster, primary ?? ''));
  return readServiceImage(ofPrimary ?? services[0]);
}

export function readServiceImage(service: ObservedService | undefined): string | null {
  const spec = service?.spec as
    | { readonly TaskTemplate?: { readonly ContainerSpec?: { readonly Image?: string } } }
    | undefined;
  return spec?.TaskTemplate?.ContainerSpec?.Image ?? null;
}

/**
 * Whether two references name the same image. A reference with a digest matches the same reference
 * without one.
 */
export const isSameImage = (a: string, b: string): boolean =>
  a === b || a.startsWith(`${b}@sha256:`) || b.startsWith(`${a}@sha256:`);

/** Whether the update window is open at `now`. */
export function isInUpdateWindow(
  { schedule, timeZone, forMs }: ImageUpdateWindow,
  now: string,
): boolean {
  const from = new Date(Date.parse(now) - forMs).toISOString();
  const begun = nextCronOccurrence({ schedule, timeZone }, from);
  return begun !== null && Date.parse(begun) <= Date.parse(now);
}
