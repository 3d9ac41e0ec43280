/** Models a data disk, and connects it to the production disk monitor. */
import { setTimeout as pause } from 'node:timers/promises';
import { type ProbeError } from '../../../src/adapters/write-probe';
import { type InstanceComponent } from '../../../src/instance/instance-component';
import {
  DiskHealthMonitor,
  type DiskHealthMonitorOptions,
} from '../../../src/instance/volume/disk-health-monitor';
import { SupervisedWorker } from '../../../src/instance/workers/supervised-worker';
import { type SimProcess } from '../kernel/process';

const POLL_MS = 100;

export class SimDisk {
  /** `frozen` blocks writes. `hung` also blocks reads, and therefore queries. */
  state: 'ok' | 'frozen' | 'hung' | 'failing' = 'ok';
  probeMs = 1;
  /** Probes slow down the simulation, so they run only in scenarios with disk faults. */
  isProbed = false;

  get isBlocked(): boolean {
    return this.state === 'frozen' || this.state === 'hung';
  }

  /** Calls `act` synchronously unless the disk is blocked. */
  whenUnblocked(process: SimProcess, act: () => void): void {
    if (this.isBlocked) process.after(POLL_MS, () => this.whenUnblocked(process, act));
    else act();
  }

  async write(): Promise<ProbeError | null> {
    while (this.isBlocked) await pause(POLL_MS);
    return this.state === 'failing' ? { code: 'EIO', message: 'EIO: i/o error, write' } : null;
  }

  createMonitor(options: Omit<DiskHealthMonitorOptions, 'probe'>): InstanceComponent {
    const probe = async (): Promise<ProbeError | null> => {
      await pause(this.probeMs);
      return await this.write();
    };
    const monitor = new DiskHealthMonitor({ ...options, probe });
    let worker: SupervisedWorker | null = null;
    return {
      report: () => monitor.report(),
      follow: () => {
        if (this.isProbed) worker ??= new SupervisedWorker(monitor, options.log);
      },
    };
  }
}
