/** Ends a WAL receiver or sender that has hung. The standby then connects again. */
import { type Log } from '../../adapters/log';
import { withLocalConnection } from '../../adapters/postgres/local-connection';
import { readScheduling } from '../../adapters/postgres/probe';
import { findWalReceivers, signalProcess } from '../../adapters/postgres/processes';
import {
  isProcessHung,
  PROBES_UNTIL_HUNG,
  type UnansweredProbe,
} from '../../core/databases/activity/hang';
import { CLONE_APPLICATION_NAME } from '../../adapters/postgres/sql';
import { REPLICATION_ROLE } from '../../core/base/names';
import { type Worker } from '../workers/worker';
import { type ActionDependencies } from '../action-context';

/**
 * A streaming receiver wakes at least once a second (`wal_receiver_status_interval`), and the sender
 * for a standby twice within `wal_sender_timeout`. Other senders may sleep much longer.
 */
const PROBE_INTERVAL_MS = 5000;
const SENDERS_SQL = `
select pid from pg_stat_replication join pg_replication_slots on active_pid = pid
 where usename = '${REPLICATION_ROLE}' and application_name <> '${CLONE_APPLICATION_NAME}'
   and slot_type = 'physical' and not temporary`;

export interface ReplicationProcesses {
  readonly worker: string;
  readonly description: string;
  /** Names the streams according to the latest report. The PIDs are listed again when they change. */
  readonly listStreams: () => readonly string[];
  readonly listPids: () => Promise<readonly number[]>;
  /** SIGKILL makes PostgreSQL close all sessions and recover. */
  readonly mayKill: boolean;
}

type ProbedServer = ActionDependencies<'directory' | 'machine' | 'postgres'>;

export const describeWalReceiver = ({
  postgres,
  directory,
}: ProbedServer): ReplicationProcesses => ({
  worker: 'wal-receiver-probe',
  description: 'WAL receiver',
  listStreams: () => {
    const { report } = postgres;
    return report.state === 'standby' && report.receiver?.status === 'streaming'
      ? [report.receiver.host]
      : [];
  },
  listPids: async () => await findWalReceivers(directory),
  mayKill: true,
});

export const describeWalSenders = ({ postgres, machine }: ProbedServer): ReplicationProcesses => ({
  worker: 'wal-sender-probe',
  description: 'WAL sender',
  listStreams: () => {
    const { report } = postgres;
    return report.state === 'primary' ? report.standbys.map(({ server }) => server) : [];
  },
  listPids: async () => {
    return await withLocalConnection(machine, async (connection) => {
      const rows = await connection.query<{ pid: number }>(SENDERS_SQL, { timeoutMs: 10_000 });
      return rows.map(({ pid }) => pid);
    });
  },
  mayKill: false,
});

export class ReplicationProbe implements Worker {
  readonly name: string;
  readonly intervalMs = PROBE_INTERVAL_MS;
  readonly #processes: ReplicationProcesses;
  readonly #log: Log;
  /** The streams for which `#probes` has the PIDs, or null if those must be listed again. */
  #streams: string | null = null;
  #probes = new Map<number, readonly UnansweredProbe[]>();
  #terminatedPid: number | undefined;

  constructor(processes: ReplicationProcesses, log: Log) {
    this.name = processes.worker;
    this.#processes = processes;
    this.#log = log;
  }

  isEnabled(): boolean {
    return this.#processes.listStreams().length > 0;
  }

  async run(): Promise<void> {
    const { listStreams, listPids } = this.#processes;
    const streams = listStreams().join();
    if (streams !== this.#streams) {
      const pids = await listPids();
      this.#probes = new Map(pids.map((pid) => [pid, this.#probes.get(pid) ?? []]));
      this.#streams = pids.length === 0 ? null : streams;
    }
    for (const [pid, earlier] of this.#probes) {
      const probe = await readScheduling(pid);
      const probes = [...earlier, probe].slice(-PROBES_UNTIL_HUNG);
      const isHung = isProcessHung(probes);
      this.#probes.set(pid, isHung ? [] : probes);
      if (isHung || probe.state === '') this.#streams = null;
      // The PID may have been reused.
      if (isHung && (await listPids()).includes(pid)) this.#end(pid);
    }
  }

  #end(pid: number): void {
    const { description, mayKill } = this.#processes;
    const signal = mayKill && pid === this.#terminatedPid ? 'SIGKILL' : 'SIGTERM';
    this.#log.error(`The ${description} is hung; restarting it`, { pid, signal });
    this.#terminatedPid = pid;
    signalProcess(pid, signal);
    signalProcess(pid, 'SIGCONT');
  }
}
