/** `pgswarm image build`: builds the image used by both the operators and the servers. */
import {
  listBuildContext,
  packBuildContext,
  locateInstalledPackage,
} from '../../adapters/package/context';
import { resolveRegistryAuth } from '../../adapters/registry-credentials';
import { type ImageClient, type ImageInfo } from '../../adapters/swarm/images';
import { version } from '../../adapters/version';
import { baseImageSuffix, postgresVersionFromEnv } from '../../core/swarm/images/base';
import {
  DEFAULT_BASE_IMAGE,
  FALLBACK_BASE_IMAGE,
  getDockerBuildArguments,
  NODE_IMAGE,
  POSTGRES_VERSIONS,
  type ImageBuildConfig,
} from '../../core/swarm/images/build-config';
import { isValidExtensionName, normalizeExtensionNames } from '../../core/swarm/images/extensions';
import { errorMessage } from '../../core/base/errors';
import {
  formatLocalImageName,
  formatRebuildName,
  isLocalImage,
  DEFAULT_POSTGRES_VERSION,
  withDefaultImageTag,
} from '../../core/swarm/services/image-name';
import { showDockerProgress } from '../operator/docker-progress';
import { createCommandError } from '../exit';
import { addBuildName, isNameInUse } from '../image-build-name';
import { type CliPorts } from '../ports';

export interface ImageBuildOptions {
  readonly postgres?: number;
  readonly upgradeFrom?: number;
  readonly from?: string;
  readonly extensions?: readonly string[];
  readonly tag?: string;
  readonly network?: string;
  readonly cache?: boolean;
}

/** Leaves room for the versions and the build suffix in Docker's limit of 128 characters. */
const MAX_TAG_SUFFIX_LENGTH = 80;

export async function runImageBuild(
  ports: CliPorts,
  name: string | undefined,
  options: ImageBuildOptions,
  installed = locateInstalledPackage,
): Promise<void> {
  if (name !== undefined) {
    throw createCommandError(
      'NameMisplaced',
      `To set the name of the new image, use --tag ${name}`,
    );
  }
  const { output, connect, signal } = ports;
  const images = connect().images(signal);
  const extensions = requireValidExtensions(options.extensions ?? []);
  const base = await recipeFor(ports, images, options);
  const recipe = { ...base, extensions, ...requireEarlierVersion(options, base.postgres) };
  const program = installed();
  const tag = options.tag ?? defaultTag(recipe);
  output.note(`Building ${tag} on the Docker daemon at ${images.address}.`);
  const target = (await isNameInUse(images, tag)) ? formatRebuildName(tag) : tag;
  const messages = images.build({
    name: target,
    context: packBuildContext(listBuildContext(program, recipe)),
    values: { ...getDockerBuildArguments(recipe), ...proxies(options.network) },
    usesCache: options.cache === true,
    ...(options.network === undefined ? {} : { network: options.network }),
  });
  await showDockerProgress(ports, messages, `build ${tag}`);
  output.print(`Built ${target} with PostgreSQL ${recipe.postgres}.`);
  if (target !== tag) output.note(`${tag} keeps its contents, because a cluster uses that name.`);
  const buildName = await addBuildName(images, tag, target);
  if (buildName !== null) {
    output.print(`To upgrade to this build, use its unique name: ${buildName}`);
  }
  output.note(
    `Distribute the image to the other nodes with: pgswarm image ${isLocalImage(tag) ? 'load' : 'push'} ${tag}`,
  );
}

function defaultTag(recipe: ImageBuildConfig): string {
  const base = recipe.kind === 'image' ? [baseImageSuffix(recipe.from, recipe.postgres)] : [];
  const upgrade = recipe.upgradeFrom === undefined ? [] : [`from${recipe.upgradeFrom}`];
  const suffix = [...upgrade, ...base, ...(recipe.extensions ?? [])].join('-');
  return formatLocalImageName(version(), recipe.postgres, suffix.slice(0, MAX_TAG_SUFFIX_LENGTH));
}

function requireEarlierVersion(
  { upgradeFrom }: ImageBuildOptions,
  postgres: number,
): Pick<ImageBuildConfig, 'upgradeFrom'> {
  if (upgradeFrom === undefined) return {};
  if (requireSupportedVersion(upgradeFrom) < postgres) return { upgradeFrom };
  const text = `--upgrade-from must be lower than the image's PostgreSQL version, which is ${postgres}. Specify the new version with --postgres.`;
  throw createCommandError('VersionUnsupported', text);
}

function requireValidExtensions(given: readonly string[]): readonly string[] {
  const names = normalizeExtensionNames(given);
  const invalid = names.find((name) => !isValidExtensionName(name));
  if (invalid === undefined) return names;
  const text = `Invalid extension name ${JSON.stringify(invalid)}. Use names such as pgvector, postgis or pg_cron.`;
  throw createCommandError('ExtensionInvalid', text);
}

async function recipeFor(
  ports: CliPorts,
  images: ImageClient,
  { from, postgres, cache = false }: ImageBuildOptions,
): Promise<ImageBuildConfig> {
  if (from === undefined) {
    const wanted = requireSupportedVersion(postgres ?? DEFAULT_POSTGRES_VERSION);
    return {
      kind: 'packages',
      postgres: wanted,
      from: await fetchDebianImage(ports, images, cache),
    };
  }
  const { environment } = await fetchBaseImage(ports, images, withDefaultImageTag(from), cache);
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
  requireSupportedVersion(found);
  await fetchBaseImage(ports, images, NODE_IMAGE, cache);
  return { kind: 'image', postgres: found, from };
}

function requireSupportedVersion(postgres: number): number {
  if (POSTGRES_VERSIONS.some((each) => each === postgres)) return postgres;
  const text = `PostgreSQL ${postgres} is not supported. Supported versions: ${POSTGRES_VERSIONS.join(', ')}.`;
  throw createCommandError('VersionUnsupported', text);
}

/** Returns the name of the base image for a build from packages. */
async function fetchDebianImage(
  ports: CliPorts,
  images: ImageClient,
  usesCache: boolean,
): Promise<string> {
  try {
    await fetchBaseImage(ports, images, DEFAULT_BASE_IMAGE, usesCache);
    return DEFAULT_BASE_IMAGE;
  } catch (error) {
    if (ports.signal.aborted) throw error;
    ports.output.note(
      `warning: using ${FALLBACK_BASE_IMAGE} and Debian's older Node.js. ${errorMessage(error)}`,
    );
    await fetchBaseImage(ports, images, FALLBACK_BASE_IMAGE, usesCache);
    return FALLBACK_BASE_IMAGE;
  }
}

/** Pulls the latest base image. A local copy is used if the registry does not provide the image. */
async function fetchBaseImage(
  ports: CliPorts,
  images: ImageClient,
  name: string,
  usesCache: boolean,
): Promise<ImageInfo> {
  const local = await images.find(name);
  if (local !== null && (usesCache || local.digests.length === 0)) return local;
  try {
    // An image that was built locally must not be replaced by a public image of the same name.
    const [digest] = local?.digests ?? [];
    if (digest !== undefined) {
      await images.assertPublished(digest, await resolveRegistryAuth(digest));
    }
    return await pullImage(ports, images, name);
  } catch (error) {
    if (local === null || ports.signal.aborted) throw error;
    ports.output.note(
      `warning: using the local copy of ${name}, which may lack security updates. ${errorMessage(error)}`,
    );
    return local;
  }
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
