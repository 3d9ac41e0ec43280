/** Rejects specs with features that the running operator is too old to support. */
import { OperatingError } from '../core/errors';
import { type Spec } from '../core/spec/spec';
import { isNewerVersion } from '../core/versions';
import { createCommandError } from './exit';
import { queryLeaderWithRetry } from './operator/leader';
import { type CliPorts } from './ports';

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
  const isUsed = hasLocations || features.length > 0;
  if (!isUsed || (await ports.connect().operatorImage()) === null) return;
  try {
    const version = await queryLeaderWithRetry(ports, () => ports.connect().operator.version());
    if (isNewerVersion(version ?? '', '0.2') === true) return;
  } catch (error) {
    // Skip the check if no operator is running, because applying a cluster file does not require
    // one.
    if (error instanceof OperatingError && error.code === 'OperatorMissing') return;
    throw error;
  }
  throw createCommandError(
    'VersionTooOld',
    `${hasLocations ? 'Could not use the storage locations in the cluster file: the operator is older than 0.3.0 and would ignore them' : `Could not use ${features.join(', ')}, because the operator is older than 0.3.0`}. To upgrade, run: pgswarm upgrade`,
  );
}
