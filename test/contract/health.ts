/** Builds the health data of an instance manager in a healthy two-server cluster. */
import { type AssignedTask } from '../../src/core/model/protocol';
import { type InstanceHealth } from '../../src/instance/health-server';
import { running } from '../support/world';

const TASK: AssignedTask = {
  kind: 'primary',
  slots: [],
  checkpointFor: null,
  contract: null,
  sync: null,
  restartFor: null,
};

export function healthOf(server: 'pg1' | 'pg2'): InstanceHealth {
  const { sequence: _, ...report } = running().observation.reports[server]!.report;
  const task = server === 'pg1' ? TASK : null;
  return { report, task, contactAgeMs: 0, heartbeatLoopAgeMs: 0, leaseLeftMs: null };
}
