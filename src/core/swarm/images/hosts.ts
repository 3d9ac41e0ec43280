/** Resolves the address of another node's Docker daemon. */

/**
 * Converts `n2` or `ada@n2` to an SSH URL. The user name defaults to that of the current Docker
 * host. A full URL such as `tcp://n2:2376` is returned unchanged.
 */
export function resolveDockerHost(host: string, currentHost: string): string {
  if (host.includes('://')) return host;
  const user = host.includes('@') ? '' : (/^ssh:\/\/([^@/]+@)/.exec(currentHost)?.[1] ?? '');
  return `ssh://${user}${host}`;
}
