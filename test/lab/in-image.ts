/**
 * Runs a command on this machine's network and files, but with the programs of the product image: its
 * PostgreSQL, its Node.js, its user postgres. What is tested there is what is shipped, whatever this
 * machine itself has.
 */
import { realpathSync } from 'node:fs';
import { join } from 'node:path';
import { showDocker, type Docker } from './docker';
import { powers } from './nodes';
import { repository } from './stage';

/** What tests are told by their environment; the rest of it is about this machine's programs. */
const TOLD = /^(PGSWARM_|DOCKER_HOST$|CI$|KEEP$|TS_NODE_|MOCHA_|FORCE_COLOR$|NODE_OPTIONS$)/;

/** The exit code of the command, which is started in this repository's folder. */
export async function runInImage(
  daemon: Docker,
  image: string,
  command: readonly string[],
): Promise<number> {
  const folders = new Set([repository, realpathSync(join(repository, 'node_modules'))]);
  // With their values: the command `docker` has a DOCKER_HOST of its own.
  const told = Object.entries(process.env).filter(([name]) => TOLD.test(name));
  const terminal = process.stdin.isTTY && process.stdout.isTTY ? ['--tty'] : [];
  // `none` gives the command its own loopback, so that concurrent runs do not compete for ports.
  const network = process.env['PGSWARM_RUN_NETWORK'] ?? 'host';
  return await showDocker(daemon, [
    ...['run', '--rm', '--interactive', ...terminal, '--network', network, '--user', '0'],
    ...(await powers(daemon)),
    ...[...folders].flatMap((folder) => ['--volume', `${folder}:${folder}`]),
    // Loop devices, for file systems of the tests' own.
    ...['--volume', '/dev:/dev', '--shm-size', '1g'],
    // Programs are killed there, never the machine: no data has to reach a disk.
    ...['--tmpfs', '/tmp:exec,mode=1777'],
    ...told.flatMap(([name, value]) => ['--env', `${name}=${value}`]),
    ...['--env', 'HOME=/root', '--workdir', repository, '--entrypoint', 'tini'],
    ...[image, '-g', '--', ...command],
  ]);
}
