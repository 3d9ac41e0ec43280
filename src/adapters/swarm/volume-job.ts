/**
 * A standalone program that removes volumes from the local Docker daemon. The volume names are
 * passed as arguments. Removal is retried because a volume can remain in use briefly after its
 * container is removed.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { errorMessage, hasErrorCode } from '../../core/errors';
import { createDockerClient, type Docker } from './docker';

const ATTEMPTS_MAX = 30;
const RETRY_AFTER_MS = 1_000;

async function removeVolume(docker: Docker, name: string): Promise<void> {
  for (let attempt = 1; ; attempt += 1) {
    try {
      await docker.delete(`/volumes/${encodeURIComponent(name)}`);
      return;
    } catch (error) {
      if (hasErrorCode(error, 'NotFound')) return;
      if (attempt === ATTEMPTS_MAX) throw error;
      await pause(RETRY_AFTER_MS);
    }
  }
}

async function main(names: readonly string[]): Promise<void> {
  const docker = createDockerClient();
  for (const name of names) await removeVolume(docker, name);
}

main(process.argv.slice(2)).catch((error: unknown) => {
  process.stderr.write(`${errorMessage(error)}\n`);
  process.exitCode = 1;
});
