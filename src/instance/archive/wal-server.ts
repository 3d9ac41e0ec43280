/** Serves PostgreSQL's `archive_command` and `restore_command`, and decides when WAL is withheld. */
import { mkdir, rm } from 'node:fs/promises';
import { type Server } from 'node:net';
import { type Lsn } from '../../core/postgres/lsn';
import {
  timelineHistoryDirectory,
  shutdownMarkerPath,
  promotionMarkerPath,
} from '../../core/databases/settings';
import { setMarkerFile } from './marker-files';
import { ArchiveReplayTracker } from './replay-tracker';
import {
  createRetryResponse,
  openWalSocket,
  type WalResponse,
  type WalRequest,
} from './wal-socket';
import { type ArchiveContext } from './open-archive';

/**
 * How long WAL restores may be suspended during a switchover. The limit is short because standbys
 * switch to the new primary soon after the old primary stops.
 */
const RESTORE_SUSPENSION_MAX_MS = 3000;

/** Reasons for not serving archived WAL to PostgreSQL. */
type WithholdReason = 'detached' | 'promoting' | 'switchover';

export class WalServer {
  readonly #context: ArchiveContext;
  readonly #withheld = new Set<WithholdReason>();
  #server: Server | null = null;
  #isStopping = false;
  #replayTracker = new ArchiveReplayTracker();
  #suspensionTimer: NodeJS.Timeout | null = null;

  constructor(context: ArchiveContext) {
    this.#context = context;
  }

  get isStopping(): boolean {
    return this.#isStopping;
  }

  /** The LSN up to which PostgreSQL is known to have replayed archived WAL, or null if unknown. */
  get shippedLsn(): Lsn | null {
    return this.#replayTracker.lsn(this.#context.current?.database.segmentBytes ?? null);
  }

  /** The data directory may have been replaced, so earlier requests say nothing about its replay. */
  forgetRequests(): void {
    this.#replayTracker = new ArchiveReplayTracker();
  }

  /**
   * Starts accepting requests from PostgreSQL. PostgreSQL is told to retry until a database system
   * has been selected with `Archive.use()`.
   */
  async listen(): Promise<void> {
    const { socket } = this.#context.options;
    for (const mark of [shutdownMarkerPath(socket), promotionMarkerPath(socket)]) {
      await rm(mark, { force: true });
    }
    await rm(timelineHistoryDirectory(socket), { recursive: true, force: true });
    await mkdir(timelineHistoryDirectory(socket), { mode: 0o700 });
    this.#server = await openWalSocket(socket, (request, signal) => this.#handle(request, signal));
  }

  close(): void {
    this.#context.current?.restorer.stopPrefetching();
    this.#server?.close();
  }

  /**
   * Briefly stops serving WAL to a streaming standby whose primary is about to stop. Further WAL
   * will come from the new primary, and archive lookups would take CPU time from the switchover.
   */
  suspendWalRestore(): void {
    if (this.#suspensionTimer !== null) return;
    this.withhold(true, 'switchover');
    const end = (): void => this.withhold(false, 'switchover');
    this.#suspensionTimer = setTimeout(end, RESTORE_SUSPENSION_MAX_MS).unref();
  }

  /** Resumes serving archived WAL after a switchover. */
  resumeWalRestore(): void {
    if (this.#suspensionTimer === null) return;
    clearTimeout(this.#suspensionTimer);
    this.#suspensionTimer = null;
    this.withhold(false, 'switchover');
  }

  /**
   * Sets whether PostgreSQL is shutting down. PostgreSQL's archiver is then told to exit, so that
   * it does not delay the shutdown. This state is also stored in a marker file, which is updated
   * synchronously because later calls of `archive_command` check only that file.
   */
  stopping(isStopping: boolean): void {
    if (isStopping === this.#isStopping) return;
    this.#isStopping = isStopping;
    this.#context.current?.archiver.stopping(isStopping);
    const { socket, log } = this.#context.options;
    setMarkerFile(shutdownMarkerPath(socket), isStopping, log);
  }

  /**
   * Disables archive lookups during a promotion, when PostgreSQL requests files that do not exist
   * on any server.
   */
  async whilePromoting(promote: () => Promise<void>): Promise<void> {
    this.withhold(true, 'promoting');
    try {
      await this.#context.manualPromotions.expectRole('primary');
      await this.#context.histories.withoutTimelineLimit(promote);
    } finally {
      // Clear all reasons for withholding WAL: none applies to a primary, and `pg_rewind` may need
      // archived WAL later.
      this.#withheld.clear();
      this.withhold(false);
    }
  }

  /**
   * Sets or clears a reason for withholding archived WAL. While any reason is set, PostgreSQL is
   * told that the requested WAL does not exist.
   */
  withhold(isWithheld: boolean, reason: WithholdReason = 'detached'): void {
    const { socket, log } = this.#context.options;
    if (isWithheld) this.#withheld.add(reason);
    else this.#withheld.delete(reason);
    setMarkerFile(promotionMarkerPath(socket), this.#withheld.size > 0, log);
    if (isWithheld) this.#context.current?.restorer.abortPeerRequests();
  }

  async #handle(request: WalRequest, disconnectSignal: AbortSignal): Promise<WalResponse> {
    if (this.#context.current === null) {
      return createRetryResponse('the instance manager has not opened the WAL archive yet');
    }
    const { archiver, restorer, store } = this.#context.current;
    if (request.verb !== 'archive') {
      this.#replayTracker.recordRequest(request.file);
      return await restorer.restore(request, disconnectSignal);
    }
    const answer = await archiver.archive(request.file, request.path);
    if (answer.kind === 'done') {
      await this.#context.histories.tryLoad(store, request.file, request.path);
    }
    return answer;
  }
}
