/** Keeps the recovery window of this server's archive current between inspections of the volume. */
import { type WalEndPosition } from '../../core/backups/archive/archive-lag';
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

export class RecoveryWindowTracker {
  readonly #sources: WindowSources;
  /** The copies that an earlier process left. They count until PostgreSQL has started. */
  readonly #storedEnds: readonly WalEndPosition[];
  #cached: { readonly inputs: readonly unknown[]; readonly report: RecoveryWindowReport } | null =
    null;

  static async open(sources: WindowSources): Promise<RecoveryWindowTracker> {
    return new RecoveryWindowTracker(
      sources,
      await listOpenSegmentEnds(sources.store, sources.database.segmentBytes),
    );
  }

  private constructor(sources: WindowSources, storedEnds: readonly WalEndPosition[]) {
    this.#sources = sources;
    this.#storedEnds = storedEnds;
  }

  report(backups: readonly BaseBackup[], histories: TimelineHistoryFiles): RecoveryWindowReport {
    const {
      store,
      database: { segmentBytes },
      openSegmentArchiver: { archived, hasObservedServer },
    } = this.#sources;
    const inputs = [
      store.revision,
      histories,
      archived,
      hasObservedServer,
      backups.map(({ id }) => id).join(),
    ];
    if (this.#cached?.inputs.every((input, index) => input === inputs[index]) !== true) {
      const contents = { segmentBytes, inventory: store.inventory, backups };
      const end = hasObservedServer ? archived : (this.#storedEnds.at(-1) ?? null);
      this.#cached = { inputs, report: buildCurrentWindowReport(contents, histories, end) };
    }
    return this.#cached.report;
  }
}
