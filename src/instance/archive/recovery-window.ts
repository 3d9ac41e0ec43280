/** Keeps the recovery window of this server's archive current between inspections of the volume. */
import { type BaseBackup } from '../../core/backups/archive/backups';
import { type RecoveryWindowReport } from '../../core/model/types/archive';
import { buildCurrentWindowReport } from '../../core/backups/archive/window-report';
import { type TimelineHistoryFiles } from '../../core/postgres/timelines';
import { type ArchiveStore } from './archive-store';
import { type OpenSegmentArchiver } from './open-segment-archiver';
import { type DatabaseSystemIdentity } from './peer-archives';
import { listOpenSegmentEnds } from './stored-wal';

interface WindowSources {
  readonly store: ArchiveStore;
  readonly database: DatabaseSystemIdentity;
  readonly openSegmentArchiver: Pick<OpenSegmentArchiver, 'archived' | 'hasObservedServer'>;
}

export type RecoveryWindowTracker = (
  backups: readonly BaseBackup[],
  histories: TimelineHistoryFiles,
) => RecoveryWindowReport;

export async function trackRecoveryWindow(sources: WindowSources): Promise<RecoveryWindowTracker> {
  const { store, openSegmentArchiver } = sources;
  const { segmentBytes } = sources.database;
  // The copies that an earlier process left count until PostgreSQL has started.
  const storedEnds = await listOpenSegmentEnds(store, segmentBytes);
  let cached:
    { readonly inputs: readonly unknown[]; readonly report: RecoveryWindowReport } | undefined;
  return (backups, histories) => {
    const { archived, hasObservedServer } = openSegmentArchiver;
    const backupIds = backups.map(({ id }) => id).join();
    const inputs = [store.revision, histories, archived, hasObservedServer, backupIds];
    if (cached?.inputs.every((input, index) => input === inputs[index]) !== true) {
      const contents = { segmentBytes, inventory: store.inventory, backups };
      const end = hasObservedServer ? archived : (storedEnds.at(-1) ?? null);
      cached = { inputs, report: buildCurrentWindowReport(contents, histories, end) };
    }
    return cached.report;
  };
}
