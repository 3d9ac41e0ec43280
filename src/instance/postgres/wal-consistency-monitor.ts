/**
 * Verifies that the WAL replayed by a running standby matches its upstream's WAL. After a mismatch,
 * replay stalls indefinitely, yet the standby may still report the highest LSN. The check runs when
 * streaming starts and periodically after that, at shorter intervals while replay is stalled.
 */
import { join } from 'node:path';
import { readControlFields } from '../../adapters/postgres/control-data';
import { readTextFileIfExists } from '../../adapters/postgres/durable-files';
import { readLastWalPage, type WalSegmentSlice } from '../../adapters/postgres/wal-pages';
import { type Log } from '../../adapters/log';
import { errorMessage } from '../../core/base/errors';
import { type Lsn } from '../../core/postgres/lsn';
import { hasMoved, spanOf } from '../../core/postgres/position';
import { type StandbyReport } from '../../core/model/protocol';
import { timelineHistoryFileName, parseTimelineHistory } from '../../core/postgres/timelines';
import { type ServerSecrets } from '../cluster-keys';
import { type InstanceEnvironment } from '../environment';
import { type LocalPostgres } from './local-postgres';
import { type LocalState } from '../local-state';
import {
  loadUpstreamContext,
  findWalMismatchBeforeLsn,
  findWalMismatchInPage,
  type UpstreamContext,
  type StandbyWalState,
} from '../rejoin/stray-wal';
import { isStreaming } from './stream-failures';
import { dataDirectory, recordWalMismatchLsn, readVolumeMarkers } from '../volume/volume';
import { workerInterval } from '../workers/interval';
import { type Worker } from '../workers/worker';

export interface WalConsistencyMonitorOptions {
  readonly environment: Pick<InstanceEnvironment, 'dataVolume' | 'binDirectory'>;
  readonly secrets: Pick<ServerSecrets, 'replication'>;
  readonly postgres: Pick<LocalPostgres, 'report' | 'run'>;
  readonly state: Pick<LocalState, 'values' | 'set'>;
  readonly log: Log;
}

/** The last WAL page of a standby that started while its upstream was unreachable. */
interface UnverifiedPage {
  readonly own: StandbyWalState;
  readonly page: WalSegmentSlice;
  /** The replay position reached before streaming began, or null if not yet observed. */
  readonly replayedLsn: Lsn | null;
  readonly hasStreamingStarted: boolean;
}

const POLL_INTERVAL_MS = 1000;
const COMPARE_EVERY_MS = workerInterval(60_000);
const COMPARE_STUCK_EVERY_MS = 5000;

export class WalConsistencyMonitor implements Worker {
  readonly name = 'wal-verification';
  readonly intervalMs = POLL_INTERVAL_MS;
  readonly maxBackoffMs = COMPARE_STUCK_EVERY_MS;
  readonly #options: WalConsistencyMonitorOptions;
  #comparedAtMs = -Infinity;
  #before: { readonly replayedLsn: Lsn; readonly isStreaming: boolean } | null = null;
  #unverifiedPage: UnverifiedPage | null = null;

  constructor(options: WalConsistencyMonitorOptions) {
    this.#options = options;
  }

  /**
   * Saves the last WAL page for comparison with the upstream, because streaming will overwrite it.
   */
  async begin(own: StandbyWalState | null): Promise<void> {
    const page = own === null ? null : await readLastWalPage(own.wal, own.timeline, null);
    this.#unverifiedPage =
      own === null || page === null
        ? null
        : { own, page, replayedLsn: null, hasStreamingStarted: false };
  }

  /**
   * Whether the monitor should run. As a side effect, this records the replay position, so that the
   * position stays current while a check is waiting for the upstream.
   */
  isEnabled(): boolean {
    const { report } = this.#options.postgres;
    if (report.state === 'standby') this.#recordReplay(report);
    return report.state === 'standby' && report.isWarm !== true;
  }

  isDue(): boolean {
    const { report } = this.#options.postgres;
    return report.state === 'standby' && this.#isDue(report);
  }

  async run(): Promise<void> {
    const { postgres, log } = this.#options;
    const { report } = postgres;
    if (report.state !== 'standby') return;
    this.#comparedAtMs = performance.now();
    try {
      await this.#compare(report);
    } catch (error) {
      if (isStreaming(report)) throw error;
      // Log only at debug level. The upstream is probably down, and the `ServersReady` condition
      // already reports that the standby is not streaming.
      log.debug('Could not compare WAL with the upstream', { error: errorMessage(error) });
    }
  }

  #recordReplay({ receiver, replayedLsn }: StandbyReport): void {
    if (this.#unverifiedPage === null || this.#unverifiedPage.hasStreamingStarted) return;
    this.#unverifiedPage =
      receiver === null
        ? { ...this.#unverifiedPage, replayedLsn }
        : { ...this.#unverifiedPage, hasStreamingStarted: true };
  }

  #isDue(report: StandbyReport): boolean {
    const { replayedLsn } = report;
    const [before, now] = [this.#before, { replayedLsn, isStreaming: isStreaming(report) }];
    this.#before = now;
    if (now.isStreaming && before?.isStreaming !== true) return true;
    const isStuck =
      before !== null &&
      !hasMoved(before, now, 'replayedLsn') &&
      spanOf(report, 'replayedLsn', 'receivedLsn') !== 0;
    const everyMs = isStuck || !now.isStreaming ? COMPARE_STUCK_EVERY_MS : COMPARE_EVERY_MS;
    return performance.now() - this.#comparedAtMs >= everyMs;
  }

  async #compare({ replayedLsn, timeline }: StandbyReport): Promise<void> {
    const { environment, secrets, postgres, state, log } = this.#options;
    const { run } = postgres;
    const { dataVolume, binDirectory } = environment;
    const { upstream, markers } = state.values;
    if (upstream === null || markers.strayLsn !== undefined) return;
    const upstreamContext = await loadUpstreamContext(upstream, secrets.replication);
    run?.observer.missedSwitch.setUpstreamForks(upstreamContext.timelineInfo.history);
    // A standby that replicates from the archive replays only complete, verified segments.
    if (upstream.slot === null) return;
    const directory = dataDirectory(dataVolume);
    const path = join(directory, 'pg_wal');
    const { segmentBytes } = await readControlFields(directory, binDirectory);
    const history = parseTimelineHistory(
      (await readTextFileIfExists(join(path, timelineHistoryFileName(timeline)))) ?? '',
    );
    const own = { wal: { path, segmentBytes: Number(segmentBytes) }, timeline, history };
    const strayLsn =
      (await this.#strayAtStart(upstreamContext)) ??
      (await findWalMismatchBeforeLsn(replayedLsn, own, upstreamContext));
    // The server may have been stopped, restarted or promoted during the comparison.
    if (strayLsn === null || run !== postgres.run || postgres.report.state !== 'standby') return;
    log.warn('This standby has replayed WAL that its upstream never wrote', {
      upstream: upstream.server,
      strayLsn,
    });
    await recordWalMismatchLsn(dataVolume, strayLsn);
    state.set({ markers: await readVolumeMarkers(dataVolume) });
  }

  async #strayAtStart(upstreamContext: UpstreamContext): Promise<Lsn | null> {
    const unverifiedPage = this.#unverifiedPage;
    if (unverifiedPage === null || unverifiedPage.replayedLsn === null) return null;
    const { page, replayedLsn, own } = unverifiedPage;
    const strayLsn = await findWalMismatchInPage(page, replayedLsn, own, upstreamContext);
    this.#unverifiedPage = null;
    return strayLsn;
  }
}
