/** Interprets a container's `/proc/self/mountinfo`, which is readable even if a file server hangs. */

/** Docker mounts this file into every container, from its own root directory. */
export const FILE_ON_DOCKER_DISK = '/etc/hostname';

export interface MountLayout {
  /** Whether Docker's root directory and the data are on different file systems. */
  readonly isDockerDiskSeparate: boolean;
  /** Whether the off-site volume is an ordinary volume, or a directory on Docker's disk. */
  readonly isOffSiteVolumeLocal: boolean;
}

/** See proc_pid_mountinfo(5) for the fields. */
export function parseMountLayout(
  text: string,
  paths: { readonly dataVolume: string; readonly remoteVolume: string },
): MountLayout {
  const mounts = text
    .trim()
    .split('\n')
    .map((line) => {
      const [device, root = '', target = ''] = line.split(' ').slice(2);
      return { device, root, target };
    });
  const docker = mounts.findLast(({ target }) => target === FILE_ON_DOCKER_DISK);
  const data = mounts.findLast(({ target }) => `${paths.dataVolume}/`.startsWith(`${target}/`));
  const offSite = mounts.findLast(({ target }) => target === paths.remoteVolume);
  return {
    isDockerDiskSeparate: docker !== undefined && docker.device !== data?.device,
    isOffSiteVolumeLocal:
      offSite !== undefined &&
      (offSite.device === docker?.device || offSite.root.endsWith('/_data')),
  };
}
