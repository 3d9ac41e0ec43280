/** `pgswarm image push | load`: distributes the image used by both the operators and the servers. */
import { resolveRegistryAuth } from '../../adapters/registry-credentials';
import { type ImageClient, type ImageInfo } from '../../adapters/swarm/images';
import { version } from '../../adapters/version';
import { resolveDockerHost } from '../../core/swarm/images/hosts';
import { errorMessage, OperatingError } from '../../core/base/errors';
import {
  formatLocalImageName,
  formatRebuildName,
  isLocalImage,
  hasBuildSuffix,
} from '../../core/swarm/services/image-name';
import { showDockerProgress } from '../operator/docker-progress';
import { createCommandError } from '../exit';
import { addBuildName, findLaterBuild, isNameInUse } from '../image-build-name';
import { type CliPorts } from '../ports';
import { createProgressPrinter } from '../text/progress';
import { runImageBuild, type ImageBuildOptions } from './image-build';

export interface ImageOptions extends ImageBuildOptions {
  readonly to?: readonly string[];
}

// ── push ─────────────────────────────────────────────────────────────────────────────────────────

export async function runImagePush(ports: CliPorts, name = defaultImageName()): Promise<void> {
  if (isLocalImage(name)) {
    const text = `Cannot push ${name}: the image name does not include a registry. Tag the image first: docker tag ${name} registry.example.com/${name}`;
    throw createCommandError('NoRegistry', text);
  }
  const images = ports.connect().images(ports.signal);
  await found(images, name);
  await showDockerProgress(
    ports,
    images.push(name, await resolveRegistryAuth(name)),
    `push ${name}`,
  );
  ports.output.print(`Pushed ${name}.`);
}

const defaultImageName = (): string => formatLocalImageName(version());

async function found(images: ImageClient, name: string): Promise<ImageInfo> {
  const image = await images.find(name);
  if (image !== null) return image;
  const tag = name === defaultImageName() ? '' : ` --tag ${name}`;
  const text = `Image ${name} was not found on the Docker daemon at ${images.address}. Build it with: pgswarm image build${tag}`;
  throw createCommandError('ImageMissing', text);
}

// ── load ─────────────────────────────────────────────────────────────────────────────────────────

export async function runImageLoad(
  ports: CliPorts,
  name: string | undefined,
  { to }: Pick<ImageOptions, 'to'>,
): Promise<void> {
  const { output, connect, signal } = ports;
  const image = name ?? defaultImageName();
  const from = connect().images(signal);
  await found(from, image);
  // A unique name denotes one build. The usual name also denotes a rebuild that could not move it.
  const isUsualName = !hasBuildSuffix(image);
  const later = isUsualName ? await findLaterBuild(from, image) : null;
  const failed: string[] = [];
  for (const host of to ?? (await otherNodes(from))) {
    try {
      const node = connect().images(signal, resolveDockerHost(host, from.address));
      await copyImageToNode(ports, { image, from, node, host });
      if (later !== null) await copyRebuildToNode(ports, { image: later, from, node, host });
    } catch (error) {
      // A failure on one node must not prevent loading the image on the others.
      if (!(error instanceof OperatingError) || signal.aborted) throw error;
      output.note(`${host}: ${errorMessage(error)}`);
      failed.push(host);
    }
  }
  const [first] = failed;
  if (first === undefined) return;
  const text = `Could not load ${later ?? image} on ${failed.join(', ')}. Specify an SSH destination for each node (for example, --to ada@${first}), or copy the image manually: docker save ${later ?? image} | ssh ${first} docker load`;
  throw createCommandError('NotEverywhere', text);
}

async function otherNodes(images: ImageClient): Promise<readonly string[]> {
  const { own, all } = await images.nodes();
  return all.filter(({ id }) => id !== own).map(({ name }) => name);
}

interface ImageTransfer {
  readonly image: string;
  readonly from: ImageClient;
  readonly node: ImageClient;
  readonly host: string;
}

async function copyImageToNode(ports: CliPorts, transfer: ImageTransfer): Promise<void> {
  const { image, from, node, host } = transfer;
  const seen = await found(from, image);
  const there = await node.find(image);
  const isSame = there?.createdAt === seen.createdAt && there.layers.join() === seen.layers.join();
  if (!isSame) {
    const unique = (await isNameInUse(node, image)) ? await addBuildName(from, image) : null;
    if (unique !== null && unique !== image) {
      ports.output.note(`${host}: ${image} keeps its contents, because a cluster uses that name.`);
      await copyRebuildToNode(ports, { ...transfer, image: unique });
      return;
    }
    await sendImage(ports, transfer, seen);
  }
  await addBuildName(node, image);
  ports.output.print(`${host}: ${isSame ? 'already has' : 'loaded'} ${image}`);
}

/** The additional name lets `pgswarm upgrade` find the rebuild on that node. */
async function copyRebuildToNode(ports: CliPorts, transfer: ImageTransfer): Promise<void> {
  await copyImageToNode(ports, transfer);
  await transfer.node.tag(transfer.image, formatRebuildName(transfer.image));
}

async function sendImage(
  ports: CliPorts,
  { image, from, node, host }: ImageTransfer,
  seen: ImageInfo,
): Promise<void> {
  const architecture = await node.architecture();
  if (![architecture, seen.architecture].includes('') && architecture !== seen.architecture) {
    const text = `the image is for ${seen.architecture}, but the node is ${architecture}. Run pgswarm image build on that node.`;
    throw new OperatingError('refused', 'NotEverywhere', text);
  }
  const show = createProgressPrinter(ports);
  const messages = node.load(image, from, (bytes) =>
    show(`${host}: ${Math.round(bytes / 1e6)} MB`),
  );
  await showDockerProgress(ports, messages, `load ${image} on ${host}`);
}

export const IMAGE_SUBCOMMANDS = { build: runImageBuild, push: runImagePush, load: runImageLoad };
