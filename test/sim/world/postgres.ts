/**
 * Models one server's PostgreSQL data and processes. Clients write continuously to any writable
 * server, and every acknowledgement is reported to the checkers.
 */
import { type LogicalSlotReport } from '../../../src/core/postgres/types';
import { type SyncStandbySet } from '../../../src/core/model/protocol';
import { type Upstream } from '../../../src/core/postgres/replication-types';
import { type Network } from '../kernel/network';
import { type SimProcess } from '../kernel/process';
import { type Random } from '../kernel/random';
import { type WorldEvent } from './journal';
import { Receiver, type Sender } from './streaming';
import {
  after,
  branchAt,
  contains,
  FIRST_LSN,
  RECORD_BYTES,
  streamRefusal,
  type Branch,
  type Position,
} from './wal';
import { SimDisk } from './disk';

/** The data directory. */
export interface Data {
  /** All WAL before this position is durable. */
  end: Position;
  /** The cluster state, as shown by `pg_controldata`. */
  clusterState: string;
  checkpointLsn: number;
  /** Whether `standby.signal` exists. */
  isStandby: boolean;
  upstream: Upstream | null;
  sync: SyncStandbySet | null;
  /** The parameters in the configuration file. */
  parameters?: Readonly<Record<string, string>>;
  readonly slots: Set<string>;
  hasUnloggedRows?: boolean;
  /** The minimum recovery point of a rewound copy; null for other copies. */
  consistentFrom: Position | null;
  /**
   * A promotion that finished after its term, because the server was frozen. It replaces nobody's WAL, unless the
   * server becomes the primary again on that branch.
   */
  latePromotion?: { readonly from: Position; readonly branch: Branch } | null;
}

/** The timing and failure behavior of a server, which faults modify. */
export interface ServerBehavior {
  /** The duration of a fast shutdown. */
  stopMs: number;
  /** The additional duration of a requested checkpoint. */
  checkpointMs?: number;
  /** PostgreSQL ignores SIGINT and SIGQUIT, and exits only on SIGKILL. */
  isStuck: boolean;
  recoveryMs: number;
  /** The standby's WAL flush latency. */
  flushMs: number;
  /** Writes fail, which also prevents startup. */
  isDiskFull: boolean;
  /** The reason that a failed start reports, if the log shows its cause. */
  startFailure?: 'DataVolumeFull';
  /** The maximum time that a restarted standby spends replaying local WAL before it streams. */
  readingMs: number;
}

export interface PostgresWorld {
  readonly network: Network;
  readonly random: Random;
  /** The additional time that each clone takes. */
  readonly cloneMs?: () => number;
  readonly hasUnloggedTable?: () => boolean;
  /** Finds a server by its network name. */
  readonly find: (server: string) => Postgres | null;
  readonly isHostUp: (host: string) => boolean;
  readonly isRecordedPrimary: () => boolean;
  readonly happen: (happening: WorldEvent) => void;
  readonly trace: (who: string, text: () => string) => void;
}

/** The state of a running PostgreSQL instance. */
interface Run {
  readonly process: SimProcess;
  phase: 'starting' | 'running' | 'stopping';
  role: 'primary' | 'standby';
  /** The postmaster has exited, but its backends are still running. */
  isOrphaned: boolean;
  /** Set once a promotion has been requested. */
  promotion?: { readonly wasRecordedPrimary: boolean };
  /** The replay position within local WAL; null once all local WAL has been replayed. */
  readLsn: number | null;
  sync: SyncStandbySet | null;
  /** The previous set, which some processes still use; undefined once all have reloaded. */
  formerSync: SyncStandbySet | null | undefined;
  /** The number of reloads in the last second. */
  recentReloads: number;
  /** Commits that wait for a standby. */
  readonly waiting: Position[];
  readonly senders: Map<string, Sender>;
  readonly receiver: Receiver;
  readonly onReady: (() => void)[];
  readonly onExit: (() => void)[];
}

const HEALTHY_BEHAVIOR: ServerBehavior = {
  stopMs: 60,
  isStuck: false,
  recoveryMs: 150,
  flushMs: 0.3,
  isDiskFull: false,
  readingMs: 300,
};

/** The interval between client writes. */
const WRITE_MS = { min: 40, max: 160 };
const READY_STANDBY_MS = { min: 40, max: 120 };
/** The number of records since the last restartpoint, which a restarted standby must replay. */
const READ_AGAIN_RECORDS = 200;
const READ_STEPS = 10;
const PROMOTE_MS = { min: 10, max: 60 };
/** The time until all processes have reloaded the configuration. */
const RELOAD_MS = { min: 1, max: 150 };
const QUIT_MS = { min: 5, max: 80 };
const KILL_MS = { min: 1, max: 60 };
/**
 * Backends exit when they notice that the postmaster has died, after finishing their current
 * command.
 */
const ORPHANS_MS = { min: 0, max: 400 };
/** A fast stop waits for the standbys that are connected, up to `wal_sender_timeout`. */
const SHUTDOWN_WAIT_MS = 3_000;
const SHUTDOWN_POLL_MS = 10;

export class Postgres {
  /** A promotion picks a timeline above this one. */
  highestArchivedTimeline = 0;
  /** The parameters in effect since the last start. All simulated parameters require a restart. */
  startedWith: Readonly<Record<string, string>> = {};
  /** Notifies the instance manager when streaming stops. */
  onStreamLost: () => void = () => undefined;
  /** Called when a primary has written its shutdown checkpoint. */
  onLastWrite: () => void = () => undefined;
  readonly server: string;
  readonly host: string;
  readonly temper: ServerBehavior = { ...HEALTHY_BEHAVIOR };
  readonly disk = new SimDisk();
  readonly #world: PostgresWorld;
  data: Data | null = null;
  logicalSlots: readonly LogicalSlotReport[] = [];
  /** Whether a database has the default `synchronous_commit = local`. */
  commitsLocally = false;
  /** The value of `synchronized_standby_slots`. */
  awaitedSlots: readonly string[] | null = null;
  /** The ID assigned when the volume was populated. */
  volumeId: string | null = null;
  #run: Run | null = null;

  constructor(server: string, host: string, world: PostgresWorld) {
    this.server = server;
    this.host = host;
    this.#world = world;
  }

  get phase(): 'stopped' | Run['phase'] {
    if (this.#run === null || this.#run.isOrphaned) return 'stopped';
    return this.#run.phase;
  }

  get role(): 'primary' | 'standby' {
    return this.#run?.role ?? 'standby';
  }

  get process(): SimProcess | null {
    return this.#run?.process ?? null;
  }

  get receiver(): Receiver | null {
    return this.#run?.receiver ?? null;
  }

  get senders(): readonly Sender[] {
    return [...(this.#run?.senders.values() ?? [])];
  }

  get syncNames(): SyncStandbySet | null {
    return this.#run?.sync ?? null;
  }

  /** The status query withholds `synchronous_standby_names` for a second after a reload. */
  get hasJustReloaded(): boolean {
    return (this.#run?.recentReloads ?? 0) > 0;
  }

  get isSyncInForce(): boolean {
    return this.#run?.formerSync === undefined;
  }

  /** The replay position, which is the only LSN that PostgreSQL reports before it streams. */
  get readLsn(): number {
    return this.#run?.readLsn ?? this.end.lsn;
  }

  get hasReadAll(): boolean {
    return this.#run?.readLsn === null;
  }

  get isWritable(): boolean {
    return this.#run?.phase === 'running' && this.#run.role === 'primary';
  }

  get isPromoting(): boolean {
    return this.#run?.role === 'standby' && this.#run.promotion !== undefined;
  }

  get end(): Position {
    if (this.data === null) throw new Error(`${this.server} has no data`);
    return this.data.end;
  }

  /**
   * Whether a rewound copy can no longer reach its minimum recovery point, because that timeline
   * was abandoned. PostgreSQL exits in this case (`checkTimeLineSwitch` in xlogrecovery.c).
   */
  get isAstray(): boolean {
    const { end, consistentFrom = null } = this.data ?? {};
    if (end === undefined || consistentFrom === null) return false;
    return !contains(end, consistentFrom) && !contains(consistentFrom, end);
  }

  // ── life ─────────────────────────────────────────────────────────────────────────────────

  initialise(systemIdentifier: string): void {
    const branch = { systemIdentifier, timeline: 1, fork: null };
    this.data = {
      end: { branch, lsn: FIRST_LSN },
      clusterState: 'shut down',
      checkpointLsn: FIRST_LSN,
      isStandby: false,
      upstream: null,
      sync: null,
      slots: new Set(),
      consistentFrom: null,
    };
  }

  /** Starts PostgreSQL in `process` and calls `onReady` once it accepts connections. */
  start(process: SimProcess, onReady: () => void, onExit: () => void): void {
    const { data } = this;
    if (data === null || this.#run !== null) throw new Error(`${this.server} cannot be started`);
    const { random } = this.#world;
    const role = data.isStandby ? 'standby' : 'primary';
    const receiver = new Receiver(this, process, this.#world);
    this.startedWith = data.parameters ?? {};
    this.#run = {
      process,
      phase: 'starting',
      role,
      isOrphaned: false,
      readLsn: null,
      sync: data.sync,
      formerSync: undefined,
      recentReloads: 0,
      waiting: [],
      senders: new Map(),
      receiver,
      onReady: [onReady],
      onExit: [onExit],
    };
    this.#note(() => `starts as ${role}`);
    const crashed = data.clusterState === 'in production';
    // Any recovery resets unlogged relations (`ResetUnloggedRelations` in xlog.c).
    if (data.hasUnloggedRows === true && (crashed || role === 'standby')) {
      data.hasUnloggedRows = false;
      this.#world.happen({ kind: 'emptied', server: this.server });
    }
    const readyMs = random.between(READY_STANDBY_MS.min, READY_STANDBY_MS.max);
    if (this.temper.isDiskFull) {
      process.after(readyMs, () => this.#exit('No space left on device'));
      return;
    }
    data.clusterState = role === 'primary' ? 'in production' : 'in archive recovery';
    if (role === 'standby') this.#readOwnWal(this.#run, data);
    process.after(readyMs + (crashed ? this.temper.recoveryMs : 0), () => this.#ready());
  }

  /** A standby starts streaming only after it has replayed all local WAL (xlogrecovery.c). */
  #readOwnWal(run: Run, data: Data): void {
    const beginLsn = Math.max(FIRST_LSN, data.end.lsn - READ_AGAIN_RECORDS * RECORD_BYTES);
    const stepMs = this.#world.random.between(0, this.temper.readingMs) / READ_STEPS;
    const read = (step: number): void => {
      if (run !== this.#run) return;
      if (step === READ_STEPS) {
        run.readLsn = null;
        if (run.phase !== 'stopping') run.receiver.begin();
        return;
      }
      run.readLsn = beginLsn + ((data.end.lsn - beginLsn) * step) / READ_STEPS;
      run.process.after(stepMs, () => read(step + 1));
    };
    read(0);
  }

  #ready(): void {
    const run = this.#run;
    const { data } = this;
    if (run?.phase !== 'starting' || data === null) return;
    if (this.isAstray) {
      this.#exit('unexpected timeline ID, before reaching minimum recovery point');
      return;
    }
    if (data.consistentFrom !== null && !contains(data.end, data.consistentFrom)) {
      run.process.after(50, () => this.#ready());
      return;
    }
    data.consistentFrom = null;
    run.phase = 'running';
    this.#note(() => `accepts connections as ${run.role}`);
    if (run.role === 'primary') this.#beginWriting(run);
    for (const tell of run.onReady.splice(0)) tell();
  }

  /** Ends recovery and calls `onDone` once the server accepts writes. */
  promote(onDone: () => void): void {
    const run = this.#run;
    if (run?.phase !== 'running' || run.role !== 'standby') return;
    run.receiver.end();
    run.promotion ??= { wasRecordedPrimary: this.#world.isRecordedPrimary() };
    const { wasRecordedPrimary } = run.promotion;
    if (run.readLsn !== null) {
      // All local WAL must be replayed before promotion.
      run.process.after(PROMOTE_MS.min, () => this.promote(onDone));
      return;
    }
    const { min, max } = PROMOTE_MS;
    run.process.after(this.#world.random.between(min, max), () => {
      const { data } = this;
      if (run !== this.#run || run.phase !== 'running' || data === null) return;
      const isLate = wasRecordedPrimary && !this.#world.isRecordedPrimary();
      if (!isLate) this.#world.happen({ kind: 'promoted', server: this.server, from: data.end });
      const branch = branchAt(data.end);
      const next = {
        ...branch,
        timeline: Math.max(branch.timeline, this.highestArchivedTimeline + 1),
      };
      data.latePromotion = isLate ? { from: data.end, branch: next } : null;
      data.end = after({ branch: next, lsn: data.end.lsn });
      data.isStandby = false;
      data.clusterState = 'in production';
      run.role = 'primary';
      this.#note(() => `is promoted to timeline ${next.timeline}`);
      this.#beginWriting(run);
      this.#pump(run);
      onDone();
    });
  }

  /**
   * Simulates SIGINT: rejects new connections, rolls back open transactions and writes a shutdown
   * checkpoint.
   */
  stopFast(): void {
    const run = this.#run;
    if (run === null || this.temper.isStuck || run.phase === 'stopping') return;
    if (this.disk.state === 'failing') this.kill('PANIC: Input/output error');
    if (this.disk.state !== 'ok') return;
    const wasRunning = run.phase === 'running';
    this.#stopWriting(run);
    run.phase = 'stopping';
    run.receiver.end();
    this.#note(() => 'starts a fast shutdown');
    run.process.after(this.temper.stopMs, () => {
      const { data } = this;
      if (run !== this.#run || data === null) return;
      if (run.role === 'primary' && wasRunning) {
        data.checkpointLsn = data.end.lsn;
        data.end = after(data.end);
        data.clusterState = 'shut down';
        this.onLastWrite();
        this.#pump(run);
      }
      this.#awaitStandbys(run, wasRunning, SHUTDOWN_WAIT_MS);
    });
  }

  get isWritingShutdownCheckpoint(): boolean {
    const isWritten = this.data?.clusterState.startsWith('shut down') ?? true;
    return this.#run?.phase === 'stopping' && this.disk.state === 'ok' && !isWritten;
  }

  #awaitStandbys(run: Run, wasRunning: boolean, leftMs: number): void {
    if (run !== this.#run || this.data === null) return;
    const isBehind = [...run.senders.values()].some(({ flushed }) => !contains(flushed, this.end));
    if (isBehind && leftMs > 0) {
      const again = (): void => this.#awaitStandbys(run, wasRunning, leftMs - SHUTDOWN_POLL_MS);
      run.process.after(SHUTDOWN_POLL_MS, again);
      return;
    }
    if (wasRunning && run.role !== 'primary') this.data.clusterState = 'shut down in recovery';
    this.#exit('shutdown requested');
  }

  /** Simulates SIGQUIT: backends exit immediately, and the next start requires crash recovery. */
  quit(): void {
    const run = this.#run;
    if (run === null || this.temper.isStuck || this.disk.isBlocked) return;
    this.#endWithin(run, QUIT_MS, 'SIGQUIT');
  }

  /** Sends SIGKILL to every process. */
  kill(because: string): void {
    if (this.#run !== null) this.#endWithin(this.#run, KILL_MS, because);
  }

  /** Sends SIGKILL to the postmaster only. The backends survive briefly. */
  killPostmaster(): void {
    const run = this.#run;
    if (run === null || run.isOrphaned) return;
    run.isOrphaned = true;
    this.#note(() => 'the postmaster is killed');
    for (const tell of run.onExit.splice(0)) tell();
    this.#endWithin(run, ORPHANS_MS, 'its postmaster is gone');
  }

  /** Terminates all processes instantly, as when the container or machine is lost. */
  vanish(): void {
    if (this.#run !== null) this.#exit('its container is gone');
  }

  #endWithin(run: Run, { min, max }: typeof KILL_MS, because: string): void {
    run.process.after(this.#world.random.between(min, max), () => {
      // A process that is blocked on the disk runs no more code, but cannot exit yet.
      if (this.disk.isBlocked) this.#stopWriting(run);
      this.disk.whenUnblocked(run.process, () => {
        if (run === this.#run) this.#exit(because);
      });
    });
  }

  #exit(because: string): void {
    const run = this.#run;
    if (run === null) return;
    this.#note(() => `exits: ${because}`);
    this.#stopWriting(run);
    this.#run = null;
    run.receiver.end();
    for (const sender of run.senders.values()) sender.close('upstream');
    run.process.kill();
    for (const tell of run.onExit.splice(0)) tell();
  }

  // ── writes ───────────────────────────────────────────────────────────────────────────────

  #announceLatePromotion(): void {
    const { data } = this;
    if (data?.latePromotion?.branch !== this.end.branch || !this.#world.isRecordedPrimary()) return;
    const { from } = data.latePromotion;
    data.latePromotion = null;
    this.#world.happen({ kind: 'promoted', server: this.server, from });
  }

  #beginWriting(run: Run): void {
    this.#announceLatePromotion();
    this.#world.happen({ kind: 'writable', server: this.server });
    this.#writeLater(run);
  }

  #stopWriting(run: Run): void {
    const wasWritable = run === this.#run && this.isWritable;
    // Waiting commits are never acknowledged, because their connections are closed.
    run.waiting.length = 0;
    if (wasWritable) {
      run.phase = 'stopping';
      this.#world.happen({ kind: 'not-writable', server: this.server });
    }
  }

  #writeLater(run: Run): void {
    run.process.after(this.#world.random.between(WRITE_MS.min, WRITE_MS.max), () => {
      if (run !== this.#run || !this.isWritable || this.data === null) return;
      if (!this.temper.isDiskFull && this.disk.state === 'ok') this.#write(run, this.data);
      this.#writeLater(run);
    });
  }

  #write(run: Run, data: Data): void {
    this.#announceLatePromotion();
    data.end = after(data.end);
    if (this.#world.hasUnloggedTable?.() === true) data.hasUnloggedRows = true;
    run.waiting.push(data.end);
    if (this.commitsLocally) {
      const commit = { server: this.server, at: data.end, isSynchronous: false };
      this.#world.happen({ kind: 'acknowledged', ...commit, isLocal: true });
    }
    this.release();
    this.#pump(run);
  }

  #acknowledge(at: Position, isSynchronous: boolean): void {
    this.#world.happen({ kind: 'acknowledged', server: this.server, at, isSynchronous });
  }

  /** Acknowledges the commits that enough standbys have confirmed. */
  release(): void {
    const run = this.#run;
    if (run === null || !this.isWritable) return;
    while (run.waiting[0] !== undefined && this.#isConfirmed(run, run.waiting[0])) {
      this.#acknowledge(run.waiting[0], run.sync !== null);
      run.waiting.shift();
    }
  }

  #isConfirmed({ sync, formerSync, senders }: Run, at: Position): boolean {
    // Processes reload independently, so the old and new sets can be combined (see
    // core/availability/replication/sync).
    const rules = formerSync === undefined ? [sync] : [sync, formerSync];
    if (rules.includes(null)) return true;
    const names = new Set(rules.flatMap((rule) => rule?.names ?? []));
    const confirmed = [...names].filter((name) => {
      const sender = senders.get(name);
      return sender !== undefined && contains(sender.flushed, at);
    });
    return confirmed.length >= Math.min(...rules.map((rule) => rule?.number ?? 0));
  }

  /** Simulates SIGHUP, which reloads the configuration files. */
  reload(): void {
    const run = this.#run;
    if (run === null || this.data === null) return;
    const { sync } = this.data;
    run.recentReloads += 1;
    run.process.after(1_000, () => (run.recentReloads -= 1));
    if (JSON.stringify(sync) !== JSON.stringify(run.sync)) {
      run.formerSync = run.sync;
      run.sync = sync;
      run.process.after(this.#world.random.between(RELOAD_MS.min, RELOAD_MS.max), () => {
        run.formerSync = undefined;
        this.release();
      });
    }
    this.release();
    run.receiver.follow();
  }

  // ── streaming ────────────────────────────────────────────────────────────────────────────

  /** Returns why `downstream` cannot stream from this server, or null if it can. */
  refusal(downstream: Postgres): string | null {
    const run = this.#run;
    if (run === null || run.isOrphaned || run.phase !== 'running') return 'Connection refused';
    return streamRefusal(this.end, downstream.end);
  }

  attach(sender: Sender): void {
    this.#run?.senders.get(sender.name)?.close('upstream');
    this.#run?.senders.set(sender.name, sender);
    sender.pump();
  }

  detach(sender: Sender): void {
    if (this.#run?.senders.get(sender.name) === sender) this.#run.senders.delete(sender.name);
  }

  /** Flushes received WAL to the standby's disk. */
  receive(to: Position): void {
    const run = this.#run;
    if (run === null || this.data === null) return;
    if (!contains(to, this.data.end)) {
      this.#world.happen({ kind: 'corrupted', server: this.server, had: this.data.end, got: to });
    }
    this.data.end = to;
    // Forward the WAL to cascading standbys.
    this.#pump(run);
  }

  #pump({ senders }: Run): void {
    for (const sender of senders.values()) sender.pump();
  }

  #note(text: () => string): void {
    this.#world.trace(`postgres@${this.server}`, text);
  }
}
