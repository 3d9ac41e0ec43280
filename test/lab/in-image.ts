/**
 * Runs a command in the product image with the host's network and files. Tests then use the shipped
 * PostgreSQL, Node.js and postgres user, regardless of what the host has installed.
 */
import { existsSync, realpathSync } from 'node:fs';
import { join } from 'node:path';
import { showDocker, type Docker } from './docker';
import { buildPrivilegeOptions } from './nodes';
import { repository } from './stage';

/** Matches the variables that configure tests. Host-specific variables are not forwarded. */
const FORWARDED_VARIABLES =
  /^(PGSWARM_|DOCKER_HOST$|CI$|KEEP$|TS_NODE_|MOCHA_|FORCE_COLOR$|NODE_OPTIONS$)/;

/** Runs the command in the repository's directory and returns its exit code. */
export async function runInImage(
  daemon: Docker,
  image: string,
  command: readonly string[],
): Promise<number> {
  const folders = new Set([repository, realpathSync(join(repository, 'node_modules'))]);
  // Pass explicit values, because the Docker CLI itself runs with a different DOCKER_HOST.
  const told = Object.entries(process.env).filter(([name]) => FORWARDED_VARIABLES.test(name));
  const terminal = process.stdin.isTTY && process.stdout.isTTY ? ['--tty'] : [];
  // `none` gives the command its own loopback, so that concurrent runs do not compete for ports.
  const network = process.env['PGSWARM_RUN_NETWORK'] ?? 'host';
  // Docker disables IPv6 on that loopback.
  const enablesIpv6 = network === 'none' && existsSync('/proc/sys/net/ipv6');
  // The image's /root has mode 0700, which would hide a clone below it from the postgres user.
  const isBelowHome = [...folders].some((folder) => folder.startsWith('/root/'));
  const prefix = isBelowHome ? ['sh', '-c', 'chmod 711 /root && exec "$@"', 'sh'] : [];
  return await showDocker(daemon, [
    ...['run', '--rm', '--interactive', ...terminal, '--network', network, '--user', '0'],
    ...(enablesIpv6 ? ['--sysctl', 'net.ipv6.conf.all.disable_ipv6=0'] : []),
    ...(await buildPrivilegeOptions(daemon)),
    ...[...folders].flatMap((folder) => ['--volume', `${folder}:${folder}`]),
    // Tests need loop devices to create their own file systems.
    ...['--volume', '/dev:/dev', '--shm-size', '1g'],
    // A tmpfs is sufficient because these tests kill processes but never the machine.
    ...['--tmpfs', '/tmp:exec,mode=1777'],
    ...told.flatMap(([name, value]) => ['--env', `${name}=${value}`]),
    ...['--env', 'HOME=/root', '--workdir', repository, '--entrypoint', 'tini'],
    ...[image, '-g', '--', ...prefix, ...command],
  ]);
}
