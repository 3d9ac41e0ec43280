/**
 * `pgswarm image build | push | load`: builds and distributes the image used by both the operators
 * and the servers.
 */
import {
  listBuildContext,
  packBuildContext,
  locateInstalledPackage,
} from '../../adapters/package/context';
import { resolveRegistryAuth } from '../../adapters/registry-credentials';
import { type ImageClient, type ImageInfo } from '../../adapters/swarm/images';
import { version } from '../../adapters/version';
import { baseImageSuffix, postgresVersionFromEnv } from '../../core/building/base';
import { resolveDockerHost } from '../../core/building/hosts';
import {
  getDockerBuildArguments,
  POSTGRES_VERSIONS,
  type ImageBuildConfig,
} from '../../core/building/build-config';
import { errorMessage, OperatingError } from '../../core/errors';
import {
  formatLocalImageName,
  isLocalImage,
  DEFAULT_POSTGRES_VERSION,
  withDefaultImageTag,
} from '../../core/swarm/image-name';
import { showDockerProgress } from '../operator/docker-progress';
import { EXIT_SUCCESS, createCommandError, type ExitCode } from '../exit';
import { type CliPorts } from '../ports';
import { createProgressPrinter } from '../text/progress';

export interface ImageOptions {
  readonly postgres?: number;
  readonly from?: string;
  readonly tag?: string;
  readonly network?: string;
  readonly to?: readonly string[];
}

// ── build ────────────────────────────────────────────────────────────────────────────────────────

export async function runImageBuild(
  ports: CliPorts,
  name: string | undefined,
  options: ImageOptions,
  installed = locateInstalledPackage,
): Promise<ExitCode> {
  if (name !== undefined) {
    throw createCommandError(
      'NameMisplaced',
      `To set the name of the new image, use --tag ${name}`,
    );
  }
  const { output, connect, signal } = ports;
  const images = connect().images(signal);
  const recipe = await recipeFor(ports, images, options);
  const program = installed();
  const tag = options.tag ?? defaultTag(recipe);
  output.note(`Building ${tag} on the Docker daemon at ${images.address}.`);
  const messages = images.build({
    name: tag,
    context: packBuildContext(listBuildContext(program, recipe)),
    values: { ...getDockerBuildArguments(recipe), ...proxies(options.network) },
    ...(options.network === undefined ? {} : { network: options.network }),
  });
  await showDockerProgress(ports, messages, `build ${tag}`);
  output.print(`Built ${tag} with PostgreSQL ${recipe.postgres}.`);
  output.note(
    `Distribute the image to the other nodes with: pgswarm image ${isLocalImage(tag) ? 'load' : 'push'} ${tag}`,
  );
  return EXIT_SUCCESS;
}

const defaultTag = (recipe: ImageBuildConfig): string => {
  const more = recipe.kind === 'image' ? baseImageSuffix(recipe.from, recipe.postgres) : '';
  return formatLocalImageName(version(), recipe.postgres, more);
};

async function recipeFor(
  ports: CliPorts,
  images: ImageClient,
  { from, postgres }: ImageOptions,
): Promise<ImageBuildConfig> {
  const wanted = postgres ?? DEFAULT_POSTGRES_VERSION;
  if (from === undefined) return { kind: 'packages', postgres: requireSupportedVersion(wanted) };
  const base = withDefaultImageTag(from);
  const { environment } = (await images.find(base)) ?? (await pullImage(ports, images, base));
  const found = postgresVersionFromEnv(environment) ?? postgres;
  if (found === undefined) {
    throw createCommandError(
      'VersionUnknown',
      `Could not detect the PostgreSQL version in image ${from}. Specify the version explicitly, for example with --postgres 17.`,
    );
  }
  if (postgres !== undefined && postgres !== found) {
    throw createCommandError(
      'VersionDiffers',
      `Image ${from} contains PostgreSQL ${found}, not ${postgres}.`,
    );
  }
  return { kind: 'image', postgres: requireSupportedVersion(found), from };
}

function requireSupportedVersion(postgres: number): number {
  if (POSTGRES_VERSIONS.some((each) => each === postgres)) return postgres;
  const text = `PostgreSQL ${postgres} is not supported. Supported versions: ${POSTGRES_VERSIONS.join(', ')}.`;
  throw createCommandError('VersionUnsupported', text);
}

async function pullImage(ports: CliPorts, images: ImageClient, name: string): Promise<ImageInfo> {
  ports.output.note(`Pulling ${name}.`);
  await showDockerProgress(
    ports,
    images.pull(name, await resolveRegistryAuth(name)),
    `pull ${name}`,
  );
  const image = await images.find(name);
  if (image === null) {
    throw createCommandError('ImageMissing', `Could not find image ${name} after pulling it.`);
  }
  return image;
}

const PROXIES = ['http_proxy', 'https_proxy', 'no_proxy'];

/**
 * Returns the proxy settings for a build. They are inherited from the local environment only if the
 * build uses the host network.
 */
const proxies = (network: string | undefined): Readonly<Record<string, string>> =>
  Object.fromEntries(
    (network === 'host' ? PROXIES : [])
      .flatMap((name) => [name, name.toUpperCase()])
      .flatMap((name) => {
        const value = process.env[name];
        return value === undefined ? [] : [[name, value]];
      }),
  );

// ── push ─────────────────────────────────────────────────────────────────────────────────────────

export async function runImagePush(ports: CliPorts, name = defaultImageName()): Promise<ExitCode> {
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
  return EXIT_SUCCESS;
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
  { to }: ImageOptions,
): Promise<ExitCode> {
  const { output, connect, signal } = ports;
  const image = name ?? defaultImageName();
  const from = connect().images(signal);
  const seen = await found(from, image);
  const failed: string[] = [];
  for (const host of to ?? (await otherNodes(from))) {
    try {
      const node = connect().images(signal, resolveDockerHost(host, from.address));
      const isNew = await copyImageToNode(ports, { image, seen, from, node, host });
      output.print(`${host}: ${isNew ? 'loaded' : 'already has'} ${image}`);
    } catch (error) {
      // A failure on one node must not prevent loading the image on the others.
      if (!(error instanceof OperatingError) || signal.aborted) throw error;
      output.note(`${host}: ${errorMessage(error)}`);
      failed.push(host);
    }
  }
  const [first] = failed;
  if (first === undefined) return EXIT_SUCCESS;
  const text = `Could not load ${image} on ${failed.join(', ')}. Specify an SSH destination for each node (for example, --to ada@${first}), or copy the image manually: docker save ${image} | ssh ${first} docker load`;
  throw createCommandError('NotEverywhere', text);
}

async function otherNodes(images: ImageClient): Promise<readonly string[]> {
  const { own, all } = await images.nodes();
  return all.filter(({ id }) => id !== own).map(({ name }) => name);
}

interface ImageTransfer {
  readonly image: string;
  readonly seen: ImageInfo;
  readonly from: ImageClient;
  readonly node: ImageClient;
  readonly host: string;
}

/** Copies the image to a node. Returns false if the node already has it. */
async function copyImageToNode(ports: CliPorts, transfer: ImageTransfer): Promise<boolean> {
  const { image, seen, from, node, host } = transfer;
  const isSame = (there: ImageInfo | null): boolean =>
    there?.createdAt === seen.createdAt && there.layers.join() === seen.layers.join();
  if (isSame(await node.find(image))) return false;
  const show = createProgressPrinter(ports);
  const messages = node.load(image, from, (bytes) =>
    show(`${host}: ${Math.round(bytes / 1e6)} MB`),
  );
  await showDockerProgress(ports, messages, `load ${image} on ${host}`);
  return true;
}

export const IMAGE_SUBCOMMANDS = { build: runImageBuild, push: runImagePush, load: runImageLoad };
