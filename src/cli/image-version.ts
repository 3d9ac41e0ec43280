/** Checks an image's PostgreSQL major version, which must match the data directory. */
import { listPostgresVersionsFromEnv } from '../core/building/base';
import { type Spec } from '../core/spec/spec';
import { createCommandError } from './exit';
import { type CliPorts } from './ports';

/**
 * Throws if the image lacks the major version of the spec or that of the data. The check is skipped
 * if this Docker daemon does not have the image. In that case, the first server to run the image
 * reports any mismatch, which stops the rollout.
 */
export async function assertImagePostgresVersion(
  { connect, signal }: CliPorts,
  image: string,
  { cluster, postgres: { version } }: Spec,
  dataVersion: number = version,
): Promise<void> {
  const imageInfo = await connect().images(signal).find(image);
  const found = listPostgresVersionsFromEnv(imageInfo?.environment ?? []);
  if (found.length === 0 || [version, dataVersion].every((each) => found.includes(each))) return;
  const [need, option] =
    dataVersion === version
      ? [`spec.postgres.version is ${version}`, '']
      : [`the upgrade needs ${dataVersion} and ${version}`, ` --upgrade-from ${dataVersion}`];
  const text = `Cannot use ${image} for ${cluster}: the image contains PostgreSQL ${found.join(' and ')}, but ${need}. Build a matching image with: pgswarm image build --postgres ${version}${option}`;
  throw createCommandError('VersionMismatch', text);
}
