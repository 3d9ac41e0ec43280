/** Resolves the address of another node's Docker daemon. */

/**
 * `n2` and `ada@n2` become SSH addresses, with the user defaulting to the one in `own`. A full URL
 * such as `tcp://n2:2376` is returned unchanged.
 */
export function resolveDockerHost(host: string, own: string): string {
  if (host.includes('://')) return host;
  const user = host.includes('@') ? '' : (/^ssh:\/\/([^@/]+@)/.exec(own)?.[1] ?? '');
  return `ssh://${user}${host}`;
}
