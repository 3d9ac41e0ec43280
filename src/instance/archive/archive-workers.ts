/** The archive's background workers. */
import {
  getReportedWalEndPosition,
  type WalEndPosition,
} from '../../core/backups/archive/archive-lag';
import { SCRUB_INTERVAL_MS } from './scrub';
import { type SupervisedWorker } from '../workers/supervised-worker';
import { type WorkerSupervisor } from '../workers/supervisor';
import { type Archive } from './archive';
import { MAINTENANCE_INTERVAL_MS } from './archive-monitor';
import { type Worker } from '../workers/worker';
import { type ActionDependencies } from '../action-context';

/**
 * How often the open WAL segment, which PostgreSQL is still writing, is copied to the archive. For
 * comparison, the server's LSN is polled once a second.
 */
const OPEN_SEGMENT_INTERVAL_MS = 500;
const OPEN_SEGMENT_STALL_MS = 30_000;

/** `walEnd` returns the server's WAL position, or null if it has no WAL that should be archived. */
export function startArchiveWorkers(
  archive: Archive,
  supervisor: WorkerSupervisor,
  walEnd: () => WalEndPosition | null,
): void {
  const isEnabled = (): boolean => archive.current !== null;
  const start = (
    name: string,
    intervalMs: number,
    worker: Pick<Worker, 'run' | 'isDue' | 'stallAfterMs'>,
  ): SupervisedWorker =>
    supervisor.start({ name, intervalMs, maxBackoffMs: intervalMs, isEnabled, ...worker });
  archive.wokenWorkers = [
    start('archive-maintenance', MAINTENANCE_INTERVAL_MS, { run: () => archive.monitor.inspect() }),
    start('archive-repair', MAINTENANCE_INTERVAL_MS, { run: (run) => archive.repair(run.signal) }),
    start('open-segment', OPEN_SEGMENT_INTERVAL_MS, {
      stallAfterMs: OPEN_SEGMENT_STALL_MS,
      run: async () => {
        const end = walEnd();
        const isManual = end !== null && (await archive.manualPromotions.detect());
        await archive.current?.openSegmentArchiver.follow(isManual ? null : end);
      },
    }),
  ];
  // `prepare()` must not wake the scrubber, which would then exceed its rate limit while PostgreSQL
  // is starting.
  const isDue = (): boolean => !archive.isPaused && !archive.isQuiet && !archive.server.isStopping;
  start('archive-scrub', SCRUB_INTERVAL_MS, {
    isDue,
    run: async ({ signal, progress }) => {
      const mayContinue = (): boolean => {
        progress();
        return !signal.aborted && isDue();
      };
      await archive.current?.scrub.run({ nowMs: performance.now(), mayContinue });
    },
  });
}

/**
 * After a restore, the current WAL segment is not copied until the restored data is accepted,
 * because the new WAL may still be discarded.
 */
export const findWalEndToArchive = ({
  postgres,
  state,
}: ActionDependencies<'postgres' | 'state'>): WalEndPosition | null =>
  state.values.markers.restored === null ? getReportedWalEndPosition(postgres.report) : null;
