/** Assembles the workers that check PostgreSQL from the outside, as a client or a DBA would. */
import { OperatingError } from '../core/base/errors';
import { type ServerActivity } from '../core/model/protocol';
import { type InstanceComponent } from './instance-component';
import { ActivityMonitor, type ActivityMonitorOptions } from './postgres/activity-monitor';
import { ConnectionProbe } from './postgres/connection-probe';
import { PageChecker } from './postgres/page-checker';
import {
  describeWalReceiver,
  describeWalSenders,
  ReplicationProbe,
} from './postgres/replication-probe';
import { type WorkerSupervisor } from './workers/supervisor';
import { type ActionDependencies } from './action-context';

type ProbeOptions = ActivityMonitorOptions & ActionDependencies<'directory'>;

export class Probes {
  #activity: ActivityMonitor | null = null;

  /** Starts the workers, and returns those that contribute to the report. */
  start(supervisor: WorkerSupervisor, options: ProbeOptions): readonly InstanceComponent[] {
    const pages = new PageChecker(options);
    const connections = new ConnectionProbe(options);
    this.#activity = new ActivityMonitor({
      ...options,
      otherFindings: () => [
        ...pages.findings(),
        ...connections.findings(),
        ...options.otherFindings(),
      ],
    });
    const replication = [describeWalReceiver(options), describeWalSenders(options)].map(
      (processes) => new ReplicationProbe(processes, options.log),
    );
    for (const worker of [connections, this.#activity, ...replication, pages]) {
      supervisor.start(worker);
    }
    return [connections, this.#activity];
  }

  async inspectActivity(): Promise<ServerActivity> {
    if (this.#activity?.isEnabled() === true) return await this.#activity.inspect();
    throw new OperatingError('refused', 'QueryFailed', 'PostgreSQL is not accepting queries');
  }
}
