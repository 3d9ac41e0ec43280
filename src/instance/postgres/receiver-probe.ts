/** Ends a WAL receiver that has hung. PostgreSQL then starts a new one. */
import { type Log } from '../../adapters/log';
import { readScheduling } from '../../adapters/postgres/probe';
import { findWalReceivers, signalProcess } from '../../adapters/postgres/processes';
import { isProcessHung, PROBES_UNTIL_HUNG, type UnansweredProbe } from '../../core/activity/hang';
import { type PostgresReport } from '../../core/protocol';
import { type Worker } from '../workers/worker';

/** A streaming WAL receiver wakes at least once a second (`wal_receiver_status_interval`). */
const PROBE_INTERVAL_MS = 5000;

export class WalReceiverProbe implements Worker {
  readonly name = 'wal-receiver-probe';
  readonly intervalMs = PROBE_INTERVAL_MS;
  readonly #postgres: { readonly report: PostgresReport };
  readonly #directory: string;
  readonly #log: Log;
  #pid: number | undefined;
  #probes: readonly UnansweredProbe[] = [];
  #terminatedPid: number | undefined;

  constructor(postgres: { readonly report: PostgresReport }, directory: string, log: Log) {
    this.#postgres = postgres;
    this.#directory = directory;
    this.#log = log;
  }

  isEnabled(): boolean {
    const { report } = this.#postgres;
    return report.state === 'standby' && report.receiver?.status === 'streaming';
  }

  async run(): Promise<void> {
    this.#pid ??= (await findWalReceivers(this.#directory))[0];
    const pid = this.#pid;
    if (pid === undefined) return;
    const probe = await readScheduling(pid);
    this.#probes = [...this.#probes, probe].slice(-PROBES_UNTIL_HUNG);
    const isHung = isProcessHung(this.#probes);
    if (!isHung && probe.state !== '') return;
    [this.#pid, this.#probes] = [undefined, []];
    // The PID may have been reused.
    if (isHung && (await findWalReceivers(this.#directory)).includes(pid)) this.#end(pid);
  }

  /** SIGKILL is the last resort, because PostgreSQL then closes all sessions and recovers. */
  #end(pid: number): void {
    const signal = pid === this.#terminatedPid ? 'SIGKILL' : 'SIGTERM';
    this.#log.error('The WAL receiver is hung; restarting it', { pid, signal });
    this.#terminatedPid = pid;
    signalProcess(pid, signal);
    signalProcess(pid, 'SIGCONT');
  }
}
