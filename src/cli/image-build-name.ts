/** Names a local image after its contents, so that a rebuild can be rolled out as an upgrade. */
import { createHash } from 'node:crypto';
import { type ImageClient } from '../adapters/swarm/images';
import { isLocalImage, withBuildSuffix } from '../core/swarm/image-name';

/**
 * Adds the name and returns it. Returns null for an image in a registry, which Swarm identifies by
 * its digest, and for an image that is given by its ID.
 */
export async function addBuildName(images: ImageClient, image: string): Promise<string | null> {
  if (!isLocalImage(image) || /@|^(?:sha256:)?[\da-f]{12,}$/.test(image)) return null;
  const info = await images.find(image);
  if (info === null) return null;
  const digest = createHash('sha256').update(info.layers.join()).digest('hex');
  const name = withBuildSuffix(image, digest);
  await images.tag(image, name);
  return name;
}
