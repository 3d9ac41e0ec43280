/** Image references, such as `registry.example.com/team/pgswarm:1.2@sha256:…`. */

/** The default PostgreSQL major version. */
export const DEFAULT_POSTGRES_VERSION = 17;

/**
 * The name assigned by `pgswarm image build`. It includes the pgswarm and PostgreSQL versions and
 * any extras, so that it identifies the same contents on every node and over time.
 */
export const builtImageName = (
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

export const withoutDigest = (image: string): string => image.replace(/@.*$/, '');

const TAG = /:(?<tag>[\w][\w.-]*)$/;

/** Like Docker, defaults to `latest` if there is neither a tag nor a digest. */
export const withDefaultTag = (image: string): string =>
  image.includes('@') || TAG.test(image) ? image : `${image}:latest`;

const VERSION = /^v?\d+\.\d+\.\d+/;
/** Matches the tag suffix that starts with the PostgreSQL version, such as `-pg17`. */
const CONTENTS = /-pg\d+(-.*)?$/;

/**
 * The image for a different pgswarm version, with the same repository and PostgreSQL version. A
 * floating tag such as `dev` or `latest` is kept, so that it resolves to its current image.
 */
export function imageForVersion(image: string, version: string): string {
  const name = withoutDigest(image);
  const tag = TAG.exec(name)?.groups?.['tag'] ?? '';
  if (!VERSION.test(tag)) return name;
  return `${name.slice(0, -tag.length)}${version}${CONTENTS.exec(tag)?.[0] ?? ''}`;
}

/**
 * Whether the image can only be local. In a registry, a name without a namespace denotes an
 * official Docker image, and pgswarm is not one.
 */
export const isLocalImage = (image: string): boolean => !image.includes('/');

/** The command for logging in to the image's registry. */
export function dockerLoginCommand(image: string): string {
  const registry = imageRegistry(image);
  return registry === 'docker.io' ? 'docker login' : `docker login ${registry}`;
}
