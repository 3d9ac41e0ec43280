/** Provides the local image that the operators need. */
import { version } from '../adapters/version';
import { formatLocalImageName, isLocalImage } from '../core/swarm/services/image-name';
import { IMAGE_SUBCOMMANDS } from './commands/image';
import { createCommandError } from './exit';
import { type CliPorts } from './ports';

export interface MissingImageOptions {
  /** Build and distribute the default image without asking. */
  readonly build?: boolean;
  readonly to?: readonly string[] | undefined;
}

/**
 * Throws if a local image is missing on this manager, which cannot pull it. The default image is built
 * and copied to the other nodes instead if the user agrees.
 */
export async function provideLocalImage(
  ports: CliPorts,
  image: string,
  { build = false, to }: MissingImageOptions,
): Promise<void> {
  if (!isLocalImage(image)) return;
  const isPresent = (await ports.connect().images(ports.signal).find(image)) !== null;
  if (isPresent && !build) return;
  if (!isPresent) {
    const isDefault = image === formatLocalImageName(version());
    if (!isDefault || !(build || (await agreesToBuild(ports, image)))) {
      const shortcut = isDefault ? ' To do both, add --build.' : '';
      const text = `Image ${image} was not found on this manager. Build it (pgswarm image build) and copy it to the other nodes (pgswarm image load), or specify a different image with --image.${shortcut}`;
      throw createCommandError('ImageMissing', text);
    }
    await IMAGE_SUBCOMMANDS.build(ports, undefined, {});
  }
  await IMAGE_SUBCOMMANDS.load(ports, image, to === undefined ? {} : { to });
}

async function agreesToBuild({ output }: CliPorts, image: string): Promise<boolean> {
  const question = `Image ${image} is missing. Build it, and copy it to the other nodes? [y/N] `;
  return /^y(es)?$/i.test((await output.prompt(question))?.trim() ?? '');
}
