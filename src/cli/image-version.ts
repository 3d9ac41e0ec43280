/** Checks an image's PostgreSQL major version, which must match the data directory. */
import { postgresVersionFromEnv } from '../core/building/base';
import { type Spec } from '../core/spec/spec';
import { createCommandError } from './exit';
import { type CliPorts } from './ports';

/**
 * Throws if the image's PostgreSQL major version differs from the cluster's. The check is skipped
 * if this Docker daemon does not have the image. In that case, the first server to run the image
 * reports any mismatch, which stops the rollout.
 */
export async function assertImagePostgresVersion(
  { connect, signal }: CliPorts,
  image: string,
  { cluster, postgres: { version } }: Spec,
): Promise<void> {
  const imageInfo = await connect().images(signal).find(image);
  const imageVersion = imageInfo === null ? null : postgresVersionFromEnv(imageInfo.environment);
  if (imageVersion === null || imageVersion === version) return;
  const text = `Cannot use ${image} for ${cluster}: the image contains PostgreSQL ${imageVersion}, but spec.postgres.version is ${version}. Build a matching image with: pgswarm image build --postgres ${version}`;
  throw createCommandError('VersionMismatch', text);
}
