/** Resumes background processes that a signal has stopped. A promotion would wait for them forever. */
import { type Log } from '../../adapters/log';
import { readScheduling } from '../../adapters/postgres/probe';
import { signalProcess } from '../../adapters/postgres/processes';
import { findStoppedProcess } from '../../core/databases/activity/hang';
import { type ActivitySample } from '../../core/databases/activity/sample';
import { type ActivityFinding } from '../../core/model/protocol';

/** A debugger that only takes a backtrace is done sooner. */
const RESUME_AFTER_MS = 15_000;

export class StoppedProcesses {
  readonly #log: Log;
  #sinceMs = new Map<number, number>();

  constructor(log: Log) {
    this.#log = log;
  }

  async check(helpers: ActivitySample['helpers']): Promise<readonly ActivityFinding[]> {
    const [before, nowMs] = [this.#sinceMs, performance.now()];
    const findings: ActivityFinding[] = [];
    this.#sinceMs = new Map();
    for (const helper of helpers) {
      const finding = findStoppedProcess(helper, await readScheduling(helper.pid));
      if (finding === null) continue;
      findings.push(finding);
      const sinceMs = before.get(helper.pid) ?? nowMs;
      this.#sinceMs.set(helper.pid, sinceMs);
      if (nowMs - sinceMs < RESUME_AFTER_MS) continue;
      this.#log.error('Resuming a PostgreSQL process that was stopped', helper);
      signalProcess(helper.pid, 'SIGCONT');
    }
    return findings;
  }
}
