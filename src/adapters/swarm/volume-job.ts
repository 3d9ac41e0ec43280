/**
 * A standalone program that removes volumes from the local Docker daemon. The volume names are
 * passed as arguments.
 */
import { errorMessage } from '../../core/base/errors';
import { createDockerClient } from './docker';
import { removeLocalVolume } from './local-volumes';

async function main(names: readonly string[]): Promise<void> {
  const docker = createDockerClient();
  for (const name of names) await removeLocalVolume(docker, name);
}

main(process.argv.slice(2)).catch((error: unknown) => {
  process.stderr.write(`${errorMessage(error)}\n`);
  process.exitCode = 1;
});
