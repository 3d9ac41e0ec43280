/**
 * Detects a standby that has run as a primary without pgswarm, because it was promoted by hand or started
 * without `standby.signal`. Its WAL has names that the cluster uses too, or may use later. An archive with
 * files from both cannot be restored, and its LSN says nothing about the commits that it has.
 */
import { dirname } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { KeyedQueue } from '../../adapters/keyed-queue';
import { type Log } from '../../adapters/log';
import { removeFileDurably } from '../../adapters/postgres/durable-files';
import { errorMessage } from '../../core/base/errors';
import { type Lsn } from '../../core/postgres/lsn';
import { along, hasReached, positionAt } from '../../core/postgres/position';
import { type ControlData } from '../../core/model/protocol';
import { parseTimelineHistory, type TimelineHistory } from '../../core/postgres/timelines';
import { type WalPosition } from '../../core/postgres/replication-types';
import { hasBackupLabel, hasStandbySignal } from '../postgres/data-directory';
import {
  manualPromotionMarkerPath,
  readHistoryText,
  readManualPromotion,
  recordManualPromotion,
} from './manual-timeline';
import { findNewestWalTimeline } from '../archive/remaining-wal';
import { readStandbyRecord, removeStandbyRecord, writeStandbyRecord } from './standby-record';
import { type ManualPromotion, type StandbyRecord } from '../../adapters/stored/manual-runs';

export interface ManualPromotionGuardOptions {
  readonly walDirectory: string;
  /** Reads the control data of a running or stopped server. Only a standby needs it. */
  readonly readControl?: () => Promise<ControlData>;
  readonly log: Pick<Log, 'warn'>;
}

const isInRecovery = ({ clusterState }: ControlData): boolean =>
  clusterState === 'in archive recovery' || clusterState === 'shut down in recovery';

const earlierLsn = (position: WalPosition, limit = position.lsn): Lsn =>
  along(position).compare(position.lsn, limit) <= 0 ? position.lsn : limit;

interface StandbyEvidence extends TimelineHistory {
  readonly control: ControlData;
  readonly hasSignal: boolean;
}

/** `timeline` and `history` are those of the newest WAL segment. */
function judgeStandby(
  { position, isStopped }: StandbyRecord,
  { control, timeline, history, hasSignal }: StandbyEvidence,
): ManualPromotion | null {
  // A promotion creates its first segment, then changes the control file's timeline, and only later its state.
  // A former primary has `standby.signal` before its first recovery, but no position yet, and repeats an
  // interrupted crash recovery.
  const wasPrimary = isInRecovery(control)
    ? !hasSignal && timeline > Math.min(control.timeline, position?.timeline ?? 1)
    : !hasSignal || (position !== null && control.clusterState !== 'in crash recovery');
  if (wasPrimary) {
    // Crash recovery stays on the control file's timeline, even if the standby had reached a later one.
    const written = isInRecovery(control) ? timeline : Math.min(timeline, control.timeline);
    const fromLsn =
      position === null || position.timeline < written
        ? undefined
        : earlierLsn(position, history.find((each) => each.timeline === written)?.endLsn);
    return { timeline: written, ...(fromLsn !== undefined && { fromLsn }) };
  }
  if (!isStopped || position === null) return null;
  // A later run as a standby erases all other traces from the control file.
  const isUnmoved = hasReached(position, positionAt(control, control.endLsn), {
    diverged: false,
    unknown: false,
  });
  return isUnmoved
    ? null
    : { timeline: control.timeline, fromLsn: position.lsn, isUnverified: true };
}

export class ManualPromotionGuard {
  /** An assigned primary owns its timeline, regardless of who promoted it. */
  isAssignedPrimary = false;
  readonly #options: ManualPromotionGuardOptions;
  readonly #directory: string;
  readonly #updates = new KeyedQueue();

  constructor(options: ManualPromotionGuardOptions) {
    this.#options = options;
    this.#directory = dirname(options.walDirectory);
  }

  /** Call this before pgswarm starts or promotes PostgreSQL, and thus accepts its WAL. */
  async expectRole(role: 'primary' | 'standby'): Promise<void> {
    await this.#serialize(async () => await this.#accept(role));
  }

  /**
   * Returns whether the server has run as a primary, and records that. `standby.signal` is always gone
   * before PostgreSQL marks WAL of its own for archiving (xlog.c, `StartupXLOG`).
   */
  async detect(): Promise<boolean> {
    return await this.#serialize(async () => {
      const { readControl } = this.#options;
      if (readControl === undefined || (await hasStandbySignal(this.#directory))) return false;
      const record = await readStandbyRecord(this.#directory);
      if (record === null) return false;
      if (this.isAssignedPrimary) {
        await this.#accept('primary');
        return false;
      }
      return (await this.#find(record, readControl, false)) !== null;
    });
  }

  /** Like `detect`, for a stopped server. Also notes how far an intact standby has come. */
  async inspectStopped(control: ControlData): Promise<ManualPromotion | null> {
    return await this.#serialize(async () => {
      // Until a backup has been recovered, its control data is that of the source.
      if (await hasBackupLabel(this.#directory)) return null;
      const record = await readStandbyRecord(this.#directory);
      const hasSignal = await hasStandbySignal(this.#directory);
      const found = record && (await this.#find(record, () => Promise.resolve(control), hasSignal));
      // The record is missing after a failed promotion, or if an earlier release has run the standby.
      if (found === null && hasSignal && isInRecovery(control)) {
        await this.#write(record, {
          position: { timeline: control.timeline, lsn: control.endLsn },
          isStopped: control.clusterState === 'shut down in recovery',
        });
      }
      return found;
    });
  }

  /** Notes how far the running standby has come, because a crash leaves no such record. */
  async noteReplayed(position: WalPosition): Promise<void> {
    await this.#serialize(async () => {
      if (!(await hasStandbySignal(this.#directory))) return;
      const record = await readStandbyRecord(this.#directory);
      if (record?.isStopped === false) await this.#write(record, { position, isStopped: false });
    });
  }

  async #find(
    record: StandbyRecord,
    readControl: () => Promise<ControlData>,
    hasSignal: boolean,
  ): Promise<ManualPromotion | null> {
    const { walDirectory, log } = this.#options;
    const known = await readManualPromotion(walDirectory);
    if (known !== null) return known;
    const control = await readControl();
    const timeline = await findNewestWalTimeline(walDirectory);
    const history = parseTimelineHistory(await readHistoryText(walDirectory, timeline));
    const found = judgeStandby(record, { control, timeline, history, hasSignal });
    if (found === null) return null;
    await recordManualPromotion(walDirectory, found);
    log.warn(
      'This standby has run without pgswarm; its WAL is not archived until it has rejoined',
      found,
    );
    return found;
  }

  /** A full or read-only volume must not prevent an inspection. */
  async #write(record: StandbyRecord | null, next: StandbyRecord): Promise<void> {
    if (isDeepStrictEqual(record, next)) return;
    await writeStandbyRecord(this.#directory, next).catch((error: unknown) => {
      this.#options.log.warn("Could not record the standby's position", {
        error: errorMessage(error),
      });
    });
  }

  async #accept(role: 'primary' | 'standby'): Promise<void> {
    // The marker must not outlive the record, because nothing would report it.
    await removeFileDurably(manualPromotionMarkerPath(this.#options.walDirectory));
    if (role === 'primary') {
      await removeStandbyRecord(this.#directory);
      return;
    }
    // A clone has inherited the record of its source.
    const record = (await hasBackupLabel(this.#directory))
      ? null
      : await readStandbyRecord(this.#directory);
    if (record?.isStopped === false) return;
    await writeStandbyRecord(this.#directory, {
      position: record?.position ?? null,
      isStopped: false,
    });
  }

  async #serialize<T>(update: () => Promise<T>): Promise<T> {
    return await this.#updates.run(this.#directory, update);
  }
}
