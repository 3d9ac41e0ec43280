/**
 * Rejects specs with custom storage locations or a transparent endpoint if the operator is too old to
 * support them.
 */
import { OperatingError } from '../core/errors';
import { type Spec } from '../core/spec/spec';
import { isNewerVersion } from '../core/versions';
import { createCommandError } from './exit';
import { queryLeaderWithRetry } from './operator/leader';
import { type CliPorts } from './ports';

export async function assertOperatorSupports(
  ports: CliPorts,
  { servers, bootstrap, endpoint }: Spec,
): Promise<void> {
  const hasLocations =
    servers.some(({ storage }) => storage !== undefined) || bootstrap?.restore.path !== undefined;
  const isUsed = hasLocations || endpoint?.pooling === 'none';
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
    `${hasLocations ? 'Could not use the storage locations in the cluster file: the operator is older than 0.3.0 and would ignore them' : 'Could not use pooling: none, because the operator is older than 0.3.0'}. To upgrade, run: pgswarm upgrade`,
  );
}
