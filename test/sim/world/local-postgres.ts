/** Replaces `LocalPostgres`, connecting the instance manager to the PostgreSQL model. */
import { setTimeout as pause } from 'node:timers/promises';
import { OperatingError } from '../../../src/core/base/errors';
import { type PostgresReport, type ServerProblem } from '../../../src/core/model/protocol';
import { getStreamingSource } from '../../../src/core/databases/settings';
import {
  isAnyOverdue,
  NO_PACES,
  OVERDUE_POLL_MS,
  reportSlowStandbys,
  trackPaces,
} from '../../../src/core/availability/replication/slow-standbys';
import { type ServerDetails } from '../../../src/adapters/postgres/observe';
import { awaitWhileProgressing } from '../../../src/instance/postgres/checkpoint-progress';
import {
  DEFAULT_SHUTDOWN_TIMEOUTS,
  type FencingDeadlines,
} from '../../../src/instance/postgres/stopping';
import { type PostgresPort } from '../../../src/instance/postgres/postgres-port';
import { slotName } from '../../../src/core/base/names';
import { type Reason } from '../../../src/core/base/reasons';
import { type SimProcess } from '../kernel/process';
import { controlDataOf, replayTimeline } from './control-data';
import { type Postgres } from './postgres';
import { lsnText } from './wal';
import { renderSynchronousStandbyNames } from '../../../src/core/model/sync-sets';

type Running = Extract<PostgresReport, { state: 'primary' | 'standby' }>;
type Stopped = Extract<PostgresReport, { state: 'stopped' }>;

/** Polling more often would reveal nothing new and would slow down the simulation. */
const POLL_MIN_MS = 25;
const INSPECT_MS = 5;
const QUERY_MS = 1;
/** The time needed to detect a lost stream from PostgreSQL's log. */
const STREAM_LOSS_MS = 10;
/** A standby reports a problem after it has not streamed for this long. */
const STREAM_PROBLEM_MS = 2_000;

export class SimLocalPostgres implements PostgresPort {
  /** The simulation treats every reload as observed immediately. */
  readonly hasSeenReload = true;
  readonly isUpstreamUnreachable = false;
  readonly queryProblem = null;
  readonly #model: Postgres;
  readonly #newProcess: () => SimProcess;
  readonly #manager: SimProcess;
  readonly #onChange: () => void;
  readonly #onCheckpointProgress: (isCheckpointing: boolean) => void;
  #stopped: Stopped | null = { state: 'stopped', control: null, standbySignal: false };
  #observed: Running | null = null;
  #rare: ServerDetails | null = null;
  #hasReadFailed = false;
  #isStopping = false;
  #ended: Promise<void> | null = null;
  #mayWrite = false;
  #fences = 0;
  #fencesUnderWay = 0;
  #paces = NO_PACES;
  #everyMs = 1_000;
  #notStreamingSinceMs: number | null = null;
  #wake: () => void = () => undefined;

  constructor(options: {
    readonly model: Postgres;
    readonly manager: SimProcess;
    readonly newProcess: () => SimProcess;
    readonly onChange: () => void;
    readonly onCheckpointProgress: (isCheckpointing: boolean) => void;
  }) {
    this.#model = options.model;
    this.#manager = options.manager;
    this.#newProcess = options.newProcess;
    this.#onChange = options.onChange;
    this.#onCheckpointProgress = options.onCheckpointProgress;
  }

  get report(): PostgresReport {
    if (this.#ended === null) return this.#stopped ?? { state: 'unknown', hasExited: true };
    if (this.#isStopping) return { state: 'stopping' };
    if (this.#model.phase === 'starting') return { state: 'starting', recoveryBytes: null };
    return this.#observed ?? { state: 'unknown' };
  }

  /**
   * Reports a primary as stopped once its shutdown checkpoint is written, even if it is still
   * sending WAL.
   */
  get externalReport(): PostgresReport {
    const isPrimary = this.#isStopping && this.#model.role === 'primary';
    const control = isPrimary ? this.#control : null;
    return control?.clusterState === 'shut down'
      ? { state: 'stopped', control, standbySignal: false }
      : this.report;
  }

  get details(): ServerDetails | null {
    return this.#observed === null ? null : this.#rare;
  }

  get streamProblem(): ServerProblem | null {
    const failure = this.#model.receiver?.failure ?? null;
    const sinceMs = this.#notStreamingSinceMs;
    if (failure === null || sinceMs === null) return null;
    if (performance.now() - sinceMs < STREAM_PROBLEM_MS) return null;
    const isDiverged = /history|ahead/.test(failure);
    return { reason: isDiverged ? 'TimelineDiverged' : 'UpstreamUnreachable', message: failure };
  }

  get isUnreadable(): boolean {
    return this.#ended === null && this.#hasReadFailed;
  }

  readonly isClientAccessDisabled = false;

  readonly hasRun = true;
  readonly lacksWal = false;

  get mayWrite(): boolean {
    return this.#mayWrite;
  }

  set pollIntervalMs(value: number) {
    this.#everyMs = Math.max(POLL_MIN_MS, value);
    this.#wake();
  }

  async inspect(): Promise<void> {
    this.#stopped = null;
    await pause(INSPECT_MS);
    this.#hasReadFailed = this.#model.disk.state === 'failing';
    if (this.#hasReadFailed) return;
    const standbySignal = this.#model.data?.isStandby ?? false;
    this.#stopped = { state: 'stopped', control: this.#control, standbySignal };
    this.#onChange();
  }

  async refreshStatus(): Promise<void> {
    await pause(QUERY_MS);
    this.#look();
  }

  async start(signal: AbortSignal): Promise<void> {
    const fences = this.#fences;
    await pause(INSPECT_MS, undefined, { signal });
    if (this.#model.process !== null) this.#model.kill('left over');
    while (this.#model.process !== null) await pause(QUERY_MS, undefined, { signal });
    signal.throwIfAborted();
    this.#throwIfFencedSince(fences);
    if (this.#model.data?.isStandby === false) this.#setMayWrite(true);
    this.#isStopping = false;
    const ready = new Promise<void>((resolve) => {
      this.#ended = new Promise((ended) => {
        const process = this.#newProcess();
        this.#model.start(
          process,
          () => this.#manager.after(1, resolve),
          () => this.#manager.after(1, () => void this.#end().then(ended)),
        );
      });
    });
    this.#onChange();
    const aborted = new Promise<void>((resolve) =>
      signal.addEventListener('abort', () => resolve(), { once: true }),
    );
    await Promise.race([ready.then(() => this.#begin()), this.#ended, aborted]);
    signal.throwIfAborted();
    this.#throwIfFencedSince(fences);
    if (this.#ended !== null) return;
    const { startFailure = 'StartFailed' } = this.#model.temper;
    const reason = this.#model.isAstray ? 'TimelineDiverged' : startFailure;
    throw new OperatingError('transient', reason, 'PostgreSQL exited');
  }

  async promote(): Promise<void> {
    const fences = this.#fences;
    this.#throwIfFencedSince(fences);
    if (this.#ended === null) {
      throw new OperatingError('transient', 'NotRunning' as Reason, 'PostgreSQL is stopped');
    }
    this.#setMayWrite(true);
    this.#throwIfFencedSince(fences);
    const done = new Promise<void>((resolve) =>
      this.#model.promote(() => this.#manager.after(1, resolve)),
    );
    await Promise.race([done, this.#ended]);
    this.#throwIfFencedSince(fences);
    this.#look();
  }

  async reload(): Promise<void> {
    await pause(QUERY_MS);
    this.#model.reload();
  }

  async stop({ fast, immediateMs } = DEFAULT_SHUTDOWN_TIMEOUTS): Promise<void> {
    const ended = this.#ended;
    if (ended === null) return;
    this.#beginStopping();
    this.#model.stopFast();
    const monitor = {
      hasProgressed: async () => await Promise.resolve(this.#model.isWritingShutdownCheckpoint),
      onSample: this.#onCheckpointProgress,
    };
    if (await awaitWhileProgressing(ended, monitor, fast)) return;
    await this.#stopBy(0, performance.now() + immediateMs);
  }

  #beginStopping(): void {
    const wasStopping = this.#isStopping;
    this.#isStopping = true;
    // Notify only once, because the listener may request another stop.
    if (!wasStopping) this.#onChange();
    this.#model.onLastWrite = () => this.#manager.after(STREAM_LOSS_MS, () => this.#onChange());
  }

  async fence({ quitAtMs, killAtMs }: FencingDeadlines): Promise<void> {
    this.#fences += 1;
    this.#fencesUnderWay += 1;
    try {
      if (this.#ended === null) this.#model.kill('left over');
      await this.#stopBy(quitAtMs, killAtMs);
    } finally {
      this.#fencesUnderWay -= 1;
    }
  }

  async #stopBy(quitAtMs: number, killAtMs: number): Promise<void> {
    const ended = this.#ended;
    if (ended === null) return;
    this.#beginStopping();
    const steps: readonly (readonly [() => void, number])[] = [
      [() => this.#model.stopFast(), quitAtMs],
      [() => this.#model.quit(), killAtMs],
    ];
    for (const [step, untilMs] of steps) {
      const leftMs = untilMs - performance.now();
      if (leftMs <= 0) continue;
      step();
      if (await this.#endsWithin(ended, leftMs)) return;
    }
    this.#model.kill('shutdown timed out');
    await ended;
  }

  async #endsWithin(ended: Promise<void>, milliseconds: number): Promise<boolean> {
    const timer = new AbortController();
    const late = pause(milliseconds, false, { signal: timer.signal }).catch(() => false);
    const hasEnded = await Promise.race([ended.then(() => true), late]);
    timer.abort();
    return hasEnded;
  }

  async #end(): Promise<void> {
    // Backends can survive if only the postmaster was killed.
    this.#model.kill('its postmaster is gone');
    while (this.#model.process !== null) await pause(QUERY_MS);
    this.#observed = null;
    this.#wake();
    this.#isStopping = true;
    await this.inspect();
    this.#ended = null;
    this.#mayWrite = false;
    this.#onChange();
  }

  get #control(): Stopped['control'] {
    const { data } = this.#model;
    return data === null ? null : controlDataOf(data);
  }

  #begin(): void {
    this.#paces = NO_PACES;
    this.#model.onStreamLost = () => this.#manager.after(STREAM_LOSS_MS, () => this.#look());
    this.#look();
    const ended = this.#ended;
    const again = async (): Promise<void> => {
      while (this.#ended === ended && ended !== null) {
        await new Promise<void>((resolve) => {
          const timer = setTimeout(
            resolve,
            Math.min(this.#everyMs, isAnyOverdue(this.#paces) ? OVERDUE_POLL_MS : Infinity),
          );
          this.#wake = () => {
            clearTimeout(timer);
            resolve();
          };
        });
        if (this.#ended === ended) this.#look();
      }
    };
    void again();
  }

  #look(): void {
    const { data, process } = this.#model;
    const isThere = data !== null && process !== null && this.#model.phase === 'running';
    this.#observed = isThere && this.#model.disk.state !== 'hung' ? this.#running() : null;
    const isStreaming = this.#model.receiver?.isStreaming === true;
    if (isStreaming) this.#notStreamingSinceMs = null;
    else this.#notStreamingSinceMs ??= performance.now();
    this.#rare = {
      pendingRestart: this.#pending(),
      slots: [...(data?.slots ?? [])].map((name) => ({
        name,
        active: this.#model.senders.some((sender) => slotName(sender.name) === name),
        lost: false,
        restartLsn: null,
        keepsRows: false,
      })),
      logicalSlots: this.#model.logicalSlots,
    };
    if (this.#observed?.state === 'primary') this.#mayWrite = true;
    this.#onChange();
  }

  /** All simulated parameters require a restart. */
  #pending(): readonly string[] {
    const { data, startedWith } = this.#model;
    const told = data?.parameters ?? {};
    const isNew = (name: string): boolean => told[name] !== startedWith[name];
    return Object.keys({ ...told, ...startedWith }).filter(isNew);
  }

  get #timeline(): number {
    const { data, end, role, receiver, readLsn } = this.#model;
    const isCurrent = data === null || role === 'primary' || receiver?.isStreaming === true;
    return isCurrent ? end.branch.timeline : replayTimeline(data, readLsn);
  }

  #running(): Running {
    const { end, receiver, senders, isSyncInForce } = this.#model;
    const { systemIdentifier } = end.branch;
    const both = { systemIdentifier, timeline: this.#timeline, pendingRestart: this.#pending() };
    const lsn = lsnText(end.lsn);
    const standbys = senders.map(({ name, sent, flushed }) => ({
      server: name,
      state: 'streaming' as const,
      sentLsn: lsnText(sent.lsn),
      flushedLsn: lsnText(flushed.lsn),
      replayedLsn: lsnText(flushed.lsn),
    }));
    if (this.#model.role === 'primary') {
      const syncNames = this.#model.hasJustReloaded
        ? null
        : renderSynchronousStandbyNames(this.#model.syncNames);
      const sample = {
        state: 'primary',
        ...both,
        lsn,
        standbys,
        syncNames,
        isSyncInForce,
      } as const;
      this.#paces = trackPaces(this.#paces, sample, performance.now());
      return { ...sample, ...reportSlowStandbys(this.#paces) };
    }
    const upstreamLsn = receiver?.upstreamEnd == null ? null : lsnText(receiver.upstreamEnd.lsn);
    const upstream = this.#model.data?.upstream ?? null;
    const host = upstream === null ? '' : getStreamingSource(upstream).host;
    return {
      state: 'standby',
      ...both,
      receivedLsn: this.#model.hasReadAll ? lsn : null,
      replayedLsn: lsnText(this.#model.readLsn),
      upstreamLsn,
      receiver: receiver?.isStreaming === true ? { status: 'streaming', host } : null,
      ...(standbys.length === 0 ? {} : { standbys }),
    };
  }

  #throwIfFencedSince(fences: number): void {
    if (fences === this.#fences && this.#fencesUnderWay === 0) return;
    throw new OperatingError('stale', 'Fenced', 'PostgreSQL was fenced');
  }

  #setMayWrite(mayWrite: boolean): void {
    if (mayWrite === this.#mayWrite) return;
    this.#mayWrite = mayWrite;
    this.#onChange();
  }
}
