/**
 * The operator uses fixed paths and ports, so the benchmark runs in temporary mount and network
 * namespaces. This requires root and `unshare` from util-linux.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync, readlinkSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { OPERATOR_SERVICE, OPERATOR_SOCKET, ROOT_KEY_FILE } from '../../../src/core/base/names';

const HOSTS = '/run/hosts';
/** This environment variable identifies the mount namespace of the parent process. */
const OUTSIDE = 'PGSWARM_BENCH_OUTSIDE';

/** Reruns this program in new namespaces and returns its exit code, or null if already isolated. */
export function rerunInNamespaces(): number | null {
  if (process.getuid?.() !== 0) {
    throw new Error('root is required to create mount and network namespaces');
  }
  const [outside, here] = [process.env[OUTSIDE], readlinkSync('/proc/self/ns/mnt')];
  if (outside !== undefined && outside !== here) return null;
  const again = [...process.execArgv, ...process.argv.slice(1)];
  const alone = ['--mount', '--net', '--', process.execPath, ...again];
  const env = { ...process.env, [OUTSIDE]: here };
  return spawnSync('unshare', alone, { stdio: 'inherit', env }).status ?? 1;
}

/** Creates the files and host names that Swarm would provide in the operator's container. */
export function prepareOperatorEnvironment(rootKey: Buffer): void {
  execFileSync('ip', ['link', 'set', 'lo', 'up']);
  execFileSync('mount', ['-t', 'tmpfs', 'tmpfs', '/run']);
  mkdirSync(dirname(ROOT_KEY_FILE), { recursive: true });
  mkdirSync(dirname(OPERATOR_SOCKET), { recursive: true });
  writeFileSync(ROOT_KEY_FILE, rootKey.toString('hex'));
  const hosts = readFileSync('/etc/hosts', 'utf8');
  writeFileSync(HOSTS, `${hosts}\n127.0.0.1 tasks.${OPERATOR_SERVICE}\n`);
  execFileSync('mount', ['--bind', HOSTS, '/etc/hosts']);
}
