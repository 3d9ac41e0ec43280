/**
 * A temporary PostgreSQL server that starts from an unpacked backup and replays WAL up to a
 * recovery target. It does not archive WAL, has no upstream, and listens on the network only if
 * `access` is set. The watchdog kills it when the instance manager exits for any reason.
 */
import { chmod, readdir, rm, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { removeLargeTree } from '../../adapters/files/remove-tree';
import { fallbackIfNotFound } from '../../adapters/files/missing';
import { writeFileDurably } from '../../adapters/postgres/durable-files';
import {
  LocalConnection,
  type LocalPostgresAddress,
} from '../../adapters/postgres/local-connection';
import { type Log } from '../../adapters/log';
import { type HotStandbyLimits } from '../../core/postgres/limits';
import { bytesBehind, positionAt } from '../../core/postgres/position';
import { type RecoveryResult } from '../../core/backups/restore/recovery';
import { type RestoreTarget } from '../../core/model/types/restore';
import {
  EMPTY_RECOVERY_LOG,
  applyRecoveryLogEntry,
  type RecoveryLog,
} from '../../core/backups/restore/recovery-log';
import {
  renderScratchServerHba,
  renderScratchServerSettings,
} from '../../core/backups/restore/scratch-settings';
import { MAIN_CONFIG_FILE, HBA_FILE } from '../../core/databases/settings';
import { startWatchdog, type Watchdog } from '../lease/watchdog';
import {
  type PlannedRecovery,
  RECOVERY_QUERY,
  type RecoveryRun,
  type RecoveringServer,
  replay,
  runRecovery,
} from './recovery-driver';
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

export interface RecoveryRequest extends PlannedRecovery {
  readonly restoreCommand: string;
  /** Parameters required to read the data. The original server's other settings are not used. */
  readonly parameters?: Readonly<Record<string, string>>;
  /** Whether the data directory will be kept after a successful recovery. See `keep`. */
  readonly keepsData?: boolean;
  readonly onProgress?: (text: string) => void;
}

/**
 * The temporary server's default port. It cannot conflict with another server, because the socket
 * directory is private.
 */
const PORT = 5432;
const POLL_MS = 100;
const MEGABYTE = 1024 ** 2;
/** How long to wait for log lines that are still in transit or buffered pending a DETAIL line. */
const LOG_SETTLES_MS = 50;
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

  /** See `runRecovery`. The result's `end` field shows whether the server is still running. */
  async recover(request: RecoveryRequest, signal: AbortSignal): Promise<RecoveryResult> {
    const { scratch, binDirectory } = this.#options;
    await assertNoExternalPaths(scratch.dataDirectory);
    return await runRecovery(request, {
      directory: scratch.dataDirectory,
      binDirectory,
      connection: this.connection,
      run: async (target, limits) => {
        await this.#prepare(request, target, limits);
        return await this.#run(request, signal);
      },
    });
  }

  /** Replays to the target and pauses as a hot standby. Another call continues to a later target. */
  async pause(request: RecoveryRequest, signal: AbortSignal): Promise<void> {
    const { dataDirectory: directory } = this.#options.scratch;
    await assertNoExternalPaths(directory);
    const sql = "select where pg_get_wal_replay_pause_state() = 'paused'";
    const run: RecoveringServer['run'] = async (target, limits) => {
      await this.stop();
      await this.#prepare(request, { ...target, action: 'pause' }, limits);
      const { end, log } = await this.#run(request, signal);
      while (end !== 'exited' && (await this.connection.query(sql, RECOVERY_QUERY)).length === 0) {
        await sleep(POLL_MS, undefined, { signal });
      }
      // Replay also pauses where a limit was raised, so the limits must be checked as after an exit.
      return { end: 'exited', log };
    };
    const { log } = await replay(request, { ...this.#options, directory, run });
    if (log.failure !== null) throw new Error(`could not replay WAL: ${log.failure}`);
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

  async #prepare(
    order: RecoveryRequest,
    target: RestoreTarget,
    minimums: HotStandbyLimits,
  ): Promise<void> {
    const { scratch, access } = this.#options;
    const { dataDirectory } = scratch;
    const { socketDirectory, port } = this.address;
    const settings = renderScratchServerSettings({
      socketDirectory,
      port,
      majorVersion: Number(await readFile(join(dataDirectory, 'PG_VERSION'), 'utf8')),
      isOpen: access !== undefined,
      restoreCommand: order.restoreCommand,
      target,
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

  async #run(request: RecoveryRequest, signal: AbortSignal): Promise<RecoveryRun> {
    const { scratch, binDirectory, socketDirectory } = this.#options;
    signal.throwIfAborted();
    let log = EMPTY_RECOVERY_LOG;
    const startedAtMs = performance.now();
    request.onProgress?.('replaying WAL');
    const server = await TemporaryServer.start({
      directory: scratch.dataDirectory,
      binDirectory,
      socketDirectory,
      description: 'the restored server',
      errorCode: 'StopFailed',
      isLowPriority: true,
      onLog: (entry) => {
        const { message, level, fields } = entry;
        const before = log.progressLsn;
        log = applyRecoveryLogEntry(log, entry);
        if (log.progressLsn !== before) reportProgress(request, log, startedAtMs);
        this.#options.log.debug(message, { postgres: level, throwaway: true, ...fields });
      },
    });
    this.#server = server;
    const readiness = await server.untilAborted(signal, () => server.postmaster.ready(false));
    signal.throwIfAborted();
    if (readiness === null) return { end: 'exited', log };
    await sleep(LOG_SETTLES_MS);
    return { end: 'promoted', log };
  }
}

function reportProgress(
  { onProgress, expected }: RecoveryRequest,
  { redoFromLsn, progressLsn: lsn }: RecoveryLog,
  startedAtMs: number,
): void {
  if (lsn === null || redoFromLsn === null) return;
  const seconds = (performance.now() - startedAtMs) / 1000;
  const start = positionAt(expected, redoFromLsn);
  const bytes = bytesBehind(start, positionAt(expected, lsn), { diverged: 0, unknown: 0 });
  const total = bytesBehind(start, expected, { diverged: null, unknown: null });
  const share =
    total === null || total === 0
      ? `at ${lsn}`
      : `${Math.min(100, Math.floor((100 * bytes) / total))}%`;
  onProgress?.(`replaying WAL, ${share}, ${Math.round(bytes / seconds / MEGABYTE)} MB/s`);
}

async function emptyDirectory(path: string): Promise<void> {
  for (const name of await readdir(path).catch(fallbackIfNotFound([]))) {
    await removeLargeTree(join(path, name));
  }
}
