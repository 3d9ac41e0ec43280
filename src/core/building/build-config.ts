/** Selects the Dockerfile fragments and build arguments for an image. */

import { type PostgresVersion } from '../spec/spec';

/** The PostgreSQL major versions that a cluster file may specify. */
export const POSTGRES_VERSIONS: readonly PostgresVersion[] = [15, 16, 17, 18];

/** Describes how an image gets PostgreSQL: either from Debian packages or from a base image. */
export type ImageBuildConfig =
  | { readonly kind: 'packages'; readonly postgres: number }
  | { readonly kind: 'image'; readonly postgres: number; readonly from: string };

/**
 * Lists the Dockerfile fragments to use from manifests/image. The first provides PostgreSQL and the
 * second adds pgswarm.
 */
export const listDockerfileFragments = ({
  kind,
}: Pick<ImageBuildConfig, 'kind'>): readonly string[] => [
  `${kind}.Dockerfile`,
  'program.Dockerfile',
];

/** Returns the values for the Dockerfile's `ARG` instructions. */
export const getDockerBuildArguments = (
  recipe: ImageBuildConfig,
): Readonly<Record<string, string>> => ({
  PG_MAJOR: String(recipe.postgres),
  ...(recipe.kind === 'image' ? { BASE: recipe.from } : {}),
});
