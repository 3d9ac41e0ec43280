/** Image references, such as `registry.example.com/team/pgswarm:1.2@sha256:…`. */

/** The default PostgreSQL major version. */
export const DEFAULT_POSTGRES_VERSION = 17;

/**
 * Returns the image name used by `pgswarm image build`. The tag includes the pgswarm version, the
 * PostgreSQL version and an optional suffix that identifies the base image and extensions (`more`).
 */
export const formatLocalImageName = (
  version: string,
  postgres = DEFAULT_POSTGRES_VERSION,
  more = '',
): string => `pgswarm:${version}-pg${postgres}${more === '' ? '' : `-${more}`}`;

/** The registry of an image, determined by Docker's naming rules. */
export function imageRegistry(image: string): string {
  const [first = '', ...rest] = image.split('/');
  const isRegistry = rest.length > 0 && (/[.:]/.test(first) || first === 'localhost');
  return !isRegistry || first === 'index.docker.io' ? 'docker.io' : first;
}

export const stripImageDigest = (image: string): string => image.replace(/@.*$/, '');

const TAG = /:(?<tag>[\w][\w.-]*)$/;

/** Returns the image's name without its tag and digest. */
export const imageRepository = (image: string): string => stripImageDigest(image).replace(TAG, '');

/** Appends `:latest` if the image has neither a tag nor a digest, as Docker does. */
export const withDefaultImageTag = (image: string): string =>
  image.includes('@') || TAG.test(image) ? image : `${image}:latest`;

const BUILD_SUFFIX = /-b[\da-f]{8}$/;

export const hasBuildSuffix = (image: string): boolean => BUILD_SUFFIX.test(image);

export const withoutBuildSuffix = (image: string): string =>
  withDefaultImageTag(image).replace(BUILD_SUFFIX, '');

/** Returns the name that identifies one build of an image. `digest` is a hash of its contents. */
export const withBuildSuffix = (image: string, digest: string): string =>
  `${withoutBuildSuffix(image)}-b${digest.slice(0, 8)}`;

/** The name that a rebuild gets while clusters use the image's usual name. */
export const formatRebuildName = (image: string): string => `${withoutBuildSuffix(image)}-next`;

const VERSION = /^v?\d+\.\d+\.\d+/;
/** Matches the tag suffix that starts with the PostgreSQL version, such as `-pg17`. */
const CONTENTS = /-pg\d+(-.*)?$/;

/** Returns the pgswarm version with which the image's tag starts, or null if it has none. */
export const readImageVersion = (image: string): string | null =>
  VERSION.exec(TAG.exec(stripImageDigest(image))?.groups?.['tag'] ?? '')?.[0] ?? null;

/**
 * Returns the image name for a different pgswarm version, keeping the repository and PostgreSQL
 * version, but not the build suffix. Floating tags such as `dev` and `latest` are left unchanged.
 */
export function imageForVersion(image: string, version: string): string {
  const name = stripImageDigest(image);
  const tag = TAG.exec(name)?.groups?.['tag'] ?? '';
  if (!VERSION.test(tag) || tag.startsWith(`${version}-pg`)) return name;
  const contents = CONTENTS.exec(tag.replace(BUILD_SUFFIX, ''))?.[0] ?? '';
  return `${name.slice(0, -tag.length)}${version}${contents}`;
}

/**
 * Whether the image is a local build. Docker resolves a name without a namespace to an official
 * image, and pgswarm has no official image, so such a name cannot be pulled.
 */
export const isLocalImage = (image: string): boolean => !image.includes('/');

/** The command for logging in to the image's registry. */
export function dockerLoginCommand(image: string): string {
  const registry = imageRegistry(image);
  return registry === 'docker.io' ? 'docker login' : `docker login ${registry}`;
}

/**
 * Before Docker 29.7, a task without its image fails with "No such image". Later releases report the
 * error of the pull, whose text depends on the image store and the registry.
 */
const MISSING_IMAGE_ERRORS = [
  /no such image|pull access denied|failed to resolve reference|error from registry/i,
  /manifest (?:for|unknown)|not found: manifest|https?:\/\/\S+\/v2\//i,
  /authentication required|requested access to|toomanyrequests/i,
];

/** Whether a task's error says that its node lacks the image and could not pull it. */
export const isMissingImageError = (error: string): boolean =>
  MISSING_IMAGE_ERRORS.some((pattern) => pattern.test(error));
