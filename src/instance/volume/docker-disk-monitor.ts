/** Reports the free space on Docker's own disk. */
import { readFile, statfs } from 'node:fs/promises';
import { classifyVolumeSpace } from '../../core/model/disk-space';
import { FILE_ON_DOCKER_DISK, isDockerDiskSeparate } from '../../core/swarm/storage/mount-table';
import { type Report } from '../../core/model/protocol';
import { type VolumeSpace } from '../../core/model/types/storage';
import { type InstanceEnvironment } from '../environment';
import { type InstanceComponent } from '../instance-component';
import { type Worker } from '../workers/worker';

export class DockerDiskMonitor implements Worker, InstanceComponent {
  readonly name = 'docker-disk';
  readonly intervalMs = 5000;
  readonly #environment: InstanceEnvironment;
  #report: Pick<Report, 'dockerDisk'> = {};

  constructor(environment: InstanceEnvironment) {
    this.#environment = environment;
  }

  report(): Pick<Report, 'dockerDisk'> {
    return this.#report;
  }

  async run(): Promise<void> {
    const text = await readFile('/proc/self/mountinfo', 'utf8');
    const isSeparate = isDockerDiskSeparate(text, this.#environment.dataVolume);
    this.#report = isSeparate ? { dockerDisk: await this.#measure() } : {};
  }

  async #measure(): Promise<VolumeSpace> {
    const { blocks, bavail, bsize, files, ffree } = await statfs(FILE_ON_DOCKER_DISK);
    const measurement = {
      sizeBytes: blocks * bsize,
      freeBytes: bavail * bsize,
      bytesPerSecond: null,
      inodes: { total: files, free: ffree },
    };
    return classifyVolumeSpace(measurement, this.#report.dockerDisk?.stage ?? 'ample');
  }
}
