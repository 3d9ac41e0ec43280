/**
 * Names a local image after its contents, so that a rebuild can be rolled out as an upgrade. A name
 * that a cluster uses is never moved, because its next container would then run the new contents.
 */
import { createHash } from 'node:crypto';
import { type ImageClient, type ImageInfo } from '../adapters/swarm/images';
import {
  formatRebuildName,
  isLocalImage,
  withBuildSuffix,
  withoutBuildSuffix,
} from '../core/swarm/services/image-name';

/** Swarm identifies an image in a registry by its digest, and an ID cannot be moved. */
const canBeMoved = (image: string): boolean =>
  isLocalImage(image) && !/@|^(?:sha256:)?[\da-f]{12,}$/.test(image);

const formatBuildName = (image: string, { layers }: ImageInfo): string =>
  withBuildSuffix(image, createHash('sha256').update(layers.join()).digest('hex'));

/** Adds the unique name of `source` as a build of `image`. Returns null if it needs none. */
export async function addBuildName(
  images: ImageClient,
  image: string,
  source = image,
): Promise<string | null> {
  const info = canBeMoved(image) ? await images.find(source) : null;
  if (info === null) return null;
  const name = formatBuildName(image, info);
  await images.tag(source, name);
  return name;
}

/** Whether replacing the image on this daemon would change what a cluster runs. */
export const isNameInUse = async (images: ImageClient, image: string): Promise<boolean> =>
  canBeMoved(image) && (await images.find(image)) !== null && (await images.isUsedByCluster(image));

/** Returns the unique name of a later build of the image, or null if there is none. */
export async function findLaterBuild(images: ImageClient, image: string): Promise<string | null> {
  const present = canBeMoved(image) ? await images.find(image) : null;
  if (present === null) return null;
  const others = [withoutBuildSuffix(image), formatRebuildName(image)];
  const [latest = present] = (await Promise.all(others.map((name) => images.find(name))))
    .flatMap((info) => info ?? [])
    .filter(({ createdAt }) => Date.parse(createdAt) > Date.parse(present.createdAt))
    .toSorted((a, b) => Date.parse(b.createdAt) - Date.parse(a.createdAt));
  const name = formatBuildName(image, latest);
  const isLater = name !== formatBuildName(image, present);
  return isLater && (await images.find(name)) !== null ? name : null;
}
