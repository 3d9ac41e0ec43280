/**
 * Which image a cluster's servers run. It is part of the cluster's record: another operator, with
 * another image, restarts nobody. A person gives the servers the operator's image, or the window that
 * the spec declares for it.
 */
import { nextDue } from '../backup/schedule';
import { type ServiceSeen } from '../observation';
import { serviceName } from '../names';
import { type ImageWindow } from '../spec/spec';
import { type ClusterState } from '../state';

/** What counts unless the spec names an image. */
export function recordedImage(
  state: ClusterState,
  services: readonly ServiceSeen[],
  operatorImage: string,
): string {
  return state.image ?? runningImage(state, services) ?? operatorImage;
}

/** For a record that an earlier version has written: what is there already, the primary's above all. */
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

/** A name that a registry has answered with a digest is still the image that was asked for. */
export const isSameImage = (a: string, b: string): boolean =>
  a === b || a.startsWith(`${b}@sha256:`) || b.startsWith(`${a}@sha256:`);

/** Whether it has begun, and is not over. */
export function isInWindow({ schedule, timeZone, forMs }: ImageWindow, now: string): boolean {
  const from = new Date(Date.parse(now) - forMs).toISOString();
  const begun = nextDue({ schedule, timeZone }, from);
  return begun !== null && Date.parse(begun) <= Date.parse(now);
}
