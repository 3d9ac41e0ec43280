/** Rejects specs with features that the running operator is too old to support. */
import { OperatingError } from '../core/base/errors';
import { type Spec } from '../core/model/spec/spec';
import { isNewerVersion } from '../core/base/versions';
import { createCommandError } from './exit';
import { queryLeaderWithRetry } from './operator/leader';
import { type CliPorts } from './ports';
import { usesExtendedOffSiteSettings } from '../core/backups/off-site/spec';

/** Lists the features in use that were added in 0.3.0, other than storage locations. */
function listNewFeatures({ bootstrap, endpoint, tls, roles = [] }: Spec): readonly string[] {
  const isUsed = {
    'bootstrap.import': bootstrap?.import !== undefined,
    'pooling: none': endpoint?.pooling === 'none',
    'endpoint.networks': endpoint?.networks !== undefined,
    'endpoint.drainTimeout': endpoint?.drainTimeoutMs !== undefined,
    'tls.names': tls?.names !== undefined,
    'roles[].attributes': roles.some(({ attributes }) => attributes !== undefined),
    'postgres.networkSuperuser': roles.some(({ name }) => name === 'postgres'),
  };
  return Object.entries(isUsed).flatMap(([feature, used]) => (used ? [feature] : []));
}

export async function assertOperatorSupports(ports: CliPorts, spec: Spec): Promise<void> {
  const { servers, bootstrap } = spec;
  const hasLocations =
    servers.some(({ storage }) => storage !== undefined) || bootstrap?.restore?.path !== undefined;
  const features = listNewFeatures(spec);
  const hasOffSiteSettings =
    usesExtendedOffSiteSettings(spec.archive.remote) || bootstrap?.restore?.upload !== undefined;
  if (hasOffSiteSettings && !(await isOperatorNewer(ports, '0.3'))) {
    const text =
      'Could not use the off-site settings in the cluster file, because the operator is older than 0.4.0. To upgrade, run: pgswarm upgrade';
    throw createCommandError('VersionTooOld', text);
  }
  if (spec.network.publishPorts !== undefined && !(await isOperatorNewer(ports, '0.4'))) {
    const text =
      'Could not use network.publishPorts, because the operator is older than 0.5.0 and would publish the ports. To upgrade, run: pgswarm upgrade';
    throw createCommandError('VersionTooOld', text);
  }
  const isUsed = hasLocations || features.length > 0;
  if (!isUsed || (await isOperatorNewer(ports, '0.2'))) return;
  throw createCommandError(
    'VersionTooOld',
    `${hasLocations ? 'Could not use the storage locations in the cluster file: the operator is older than 0.3.0 and would ignore them' : `Could not use ${features.join(', ')}, because the operator is older than 0.3.0`}. To upgrade, run: pgswarm upgrade`,
  );
}

/** Returns true if no operator is running, because applying a cluster file does not require one. */
export async function isOperatorNewer(ports: CliPorts, than: string): Promise<boolean> {
  if ((await ports.connect().operatorImage()) === null) return true;
  try {
    const version = await queryLeaderWithRetry(ports, () => ports.connect().operator.version());
    return isNewerVersion(version ?? '', than) === true;
  } catch (error) {
    if (error instanceof OperatingError && error.code === 'OperatorMissing') return true;
    throw error;
  }
}
