/** Checks the PostgreSQL major version of an image on the Docker daemon that the CLI uses. */
import { checkImageVersion } from '../core/reconcile/cluster-file/image-version';
import { type Spec } from '../core/model/spec/spec';
import { createCommandError } from './exit';
import { type CliPorts } from './ports';

export async function assertImagePostgresVersion(
  { connect, signal }: CliPorts,
  image: string,
  spec: Spec,
  dataVersion?: number,
): Promise<void> {
  const imageInfo = await connect().images(signal).find(image);
  const finding = checkImageVersion(imageInfo?.environment ?? [], spec, dataVersion);
  if (finding === null) return;
  const { message, hint } = finding;
  const text = `Cannot use ${image} for ${spec.cluster}: ${message}. ${hint.charAt(0).toUpperCase()}${hint.slice(1)}`;
  throw createCommandError('VersionMismatch', text);
}
