/** Checks an image's PostgreSQL major version, which must match the data directory. */
import { listPostgresVersionsFromEnv } from '../../swarm/images/base';
import { createFieldError, type ValidationFinding } from '../../model/spec/findings';
import { type Spec } from '../../model/spec/spec';

/**
 * Finds that an image lacks the major version of the spec or that of the data. `environment` is empty
 * if the Docker daemon does not have the image. In that case, the first server to run the image
 * reports any mismatch, which stops the rollout.
 */
export function checkImageVersion(
  environment: readonly string[],
  { postgres: { version } }: Spec,
  dataVersion: number = version,
): ValidationFinding | null {
  const found = listPostgresVersionsFromEnv(environment);
  if (found.length === 0 || [version, dataVersion].every((each) => found.includes(each))) {
    return null;
  }
  const [need, option] =
    dataVersion === version
      ? [`spec.postgres.version is ${version}`, '']
      : [`the upgrade needs ${dataVersion} and ${version}`, ` --upgrade-from ${dataVersion}`];
  return createFieldError(
    'spec.image',
    `the image contains PostgreSQL ${found.join(' and ')}, but ${need}`,
    `build a matching image with: pgswarm image build --postgres ${version}${option}`,
  );
}
