/** Builds the lab node image and the product image. */
import { join } from 'node:path';
import { getDockerBuildArguments } from '../../src/core/swarm/images/build-config';
import { DEFAULT_POSTGRES_VERSION } from '../../src/core/swarm/services/image-name';
import { ensureBaseImage } from './base-image';
import { docker, tryDocker, type Docker } from './docker';
import { step } from './progress';
import { withContext } from './stage';

/** A different Debian release for the nodes, which determines their Docker version. */
const nodeBase = process.env['PGSWARM_NODE_BASE_IMAGE'];
const nodeImage = `pgswarm-lab-node${nodeBase === undefined ? '' : ':custom'}`;
const proxySettings = ['http_proxy', 'https_proxy', 'no_proxy'];

/** The default name of the product image. */
export const productImage = process.env['PGSWARM_IMAGE'] ?? 'pgswarm:dev';

/** Builds the image of the lab's nodes and returns its name. */
export async function buildNodeImage(daemon: Docker): Promise<string> {
  const base = nodeBase ?? (await ensureBaseImage(daemon));
  await step('building the node image', () =>
    buildImage(daemon, { tag: nodeImage, base, context: join(__dirname, 'node') }),
  );
  return nodeImage;
}

/** Compiles the program, builds the product image, and returns the image's name. */
export async function buildProductImage(
  daemon: Docker,
  options: {
    readonly program?: string | undefined;
    readonly checkout?: string;
    readonly tag?: string;
    readonly extensions?: readonly string[];
  } = {},
): Promise<string> {
  const tag = options.tag ?? productImage;
  const base = await ensureBaseImage(daemon);
  const { extensions = [] } = options;
  const values = getDockerBuildArguments({
    kind: 'packages',
    postgres: DEFAULT_POSTGRES_VERSION,
    extensions,
  });
  await withContext(
    options.program,
    (context) =>
      step(`building the image ${tag}`, () => buildImage(daemon, { tag, base, context, values })),
    options.checkout,
    extensions,
  );
  return tag;
}

interface Build {
  readonly tag: string;
  readonly base: string;
  readonly context: string;
  /** Further build arguments. */
  readonly values?: Readonly<Record<string, string>>;
}

/** Builds an image from a directory whose Dockerfile starts with `FROM ${BASE}`. */
export async function buildImage(
  daemon: Docker,
  { tag, base, context, values }: Build,
): Promise<void> {
  const before = await imageId(daemon, tag);
  // Use the legacy builder, which is always available, and the host network, because the package
  // mirror may be reachable only from the host.
  const env = { ...process.env, DOCKER_BUILDKIT: '0' };
  const proxies = proxySettings
    .flatMap((name) => [name, name.toUpperCase()])
    .filter((name) => process.env[name] !== undefined)
    .flatMap((name) => ['--build-arg', name]);
  const settings = Object.entries({ ...values, BASE: base }).flatMap(([name, value]) => [
    '--build-arg',
    `${name}=${value}`,
  ]);
  await docker(
    daemon,
    ['build', '--network', 'host', ...settings, ...proxies, '-t', tag, context],
    { env },
  );
  // Remove the previous build so that dangling images do not accumulate. Docker keeps the image if
  // it is still in use. An identical build for a different lab may have its own tag.
  if (before === null) return;
  const tags = await tryDocker(daemon, ['image', 'inspect', '--format', '{{.RepoTags}}', before]);
  if (tags.stdout.trim() === '[]') await tryDocker(daemon, ['image', 'rm', before]);
}

async function imageId(daemon: Docker, image: string): Promise<string | null> {
  const result = await tryDocker(daemon, ['image', 'inspect', '--format', '{{.Id}}', image]);
  return result.code === 0 ? result.stdout.trim() : null;
}
