/** Keeps track of where a running standby is in the cluster's history. */
import { type Archive } from '../archive/archive';
import { type LocalState } from '../local-state';
import { type LocalPostgres } from '../postgres/local-postgres';
import { type Worker } from '../workers/worker';

/** After a crash and a manual start, the server's fork point is uncertain by this much. */
const INTERVAL_MS = 10_000;

export interface StandbyMonitorOptions {
  readonly archive: Pick<Archive, 'findTimelineHistory' | 'manualPromotions'>;
  readonly postgres: Pick<LocalPostgres, 'report'>;
  readonly state: LocalState;
}

export class StandbyMonitor implements Worker {
  readonly name = 'standby-position';
  readonly intervalMs = INTERVAL_MS;
  readonly #options: StandbyMonitorOptions;

  constructor(options: StandbyMonitorOptions) {
    this.#options = options;
  }

  isEnabled(): boolean {
    return this.#options.postgres.report.state === 'standby';
  }

  async run(): Promise<void> {
    const { archive, postgres, state } = this.#options;
    const { report } = postgres;
    const { assignment, markers } = state.values;
    if (report.state !== 'standby') return;
    const lineage = archive.findTimelineHistory(assignment?.primaryTimeline ?? 1);
    state.set({
      timelineBeforeGap: lineage?.history.findLast(({ hasGap }) => hasGap === true)?.timeline ?? 0,
    });
    if (markers.strayLsn !== undefined) return;
    await archive.manualPromotions.noteReplayed({
      timeline: report.timeline,
      lsn: report.replayedLsn,
    });
  }
}
