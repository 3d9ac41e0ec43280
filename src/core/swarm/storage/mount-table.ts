/** Interprets a container's `/proc/self/mountinfo`, which is readable even if a file server hangs. */

/** Docker mounts this file into every container, from its own root directory. */
export const FILE_ON_DOCKER_DISK = '/etc/hostname';

/**
 * Whether Docker's root directory and the data are on different file systems. See
 * proc_pid_mountinfo(5) for the fields.
 */
export function isDockerDiskSeparate(text: string, dataVolume: string): boolean {
  const mounts = text
    .trim()
    .split('\n')
    .map((line) => {
      const [device, , target = ''] = line.split(' ').slice(2);
      return { device, target };
    });
  const docker = mounts.findLast(({ target }) => target === FILE_ON_DOCKER_DISK);
  const data = mounts.findLast(({ target }) => `${dataVolume}/`.startsWith(`${target}/`));
  return docker !== undefined && docker.device !== data?.device;
}
