/** Keeps track of where a running standby is in the cluster's history. */
import { type Worker } from '../workers/worker';
import { type ActionDependencies } from '../action-context';

/** After a crash and a manual start, the server's fork point is uncertain by this much. */
const INTERVAL_MS = 10_000;

type Dependencies = ActionDependencies<'archive' | 'postgres' | 'state'>;

export const createStandbyMonitor = ({ archive, postgres, state }: Dependencies): Worker => ({
  name: 'standby-position',
  intervalMs: INTERVAL_MS,
  isEnabled: () => postgres.report.state === 'standby',
  run: async () => {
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
  },
});
