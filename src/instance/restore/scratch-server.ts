/**
 * A temporary PostgreSQL server that starts from an unpacked backup and replays WAL up to a
 * recovery target. It does not archive WAL, has no upstream, and listens on the network only if
 * `access` is set. The watchdog kills it when the instance manager exits for any reason.
 */
import { chmod, readdir, rm, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { removeLargeTree } from '../../adapters/files/remove-tree';
import { fallbackIfNotFound } from '../../adapters/files/missing';
import { parseControlData } from '../../adapters/postgres/control-data';
import { readTextFileIfExists, writeFileDurably } from '../../adapters/postgres/durable-files';
import { explainPostgresFailure } from '../../adapters/postgres/failures';
import {
  LocalConnection,
  type LocalPostgresAddress,
} from '../../adapters/postgres/local-connection';
import { type LogEntry } from '../../adapters/postgres/log-line';
import { type Postmaster } from '../../adapters/postgres/postmaster';
import { runProgram } from '../../adapters/postgres/programs';
import { type Log } from '../../adapters/log';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { type Lsn } from '../../core/postgres/lsn';
import { along, bytesBehind, positionAt } from '../../core/postgres/position';
import {
  evaluateRecovery,
  rejectTargetBeforeBackup,
  type RecoveryResult,
  type RecoveryObservation,
  TARGET_NOT_REACHED,
} from '../../core/backups/restore/recovery';
import { type ExpectedReplayEnd } from '../../core/backups/restore/replay-range';
import { type RecoveredPosition, type RestoreTarget } from '../../core/model/types/restore';
import {
  EMPTY_RECOVERY_LOG,
  applyRecoveryLogEntry,
  type RecoveryLog,
} from '../../core/backups/restore/recovery-log';
import { withLatestRecoveryTarget } from '../../core/backups/restore/target';
import {
  parseRecoveryParameterLimits,
  mergeRecoveryParameterLimits,
  renderScratchServerHba,
  renderScratchServerSettings,
  type RecoveryParameterLimits,
} from '../../core/backups/restore/scratch-settings';
import { MAIN_CONFIG_FILE, HBA_FILE } from '../../core/databases/settings';
import { startWatchdog, type Watchdog } from '../lease/watchdog';
import { RECOVERY_STATUS_SQL, type RecoveryStatusRow } from './recovery-sql';
import { assertNoExternalPaths, removeScratchDirectory, type ScratchDirectory } from './scratch';
import { TemporaryServer } from '../postgres/temporary-server';

export interface ScratchServerOptions {
  /** The scratch directory containing the unpacked backup, ready for recovery. */
  readonly scratch: ScratchDirectory;
  /**
   * The socket directory, which this class creates and removes. Its path must be short, because
   * socket paths are limited to 107 bytes.
   */
  readonly socketDirectory: string;
  readonly binDirectory: string;
  readonly log: Log;
  /** Allows users to connect over the network. If absent, only the instance manager can connect. */
  readonly access?: ScratchServerAccess;
}

export interface ScratchServerAccess {
  readonly port: number;
  /** Lines of `pg_hba.conf`. */
  readonly hba: readonly string[];
}

export interface RecoveryRequest {
  readonly target: RestoreTarget;
  readonly restoreCommand: string;
  /** Parameters required to read the data. The original server's other settings are not used. */
  readonly parameters?: Readonly<Record<string, string>>;
  /** Whether the data directory will be kept after a successful recovery. See `keep`. */
  readonly keepsData?: boolean;
  readonly expected: ExpectedReplayEnd;
  /** Returns archive details that are used to diagnose a recovery that ended early. */
  readonly inspectArchive?: () => Pick<RecoveryObservation, 'histories' | 'damaged'>;
  /** Whether the recovery target lies after the last WAL record. See `RestorePlan`. */
  readonly isBehindAll?: boolean;
  readonly onProgress?: (progress: RecoveryProgress) => void;
}

export interface RecoveryProgress {
  readonly lsn: Lsn;
  /** The completion time of the last replayed transaction, in ISO 8601 format. */
  readonly at: string | null;
  /** The average WAL replay rate since replay began. */
  readonly bytesPerSecond: number;
  /** The share of the required WAL that has been replayed, such as `40%`, or the LSN if unknown. */
  readonly share: string;
}

/**
 * The temporary server's default port. It cannot conflict with another server, because the socket
 * directory is private.
 */
const PORT = 5432;
const POLL_MS = 100;
const QUERY_MAX_MS = 10_000;
/** How long to wait for log lines that are still in transit or buffered pending a DETAIL line. */
const LOG_SETTLES_MS = 50;
/**
 * The maximum number of starts. Recovery must restart whenever the WAL raises one of five
 * parameters, such as `max_connections`, and each parameter may have been raised more than once.
 */
const MAX_STARTS = 20;
const NOTHING_REPLAYED: RecoveredPosition = { lsn: null, at: null, timeline: null };
/** Files that would change the startup mode or that belong to the original server. */
const STALE_FILES: readonly string[] = ['standby.signal', 'postmaster.pid', 'postmaster.opts'];
/** This file is emptied, because it is read last and would override the generated settings. */
const AUTO_FILE = 'postgresql.auto.conf';

export class ScratchServer {
  /**
   * The address for client programs such as psql. The instance manager itself uses `connection`.
   */
  readonly address: LocalPostgresAddress;
  readonly connection: LocalConnection;
  readonly #options: ScratchServerOptions;
  readonly #watchdog: Watchdog;
  #server: TemporaryServer | null = null;
  #log: RecoveryLog = EMPTY_RECOVERY_LOG;
  #startedAtMs = 0;

  constructor(options: ScratchServerOptions) {
    const { scratch, socketDirectory, log } = options;
    this.#options = options;
    this.address = { socketDirectory, port: options.access?.port ?? PORT };
    this.connection = new LocalConnection(this.address);
    this.#watchdog = startWatchdog({
      directory: scratch.dataDirectory,
      log,
      onEnd: () => undefined,
    });
  }

  /**
   * Replays up to the target, and returns when recovery has succeeded or failed. The result's `end`
   * field shows whether the server is still running. Throws if recovery could not be attempted or
   * was aborted.
   */
  async recover(request: RecoveryRequest, signal: AbortSignal): Promise<RecoveryResult> {
    let order = request;
    const { dataDirectory } = this.#options.scratch;
    await assertNoExternalPaths(dataDirectory);
    const label = (await readTextFileIfExists(join(dataDirectory, 'backup_label'))) ?? '';
    const refused = rejectTargetBeforeBackup(order.target, label);
    if (refused !== null) return refused;
    const control = await this.#readControl();
    let { minimums } = control;
    for (let starts = 1; ; starts += 1) {
      await this.#prepare(order, minimums);
      const observation = await this.#run(order, control.segmentBytes, signal);
      const recovery = this.#evaluateResult(observation);
      // Without hot standby, a low limit is an ordinary error. Replay has updated the control file.
      const recorded = recovery.end === 'failed' ? (await this.#readControl()).minimums : {};
      const raised = mergeRecoveryParameterLimits(minimums, recorded);
      const isTooLow =
        recovery.problem?.reason === 'ParameterTooLow' || !isDeepStrictEqual(raised, minimums);
      const isAtEnd =
        TARGET_NOT_REACHED.test(observation.log.failure ?? '') && order.isBehindAll === true;
      if (!(isTooLow || isAtEnd) || starts === MAX_STARTS) return recovery;
      if (isAtEnd) {
        order = { ...order, target: withLatestRecoveryTarget(order.target), isBehindAll: false };
      }
      // The original server raised these parameters after the backup was taken. Restart with the
      // higher values to resume replay.
      minimums = mergeRecoveryParameterLimits(raised, observation.log.tooLow);
      await this.stop();
    }
  }

  /** Waits for the server to exit, or for `isOver`. Throws if `signal` is aborted first. */
  async ended(signal: AbortSignal, isOver: () => boolean): Promise<void> {
    const postmaster = this.#server?.postmaster;
    while (postmaster !== undefined && !isOver() && !(await postmaster.exitsWithin(POLL_MS))) {
      signal.throwIfAborted();
    }
  }

  /**
   * Stops the server and waits for all its processes to exit. An immediate shutdown is used,
   * because the data is disposable.
   */
  async stop(): Promise<void> {
    this.connection.close();
    const server = this.#server;
    this.#server = null;
    await server?.stop();
  }

  /**
   * Shuts the server down cleanly after a promotion. Once synced to disk, the copy can be used as a
   * regular data directory.
   */
  async keep(): Promise<void> {
    this.connection.close();
    if (this.#server === null) throw new Error('the restored server is not running');
    try {
      await this.#server.shutDown();
    } finally {
      await this.stop();
    }
    this.#watchdog.close();
  }

  /** Stops the server and deletes its files. */
  async remove(): Promise<void> {
    await this.stop();
    this.#watchdog.close();
    await removeScratchDirectory(this.#options.scratch);
  }

  async #readControl(): Promise<{
    readonly minimums: RecoveryParameterLimits;
    readonly segmentBytes: number;
  }> {
    const { scratch, binDirectory } = this.#options;
    const text = await runProgram('pg_controldata', ['-D', scratch.dataDirectory], {
      binDirectory,
    });
    const { segmentBytes } = parseControlData(text);
    return { minimums: parseRecoveryParameterLimits(text), segmentBytes: Number(segmentBytes) };
  }

  async #prepare(order: RecoveryRequest, minimums: RecoveryParameterLimits): Promise<void> {
    const { scratch, access } = this.#options;
    const { dataDirectory } = scratch;
    const { socketDirectory, port } = this.address;
    const settings = renderScratchServerSettings({
      socketDirectory,
      port,
      majorVersion: Number(await readFile(join(dataDirectory, 'PG_VERSION'), 'utf8')),
      isOpen: access !== undefined,
      restoreCommand: order.restoreCommand,
      target: order.target,
      minimums,
      parameters: order.parameters ?? {},
      keepsData: order.keepsData ?? false,
    });
    await chmod(dataDirectory, 0o700);
    for (const name of STALE_FILES) await rm(join(dataDirectory, name), { force: true });
    await emptyDirectory(join(dataDirectory, 'pg_replslot'));
    await writeFileDurably(join(dataDirectory, MAIN_CONFIG_FILE), settings);
    await writeFileDurably(join(dataDirectory, AUTO_FILE), '');
    await writeFileDurably(
      join(dataDirectory, HBA_FILE),
      renderScratchServerHba(access?.hba ?? []),
    );
    await writeFileDurably(join(dataDirectory, 'recovery.signal'), '');
  }

  async #run(
    order: RecoveryRequest,
    segmentBytes: number,
    signal: AbortSignal,
  ): Promise<RecoveryObservation> {
    const { scratch, binDirectory, socketDirectory } = this.#options;
    signal.throwIfAborted();
    this.#log = EMPTY_RECOVERY_LOG;
    this.#startedAtMs = performance.now();
    const server = await TemporaryServer.start({
      directory: scratch.dataDirectory,
      binDirectory,
      socketDirectory,
      description: 'the restored server',
      errorCode: 'StopFailed',
      isLowPriority: true,
      onLog: (entry) => this.#read(entry, order),
    });
    this.#server = server;
    return await server.untilAborted(signal, async () => {
      const { end, replayed } = await this.#watch(server.postmaster, order);
      signal.throwIfAborted();
      if (end !== 'exited') await sleep(LOG_SETTLES_MS);
      const { target, expected } = order;
      const wal = { expected, segmentBytes, ...order.inspectArchive?.() };
      return { end, log: this.#log, target, replayed, ...wal };
    });
  }

  async #watch(
    postmaster: Postmaster,
    order: RecoveryRequest,
  ): Promise<Pick<RecoveryObservation, 'end' | 'replayed'>> {
    let replayed = NOTHING_REPLAYED;
    await postmaster.ready(false);
    while (!postmaster.hasExited) {
      const row = await this.#observe();
      if (row !== null) {
        replayed = { lsn: row.lsn, at: row.at, timeline: row.timeline };
        this.#reportProgress(order, row.lsn, row.at);
        if (!row.is_recovering) return { end: 'promoted', replayed };
        if (row.pause === 'paused') return { end: 'paused', replayed };
      }
      await postmaster.exitsWithin(POLL_MS);
    }
    await postmaster.exited;
    return { end: 'exited', replayed };
  }

  /**
   * Queries the recovery status. Returns null if the query fails, which can happen during a
   * promotion or shutdown.
   */
  async #observe(): Promise<RecoveryStatusRow | null> {
    try {
      const query = { timeoutMs: QUERY_MAX_MS };
      const [row] = await this.connection.query<RecoveryStatusRow>(RECOVERY_STATUS_SQL, query);
      return row ?? null;
    } catch (error) {
      this.#options.log.debug('Could not query the temporary server', {
        error: errorMessage(error),
      });
      return null;
    }
  }

  #read(entry: LogEntry, order: RecoveryRequest): void {
    const before = this.#log.progressLsn;
    this.#log = applyRecoveryLogEntry(this.#log, entry);
    const { progressLsn } = this.#log;
    if (progressLsn !== before) this.#reportProgress(order, progressLsn, null);
    const { log } = this.#options;
    log.debug(entry.message, { postgres: entry.level, throwaway: true, ...entry.fields });
  }

  #reportProgress(
    { onProgress, expected }: RecoveryRequest,
    lsn: Lsn | null,
    at: string | null,
  ): void {
    const { redoFromLsn } = this.#log;
    if (onProgress === undefined || lsn === null || redoFromLsn === null) return;
    const seconds = (performance.now() - this.#startedAtMs) / 1000;
    const start = positionAt(expected, redoFromLsn);
    const bytes = along(start).bytesBetween(start.lsn, lsn);
    const total = bytesBehind(start, expected, { diverged: null, unknown: null });
    const share =
      total === null || total === 0
        ? `at ${lsn}`
        : `${Math.min(100, Math.floor((100 * bytes) / total))}%`;
    onProgress({ lsn, at, share, bytesPerSecond: Math.round(bytes / seconds) });
  }

  /**
   * Evaluates the recovery result. Failures that `evaluateRecovery` does not recognize are
   * classified as general PostgreSQL errors.
   */
  #evaluateResult(observation: RecoveryObservation): RecoveryResult {
    const recovery = evaluateRecovery(observation);
    if (recovery.problem?.reason !== 'RecoveryFailed') return recovery;
    const failure = new OperatingError('transient', 'ProgramFailed', recovery.problem.message);
    const explained = explainPostgresFailure(
      failure,
      'could not replay WAL on the restored copy',
      'RecoveryFailed',
    ) as OperatingError;
    const { code: reason, message } = explained;
    return { ...recovery, message, problem: { reason, message } };
  }
}

async function emptyDirectory(path: string): Promise<void> {
  for (const name of await readdir(path).catch(fallbackIfNotFound([]))) {
    await removeLargeTree(join(path, name));
  }
}
