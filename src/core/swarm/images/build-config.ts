/** Selects the Dockerfile fragments and build arguments for an image. */

import { type PostgresVersion } from '../../model/spec/spec';
import { listExtensionPackages } from './extensions';

/** The PostgreSQL major versions that a cluster file may specify. */
export const POSTGRES_VERSIONS: readonly PostgresVersion[] = [15, 16, 17, 18, 19];

/** Describes how an image gets PostgreSQL: either from Debian packages or from a base image. */
export type ImageBuildConfig = {
  readonly postgres: number;
  /** The extensions to install from the distribution's packages. */
  readonly extensions?: readonly string[];
  /** An earlier major version to install as well, with the same extensions. */
  readonly upgradeFrom?: number;
} & (
  | { readonly kind: 'packages'; readonly from?: string }
  | { readonly kind: 'image'; readonly from: string }
);

/** The base image of a build from packages: Debian 13 with a maintained Node.js release. */
export const DEFAULT_BASE_IMAGE = 'node:24-trixie-slim';

/** The image from which image.Dockerfile copies Node.js. */
export const NODE_IMAGE = 'node:24-slim';

/** The base image if the default is unavailable. The build then installs Debian's Node.js. */
export const FALLBACK_BASE_IMAGE = 'debian:trixie-slim';

/**
 * Lists the Dockerfile fragments to use from manifests/image. The first provides PostgreSQL and the
 * last adds pgswarm.
 */
export const listDockerfileFragments = ({
  kind,
  extensions = [],
  upgradeFrom,
}: Pick<ImageBuildConfig, 'kind' | 'extensions' | 'upgradeFrom'>): readonly string[] => [
  `${kind}.Dockerfile`,
  ...(extensions.length === 0 ? [] : ['extensions.Dockerfile']),
  ...(upgradeFrom === undefined ? [] : ['upgrade.Dockerfile']),
  ...(kind === 'packages' ? ['latest.Dockerfile'] : []),
  'program.Dockerfile',
];

/** Returns the values for the Dockerfile's `ARG` instructions. */
export function getDockerBuildArguments(
  recipe: ImageBuildConfig,
): Readonly<Record<string, string>> {
  const packages = listExtensionPackages(recipe.extensions ?? [], recipe.postgres);
  return {
    PG_MAJOR: String(recipe.postgres),
    ...(recipe.from === undefined ? {} : { BASE: recipe.from }),
    ...(packages.length === 0 ? {} : { EXTENSION_PACKAGES: packages.join(' ') }),
    ...getUpgradeArguments(recipe),
  };
}

function getUpgradeArguments({
  upgradeFrom,
  extensions = [],
}: ImageBuildConfig): Readonly<Record<string, string>> {
  if (upgradeFrom === undefined) return {};
  const packages = [`postgresql-${upgradeFrom}`, ...listExtensionPackages(extensions, upgradeFrom)];
  return { PG_PREVIOUS_MAJOR: String(upgradeFrom), PREVIOUS_PACKAGES: packages.join(' ') };
}
